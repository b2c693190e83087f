// HookPermits: limits the stop hooks that run at a time (ActorLimits::max_stop_hooks).
//
// Actors whose mailboxes are closed go first, because their messages wait. Those messages may come
// from the hooks that hold all permits. So once a second the actors that have refused a message move to
// the front. If no permit has come back in that second, they get theirs beyond the limit.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_HOOK_PERMITS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_HOOK_PERMITS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "grid/actor/actor_limits.h"
#include "grid/loop/alarms.h"

namespace grid::internal {

class HookPermits final : public std::enable_shared_from_this<HookPermits> {
 public:
  struct Request {
    std::function<void()> granted;  // may run inside Acquire; the permit must be released
    // Whether the closed mailbox has refused a message. Null: the mailbox is open.
    std::function<bool()> is_awaited = nullptr;
  };

  explicit HookPermits(std::shared_ptr<Alarms> alarms) : alarms_(std::move(alarms)) {}

  // Before the first Acquire.
  void set_limit(size_t limit) { limit_ = limit; }
  void Acquire(Request request);
  void Release();
  // Drops the requests that wait.
  void Clear();

 private:
  bool HasFree() const { return used_ == 0 || used_ < limit_; }
  void WatchForStall();
  void CheckStall(uint64_t released_before);

  const std::shared_ptr<Alarms> alarms_;
  size_t limit_ = ActorLimits().max_stop_hooks;
  std::mutex mutex_;  // guards the rest
  size_t used_ = 0;
  uint64_t released_ = 0;
  bool watching_ = false;
  std::deque<Request> open_, closed_;  // each has an actor at most once
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_HOOK_PERMITS_H_
