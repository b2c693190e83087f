// GRID_INVARIANT aborts once a test program or the build has turned it on, and is not evaluated otherwise.
#include "grid/base/invariant.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>

#include "grid/base/clock.h"
#include "grid/loop/loop_timer.h"
#include "grid/testing/cluster.h"

namespace grid::invariants_test {
namespace {

class InvariantDeathTest : public ::testing::Test {
 protected:
  InvariantDeathTest() { GTEST_FLAG_SET(death_test_style, "threadsafe"); }
  static void TurnOn() { internal::checks_invariants = true; }
};

TEST_F(InvariantDeathTest, AnUnderflowAborts) {
  size_t total = 1;
  EXPECT_DEATH((TurnOn(), internal::Deduct(total, 2)), "invariant failed: total >= bytes");
  EXPECT_DEATH((TurnOn(), internal::Recount(total, 2, 5)), "invariant failed: total >= before");
}

TEST_F(InvariantDeathTest, SettingATimerOutsideItsThreadAborts) {
  boost::asio::io_context io;
  LoopTimer timer(io, *RealClock(), [] {});
  EXPECT_DEATH((TurnOn(), timer.Set(TimePoint::max())), "loop_timer.cc.*invariant failed");
}

#ifndef GRID_CHECK_INVARIANTS

TEST(InvariantTest, IsNotEvaluated_EvenWithTheTestKit) {
  const testing::Cluster cluster;
  int evaluations = 0;
  GRID_INVARIANT(++evaluations < 0);
  EXPECT_EQ(evaluations, 0);
}

#endif

}  // namespace
}  // namespace grid::invariants_test
