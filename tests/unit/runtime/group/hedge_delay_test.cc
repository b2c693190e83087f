// The delay of hedges, in a loop with the hedges that it causes.
#include "grid/runtime/group/hedge_delay.h"

#include <gtest/gtest.h>

#include <chrono>
#include <cmath>
#include <functional>

#include "grid/testing/random.h"

namespace grid::internal {
namespace {

class HedgeDelayTest : public ::testing::Test {
 protected:
  using Ms = std::chrono::milliseconds;
  struct Result {
    Duration longest_delay{0};
    double hedged = 0;  // the part of the calls
  };

  // `draw` gives the times of a call's two attempts.
  Result Run(int calls, const std::function<std::pair<Duration, Duration>()>& draw) {
    Result result;
    for (int i = 0; i < calls; ++i) {
      const HedgeDelay::Choice choice =
          delay_.Choose(95).value_or(HedgeDelay::Choice{std::chrono::hours(1)});
      const auto [first, second] = draw();
      const bool hedged = first > choice.delay, won = hedged && choice.delay + second < first;
      delay_.Add(won ? HedgeDelay::kOvertaken : first);
      if (hedged && choice.early) delay_.OnEarlyHedge(won);
      result.longest_delay = std::max(result.longest_delay, choice.delay);
      result.hedged += hedged ? 1.0 / calls : 0;
    }
    return result;
  }
  Duration Usual() { return random_.Between(Ms(8), Ms(12)); }

  testing::Random random_{1};
  HedgeDelay delay_;
};

TEST_F(HedgeDelayTest, SlowCallsAreHedgedEarly_AlsoIfTheyAreMoreThanThePercentileAllows) {
  for (const uint64_t percent : {2, 8, 20}) {
    const auto one = [&] { return random_.Below(100) < percent ? Duration(Ms(1000)) : Usual(); };
    const auto draw = [&] { return std::pair{one(), one()}; };
    Run(500, draw);
    const Result result = Run(20'000, draw);
    EXPECT_LE(result.longest_delay, Ms(15)) << percent;
    EXPECT_LT(result.hedged, std::max(static_cast<double>(percent), 5.0) / 100 + 0.015) << percent;
  }
}

TEST_F(HedgeDelayTest, WithoutAGap_TheDelayStaysAtThePercentile) {
  const auto one = [&] {
    return Duration(static_cast<int64_t>(
        -1e7 * std::log(static_cast<double>(1 + random_.Below(100'000)) / 100'001)));
  };
  for (int round = 0; round < 3; ++round) {
    EXPECT_NEAR(Run(20'000, [&] { return std::pair{one(), one()}; }).hedged, 0.05, 0.015);
  }
}

TEST_F(HedgeDelayTest, CallsThatAreSlowAtEveryPeer_AreRarelyHedged) {
  const Result result = Run(20'000, [&] {
    const int size = random_.OneIn(4) ? 20 : 1;
    return std::pair{size * Usual(), size * Usual()};
  });
  EXPECT_LT(result.hedged, 0.07);
}

}  // namespace
}  // namespace grid::internal
