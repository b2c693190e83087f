// HookPermits: limits the stop hooks that run at a time (ActorLimits::max_stop_hooks).
//
// Permits are granted by rank, and within a rank in the order of the requests. Ranks are updated once a
// second.
//
// The hooks that hold all permits may wait for actors that need one: for a callee, or for a child that
// they stop. So each second in which no permit comes back adds as many extra permits as the limit. Only
// awaited actors get those, the newest request first, because a child asks after its parent. The extra
// permits last until a regular one is free, so that a hook with many children stalls only once.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_HOOK_PERMITS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_HOOK_PERMITS_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <utility>

#include "grid/actor/actor_limits.h"
#include "grid/loop/alarms.h"

namespace grid::internal {

class HookPermits final : public std::enable_shared_from_this<HookPermits> {
 public:
  enum Rank {
    kHasRefused,  // the closed mailbox has refused a message
    kClosedAndAwaited,
    kClosed,
    kOpenAndAwaited,
    kOpen,  // the actor still serves
    kRanks,
  };
  struct Request {
    const void* owner = nullptr;
    std::function<void()> granted;  // may run inside Acquire; the permit must be released
    std::function<Rank()> rank;     // runs under the lock
  };

  explicit HookPermits(std::shared_ptr<Alarms> alarms) : alarms_(std::move(alarms)) {}

  // Before the first Acquire.
  void set_limit(size_t limit) { limit_ = std::max<size_t>(limit, 1); }
  void Acquire(Request request);
  void Release(const void* owner);
  // Drops the requests that wait.
  void Clear();

 private:
  struct Waiter {
    Request request;
    uint64_t number;  // in the order in which the requests got their ranks
  };
  using Queue = std::deque<Waiter>;

  void Enqueue(Request request);
  // The queue that ends with the newest request of an awaited actor, or null.
  Queue* NewestAwaited();
  // Grants the free permits, and unlocks.
  void Grant(std::unique_lock<std::mutex>& lock);
  void CheckStall(uint64_t released_before);

  const std::shared_ptr<Alarms> alarms_;
  size_t limit_ = ActorLimits().max_stop_hooks;
  std::mutex mutex_;  // guards the rest
  size_t used_ = 0;  // regular permits
  size_t extra_limit_ = 0;
  std::multiset<const void*> extra_owners_;
  uint64_t released_ = 0, last_number_ = 0;
  bool watching_ = false;
  std::array<Queue, kRanks> queues_;  // an actor has at most two requests
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_HOOK_PERMITS_H_
