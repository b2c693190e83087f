// The unsent bytes of a connection follow the rate that it has carried.
#include "grid/transport/socket_options.h"

#include <gtest/gtest.h>

#include <chrono>

namespace grid::internal {
namespace {

TEST(UnsentAllowanceTest, IsAMillisecondOfTheRateAndFallsWithIt) {
  using std::chrono::microseconds;
  UnsentAllowance allowance;
  TimePoint now(std::chrono::hours(1));
  uint64_t written = 0;
  // Each write has 512 KiB.
  const auto kib_after = [&](int writes, microseconds each) {
    for (int i = 0; i < writes; ++i, written += 512 << 10) {
      now += each;
      if (allowance.NeedsUpdate(written)) allowance.Update(written, now);
    }
    return allowance.bytes() >> 10;
  };
  EXPECT_EQ(kib_after(12, microseconds(1)), 0);  // a socket takes a burst at once on any link
  EXPECT_EQ(kib_after(100, microseconds(4'000)), 0);
  EXPECT_EQ(kib_after(40, microseconds(100)), 1024);
  EXPECT_EQ(kib_after(40, microseconds(2'000)), 256);
  EXPECT_EQ(kib_after(40, microseconds(100)), 1024);
  EXPECT_EQ(kib_after(1, microseconds(40'000)), 0);
  EXPECT_EQ(kib_after(8, microseconds(1)), 0);
}

}  // namespace
}  // namespace grid::internal
