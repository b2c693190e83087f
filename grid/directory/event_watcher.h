// EventWatcher: the handle of a watch, which delivers one event after the other: the base of
// Watcher (directory.h) and MembershipWatcher (grid/membership/membership.h).
//
//   for (;;) {
//     absl::StatusOr<WatchEvent> event = co_await watcher.Next();
//     if (!event.ok()) break;
//   }
//
// Any thread.
#ifndef GRID_GRID_DIRECTORY_EVENT_WATCHER_H_
#define GRID_GRID_DIRECTORY_EVENT_WATCHER_H_

#include <boost/asio/use_awaitable.hpp>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "handlers/completion.h"

namespace grid {

// The implementation of an EventWatcher.
template <typename Event>
class EventSource {
 public:
  virtual ~EventSource() = default;
  virtual void StartNext(Completion<absl::StatusOr<Event>> completion) = 0;
  virtual void Close() = 0;
};

// Move-only; the watch ends when it is closed or destroyed.
template <typename Event>
class EventWatcher {
 public:
  EventWatcher() = default;  // fails with kFailedPrecondition
  explicit EventWatcher(std::shared_ptr<EventSource<Event>> source) : source_(std::move(source)) {}
  EventWatcher(EventWatcher&&) noexcept = default;
  EventWatcher& operator=(EventWatcher&& other) noexcept {
    if (this == &other) return *this;
    Close();
    source_ = std::move(other.source_);
    return *this;
  }
  ~EventWatcher() { Close(); }

  // Completes with the next event, one Next at a time (a second one fails with
  // kFailedPrecondition); with kCancelled once the watch was closed, or what it watches has ended.
  // Terminal or partial cancellation completes it with kCancelled and loses no event.
  template <typename Token = asio::use_awaitable_t<>>
  auto Next(Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<Event>>(token, &EventWatcher::StartNext,
                                                            source_);
  }

  // Idempotent.
  void Close() {
    if (source_ != nullptr) source_->Close();
  }

 private:
  static void StartNext(const std::shared_ptr<EventSource<Event>>& source,
                        Completion<absl::StatusOr<Event>> completion) {
    if (source != nullptr) return source->StartNext(std::move(completion));
    completion.Post(absl::FailedPreconditionError("this watcher is empty"));
  }

  std::shared_ptr<EventSource<Event>> source_;
};

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_EVENT_WATCHER_H_
