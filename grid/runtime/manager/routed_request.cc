#include "grid/runtime/manager/routed_request.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/manager/start_call.h"
#include "handlers/internal/reply_reader.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {
namespace {

// How often a request that waits for any peer of a group looks for a connected one.
constexpr std::chrono::milliseconds kConnectionPoll{50};

// The parent of the attempts of a nested request. It marks them as nested for a drain, and passes
// nothing on, because the request itself has inherited and watches for cancellation.
constexpr struct {
  static Inheritance ForNestedCall() { return {}; }
} kParentOfAttempts;

}  // namespace

RoutedRequest::RoutedRequest(std::shared_ptr<ManagerCore> core, std::unique_ptr<RequestRoute> route,
                             PayloadRef payload, const RequestOptions& options,
                             ReplyHandler completion)
    : core_(std::move(core)),
      payload_(payload.Take(*core_->context().pool)),
      meta_(options.meta(), core_->context().pool.get()),
      retry_(options.retry),
      waits_for_any_(options.wait_for_ready && route->is_group()),
      response_metadata_(options.response_metadata),
      answered_by_(options.answered_by),
      // Two attempts of a group may receive at once. The request's attachment may be that same memory,
      // which a retry sends again.
      attachment_into_(route->is_group() || payload_.has_attachment() ? options.attachment_into
                                                                      : MutableBytes()),
      options_(
          {.wait_for_ready = options.wait_for_ready && !waits_for_any_,
           .priority = options.priority,
           .compression = options.compression,
           .trace = options.trace,
           .metadata = meta_.view().metadata,
           .trace_state = meta_.view().trace_state,
           .deadline = DeadlineOf(options, core_->context().clock->Now(),
                                  core_->context().options.timeouts.request),
           .parent = options.parent ? ParentCall(kParentOfAttempts) : ParentCall(),
           .attachment_into = IsNil(attachment_into_) ? options.attachment_into : MutableBytes()}),
      connects_until_(EndOfConnectWait(core_->context().clock->Now(), options.connect_timeout,
                                       options_.deadline)),
      route_(std::move(route)),
      completion_(std::move(completion)) {}

void RoutedRequest::Start(std::shared_ptr<ManagerCore> core, std::unique_ptr<RequestRoute> route,
                          PayloadRef payload, const RequestOptions& options,
                          ReplyHandler completion) {
  asio::cancellation_slot slot = completion.cancellation_slot();
  const auto request = std::allocate_shared<RoutedRequest>(RecyclingAllocator<RoutedRequest>(),
                                                           std::move(core), std::move(route),
                                                           payload, options, std::move(completion));
  const auto cancel = IfAlive(request.get(), &RoutedRequest::Cancel);
  OnCancellation(slot, cancel);
  if (options.parent) request->parent_.Start(options.parent.Get().cancellation, cancel);
  request->BeginRound();
}

ReplyHandler RoutedRequest::Continue(std::shared_ptr<Peer> peer,
                                     std::unique_ptr<RequestRoute> route, PayloadRef payload,
                                     const RequestOptions& options,
                                     ReplyHandler completion) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  const auto request = std::make_shared<RoutedRequest>(peer->core(), std::move(route), payload,
                                                       options, std::move(completion));
  // No other thread has the request yet. Locking it would invert the lock order, because the caller
  // may hold the lock of the I/O loops.
  ++request->rounds_.made;
  return request->AddAttempt(std::move(peer), false);
}

void RoutedRequest::BeginRound() {
  std::lock_guard lock(mutex_);
  pause_ = 0;
  if (cancelled_) return Fail(absl::CancelledError("cancelled"));
  if (!error_.ok() && core_->context().clock->Now() >= options_.deadline) {
    return Fail(absl::DeadlineExceededError(
        absl::StrCat("no peer responded before the deadline: ", error_.message())));
  }
  if (!error_.ok() && !route_->MayRetry()) return Fail(error_);
  std::shared_ptr<Peer> peer = route_->First();
  if (peer == nullptr) return Fail(EmptyGroupError());
  ++rounds_.made;
  error_ = absl::OkStatus();
  answered_ = reached_ = false;
  pauses_at_ = nullptr;
  Launch(std::move(peer), false);
  HedgeAfter(route_->DelayOfHedge());
}

