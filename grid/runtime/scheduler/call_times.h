// CallTimes: how long the latest calls of a handler took, from all peers or from one. Not thread-safe.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_CALL_TIMES_H_
#define GRID_GRID_RUNTIME_SCHEDULER_CALL_TIMES_H_

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "grid/base/clock.h"

namespace grid {

class CallTimes {
 public:
  struct Estimate {
    Duration low;   // the quickest call
    Duration mean;  // without the slowest call, which may have met a pause of the process
    Duration high;  // few calls take longer
  };

  void Add(Duration took, TimePoint now) {
    last_ = now;
    Duration& oldest = times_[count_++ % kKept];
    sum_ += took - oldest;
    oldest = took;
  }
  // For a time at which no call runs. After a pause, the samples say nothing about the next calls.
  void ExpireIfOld(TimePoint now) {
    if (now - last_ <= kFreshFor) return;
    first_fresh_ = count_;
    estimate_.reset();
  }

  uint64_t count() const { return count_; }
  bool has_enough() const { return count_ > kKept / 2; }
  // Of all samples, however few or old. 0 before the first.
  Duration mean() const {
    if (count_ >= kKept) return sum_ / Duration::rep{kKept};
    return count_ > 0 ? sum_ / static_cast<Duration::rep>(count_) : Duration(0);
  }
  // Nothing while there are too few fresh samples.
  const std::optional<Estimate>& estimate() const;

 private:
  static constexpr size_t kKept = 64;
  static constexpr size_t kFewest = 8;
  static constexpr std::chrono::seconds kFreshFor{1};

  std::array<Duration, kKept> times_{};
  Duration sum_{0};
  TimePoint last_ = {};
  uint64_t count_ = 0;
  uint64_t first_fresh_ = 0;
  mutable uint64_t estimated_at_ = 0;  // count_
  mutable std::optional<Estimate> estimate_;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_CALL_TIMES_H_
