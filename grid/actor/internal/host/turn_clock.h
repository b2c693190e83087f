// TurnClock: the time during one turn of an actor. Each letter needs both times of a Clock: LeaseNow
// for the lease, Now for its deadline and its counters. A reading costs as much as a small handler,
// so after a quick letter only LeaseNow is read, and Now moves on by as much.
//
//   TurnClock time(clock);
//   if (time.now() < letter.deadline) Handle(letter);
//   time.Read();
//
// Not thread-safe.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_TURN_CLOCK_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_TURN_CLOCK_H_

#include <chrono>
#include <utility>

#include "grid/base/clock.h"

namespace grid::internal {

class TurnClock {
 public:
  // LeaseNow first: the next Read then sees a pause between the two readings.
  explicit TurnClock(const Clock& clock)
      : clock_(clock), lease_now_(clock.LeaseNow()), now_(clock.Now()) {}

  // Both are those of the last reading. now() may be ahead of Clock::Now by a millisecond or so.
  TimePoint lease_now() const { return lease_now_; }
  TimePoint now() const { return now_; }

  void Read() {
    const TimePoint before = std::exchange(lease_now_, clock_.LeaseNow());
    const Duration passed = lease_now_ - before;
    now_ = passed < kShortestSuspension ? now_ + passed : clock_.Now();
  }

 private:
  // The two times drift apart only while the machine is suspended.
  static constexpr std::chrono::milliseconds kShortestSuspension{1};

  const Clock& clock_;
  TimePoint lease_now_;
  TimePoint now_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_TURN_CLOCK_H_
