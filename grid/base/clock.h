// Clock: the injected source of time. Each manager has one, which all its timers, deadlines, pings
// and backoffs use.
//
// RealClock() is the default. Tests use testing::VirtualClock, on which nothing takes real time.
#ifndef GRID_GRID_BASE_CLOCK_H_
#define GRID_GRID_BASE_CLOCK_H_

#include <chrono>
#include <memory>

#include "absl/functional/any_invocable.h"

namespace grid {

using TimePoint = std::chrono::steady_clock::time_point;
using Duration = std::chrono::steady_clock::duration;
using WallTime = std::chrono::time_point<std::chrono::system_clock, std::chrono::nanoseconds>;

// A one-shot alarm of a clock with timers of its own. Not thread-safe; belongs to one I/O thread.
class Alarm {
 public:
  virtual ~Alarm() = default;          // never fires afterwards
  virtual void Set(TimePoint at) = 0;  // replaces an earlier setting
  virtual void Clear() = 0;
};

class Clock {
 public:
  virtual ~Clock() = default;
  virtual TimePoint Now() const = 0;  // monotonic
  // Like Now, but it also advances while the machine is suspended, because leases keep expiring at
  // other members during that time.
  virtual TimePoint LeaseNow() const { return Now(); }
  virtual WallTime WallNow() const = 0;
  // Returns an alarm that calls `fire` from the clock's own driver. A clock that runs in real time
  // returns nullptr, and the I/O loop's timers are used instead.
  virtual std::unique_ptr<Alarm> NewAlarm(absl::AnyInvocable<void()> fire) {
    (void)fire;
    return nullptr;
  }
};

// The machine's clocks. Lives for ever.
std::shared_ptr<Clock> RealClock();

}  // namespace grid

#endif  // GRID_GRID_BASE_CLOCK_H_
