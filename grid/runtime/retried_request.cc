#include "grid/runtime/retried_request.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/complete.h"
#include "grid/runtime/manager_core.h"
#include "grid/runtime/peer.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {

RetriedRequest::RetriedRequest(std::shared_ptr<ManagerCore> core, std::shared_ptr<Peer> peer,
                               HandlerId handler, const SubrouteId* subroute, Buffer payload,
                               KeptCallMeta meta, const RequestOptions& options, TimePoint deadline,
                               ReplyHandler completion)
    : core_(std::move(core)),
      peer_(std::move(peer)),
      handler_(handler),
      payload_(std::move(payload)),
      meta_(std::move(meta)),
      options_(options),
      retry_(options.retry),
      deadline_(deadline),
      completion_(std::move(completion)) {
  if (subroute != nullptr) subroute_ = *subroute;
  options_.metadata = meta_.view().metadata;
  options_.trace_state = meta_.view().trace_state;
  options_.retry = {};
}

void RetriedRequest::Start() {
  if (auto slot = completion_.cancellation_slot(); slot.is_connected()) {
    slot.assign([weak = weak_from_this()](boost::asio::cancellation_type type) {
      if ((type & boost::asio::cancellation_type::all) == boost::asio::cancellation_type::none) {
        return;
      }
      if (const auto self = weak.lock()) self->Cancel();
    });
  }
  Attempt();
}

void RetriedRequest::Attempt() {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline_ - core_->clock()->Now());
  options_.timeout = std::max(left, std::chrono::milliseconds(1));
  ++attempts_;
  // With the lock held: a request never completes inside StartRequest, and is cancelled by a signal
  // that no other thread may touch meanwhile.
  std::lock_guard lock(mutex_);
  pause_ = 0;
  peer_->StartRequest(
      handler_, subroute_.has_value() ? &*subroute_ : nullptr, payload_, options_,
      ReplyHandler(boost::asio::bind_cancellation_slot(
          attempt_.slot(), [self = shared_from_this()](absl::StatusOr<Buffer> reply) {
            self->OnReply(std::move(reply));
          })));
  if (cancelled_) attempt_.emit(boost::asio::cancellation_type::terminal);
}

void RetriedRequest::OnReply(absl::StatusOr<Buffer> reply) {
  if (reply.ok()) {
    return ReplyLater(peer_->home(), core_->pool(), std::move(completion_), *std::move(reply));
  }
  const Delivery delivery = DeliveryOf(reply.status());
  worst_ = std::max(worst_, delivery);
  const TimePoint next =
      core_->clock()->Now() + retry_.back_off.Pause(attempts_ + 1, core_->RandomFraction());
  if (attempts_ >= retry_.attempts || !retry_.Permits(delivery) || next >= deadline_) {
    return Fail(reply.status());
  }
  if (IsOverload(reply.status()) && IsRemote(reply.status()) &&
      !peer_->TakeRetry(handler_, subroute_.has_value() ? &*subroute_ : nullptr)) {
    return Fail(WithText(
        reply.status(),
        absl::StrCat(reply.status().message(), "; not retried: the retry budget is used up")));
  }
  Pause(next, std::move(reply).status());
}

// A connection that is made meanwhile ends the pause: its absence may have been the reason.
void RetriedRequest::Pause(TimePoint until, absl::Status last) {
  auto over = [self = shared_from_this(), last](const absl::Status& why) {
    if (why.ok()) return self->Attempt();
    self->Fail(absl::IsCancelled(why) ? why : last);
  };
  std::unique_lock lock(mutex_);
  const absl::StatusOr<uint64_t> number = peer_->Pause(until, std::move(over));
  if (number.ok()) pause_ = *number;
  const bool cancelled = cancelled_;
  lock.unlock();
  if (!number.ok()) return Fail(last);
  if (cancelled) peer_->EndWaiter(*number, absl::CancelledError("cancelled"));
}

void RetriedRequest::Cancel() {
  uint64_t pause;
  {
    std::lock_guard lock(mutex_);
    cancelled_ = true;
    attempt_.emit(boost::asio::cancellation_type::terminal);
    pause = pause_;
  }
  if (pause != 0) peer_->EndWaiter(pause, absl::CancelledError("cancelled"));
}

// With the worst class of all attempts: a call that may have been executed once stays so.
void RetriedRequest::Fail(const absl::Status& last) {
  std::string text(last.message());
  if (attempts_ > 1) absl::StrAppend(&text, " (attempt ", attempts_, ")");
  FailLater(peer_->home(), std::move(completion_),
            WithDelivery(WithText(last, text), worst_, IsRemote(last)));
}

}  // namespace grid::internal
