// HedgeDelay: after how long the calls of one handler are hedged. Not thread-safe.
//
// It keeps the latencies of the latest first attempts. An attempt that has lost to its hedge counts
// as infinitely slow. The time of the whole call would depend on the delay, which would then drift.
//
// The delay is a percentile of these. If more calls are slow than that percentile allows for, it
// falls among the slow ones, and hedges come too late. So the delay is also capped at the first gap
// above the median, for as long as such early hedges win. They lose if the slow calls are slow at
// every peer, as large reads are.
#ifndef GRID_GRID_RUNTIME_GROUP_HEDGE_DELAY_H_
#define GRID_GRID_RUNTIME_GROUP_HEDGE_DELAY_H_

#include <array>
#include <cstdint>
#include <optional>

#include "grid/base/clock.h"

namespace grid::internal {

class HedgeDelay {
 public:
  static constexpr Duration kOvertaken = Duration::max();

  struct Choice {
    Duration delay;
    bool early = false;  // before the percentile
  };

  // For one call. Nothing while too few latencies are known. `percentile`: 0 to 100.
  std::optional<Choice> Choose(double percentile);
  // Of a first attempt that has succeeded, or kOvertaken.
  void Add(Duration took) { samples_[count_++ % samples_.size()] = took; }
  // A call with an early hedge has ended.
  void OnEarlyHedge(bool won);

 private:
  void Compute(double percentile);

  std::array<Duration, 256> samples_{};
  uint64_t count_ = 0, computed_at_ = 0, choices_ = 0;
  double percentile_ = 0;
  std::optional<Duration> at_percentile_, at_gap_;
  double early_wins_ = 0.5;  // the moving average
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_HEDGE_DELAY_H_
