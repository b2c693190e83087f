// CallList: collects the oldest calls in flight for one Manager::ListCalls.
//
// Calls do not register anywhere. Links, peers and Orphans describe the calls that they hold anyway,
// and only when a list is asked for. Thread-safe.
#ifndef GRID_GRID_RUNTIME_LINK_CALL_LIST_H_
#define GRID_GRID_RUNTIME_LINK_CALL_LIST_H_

#include <chrono>
#include <functional>
#include <map>
#include <mutex>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "grid/calls_in_flight.h"
#include "handlers/handler_table.h"
#include "handlers/internal/steady_condition.h"

namespace grid {

class CallList {
 public:
  static constexpr size_t kMost = 1'000;

  // `done` is called once `loops` I/O threads have added their calls, or by FinishBy. Without `library`,
  // the library's streams and its requests for this list are left out, unless they are stuck.
  CallList(size_t limit, bool library, TimePoint now, size_t loops,
           std::function<void(CallsInFlight)> done)
      : limit_(limit),
        library_(library),
        now_(now),
        result_{.silent_io_threads = loops},
        done_(std::move(done)) {}

  // Sets the times of `call`. For an incoming call, `served` supplies the route.
  void Add(CallInFlight call, TimePoint begun, TimePoint deadline,
           const HandlerEntry* served = nullptr);
  void OnLoopListed();
  bool finished() {
    std::lock_guard lock(mutex_);
    return done_ == nullptr;
  }
  // Waits for the I/O threads until `limit`, in real time, and then finishes without the rest.
  void FinishBy(std::chrono::steady_clock::time_point limit);

 private:
  void Finish();

  const size_t limit_;
  const bool library_;
  const TimePoint now_;
  std::mutex mutex_;
  internal::SteadyCondition finished_;
  std::multimap<std::pair<bool, TimePoint>, CallInFlight> oldest_ ABSL_GUARDED_BY(mutex_);
  CallsInFlight result_ ABSL_GUARDED_BY(mutex_);
  std::function<void(CallsInFlight)> done_ ABSL_GUARDED_BY(mutex_);  // null: finished
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_CALL_LIST_H_
