// ShortHandler and InlineBudget, on a time that the test sets.
#include "grid/runtime/scheduler/inline_policy.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <random>

namespace grid {
namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;

// One call every 20 µs, which runs inline whenever the policy allows it.
struct HandlerHistory {
  void Call(Duration took) {
    const bool runs_inline = handler.Expected(now).has_value();
    if (runs_inline && took > ShortHandler::kOverrun) {
      held_up += std::min(took, ShortHandler::kLongestHoldUp);
    }
    ++calls;
    inline_calls += runs_inline ? 1 : 0;
    now += microseconds(20);
    handler.Add(took, runs_inline, now);
  }

  ShortHandler handler;
  TimePoint now = TimePoint() + seconds(100);
  Duration held_up{0};
  int calls = 0, inline_calls = 0;
};

TEST(ShortHandlerTest, HandlerIsShortOnlyAfterSomeQuickCalls) {
  HandlerHistory history;
  for (int i = 0; i < 100; ++i) history.Call(microseconds(1));
  EXPECT_EQ(history.calls - history.inline_calls, 22);
  for (int i = 0; i < 100; ++i) history.Call(microseconds(40));
  EXPECT_FALSE(history.handler.Expected(history.now).has_value());
}

TEST(ShortHandlerTest, PauseGrowsWhileTheHandlerIsOftenSlowAndThenEnds) {
  HandlerHistory history;
  for (int i = 0; i < 100'000; ++i) history.Call(microseconds(1));
  // 10 s, which has room for pauses of 0.25, 0.8, 1.6 and 3.2 s. The next lasts 6.4 s.
  for (int i = 0; i < 500'000; ++i) history.Call(i % 100 == 0 ? seconds(1) : microseconds(1));
  EXPECT_EQ(history.held_up, 5 * ShortHandler::kLongestHoldUp);
  EXPECT_FALSE(history.handler.Expected(history.now + seconds(2)).has_value());
  EXPECT_TRUE(history.handler.Expected(history.now + seconds(3)).has_value());
}

TEST(ShortHandlerTest, SlowCallsOnTheWorkersCauseNoPause) {
  HandlerHistory history;
  for (int i = 0; i < 100; ++i) history.Call(microseconds(1));
  history.handler.Add(seconds(1), /*ran_inline=*/false, history.now);
  EXPECT_TRUE(history.handler.Expected(history.now).has_value());
}

TEST(ShortHandlerTest, OccasionalPreemptionsCauseNoPause) {
  HandlerHistory history;
  for (int i = 1; i <= 500'000; ++i) history.Call(microseconds(i % 10'000 == 0 ? 500 : 1));
  EXPECT_EQ(history.calls - history.inline_calls, 22);
}

TEST(ShortHandlerTest, AnyMixOfSlowCallsHoldsUpTheLoopForLittleOfTheTime) {
  for (unsigned seed = 0; seed < 20; ++seed) {
    std::mt19937 random(seed);
    const unsigned every = 2u << random() % 16;
    const microseconds slow(100 << random() % 10);
    HandlerHistory history;
    const TimePoint start = history.now;
    for (int i = 0; i < 250'000; ++i) history.Call(random() % every == 0 ? slow : microseconds(1));
    EXPECT_LT(history.held_up, (history.now - start) / 150) << "seed " << seed;
  }
}

// The part of an I/O thread's time that goes to handlers of 20 µs, if it is never idle.
double InlineShare(size_t cores) {
  constexpr microseconds kHandler{20}, kEvent{10};
  InlineBudget budget(cores);
  const TimePoint start = TimePoint() + seconds(100);
  TimePoint now = start;
  Duration in_handlers{0};
  for (int i = 0; i < 10'000; ++i) {
    now += kEvent;
    if (budget.Available(now) < kHandler) continue;
    budget.Spend(kHandler);
    now += kHandler;
    in_handlers += kHandler;
  }
  return static_cast<double>(in_handlers.count()) / static_cast<double>((now - start).count());
}

TEST(InlineBudgetTest, BusyIoThreadLeavesMostHandlersToOtherCores) {
  EXPECT_NEAR(InlineShare(8), 0.167, 0.005);
  EXPECT_NEAR(InlineShare(1), 0.667, 0.005);
}

TEST(InlineBudgetTest, HandlersThatCostLessThanAHandOffAlwaysFit) {
  InlineBudget budget(8);
  for (int i = 0; i < 1'000; ++i) {
    ASSERT_GE(budget.Available(TimePoint()), InlineBudget::kHandOff);
    budget.Spend(InlineBudget::kHandOff);
  }
}

}  // namespace
}  // namespace grid
