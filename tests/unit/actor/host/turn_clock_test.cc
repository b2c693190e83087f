// The time during an actor's turn.
#include "grid/actor/internal/host/actor_cell.h"

#include <gtest/gtest.h>

#include <chrono>

#include "grid/testing/virtual_clock.h"

namespace grid::internal {
namespace {

TEST(TurnClockTest, StandsStillUntilItIsRead_ThenShowsBothTimes) {
  testing::VirtualClock clock;
  clock.Suspend(std::chrono::hours(1));
  TurnClock time(clock);
  for (const int microseconds : {0, 1, 999, 1'000, 5'000'000, 1}) {
    const TimePoint before = clock.Now();
    clock.Advance(std::chrono::microseconds(microseconds));
    EXPECT_EQ(time.now(), before);
    time.Read();
    EXPECT_EQ(time.now(), clock.Now());
    EXPECT_EQ(time.lease_now(), clock.LeaseNow());
  }
}

TEST(TurnClockTest, ASuspension_MovesOnlyTheTimeOfLeases) {
  testing::VirtualClock clock;
  TurnClock time(clock);
  const TimePoint before = time.now();
  clock.Suspend(std::chrono::hours(1));
  time.Read();
  EXPECT_EQ(time.now(), before);
  EXPECT_EQ(time.lease_now(), before + std::chrono::hours(1));
}

}  // namespace
}  // namespace grid::internal