void RoutedRequest::HedgeAfter(std::optional<Duration> delay) {
  if (!delay.has_value()) return;
  if (hedge_.has_value()) core_->context().alarms->Cancel(*hedge_);
  core_->context().loops->PostTo(0, [&](IoLoop* loop) ABSL_NO_THREAD_SAFETY_ANALYSIS {
    if (loop != nullptr)
      hedge_ = core_->context().alarms->After(*delay, IfAlive(this, &RoutedRequest::Hedge));
  });
}

ReplyHandler RoutedRequest::AddAttempt(std::shared_ptr<Peer> peer, bool hedge) {
  const auto attempt = in_flight_.emplace(in_flight_.end());
  attempt->peer = std::move(peer);
  attempt->hedge = hedge;
  if (response_metadata_ != nullptr) options_.response_metadata = &attempt->response_metadata;
  return ReplyHandler(asio::bind_cancellation_slot(
      attempt->signal.slot(), [self = shared_from_this(), attempt](absl::StatusOr<Buffer> reply) {
        self->OnReply(attempt, std::move(reply));
      }));
}

void RoutedRequest::Launch(std::shared_ptr<Peer> peer, bool hedge) {
  Peer& to = *peer;
  ReplyHandler attempt = AddAttempt(std::move(peer), hedge);
  attempt.set_reader(completion_.reader());
  route_->Send(to, Share(payload_, *core_->context().pool), options_, std::move(attempt));
}

void RoutedRequest::Hedge() {
  std::lock_guard lock(mutex_);
  if (finished_ || cancelled_ || in_flight_.size() != 1) return;
  if (!route_->TakeHedge()) return HedgeAfter(route_->DelayAfterRefusal());
  if (std::shared_ptr<Peer> peer = route_->Next()) Launch(std::move(peer), true);
}

void RoutedRequest::OnReply(Attempts::iterator ended, absl::StatusOr<Buffer> reply) {
  Attempts removed;  // destroyed without the lock
  std::unique_lock lock(mutex_);
  for (auto earlier = in_flight_.begin(); reply.ok() && earlier != ended; ++earlier) {
    earlier->overtaken = true;
  }
  removed.splice(removed.end(), in_flight_, ended);
  const absl::Status outcome = route_->Ended(*ended->peer, reply.status(), ended->overtaken);
  if (finished_) return;
  if (!reply.ok()) return OnFailure(*ended, outcome);
  if (response_metadata_ != nullptr) *response_metadata_ = std::move(ended->response_metadata);
  ReplyHandler completion = Finish(ended->peer.get());
  lock.unlock();  // the copy may take long, and may run a release callback
  if (const absl::Status moved = MoveAttachmentInto(attachment_into_, *reply); !moved.ok()) {
    reply = WithDelivery(moved, Delivery::kExecuted);
  }
  CompleteAt(*ended->peer, std::move(completion), std::move(reply));
}

