// LastCalls: for each line of ordered requests to one peer, its last call, if that may be retried. The
// retry of any earlier call would run out of order. Any thread.
#ifndef GRID_GRID_RUNTIME_MANAGER_LAST_CALLS_H_
#define GRID_GRID_RUNTIME_MANAGER_LAST_CALLS_H_

#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "grid/mux/lanes.h"

namespace grid::internal {

class LastCalls {
 public:
  // Before each call's first attempt. `call` is only compared; null: it is never retried.
  void Begin(const CallLine& line, const void* call) {
    const std::lock_guard lock(mutex_);
    if (call != nullptr) {
      calls_[line] = call;
    } else if (!calls_.empty()) {
      calls_.erase(line);
    }
  }
  // If `call` is the last one, runs `action` before a later one can begin, and returns true.
  bool IfLast(const CallLine& line, const void* call, absl::FunctionRef<void()> action) {
    const std::lock_guard lock(mutex_);
    const auto last = calls_.find(line);
    if (last == calls_.end() || last->second != call) return false;
    action();
    return true;
  }
  void End(const CallLine& line, const void* call) {
    IfLast(line, call, [&]() ABSL_NO_THREAD_SAFETY_ANALYSIS { calls_.erase(line); });
  }

 private:
  std::mutex mutex_;
  absl::flat_hash_map<CallLine, const void*> calls_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_LAST_CALLS_H_
