#include "grid/runtime/link/caller_pace.h"

#include <gtest/gtest.h>

#include <chrono>

namespace grid {
namespace {

TEST(CallerPace, FollowsTheSizeOfTheLastResponse) {
  CallerPace pace;
  EXPECT_FALSE(pace.has_large_responses());
  pace.OnResponse(CallerPace::kLargeResponseBytes);
  EXPECT_TRUE(pace.has_large_responses());
  pace.OnResponse(CallerPace::kLargeResponseBytes - 1);
  EXPECT_FALSE(pace.has_large_responses());
}

TEST(CallerPace, OnlyTheFirstCallOfABurstIsSlow) {
  CallerPace pace;
  TimePoint now = TimePoint() + std::chrono::seconds(1);
  EXPECT_TRUE(pace.OnCall(now));
  for (int i = 0; i < 100; ++i) EXPECT_FALSE(pace.OnCall(now += CallerPace::kSlow / 2));
  for (int i = 0; i < 100; ++i) EXPECT_TRUE(pace.OnCall(now += CallerPace::kSlow));
}

TEST(CallerPace, ASlowWriteDoesNotMakeTheCallerSlow) {
  CallerPace pace;
  TimePoint now = TimePoint() + std::chrono::seconds(1);
  EXPECT_TRUE(pace.OnCall(now));
  pace.OnWritten(now += 2 * CallerPace::kSlow);
  EXPECT_FALSE(pace.OnCall(now + CallerPace::kSlow / 2));
}

}  // namespace
}  // namespace grid
