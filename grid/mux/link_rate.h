// LinkRate: the rate at which a connection carries our bytes, measured while it is full.
//
// When a write ends that had to wait, the socket's buffer is full. If writes follow each other from
// one such moment to another, the connection has carried their bytes in between. A connection that
// takes every write at once has no measured rate, and needs none. No threads, no clock.
#ifndef GRID_GRID_MUX_LINK_RATE_H_
#define GRID_GRID_MUX_LINK_RATE_H_

#include <array>
#include <chrono>
#include <cstddef>
#include <optional>

#include "grid/base/clock.h"

namespace grid {

class LinkRate {
 public:
  void OnWrite(size_t bytes) { sample_.bytes += bytes; }
  // A write has ended that the socket did not take at once.
  void OnSlowWrite(TimePoint now);
  // No write follows the one that has ended.
  void OnIdle() { sampling_ = false; }

  // The time that `bytes` take. Nothing unless the rate was measured within `max_age`, and kMaxAge.
  std::optional<Duration> TimeFor(size_t bytes, TimePoint now, Duration max_age = kMaxAge) const;

 private:
  struct Sample {
    size_t bytes = 0;
    Duration time{0};
  };

  // A shorter sample would show the bursts in which the socket takes bytes.
  static constexpr std::chrono::milliseconds kShortestSample{5};
  static constexpr size_t kFewestSamples = 3;
  static constexpr std::chrono::seconds kMaxAge{2};

  void Estimate();

  bool sampling_ = false;
  Sample sample_;
  TimePoint sample_began_;
  std::array<Sample, 12> samples_;
  size_t count_ = 0;
  double nanoseconds_per_byte_ = 0;
  TimePoint measured_at_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_LINK_RATE_H_
