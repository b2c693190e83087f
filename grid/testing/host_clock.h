// HostClock: the clock of one host among several that share a VirtualClock: it runs faster or slower
// than theirs, and its alarms wait while the host's process is suspended.
//
// Belongs to the thread that drives the VirtualClock. Alarms may not outlive it.
#ifndef GRID_GRID_TESTING_HOST_CLOCK_H_
#define GRID_GRID_TESTING_HOST_CLOCK_H_

#include <memory>
#include <set>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "grid/base/clock.h"

namespace grid::testing {

class HostClock final : public Clock {
 public:
  // `rate`: its seconds in a second of `base`. The wall clock is wrong by `wall_error` as well.
  HostClock(std::shared_ptr<Clock> base, double rate, Duration wall_error)
      : base_(std::move(base)), origin_(base_->Now()), rate_(rate), wall_error_(wall_error) {}

  TimePoint Now() const override;
  WallTime WallNow() const override { return base_->WallNow() + wall_error_; }
  std::unique_ptr<Alarm> NewAlarm(absl::AnyInvocable<void()> fire) override;

  // Sets the wall clock forward or back.
  void StepWall(Duration step) { wall_error_ += step; }
  // Alarms that are due meanwhile fire once it is over, as after SIGSTOP and SIGCONT.
  void SetSuspended(bool suspended);

 private:
  class HostAlarm;

  TimePoint BaseTimeOf(TimePoint at) const;

  const std::shared_ptr<Clock> base_;
  const TimePoint origin_;
  const double rate_;
  Duration wall_error_;
  bool suspended_ = false;
  std::set<HostAlarm*> late_;
};

}  // namespace grid::testing

#endif  // GRID_GRID_TESTING_HOST_CLOCK_H_
