// EventWatch: a watch whose reader waits for one event at a time: the implementation of Watcher and
// MembershipWatcher, which differ in where the events come from.
//
// Belongs to the thread of `io`, but for StartNext and Close: any thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_EVENT_WATCH_H_
#define GRID_GRID_DIRECTORY_INTERNAL_EVENT_WATCH_H_

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "grid/directory/event_watcher.h"
#include "grid/loop/io_gate.h"

namespace grid::internal {

template <typename Event>
class EventWatch : public EventSource<Event>,
                   public std::enable_shared_from_this<EventWatch<Event>> {
 public:
  // `gate` leads to `io`.
  EventWatch(asio::io_context& io, std::shared_ptr<IoGate> gate)
      : io_(io), gate_(std::move(gate)) {}

  void StartNext(Completion<absl::StatusOr<Event>> completion) final {
    gate_->Begin(std::move(completion),
                 [self = this->shared_from_this()](Completion<absl::StatusOr<Event>> next,
                                                   Cancellation& cancellation) {
                   self->Wait(std::move(next), cancellation);
                 });
  }
  void Close() final {
    gate_->Post([self = this->shared_from_this()] { self->End(absl::CancelledError("closed")); });
  }

  // Completes a pending Next, if there is an event.
  void Deliver() {
    if (!next_) return;
    if (!ended_.ok()) return Complete(ended_);
    if (std::optional<Event> event = Take()) return Complete(*std::move(event));
    if (absl::Status status = CheckWaiting(); !status.ok()) Complete(std::move(status));
  }
  // Completes a pending Next and all later ones with `why`, which must not be OK. Further calls have
  // no effect.
  void End(absl::Status why) {
    if (ended()) return;
    const auto self = this->shared_from_this();
    ended_ = std::move(why);
    OnEnded();
    Deliver();
  }

 protected:
  bool ended() const { return !ended_.ok(); }

 private:
  // The next event, if there is one.
  virtual std::optional<Event> Take() = 0;
  // An error if no further event can come.
  virtual absl::Status CheckWaiting() const { return absl::OkStatus(); }
  virtual void OnEnded() {}

  void Wait(Completion<absl::StatusOr<Event>> next, Cancellation& cancellation) {
    if (next_) {
      return next.Complete(&io_, absl::FailedPreconditionError("another Next is in progress"));
    }
    next_ = std::move(next);
    cancellation.OnCancel([weak = this->weak_from_this(), number = ++number_] {
      const auto self = weak.lock();
      if (self == nullptr || !self->next_ || self->number_ != number) return;
      self->Complete(absl::CancelledError("cancelled"));
    });
    Deliver();
  }
  // The handler may call this object again.
  void Complete(absl::StatusOr<Event> event) {
    auto next = std::move(next_);
    next.Complete(&io_, std::move(event));
  }

  asio::io_context& io_;
  const std::shared_ptr<IoGate> gate_;
  Completion<absl::StatusOr<Event>> next_;  // pending
  uint64_t number_ = 0;                     // of the last Next that waited
  absl::Status ended_;                      // OK while it goes on
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_EVENT_WATCH_H_
