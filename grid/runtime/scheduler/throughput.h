// Throughput: measures short calls that sleep, and derives how many threads are useful for them.
//
// That is the number of calls that would each take most of `long_call` at the measured throughput
// (Little's law). If further threads raise the throughput, this number keeps rising. If the calls
// compete for a lock or a disk, it stays. On a busy machine they may still become long calls, which get
// a thread each. No threads, no clock.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_THROUGHPUT_H_
#define GRID_GRID_RUNTIME_SCHEDULER_THROUGHPUT_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

#include "grid/base/clock.h"

namespace grid {

class Throughput {
 public:
  void OnEnd(Duration took) {
    ++calls_;
    time_ += took;  // as a double, because nothing resets it while no call waits
  }
  // The call started while no other of the measured ones ran. `beside_others`: unmeasured calls run.
  // They may share its disk or lock, so only a shorter time counts then.
  void OnEndAlone(Duration took, bool beside_others) {
    if (time_alone_.count() == 0 || took < time_alone_ || !beside_others) time_alone_ = took;
  }

  Duration mean() const {
    return std::chrono::duration_cast<Duration>(time_ / std::max<Duration::rep>(calls_, 1));
  }

  struct Threads {
    size_t useful = 0;
    size_t used = 0;  // on average, by the calls that have ended
  };
  // Ends the measurement and begins the next. Returns zeros while there are too few calls, or if their
  // `recent` time leaves no room for more.
  Threads Take(Duration recent, Duration long_call, TimePoint now) {
    if (calls_ < kMeasuredCalls) return {};
    const Duration::rep calls = std::exchange(calls_, 0);
    const auto time = std::exchange(time_, {});
    const Duration period = std::max(now - std::exchange(since_, now), long_call);
    const Duration aim = std::max(long_call * 3 / 4, std::min(time_alone_, long_call) * 3 / 2);
    if (recent >= aim) return {};
    return {static_cast<size_t>(aim * calls / period), static_cast<size_t>(time / period)};
  }

 private:
  // The throughput of fewer calls is too uncertain to add threads for.
  static constexpr Duration::rep kMeasuredCalls = 32;

  Duration::rep calls_ = 0;
  std::chrono::duration<double, Duration::period> time_{0};
  TimePoint since_;
  Duration time_alone_{0};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_THROUGHPUT_H_
