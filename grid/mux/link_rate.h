// LinkRate: the rate at which a connection carries our bytes, measured while it is full.
//
// When a write ends that had to wait, the socket's buffer is full. If writes follow each other from
// one such moment to another, the connection has carried their bytes in between. A connection that
// takes every write at once has no measured rate, and needs none. No threads, no clock.
#ifndef GRID_GRID_MUX_LINK_RATE_H_
#define GRID_GRID_MUX_LINK_RATE_H_

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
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

// SplitSize: how many bytes the next Split may carry (grid/docs/internals/protocol.md, "Bulk").
//
// Larger fragments need fewer system calls, but a small message may have to wait for a whole one.
// So a fragment is as large as the connection carries in kOnTheWire. A state machine that belongs to
// one OutputQueue.
class SplitSize {
 public:
  // Fewer bytes are cheaper to copy into a batch than to write by themselves.
  static constexpr size_t kLeast = size_t{16} << 10;

  SplitSize() = default;  // 0: no Splits
  SplitSize(size_t usual, size_t most) : usual_(std::min(usual, most)), most_(most) {}

  size_t usual() const { return usual_; }
  // A multiple of the usual size, so that an attachment's fragments stay aligned.
  size_t At(const LinkRate& rate, TimePoint now) const {
    if (usual_ == 0) return 0;
    // A socket takes some megabytes at once, however slow its link is. So this holds until there is
    // a measured rate.
    uint64_t multiple = std::min<uint64_t>(quick_bytes_ / 4, most_) / usual_;
    if (const auto time = rate.TimeFor(usual_, now); time > Duration(0)) {
      multiple = std::min(multiple, static_cast<uint64_t>(kOnTheWire / *time));
    }
    return std::max<size_t>(multiple, 1) * usual_;
  }

  void OnWrite(size_t bytes, TimePoint now) {
    quick_bytes_ += bytes;
    write_began_ = now;
  }
  // The write has ended, but not at once.
  void OnSlowWrite(TimePoint now) {
    if (now - write_began_ > kSlow) quick_bytes_ = 0;
  }

 private:
  static constexpr std::chrono::microseconds kOnTheWire{500};
  // After a write that takes longer, fragments have to grow again.
  static constexpr std::chrono::milliseconds kSlow{5};

  size_t usual_ = 0;
  size_t most_ = 0;
  uint64_t quick_bytes_ = 0;  // written since the last slow write
  TimePoint write_began_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_LINK_RATE_H_
