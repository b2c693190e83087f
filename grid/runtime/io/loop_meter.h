// LoopMeter: the CPU time of the threads that run one I/O loop, and how busy they have been lately.
//
// Polls count as CPU time, but not as being busy. The meter has no timer, so an idle loop pays nothing.
// A busy loop reads it now and then. Thread-safe.
#ifndef GRID_GRID_RUNTIME_IO_LOOP_METER_H_
#define GRID_GRID_RUNTIME_IO_LOOP_METER_H_

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <ctime>
#include <functional>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/stats.h"

namespace grid {

// Saturation: decides when the load of one I/O thread is logged. Not thread-safe.
class Saturation {
 public:
  static constexpr double kBusy = 0.9;  // of a core
  static constexpr int kLogAfterSeconds = 10, kLogEverySeconds = 600;

  // Takes the thread's share of a core in its latest period. Returns whether a log line is due.
  bool AddPeriod(double busy, double seconds) {
    saturated_seconds_ = busy >= kBusy ? saturated_seconds_ + seconds : 0;
    seconds_since_log_ += seconds;
    if (saturated_seconds_ < kLogAfterSeconds || seconds_since_log_ < kLogEverySeconds)
      return false;
    seconds_since_log_ = 0;
    return true;
  }

 private:
  double saturated_seconds_ = 0;
  double seconds_since_log_ = kLogEverySeconds;
};

class LoopMeter {
 public:
  // Read calls `report` when Saturation wants a log line. It runs under the lock, and must not block.
  void OnSaturation(std::function<void()> report) {
    const std::lock_guard lock(mutex_);
    report_ = std::move(report);
  }

  void AddThisThread() {
    const std::lock_guard lock(mutex_);
    pthread_getcpuclockid(pthread_self(), &threads_.emplace_back().clock);
  }

  // For the thread that has the loop.
  void AddPolling(std::chrono::nanoseconds time) {
    polled_.store(polled() + time, std::memory_order_relaxed);
  }
  std::chrono::nanoseconds polled() const { return polled_.load(std::memory_order_relaxed); }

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
      const double worked = seconds - std::chrono::duration<double>(polled()).count();
      busy_ = std::max(worked - std::exchange(worked_before_, worked), 0.0) / period;
      since_ = now;
      if (report_ != nullptr && saturation_.AddPeriod(busy_, period)) report_();
    }
    return {.cpu_seconds = seconds, .busy = busy_};
  }

 private:
  struct Thread {
    clockid_t clock = 0;
    timespec used = {};
  };

  std::atomic<std::chrono::nanoseconds> polled_{};
  std::mutex mutex_;
  std::vector<Thread> threads_ ABSL_GUARDED_BY(mutex_);
  std::chrono::steady_clock::time_point since_ ABSL_GUARDED_BY(mutex_) =
      std::chrono::steady_clock::now();
  double worked_before_ ABSL_GUARDED_BY(mutex_) = 0;  // seconds, at since_
  double busy_ ABSL_GUARDED_BY(mutex_) = 0;
  Saturation saturation_ ABSL_GUARDED_BY(mutex_);
  std::function<void()> report_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_LOOP_METER_H_
