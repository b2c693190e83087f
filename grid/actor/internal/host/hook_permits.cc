#include "grid/actor/internal/host/hook_permits.h"

#include <algorithm>
#include <chrono>

#include "grid/base/if_alive.h"

namespace grid::internal {

void HookPermits::Acquire(Request request) {
  {
    std::lock_guard lock(mutex_);
    if (!HasFree()) {
      auto& queue = request.is_awaited == nullptr ? open_ : closed_;
      queue.push_back(std::move(request));
      return WatchForStall();
    }
    ++used_;
  }
  request.granted();
}

void HookPermits::Release() {
  std::unique_lock lock(mutex_);
  --used_;
  ++released_;
  auto& queue = closed_.empty() ? open_ : closed_;
  if (queue.empty() || !HasFree()) return;
  ++used_;
  const Request next = std::move(queue.front());
  queue.pop_front();
  lock.unlock();
  next.granted();
}

void HookPermits::Clear() {
  std::deque<Request> open, closed;  // destroyed without the lock
  std::lock_guard lock(mutex_);
  open.swap(open_);
  closed.swap(closed_);
}

void HookPermits::WatchForStall() {
  if (closed_.empty() || std::exchange(watching_, true)) return;
  alarms_->After(std::chrono::seconds(1), IfAlive(this, &HookPermits::CheckStall, released_));
}

void HookPermits::CheckStall(uint64_t released_before) {
  std::deque<Request> awaited;
  {
    std::lock_guard lock(mutex_);
    const auto others = std::stable_partition(closed_.begin(), closed_.end(),
                                              [](const Request& one) { return one.is_awaited(); });
    if (released_ == released_before) {
      awaited.assign(closed_.begin(), others);
      closed_.erase(closed_.begin(), others);
    }
    used_ += awaited.size();
    watching_ = false;
    WatchForStall();
  }
  for (const Request& request : awaited) request.granted();
}

}  // namespace grid::internal
