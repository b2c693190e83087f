// CallerPace: notices callers that work for a while on each large response before their next call.
//
// Requests from other threads wait for the I/O thread, which writes them together. If that thread
// shares its core with a caller that decodes a batch of responses, the peer idles until the whole batch
// is done, and then the caller idles. Such a caller should write each request itself.
//
// It has no clock. Any thread; a race between callers only changes which thread writes.
#ifndef GRID_GRID_RUNTIME_LINK_CALLER_PACE_H_
#define GRID_GRID_RUNTIME_LINK_CALLER_PACE_H_

#include <atomic>
#include <chrono>
#include <cstddef>

#include "grid/base/clock.h"

namespace grid {

class CallerPace {
 public:
  // A smaller response is decoded in less time than a write takes.
  static constexpr size_t kLargeResponseBytes = size_t{8} << 10;
  // Calls that follow each other more closely gain more by sharing a write.
  static constexpr Duration kSlow = std::chrono::microseconds(8);

  void OnResponse(size_t bytes) {
    large_.store(bytes >= kLargeResponseBytes, std::memory_order_relaxed);
  }
  // Whether the last response was large. If not, callers need not read the clock for the rest.
  bool has_large_responses() const { return large_.load(std::memory_order_relaxed); }

  // Notes a call. Returns whether the callers have worked for kSlow since the one before it.
  bool OnCall(TimePoint now) {
    return now - since_.exchange(now, std::memory_order_relaxed) >= kSlow;
  }
  // The time of a caller's own write does not count as work, or one such write would cause the next.
  void OnWritten(TimePoint now) { since_.store(now, std::memory_order_relaxed); }

 private:
  std::atomic<bool> large_{false};
  std::atomic<TimePoint> since_{};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_CALLER_PACE_H_
