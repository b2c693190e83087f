// SplitSize: how many bytes the next Split may carry (grid/docs/protocol.md, "Bulk").
//
// Larger fragments need fewer system calls, but a small message may have to wait for a whole one.
// So they grow only while the connection takes them quickly and carries nothing else. A state
// machine that belongs to one OutputQueue.
#ifndef GRID_GRID_MUX_SPLIT_SIZE_H_
#define GRID_GRID_MUX_SPLIT_SIZE_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>

#include "grid/base/clock.h"

namespace grid {

class SplitSize {
 public:
  // Fewer bytes are cheaper to copy into a batch than to write by themselves.
  static constexpr size_t kLeast = size_t{16} << 10;

  SplitSize() = default;  // 0: no Splits
  SplitSize(size_t usual, size_t most) : usual_(std::min(usual, most)), most_(most) {}

  size_t usual() const { return usual_; }
  // A multiple of the usual size, so that an attachment's fragments stay aligned.
  size_t At(TimePoint now) const {
    if (usual_ == 0 || now < quiet_from_) return usual_;
    const uint64_t earned = std::min<uint64_t>(quick_bytes_ / 4, most_);
    return std::max<size_t>(earned / usual_, 1) * usual_;
  }

  // A write begins: of `fragment_bytes` of one large payload, or with 0 of other messages.
  void OnWrite(size_t fragment_bytes, TimePoint now) {
    if (fragment_bytes == 0) quiet_from_ = now + kQuiet;
    quick_bytes_ += fragment_bytes;
    write_began_ = now;
  }
  // The write has ended, but not at once.
  void OnSlowWrite(TimePoint now) {
    if (now - write_began_ > kSlow) quick_bytes_ = 0;
  }

 private:
  // Small messages that follow each other more closely never meet a grown fragment.
  static constexpr std::chrono::milliseconds kQuiet{20};
  // The longest that a grown fragment should keep the first small message waiting.
  static constexpr std::chrono::milliseconds kSlow{5};

  size_t usual_ = 0;
  size_t most_ = 0;
  uint64_t quick_bytes_ = 0;  // written since the last slow write
  TimePoint quiet_from_;
  TimePoint write_began_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_SPLIT_SIZE_H_
