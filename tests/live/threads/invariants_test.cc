// The checks of GRID_CHECK_INVARIANTS: they abort in grid's own test builds, and in no other.
#include "grid/base/invariant.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>

#include "grid/base/clock.h"
#include "grid/loop/loop_timer.h"

namespace grid::invariants_test {
namespace {

#ifdef GRID_CHECK_INVARIANTS

TEST(InvariantDeathTest, AnUnderflowAborts) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  size_t total = 1;
  EXPECT_DEATH(internal::Deduct(total, 2), "invariant failed: total >= bytes");
  EXPECT_DEATH(internal::Recount(total, 2, 5), "invariant failed: total >= before");
}

TEST(InvariantDeathTest, SettingATimerOutsideItsThreadAborts) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  boost::asio::io_context io;
  LoopTimer timer(io, *RealClock(), [] {});
  EXPECT_DEATH(timer.Set(TimePoint::max()), "loop_timer.cc.*invariant failed");
}

#else

TEST(InvariantTest, IsNotEvaluated) {
  int evaluations = 0;
  GRID_INVARIANT(++evaluations < 0);
  EXPECT_EQ(evaluations, 0);
}

#endif

}  // namespace
}  // namespace grid::invariants_test
