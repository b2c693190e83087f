// DrivenClock: the clock that drives the io_context of this thread, while the test kit runs it.
#ifndef GRID_GRID_LOOP_DRIVEN_CLOCK_H_
#define GRID_GRID_LOOP_DRIVEN_CLOCK_H_

#include <utility>

#include "grid/base/clock.h"

namespace grid::internal {

class DrivenClock {
 public:
  explicit DrivenClock(Clock& clock) : outer_(std::exchange(current_, &clock)) {}
  ~DrivenClock() { current_ = outer_; }
  DrivenClock(const DrivenClock&) = delete;
  DrivenClock& operator=(const DrivenClock&) = delete;

  // Null: time passes by itself.
  static Clock* Current() { return current_; }

 private:
  static inline thread_local Clock* current_ = nullptr;
  Clock* const outer_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_DRIVEN_CLOCK_H_
