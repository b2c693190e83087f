// SteppingClock: moves on by `step` at each reading, and counts the readings. Its alarms never fire.
#ifndef GRID_TESTS_UNIT_STEPPING_CLOCK_H_
#define GRID_TESTS_UNIT_STEPPING_CLOCK_H_

#include <memory>
#include <utility>

#include "grid/base/clock.h"
#include "grid/testing/virtual_clock.h"

namespace grid::test {

class SteppingClock final : public Clock {
 public:
  TimePoint Now() const override {
    ++reads;
    return now_ += step;
  }
  WallTime WallNow() const override { return {}; }
  std::unique_ptr<Alarm> NewAlarm(absl::AnyInvocable<void()> fire) override {
    return standing_.NewAlarm(std::move(fire));
  }

  mutable int reads = 0;
  Duration step{};

 private:
  testing::VirtualClock standing_;
  mutable TimePoint now_ = standing_.Now();
};

}  // namespace grid::test

#endif  // GRID_TESTS_UNIT_STEPPING_CLOCK_H_
