#include "grid/base/log_limit.h"

#include <gtest/gtest.h>

#include <string>

namespace grid {
namespace {

using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace)

TEST(LogLimit, TellsEachThingAtOnce_ThenEverySoOften) {
  LogLimit limit(1min, 10);
  const TimePoint start{100s};
  EXPECT_TRUE(limit.Due("a", start));
  EXPECT_TRUE(limit.Due("b", start));
  EXPECT_FALSE(limit.Due("a", start + 59s));
  EXPECT_TRUE(limit.Due("a", start + 60s));
  EXPECT_FALSE(limit.Due("a", start + 61s));
  limit.Reset();
  EXPECT_TRUE(limit.Due("a", start + 62s));
}

TEST(LogLimit, ForgetsWhatIsTooMuch) {
  LogLimit limit(1min, 2);
  const TimePoint start{100s};
  for (const char* what : {"a", "b", "c"}) EXPECT_TRUE(limit.Due(what, start));
  EXPECT_FALSE(limit.Due("c", start));
  EXPECT_TRUE(limit.Due("a", start));
}

TEST(FailureLogLimit, AFailingKindHidesNoOtherAndManyKindsDoNotFlood) {
  internal::FailureLogLimit limit;
  const TimePoint now{100s};
  int lines = 0;
  for (int i = 0; i < 5000; ++i) lines += limit.Due("shop/cart", "failed", now);
  EXPECT_EQ(lines, 10);
  for (int i = 0; i < 5000; ++i) lines += limit.Due(std::to_string(i), "failed", now);
  EXPECT_EQ(lines, 100);
  EXPECT_TRUE(limit.Due("shop/cart", "failed", now + 10s));
}

}  // namespace
}  // namespace grid
