#include "grid/runtime/io/poll_trial.h"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <random>

namespace grid {
namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;

class PollTrialTest : public ::testing::Test {
 protected:
  struct Read {
    Duration after;
    uint64_t bytes = 1;
  };

  // Returns the share of `length` in which the thread polls. `next` is told whether it does.
  template <typename Next>
  double PolledShare(Duration length, Next next) {
    Duration polled{0};
    for (const TimePoint end = now_ + length; now_ < end;) {
      const Read read = next(trial_.polls());
      if (trial_.polls()) polled += read.after;
      now_ += read.after;
      trial_.AddRead(read.bytes);
      trial_.Advance(now_);
    }
    return std::chrono::duration<double>(polled) / length;
  }
  double PolledShare(Duration length, Read asleep, Read polling) {
    return PolledShare(length, [&](bool polls) { return polls ? polling : asleep; });
  }
  double WithWaitingCaller(Duration length) {
    return PolledShare(length, {microseconds(57)}, {microseconds(38)});
  }
  double AtSteadyRate(Duration length) {
    return PolledShare(length, {microseconds(50)}, {microseconds(50)});
  }

  PollTrial trial_;
  TimePoint now_ = TimePoint() + seconds(1);
};

TEST_F(PollTrialTest, PollsForACallerThatWaitsForEachResponse) {
  EXPECT_GT(WithWaitingCaller(milliseconds(200)), 0.8);
  EXPECT_GT(WithWaitingCaller(seconds(10)), 0.95);
}

TEST_F(PollTrialTest, HardlyPollsAtASteadyRate) { EXPECT_LT(AtSteadyRate(seconds(10)), 0.01); }

TEST_F(PollTrialTest, SmallerBatchesAreNoGain) {
  EXPECT_LT(PolledShare(seconds(10), {microseconds(40), 4}, {microseconds(10), 1}), 0.01);
}

TEST_F(PollTrialTest, HardlyPollsIfAnotherThreadThenTakesTheCore) {
  EXPECT_LT(PolledShare(seconds(10), {microseconds(30)}, {milliseconds(3)}), 0.01);
}

TEST_F(PollTrialTest, NeverPollsForRareMessages) {
  EXPECT_EQ(PolledShare(seconds(10), {milliseconds(1), 100}, {microseconds(1)}), 0);
}

TEST_F(PollTrialTest, HardlyPollsForRandomArrivals) {
  std::mt19937 random(1);
  for (const double per_second : {5'000, 10'000, 20'000, 100'000}) {
    std::exponential_distribution<double> gap(per_second / 1e9);
    const auto next = [&](bool) { return Read{Duration(static_cast<int64_t>(gap(random)))}; };
    EXPECT_LT(PolledShare(seconds(60), next), 0.02) << per_second;
  }
}

TEST_F(PollTrialTest, FollowsAChangeOfTheLoad) {
  WithWaitingCaller(seconds(10));
  AtSteadyRate(milliseconds(600));
  EXPECT_LT(AtSteadyRate(seconds(10)), 0.01);
  WithWaitingCaller(milliseconds(1'200));
  EXPECT_GT(WithWaitingCaller(seconds(1)), 0.95);
}

TEST_F(PollTrialTest, PollingEndsWithoutAnotherRead) {
  WithWaitingCaller(seconds(1));
  while (!trial_.polls()) WithWaitingCaller(microseconds(1));
  now_ += milliseconds(200);
  trial_.AddYield(now_, now_ + PollTrial::kBudget);
  EXPECT_FALSE(trial_.polls());
}

TEST_F(PollTrialTest, LosingTheCoreEndsPollingAtOnce) {
  WithWaitingCaller(seconds(1));
  while (trial_.polls()) WithWaitingCaller(microseconds(1));
  while (!trial_.polls()) WithWaitingCaller(microseconds(1));
  trial_.AddYield(now_, now_ + PollTrial::kCoreLost / 2);
  EXPECT_TRUE(trial_.polls());
  trial_.AddYield(now_, now_ + PollTrial::kCoreLost);
  EXPECT_FALSE(trial_.polls());
}

}  // namespace
}  // namespace grid
