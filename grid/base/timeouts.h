// The rules by which a server judges the late calls of handlers and actors alike.
#ifndef GRID_GRID_BASE_TIMEOUTS_H_
#define GRID_GRID_BASE_TIMEOUTS_H_

#include <algorithm>
#include <chrono>

#include "grid/base/clock.h"

namespace grid::internal {

// A handler may need a moment after its deadline to notice the cancellation and clean up.
inline constexpr std::chrono::seconds kStuckPastDeadline{5};

// Whether a call that is cancelled `now` counts as timed out. A caller may cancel a call because of
// its deadline, and that notice can arrive just before the server's own timer fires.
inline bool IsTimeout(TimePoint begun, TimePoint deadline, TimePoint now) {
  constexpr Duration kJitter = std::chrono::milliseconds(50);
  return now + std::min(kJitter, (now - begun) / 10) >= deadline;
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_TIMEOUTS_H_