void RoutedRequest::OnFailure(Attempt& attempt, const absl::Status& failure) {
  const std::shared_ptr<Peer>& peer = attempt.peer;
  const Delivery delivery = DeliveryOf(failure);
  const bool repeats = TakeRepeat(failure, *peer);
  const bool moves_on = repeats || retry_.Permits(delivery) || route_->MovesOn(delivery);
  rounds_.Failed(delivery);
  if (!IsSafeToRetry(failure) || IsRemote(failure)) is_new_ = false;
  reached_ |= !IsSafeToRetry(failure) || !absl::IsUnavailable(failure);
  if (!peer->ended()) pauses_at_ = peer;
  // An error of a handler that is skipped, such as "not found", must not hide that another peer
  // could not be asked. The error of a hedge must not hide that of the first peer's handler.
  const bool ends = delivery == Delivery::kExecuted && !moves_on;
  if (error_.ok() ||
      (ends ? !answered_ || !attempt.hedge : !answered_ && delivery != Delivery::kExecuted)) {
    error_ = failure;
    failed_ = peer;
    if (response_metadata_ != nullptr) *response_metadata_ = std::move(attempt.response_metadata);
  }
  if (ends) {
    // A hedge only ever helps. Its error leaves the first attempt alone, and it may still succeed
    // where the first peer has failed.
    answered_ = answered_ || !attempt.hedge || in_flight_.empty();
    if (in_flight_.empty() || (!attempt.hedge && !IsPeerFailure(failure))) Fail(error_);
    return;
  }
  if (answered_) return Fail(error_);

  const TimePoint now = core_->context().clock->Now();
  const bool goes_on = moves_on && !cancelled_ && now < options_.deadline && route_->MayRetry();
  std::shared_ptr<Peer> next = goes_on ? route_->Next() : nullptr;
  std::optional<Duration> pause;
  if (goes_on && next == nullptr && in_flight_.empty() && pauses_at_ != nullptr) {
    pause = PauseAfter(error_, options_.deadline - now);
    if (repeats && !pause.has_value())
      pause = std::min<Duration>(retry_.back_off.first, options_.deadline - now);
  }
  if ((next != nullptr || pause.has_value()) && IsOverload(failure) && IsRemote(failure) &&
      !peer->TakeRetry(route_->handler, route_->subroute())) {
    error_ = WithText(
        failure, absl::StrCat(failure.message(), "; not retried: the retry budget is used up"));
  } else if (next != nullptr) {
    return Launch(std::move(next), attempt.hedge);
  } else if (pause.has_value()) {
    // A connection that is made meanwhile ends the pause: its absence may have been the reason.
    const absl::StatusOr<uint64_t> number = pauses_at_->Pause(
        AsUnsent(), now + *pause,
        [self = shared_from_this()](const absl::Status& why) { self->OnPauseOver(why); });
    pause_ = number.value_or(0);
    is_new_ = false;
    if (number.ok()) return;
  }
  if (in_flight_.empty()) Fail(error_);
}

std::optional<Duration> RoutedRequest::PauseAfter(const absl::Status& failure, Duration left) {
  const Delivery delivery = DeliveryOf(failure);
  if (waits_for_any_ && !reached_) {
    --rounds_.made;
    return std::min<Duration>(kConnectionPoll, left);
  }
  if (!reached_ && options_.deadline - left + connect_pause_ < connects_until_) {
    --rounds_.made;
    return std::exchange(connect_pause_, std::min<Duration>(2 * connect_pause_, kConnectionPoll));
  }
  if (!retry_.Permits(delivery)) return std::nullopt;
  return rounds_.Pause(retry_.attempts, retry_.back_off, left,
                       [this] { return core_->context().RandomFraction(); });
}

bool RoutedRequest::TakeRepeat(const absl::Status& failure, const Peer& peer) {
  if (!route_->handler.idempotent() || !absl::IsUnavailable(failure) || IsRemote(failure))
    return false;
  if (DeliveryOf(failure) == Delivery::kMaybeExecuted) return !std::exchange(repeated_, true);
  // A group tries its other peers first, and may come here for each of them.
  if (DeliveryOf(failure) != Delivery::kNotSent || (waited_ && rounds_.made > 1)) return false;
  waited_ = waited_ || peer.MayBeBackSoon();
  return waited_;
}

UnsentCall RoutedRequest::AsUnsent() const {
  return {.route = UnsentCall::RouteFor(route_->handler, route_->subroute()),
          .deadline = options_.deadline,
          .bytes = payload_.size() + PayloadRef(payload_).attached_bytes(),
          .priority = options_.priority,
          .ordered = route_->handler.ordered(),
          .is_new = is_new_};
}

