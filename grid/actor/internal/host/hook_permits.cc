#include "grid/actor/internal/host/hook_permits.h"

#include <chrono>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/cleanup/cleanup.h"
#include "grid/actor/internal/foreign_hook.h"
#include "grid/base/if_alive.h"

namespace grid::internal {
namespace {

thread_local uint64_t foreign_hook = 0;

}  // namespace

void HookPermits::Acquire(Request request) {
  std::unique_lock lock(mutex_);
  Enqueue(std::move(request));
  Grant(lock);
}

void HookPermits::Release(const void* owner) {
  std::unique_lock lock(mutex_);
  if (extra_owners_.extract(owner).empty()) --used_;
  ++released_;
  running_.erase(owner);
  any_runs_ = !running_.empty();
  Grant(lock);
}

void HookPermits::OnBegun(const void* owner, std::function<uint64_t()> epoch_here) {
  const std::lock_guard lock(mutex_);
  running_.emplace(owner, std::move(epoch_here));
  any_runs_ = true;
}

void RunAsStopHook(uint64_t epoch, absl::FunctionRef<void()> function) {
  foreign_hook = epoch;
  const absl::Cleanup reset = [] { foreign_hook = 0; };
  function();
}

uint64_t HookPermits::CallingHook() {
  if (!any_runs_.load(std::memory_order_relaxed)) return 0;
  if (foreign_hook != 0) return foreign_hook;
  const std::lock_guard lock(mutex_);
  for (const auto& [owner, epoch_here] : running_) {
    if (const uint64_t epoch = epoch_here()) return epoch;
  }
  return 0;
}

void HookPermits::Clear() {
  std::array<Queue, kRanks> dropped;  // destroyed without the lock
  std::lock_guard lock(mutex_);
  dropped.swap(queues_);
  running_.clear();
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
