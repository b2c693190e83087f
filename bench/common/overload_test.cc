#include "bench/common/overload.h"

#include <gtest/gtest.h>

namespace grid::bench {
namespace {

Clock::time_point AtMs(int ms) {
  return Clock::time_point(std::chrono::hours(1)) + std::chrono::milliseconds(ms);
}

TEST(DiskTest, OperationsBeyondTheSlotsWaitInOrder) {
  Disk disk(2, std::chrono::milliseconds(5));
  EXPECT_EQ(disk.Reserve(AtMs(0), AtMs(100)), AtMs(5));
  EXPECT_EQ(disk.Reserve(AtMs(1), AtMs(100)), AtMs(6));
  EXPECT_EQ(disk.Reserve(AtMs(2), AtMs(100)), AtMs(10));
  EXPECT_EQ(disk.Reserve(AtMs(2), AtMs(100)), AtMs(11));
  EXPECT_EQ(disk.Reserve(AtMs(50), AtMs(100)), AtMs(55));
}

TEST(DiskTest, TheDeadlineEndsOnlyTheWait) {
  Disk disk(1, std::chrono::milliseconds(5));
  EXPECT_EQ(disk.Reserve(AtMs(10), AtMs(0)), AtMs(15));  // expired, but the slot is free
  EXPECT_EQ(disk.Reserve(AtMs(10), AtMs(14)), std::nullopt);
  EXPECT_EQ(disk.Reserve(AtMs(10), AtMs(16)), AtMs(20));
}

TEST(CallsDueTest, ABurstReplacesTheRateForItsLength) {
  const LoadBurst burst{
      .rate = 1000, .begin = std::chrono::seconds(1), .length = std::chrono::seconds(2)};
  EXPECT_EQ(CallsDue(10, {}, std::chrono::seconds(4)), 40U);
  EXPECT_EQ(CallsDue(10, burst, std::chrono::milliseconds(500)), 5U);
  EXPECT_EQ(CallsDue(10, burst, std::chrono::seconds(2)), 1010U);
  EXPECT_EQ(CallsDue(10, burst, std::chrono::seconds(4)), 2020U);
}

}  // namespace
}  // namespace grid::bench
