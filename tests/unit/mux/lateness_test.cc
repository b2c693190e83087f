// LinkRate and Lateness, on a link that carries 1,000 bytes in each millisecond.
#include "grid/mux/lateness.h"

#include <gtest/gtest.h>

#include <chrono>

namespace grid {
namespace {

using std::chrono::milliseconds;

class LatenessTest : public ::testing::Test {
 protected:
  void Write(int times, milliseconds each = milliseconds(10)) {
    for (int i = 0; i < times; ++i) {
      rate_.OnWrite(10'000);
      rate_.OnSlowWrite(now_ += each);
    }
  }
  int64_t MillisecondsFor(size_t bytes) const {
    return std::chrono::round<milliseconds>(rate_.TimeFor(bytes, now_).value()).count();
  }
  // With a timeout of a second.
  bool IsLate(size_t bytes, int waited_ms, bool has_successor = true) {
    const TimePoint since = now_ - milliseconds(waited_ms);
    return lateness_.IsLate({.bytes = bytes,
                             .since = since,
                             .deadline = since + std::chrono::seconds(1),
                             .has_successor = has_successor},
                            now_);
  }

  TimePoint now_ = TimePoint(std::chrono::hours(1));
  LinkRate rate_;
  Lateness lateness_{rate_};
};

TEST_F(LatenessTest, RateIgnoresIdleTimesAndOnePauseOfThePeer) {
  Write(5);
  EXPECT_EQ(MillisecondsFor(100'000), 100);
  rate_.OnIdle();
  Write(1, milliseconds(500));
  Write(3);
  Write(1, milliseconds(1'500));
  EXPECT_EQ(MillisecondsFor(100'000), 100);
}

TEST_F(LatenessTest, WithoutARecentRateOnlyAnExpiredMessageIsLate) {
  EXPECT_FALSE(IsLate(1 << 30, 999));
  EXPECT_TRUE(IsLate(1, 1'000));
  Write(5);
  EXPECT_TRUE(IsLate(1 << 30, 0));
  now_ += milliseconds(1'001);
  EXPECT_FALSE(IsLate(1 << 30, 0));
}

TEST_F(LatenessTest, OldRateRefusesNothingHoweverLongTheTimeoutIs) {
  Write(5);
  now_ += std::chrono::seconds(3);
  EXPECT_FALSE(lateness_.IsLate(
      {.bytes = 1 << 30, .since = now_, .deadline = now_ + std::chrono::minutes(1)}, now_));
}

TEST_F(LatenessTest, DoubtfulMessageGivesWayOnlyAfterMissesAndUntilTheQueueIsEmpty) {
  Write(5);
  EXPECT_FALSE(IsLate(100'000, 890));
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(IsLate(100'000, 910));
  EXPECT_FALSE(IsLate(100'000, 600));
  lateness_.OnArrival(now_);
  EXPECT_TRUE(IsLate(100'000, 600));
  EXPECT_FALSE(IsLate(100'000, 500));
  EXPECT_FALSE(IsLate(100'000, 600, /*has_successor=*/false));
  lateness_.OnIdle();
  EXPECT_FALSE(IsLate(100'000, 890));
}

TEST_F(LatenessTest, MessagesThatNoLinkCouldCarryInTimeAreNoEvidence) {
  Write(5);
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(IsLate(2'000'000, 0));
  EXPECT_FALSE(IsLate(100'000, 890));
}

}  // namespace
}  // namespace grid
