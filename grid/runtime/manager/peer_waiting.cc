// Peer: the calls that wait for a connection, and the errors of those that do not.
#include <algorithm>
#include <atomic>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/runtime/io/complete.h"
#include "grid/runtime/manager/attempts.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// Longest that the protocol's 32-bit field can say.
constexpr std::chrono::milliseconds kLongestTimeout{UINT32_MAX};

}  // namespace

absl::Status Peer::NotConnected() {
  if (state_ == ConnectionState::kShutdown) {
    return WithDelivery(shutdown_why_, Delivery::kNotSent);
  }
  if (peer_drain_ != DrainScope::kNone) return DrainingError();
  return DisconnectedError(last_error_.empty()
                               ? absl::StrCat("not connected to ", host_)
                               : absl::StrCat("not connected to ", host_, ": ", last_error_),
                           Delivery::kNotSent);
}

absl::Status Peer::DrainingError() {
  Count(Drop::kPeerDraining);
  return WithDelivery(
      absl::UnavailableError(absl::StrCat(host_, " is draining and accepts no new calls")),
      Delivery::kRejected);
}

absl::Status Peer::CheckOwnDrain(HandlerId handler, const SubrouteId* subroute, ParentCall parent) {
  if (parent || !core_->draining() || HasEnded(*this)) return absl::OkStatus();
  std::unique_lock lock(mutex_);
  absl::Status error = DrainingError();
  lock.unlock();
  CountUnsent(handler, subroute, error);
  return error;
}

TimePoint DeadlineAfter(TimePoint now, std::chrono::milliseconds timeout) {
  return now + std::clamp(timeout, std::chrono::milliseconds(-1), kLongestTimeout);
}

// Returns the waiter's number; 0 when `ready` is on its way already.
absl::StatusOr<uint64_t> Peer::Wait(bool of_library, TimePoint deadline, Ready ready) {
  absl::StatusOr<uint64_t> number;
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown) return NotConnected();
    if (const auto link = Usable(of_library); link != nullptr) {
      // Connected since the caller looked. Posted with the lock held: as long as the link is ours,
      // its loop runs what it is given.
      link->loop().Post([link, ready = std::move(ready)]() mutable {
        ready(link);
        link->Changed();
      });
      return 0;
    }
    number = AddWaiter(deadline, {.ready = std::move(ready)});
  }
  if (number.ok()) WatchDeadlines();
  return number;
}

absl::StatusOr<uint64_t> Peer::Pause(TimePoint until, absl::AnyInvocable<void(absl::Status)> over) {
  absl::StatusOr<uint64_t> number;
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown) return NotConnected();
    number = AddWaiter(
        until,
        {.ready = [over = std::move(over)](const auto& link) mutable { over(link.status()); },
         .pauses = true});
  }
  if (number.ok()) WatchDeadlines();
  return number;
}

absl::StatusOr<uint64_t> Peer::AwaitRedial(TimePoint until,
                                           absl::AnyInvocable<void(absl::Status)> over) {
  // A side that only waits to be dialed never learns of a failure.
  if (!dials_ && !MayDialInReverse())
    until = std::min(until, core_->clock()->Now() + core_->options().timeouts.redial_max);
  absl::StatusOr<uint64_t> number = absl::FailedPreconditionError("no connection is lost");
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown || state_ == ConnectionState::kConnected ||
        totals_.connects == 0)
      return number;
    number = AddWaiter(
        until,
        {.ready = [over = std::move(over)](const auto& link) mutable { over(link.status()); },
         .pauses = true,
         .ends_with_dial = true});
  }
  if (number.ok()) WatchDeadlines();
  return number;
}

bool Peer::MayBeBackSoon() const {
  std::lock_guard lock(mutex_);
  return totals_.connects > 0 && dial_error_.ok();
}

absl::StatusOr<uint64_t> Peer::AddWaiter(TimePoint deadline, Waiter waiter) {
  if (waiters_.size() >= core_->options().limits.max_waiting) {
    Count("waiting-limit");
    return WithDelivery(
        absl::ResourceExhaustedError(absl::StrCat("max_waiting (", waiters_.size(),
                                                  ") requests wait for the connection to ", host_)),
        Delivery::kRejected);
  }
  return waiters_.Add(deadline, std::move(waiter));
}

void Peer::WatchDeadlines() {
  home_.loops->PostTo(home_.index, [&](IoLoop* loop) {
    if (loop == nullptr) return;
    loop->Post([self = shared_from_this()] { self->ExpireWaiters(); });
  });
}

void Peer::EndWaiter(uint64_t number, const absl::Status& why) {
  std::optional<Waiter> ended;
  {
    std::lock_guard lock(mutex_);
    ended = waiters_.Take(number);
  }
  if (ended.has_value()) ended->ready(why);
}

// Home loop: ends who has waited long enough, and sets the timer for the next.
void Peer::ExpireWaiters() {
  const TimePoint now = core_->clock()->Now();
  std::vector<Waiter> expired;
  TimePoint next;
  absl::Status why;
  {
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown) return;
    expired = waiters_.TakeDue(now);
    next = waiters_.next_deadline();
    why = WithDelivery(
        absl::DeadlineExceededError(absl::StrCat("no connection to ", host_, " before the deadline",
                                                 last_error_.empty() ? "" : ": ", last_error_)),
        Delivery::kNotSent);
  }
  for (Waiter& waiter : expired) {
    if (waiter.pauses) {
      waiter.ready(std::shared_ptr<Link>());
    } else {
      waiter.ready(why);
    }
  }
  if (next == TimePoint::max()) return;
  if (wait_timer_ == nullptr) {
    wait_timer_ = std::make_unique<LoopTimer>(home_.loop().io(), *core_->clock(),
                                              [this] { ExpireWaiters(); });
  }
  wait_timer_->Set(next);
}

void Peer::StartWaitConnected(std::chrono::milliseconds timeout, WriteHandler handler) {
  if (Inherited()) return CompleteLater(home_, handler.With(InheritedError()));
  {
    std::lock_guard lock(mutex_);
    if (Usable(/*of_library=*/false) != nullptr) {
      return CompleteLater(home_, handler.With(absl::OkStatus()));
    }
  }
  auto number = std::make_shared<std::atomic<uint64_t>>(0);
  auto slot = handler.cancellation_slot();
  if (slot.is_connected()) {
    slot.assign([weak = weak_from_this(), number](asio::cancellation_type) {
      if (auto self = weak.lock())
        self->EndWaiter(number->load(), absl::CancelledError("cancelled"));
    });
  }
  auto shared = std::make_shared<WriteHandler>(std::move(handler));
  const auto waiting = Wait(/*of_library=*/false, DeadlineAfter(core_->clock()->Now(), timeout),
                            [shared, home = home_](absl::StatusOr<std::shared_ptr<Link>> link) {
                              CompleteLater(home, shared->With(link.status()));
                            });
  if (!waiting.ok()) return CompleteLater(home_, shared->With(waiting.status()));
  number->store(*waiting);
}

}  // namespace grid::internal
