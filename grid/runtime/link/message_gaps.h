// MessageGaps: whether the messages that other threads give to a link come so far apart that they would
// not share a batch. Any thread; a lost update only blurs the mean. No clock.
#ifndef GRID_GRID_RUNTIME_LINK_MESSAGE_GAPS_H_
#define GRID_GRID_RUNTIME_LINK_MESSAGE_GAPS_H_

#include <algorithm>
#include <atomic>
#include <chrono>

#include "grid/base/clock.h"

namespace grid {

class MessageGaps {
 public:
  // Notes a message, and returns whether most of the latest ones were far apart.
  bool OnMessage(TimePoint now) {
    const Duration gap = std::clamp(now - last_.load(kRelaxed), Duration(0), kLongestCounted);
    const Duration mean = (7 * mean_.load(kRelaxed) + gap) / 8;
    mean_.store(mean, kRelaxed);
    last_.store(now, kRelaxed);
    return mean >= kFar;
  }
  bool are_far() const { return mean_.load(kRelaxed) >= kFar; }
  // The time of a direct write is no gap. Otherwise direct writes would justify themselves.
  void OnWritten(TimePoint now) { last_.store(now, kRelaxed); }

 private:
  static constexpr auto kRelaxed = std::memory_order_relaxed;
  static constexpr Duration kFar = std::chrono::microseconds(20);
  // The pause between two bursts must not outweigh the gaps within them.
  static constexpr Duration kLongestCounted = std::chrono::microseconds(32);

  std::atomic<TimePoint> last_{};
  std::atomic<Duration> mean_{};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_MESSAGE_GAPS_H_
