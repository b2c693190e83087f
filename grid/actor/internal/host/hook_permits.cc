#include "grid/actor/internal/host/hook_permits.h"

#include <chrono>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/if_alive.h"

namespace grid::internal {

void HookPermits::Acquire(Request request) {
  std::unique_lock lock(mutex_);
  Enqueue(std::move(request));
  Grant(lock);
}

void HookPermits::Release(const void* owner) {
  std::unique_lock lock(mutex_);
  if (extra_owners_.extract(owner).empty()) --used_;
  ++released_;
  Grant(lock);
}

void HookPermits::Clear() {
  std::array<Queue, kRanks> dropped;  // destroyed without the lock
  std::lock_guard lock(mutex_);
  dropped.swap(queues_);
}

void HookPermits::Enqueue(Request request) {
  Queue& queue = queues_[request.rank()];
  queue.push_back({std::move(request), ++last_number_});
}

HookPermits::Queue* HookPermits::NewestAwaited() {
  Queue* newest = nullptr;
  for (const Rank rank : {kHasRefused, kClosedAndAwaited, kOpenAndAwaited}) {
    Queue& queue = queues_[rank];
    if (queue.empty()) continue;
    if (newest == nullptr || queue.back().number > newest->back().number) newest = &queue;
  }
  return newest;
}

void HookPermits::Grant(std::unique_lock<std::mutex>& lock) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  std::vector<Request> granted;
  bool any_waits = false;
  for (Queue& queue : queues_) {
    for (; used_ < limit_ && !queue.empty(); queue.pop_front()) {
      granted.push_back(std::move(queue.front().request));
      ++used_;
    }
    any_waits |= !queue.empty();
  }
  while (extra_owners_.size() < extra_limit_) {
    Queue* const queue = NewestAwaited();
    if (queue == nullptr) break;
    extra_owners_.insert(queue->back().request.owner);
    granted.push_back(std::move(queue->back().request));
    queue->pop_back();
  }
  if ((any_waits || extra_limit_ > 0) && !std::exchange(watching_, true))
    alarms_->After(std::chrono::seconds(1), IfAlive(this, &HookPermits::CheckStall, released_));
  lock.unlock();
  for (const Request& request : granted) request.granted();
}

void HookPermits::CheckStall(uint64_t released_before) {
  std::unique_lock lock(mutex_);
  watching_ = false;
  for (Queue& queue : queues_) {
    for (Waiter& waiter : std::exchange(queue, Queue())) {
      const bool stays = &queues_[waiter.request.rank()] == &queue;
      stays ? queue.push_back(std::move(waiter)) : Enqueue(std::move(waiter.request));
    }
  }
  if (released_ == released_before && NewestAwaited() != nullptr)
    extra_limit_ = extra_owners_.size() + limit_;
  if (used_ < limit_) extra_limit_ = 0;
  Grant(lock);
}

}  // namespace grid::internal
