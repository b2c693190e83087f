// HeldCalls: the calls of one peer that do not start yet, because the responses that wait for its
// connection have used up their memory (Session::RoomForResponses).
//
// Control calls and ordered calls are never held, nor are those of a handler that has sent the peer no
// large response.
// Calls leave by priority, and then by deadline. Only as many run at a time as the room has space for
// if each has its handler's largest response. Belongs to one Link.
//
// The calls of a burst reach the scheduler before their first response shows the backlog.
// Link::HoldScheduledCalls therefore withdraws those that have not started, and workers hand them back
// (WorkerResponses).
#ifndef GRID_GRID_RUNTIME_LINK_HELD_CALLS_H_
#define GRID_GRID_RUNTIME_LINK_HELD_CALLS_H_

#include <cstddef>
#include <map>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "grid/mux/session.h"
#include "grid/runtime/scheduler/worker_task.h"

namespace grid {

class HeldCalls {
 public:
  // `session` must outlive it.
  explicit HeldCalls(const Session& session) : session_(session) {}

  bool empty() const { return calls_.empty(); }
  bool IsFull() const { return session_.has_backlog() && session_.RoomForResponses() == 0; }
  static bool MayWait(const HandlerEntry& entry, Priority priority) {
    return priority != Priority::kControl && !entry.id.ordered();
  }
  bool Holds(const WorkerTask& call) const { return places_.contains(&call); }
  bool MustWait(const HandlerEntry& entry, Priority priority) const {
    return (!empty() || IsFull()) && MayWait(entry, priority) &&
           session_.LargestResponseOf(entry) != 0;
  }
  // True once when the room is used up, and again only after all held calls have left.
  bool HasJustFilled() { return !std::exchange(holding_, !empty() || IsFull()) && holding_; }

  void Hold(std::unique_ptr<WorkerTask> call);
  // For a queue in the order of arrival, instead of Hold and Next. TakeFirst needs a held call.
  void Append(std::unique_ptr<WorkerTask> call);
  std::unique_ptr<WorkerTask> TakeFirst(TimePoint now);
  // Null if the call is not held.
  std::unique_ptr<WorkerTask> Withdraw(const WorkerTask& call);
  // Null if none may start now. To be called after each event, and at next_check().
  std::unique_ptr<WorkerTask> Next(TimePoint now);
  TimePoint next_check() const { return empty() ? TimePoint::max() : next_check_; }

 private:
  using Calls =
      std::multimap<std::pair<OutputQueue::Class, TimePoint>, std::unique_ptr<WorkerTask>>;

  const Session& session_;
  Calls calls_;
  absl::flat_hash_map<const WorkerTask*, Calls::iterator> places_;
  bool holding_ = false;
  size_t earlier_calls_ = 0;  // those that still run since the room was last used up
  size_t least_running_ = 1;  // beside those
  TimePoint next_check_;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_HELD_CALLS_H_
