// Misses: the evidence that the calls in a queue miss their deadlines. Without it, a queue gives each
// call the benefit of the doubt. No threads, no clock.
#ifndef GRID_GRID_MUX_MISSES_H_
#define GRID_GRID_MUX_MISSES_H_

#include <algorithm>
#include <cstdint>

#include "grid/base/clock.h"

namespace grid {

class Misses {
 public:
  void OnSuccess() { level_ -= level_ > 0 ? 1 : 0; }
  void OnMiss(Duration timeout, TimePoint now) {
    level_ = std::min(((now - last_) / 5 < timeout_ ? level_ : 0) + kPerMiss, kFull);
    timeout_ = timeout;
    last_ = now;
  }
  // Whether calls with about this timeout have often missed it lately.
  bool Threaten(Duration timeout, TimePoint now) const {
    return timeout / 2 <= timeout_ && Threaten(now);
  }
  bool Threaten(TimePoint now) const { return level_ >= kThreat && (now - last_) / 5 < timeout_; }

 private:
  // A leaky bucket, which fills while more than one call in 20 misses its deadline.
  static constexpr uint32_t kPerMiss = 20, kThreat = 50, kFull = 100;

  uint32_t level_ = 0;
  Duration timeout_{0};  // of the last call that missed it
  TimePoint last_ = {};
};

}  // namespace grid

#endif  // GRID_GRID_MUX_MISSES_H_
