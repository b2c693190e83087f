// LoopMeter: the CPU time of the threads that run one I/O loop, and how busy they have been lately.
//
// It has no timer, so an idle loop pays nothing. A busy loop reads it now and then. Thread-safe.
#ifndef GRID_GRID_RUNTIME_IO_LOOP_METER_H_
#define GRID_GRID_RUNTIME_IO_LOOP_METER_H_

#include <pthread.h>

#include <chrono>
#include <ctime>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/stats.h"

namespace grid {

class LoopMeter {
 public:
  void AddThisThread() {
    const std::lock_guard lock(mutex_);
    pthread_getcpuclockid(pthread_self(), &threads_.emplace_back().clock);
  }

  IoThreadStats Read() {
    const std::lock_guard lock(mutex_);
    double seconds = 0;
    for (Thread& thread : threads_) {
      clock_gettime(thread.clock, &thread.used);  // a thread that has ended keeps its last value
      seconds +=
          static_cast<double>(thread.used.tv_sec) + static_cast<double>(thread.used.tv_nsec) / 1e9;
    }
    const auto now = std::chrono::steady_clock::now();
    if (const double period = std::chrono::duration<double>(now - since_).count(); period >= 1) {
      busy_ = (seconds - std::exchange(seconds_before_, seconds)) / period;
      since_ = now;
    }
    return {.cpu_seconds = seconds, .busy = busy_};
  }

 private:
  struct Thread {
    clockid_t clock = 0;
    timespec used = {};
  };

  std::mutex mutex_;
  std::vector<Thread> threads_ ABSL_GUARDED_BY(mutex_);
  std::chrono::steady_clock::time_point since_ ABSL_GUARDED_BY(mutex_) =
      std::chrono::steady_clock::now();
  double seconds_before_ ABSL_GUARDED_BY(mutex_) = 0;  // at since_
  double busy_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_LOOP_METER_H_
