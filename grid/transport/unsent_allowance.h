// UnsentAllowance: how many unsent bytes the kernel may hold for a connection that is fast.
//
// A sender that may queue more writes less often, but an urgent message can't overtake those bytes. So
// the allowance is at most a millisecond of the rate that the connection has just carried. It ends when
// that rate falls. No clock; belongs to one transport.
#ifndef GRID_GRID_TRANSPORT_UNSENT_ALLOWANCE_H_
#define GRID_GRID_TRANSPORT_UNSENT_ALLOWANCE_H_

#include <algorithm>
#include <bit>
#include <chrono>
#include <cstdint>
#include <utility>

#include "grid/base/clock.h"

namespace grid::internal {

class UnsentAllowance {
 public:
  // `written`: all bytes that the kernel has taken. False: Update would change nothing.
  bool NeedsUpdate(uint64_t written) const { return bytes_ != 0 || written - written_ >= kSample; }
  // Before a write. Returns whether bytes() has changed.
  bool Update(uint64_t written, TimePoint now) {
    const auto elapsed = std::chrono::ceil<std::chrono::milliseconds>(now - since_).count();
    // An incomplete sample has this rate at best.
    uint64_t bytes = std::bit_floor(kSample / static_cast<uint64_t>(std::max<int64_t>(elapsed, 1)));
    const bool complete = written - written_ >= kSample;
    bytes = bytes < kLeast ? 0 : std::min(bytes, complete ? kMost : bytes_);
    if (complete) {
      written_ = written;
      since_ = now;
    }
    return std::exchange(bytes_, bytes) != bytes;
  }
  // 0: no more than usual.
  int bytes() const { return static_cast<int>(bytes_); }

 private:
  static constexpr uint64_t kLeast = uint64_t{256} << 10, kMost = uint64_t{1} << 20;
  // Much more than the kernel holds, so most of a sample has really been sent.
  static constexpr uint64_t kSample = 8 * kMost;

  uint64_t bytes_ = 0;
  // At the start of the present sample.
  uint64_t written_ = 0;
  TimePoint since_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_UNSENT_ALLOWANCE_H_
