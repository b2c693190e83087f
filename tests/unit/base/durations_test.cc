#include "grid/base/durations.h"

#include <gtest/gtest.h>

namespace grid {
namespace {

using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace)

TEST(DurationsTest, BucketsDouble) {
  EXPECT_EQ(Durations::BucketOf(-1ns), 0u);
  EXPECT_EQ(Durations::BucketOf(1023ns), 0u);
  EXPECT_EQ(Durations::BucketOf(1024ns), 1u);
  EXPECT_EQ(Durations::BucketOf(1h), Durations::kBuckets - 1);
  for (size_t i = 0; i + 1 < Durations::kBuckets; ++i) {
    EXPECT_EQ(Durations::BucketOf(Durations::LimitOf(i) - 1ns), i);
    EXPECT_EQ(Durations::BucketOf(Durations::LimitOf(i)), i + 1);
  }
}

TEST(DurationsTest, Percentiles) {
  Durations took;
  EXPECT_EQ(took.Percentile(0.5), 0ns);
  took.counts[3] = 90;  // 4.096 to 8.192 µs
  took.counts[10] = 10;
  EXPECT_EQ(took.count(), 100u);
  EXPECT_EQ(took.Percentile(0.45), 6144ns);
  EXPECT_EQ(took.Percentile(0.9), 8192ns);
  EXPECT_GT(took.Percentile(0.95), Durations::LimitOf(9));
  EXPECT_EQ(took.Percentile(1), Durations::LimitOf(10));
}

TEST(DurationsTest, Percentiles_OfEqualTimes_AreNearThatTime) {
  Durations took;
  took.counts[Durations::BucketOf(150ms)] = 100;
  took.sum = 100 * 150ms;
  EXPECT_EQ(std::chrono::round<std::chrono::milliseconds>(took.Percentile(0.5)), 150ms);
  EXPECT_LT(took.Percentile(0.99), 170ms);
}

}  // namespace
}  // namespace grid
