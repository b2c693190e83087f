// Which patterns of messages are written directly although other calls are in flight.
#include "grid/runtime/link/message_gaps.h"

#include <gtest/gtest.h>

#include <chrono>

namespace grid {
namespace {

// Of 100 bursts, after as many others. A direct write takes 30 µs.
int DirectWritesOf(MessageGaps& gaps, int burst, std::chrono::microseconds pause) {
  TimePoint now;
  int direct = 0;
  for (int i = 0; i < 200; ++i, now += pause) {
    for (int j = 0; j < burst; ++j) {
      if (!gaps.OnMessage(now += std::chrono::microseconds(1))) continue;
      gaps.OnWritten(now += std::chrono::microseconds(30));
      if (i >= 100) ++direct;
    }
  }
  return direct;
}

TEST(MessageGapsTest, OnlyMessagesThatWouldNotShareABatchAreWrittenDirectly) {
  MessageGaps gaps;
  EXPECT_EQ(DirectWritesOf(gaps, 1, std::chrono::microseconds(25)), 100);
  EXPECT_EQ(DirectWritesOf(gaps, 1, std::chrono::microseconds(2)), 0);
  EXPECT_EQ(DirectWritesOf(gaps, 2, std::chrono::seconds(1)), 0);
  EXPECT_EQ(DirectWritesOf(gaps, 16, std::chrono::seconds(1)), 0);
}

}  // namespace
}  // namespace grid