// An attempt without a connection would be used up in vain. A group has other peers to try.
void RoutedRequest::OnPauseOver(const absl::Status& why) {
  if (why.ok() && !route_->is_group()) {
    std::lock_guard lock(mutex_);
    pause_ = cancelled_
                 ? 0
                 : pauses_at_
                       ->AwaitRedial(AsUnsent(),
                                     [self = shared_from_this()](const absl::Status& outcome) {
                                       self->Resume(outcome);
                                     })
                       .value_or(0);
    if (pause_ != 0) return;
  }
  Resume(why);
}

void RoutedRequest::Resume(const absl::Status& why) {
  // If the peer was removed, a group has others.
  if (why.ok() || absl::IsCancelled(why) || route_->is_group()) return BeginRound();
  std::lock_guard lock(mutex_);
  // These two name a failed Start, which the last attempt may have preceded.
  Fail(absl::IsDeadlineExceeded(why) || absl::IsFailedPrecondition(why) ? why : error_);
}

void RoutedRequest::Cancel() {
  std::unique_lock lock(mutex_);
  cancelled_ = true;
  for (Attempt& attempt : in_flight_) attempt.signal.emit(asio::cancellation_type::terminal);
  if (pause_ == 0) return;
  const auto [peer, pause] = std::pair(pauses_at_, pause_);
  lock.unlock();
  peer->EndWaiter(pause, absl::CancelledError("cancelled"));
}

ReplyHandler RoutedRequest::Finish(const Peer* answered_by) {
  finished_ = true;
  if (answered_by_ != nullptr) *answered_by_ = answered_by != nullptr ? answered_by->host() : "";
  if (hedge_.has_value()) core_->context().alarms->Cancel(*hedge_);
  for (Attempt& attempt : in_flight_) attempt.signal.emit(asio::cancellation_type::terminal);
  if (absl::AnyInvocable<void()> reports = route_->TakeReports()) {
    return Observed(std::move(completion_),
                    [reports = std::move(reports)](const absl::Status&) mutable { reports(); });
  }
  return std::move(completion_);
}

void RoutedRequest::Fail(const absl::Status& why) {
  const bool names_peer = failed_ != nullptr && route_->is_group();
  const absl::Status error = rounds_.Error(why, names_peer ? failed_->host() : "");
  if (failed_ == nullptr) return FailLater({core_->context().loops, 0}, Finish(nullptr), error);
  CompleteAt(*failed_, Finish(failed_.get()), error);
}

void CompleteAt(const Peer& peer, ReplyHandler completion, absl::StatusOr<Buffer> outcome) {
  if (outcome.ok() && completion.reader() != nullptr && completion.reader()->IsOfThisThread()) {
    return completion.Reply(peer.home().loop().io(), peer.pool(), *std::move(outcome));
  }
  Link* const link = peer.LinkFor(completion);
  if (link == nullptr) {
    if (!outcome.ok()) return FailLater(peer.home(), std::move(completion), outcome.status());
    return ReplyLater(peer.home(), peer.core()->context().pool, std::move(completion),
                      *std::move(outcome));
  }
  Completion<absl::StatusOr<Buffer>> complete(
      [link, completion = std::move(completion)](absl::StatusOr<Buffer> result) mutable {
        if (!result.ok()) return completion.Fail(&link->loop().io(), result.status());
        completion.Reply(link->loop().io(), link->pool(), *std::move(result));
      });
  link->Later(complete.With(std::move(outcome)));
}

bool IsPeerFailure(const absl::Status& error) {
  if (DeliveryOf(error) == Delivery::kNotSent) return false;
  return absl::IsUnavailable(error) || absl::IsInternal(error) || absl::IsDataLoss(error) ||
         absl::IsResourceExhausted(error) || absl::IsDeadlineExceeded(error) ||
         (absl::IsUnimplemented(error) && IsSafeToRetry(error));
}

}  // namespace grid::internal
