#include "grid/runtime/scheduler/call_times.h"

#include <algorithm>

namespace grid {

const std::optional<CallTimes::Estimate>& CallTimes::estimate() const {
  const uint64_t fresh = std::min<uint64_t>(count_ - first_fresh_, kKept);
  if (fresh < kFewest || (estimate_.has_value() && count_ < estimated_at_ + kFewest / 2)) {
    return estimate_;
  }
  Duration low = Duration::max(), slowest{0}, second_slowest{0}, sum{0};
  for (uint64_t i = count_ - fresh; i < count_; ++i) {
    const Duration took = times_[i % kKept];
    sum += took;
    low = std::min(low, took);
    second_slowest = std::max(second_slowest, std::min(slowest, took));
    slowest = std::max(slowest, took);
  }
  estimated_at_ = count_;
  const Duration mean = (sum - slowest) / static_cast<Duration::rep>(fresh - 1);
  return estimate_ = Estimate{.low = low, .mean = mean, .high = second_slowest};
}

}  // namespace grid
