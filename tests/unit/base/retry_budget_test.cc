#include "grid/base/retry_budget.h"

#include <gtest/gtest.h>

#include <chrono>

namespace grid {
namespace {

int TakeAllRetries(RetryBudget& budget, uint64_t calls, TimePoint now) {
  int taken = 0;
  while (budget.Take(calls, now)) ++taken;
  return taken;
}

TEST(RetryBudgetTest, RefillsWithCallsAndWithTime_UpToItsSize) {
  RetryBudget budget;
  const TimePoint now{std::chrono::hours(1)};
  EXPECT_EQ(TakeAllRetries(budget, 0, now), 100);
  EXPECT_EQ(TakeAllRetries(budget, 200, now), 20);
  EXPECT_EQ(TakeAllRetries(budget, 200, now + std::chrono::seconds(3)), 30);
  EXPECT_EQ(TakeAllRetries(budget, 100, now), 0) << "values that another thread has passed";
  EXPECT_EQ(TakeAllRetries(budget, 1'000'000, now + std::chrono::hours(1)), 100);
}

}  // namespace
}  // namespace grid
