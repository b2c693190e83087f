#include "grid/actor/internal/supervise/start_failures.h"

#include <gtest/gtest.h>

#include "tests/directory/parsed_name.h"

namespace grid::internal {
namespace {

class StartFailuresTest : public ::testing::Test {
 protected:
  static TimePoint At(int ms) { return TimePoint() + std::chrono::milliseconds(ms); }

  const Name name_ = N("shop/cart/1");
  StartFailures failures_{1};
};

TEST_F(StartFailuresTest, ThirdFailureEndsTheRetries) {
  failures_.OnFailed(name_, "a", At(0));
  failures_.OnFailed(name_, "b", At(0));
  EXPECT_TRUE(failures_.AllowsRetry(name_));
  EXPECT_EQ(failures_.MembersToAvoid(name_, At(0)).size(), 2u);
  failures_.OnFailed(name_, "a", At(0));
  EXPECT_FALSE(failures_.AllowsRetry(name_));
  EXPECT_TRUE(failures_.MembersToAvoid(name_, At(0)).empty());
}

TEST_F(StartFailuresTest, FailuresExpireAfterAMinute) {
  failures_.OnFailed(name_, "a", At(0));
  failures_.OnFailed(name_, "a", At(0));
  EXPECT_TRUE(failures_.MembersToAvoid(name_, At(59'999)).contains("a"));
  EXPECT_TRUE(failures_.MembersToAvoid(name_, At(60'000)).empty());
  failures_.OnFailed(name_, "a", At(60'000));
  EXPECT_TRUE(failures_.AllowsRetry(name_));
}

TEST_F(StartFailuresTest, PausesGrowAndResetAfterIdleTime) {
  failures_.OnRejected(name_, At(0), 0);
  EXPECT_EQ(failures_.NextAttempt(name_, At(0)), At(50));
  failures_.OnRejected(name_, At(50), 0);
  EXPECT_EQ(failures_.NextAttempt(name_, At(2000)), At(150));
  failures_.OnRejected(name_, At(2000), 0);
  EXPECT_EQ(failures_.NextAttempt(name_, At(2000)), At(2050));
}

TEST_F(StartFailuresTest, SuccessClearsBothRecords) {
  failures_.OnFailed(name_, "a", At(0));
  failures_.OnRejected(name_, At(0), 0);
  failures_.OnStarted(name_);
  EXPECT_TRUE(failures_.MembersToAvoid(name_, At(0)).empty());
  EXPECT_EQ(failures_.NextAttempt(name_, At(0)), At(0));
}

TEST_F(StartFailuresTest, FullTablesAreCleared) {
  for (int i = 1; i <= 5; ++i) {
    const Name name = N("shop/cart/" + std::to_string(i));
    failures_.OnFailed(name, "a", At(0));
    failures_.OnRejected(name, At(0), 0);
    EXPECT_EQ(failures_.AllowsRetry(name_), i < 5);
    EXPECT_EQ(failures_.NextAttempt(name_, At(0)), At(i < 5 ? 50 : 0));
  }
}

}  // namespace
}  // namespace grid::internal
