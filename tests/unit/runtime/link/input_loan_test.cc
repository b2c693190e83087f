#include "grid/runtime/link/input_loan.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <optional>

namespace grid {
namespace {

class InputLoanTest : public ::testing::Test {
 protected:
  using State = InputLoan::State;
  using Step = InputLoan::Step;
  enum Event { kQuickCall, kSlowCall, kOtherCall, kResponse, kRecall, kRecallWithInput };

  std::optional<Step> Apply(Event event) {
    now_ += InputLoan::kQuickGap + Duration(event == kSlowCall ? 1 : 0);
    if (event <= kOtherCall) return loan_->OnCall(/*may_read=*/event != kOtherCall, now_);
    now_ -= InputLoan::kQuickGap;
    event == kResponse ? loan_->OnResponse() : loan_->OnRecall(event == kRecallWithInput);
    return std::nullopt;
  }

  // Ends any loan, and counts the quick calls until the next one is wanted.
  int CallsUntilWanted() {
    if (loan_->state() != State::kOwn) Apply(kRecall);
    loan_->OnCall(/*may_read=*/true, now_);
    int calls = 1;
    for (; !loan_->IsWanted(); ++calls) Apply(kQuickCall);
    return calls;
  }

  void Serve(int calls) {
    for (int i = 0; i < calls; ++i) {
      Apply(kQuickCall);
      Apply(kResponse);
    }
  }

  // After a loan has served `served` calls. kOwn: one quick call before the first loan is wanted.
  void Enter(State state, int served) {
    loan_.emplace();
    for (int i = 0; i < InputLoan::kStreak; ++i) Apply(kQuickCall);
    ASSERT_FALSE(loan_->IsWanted());
    if (state == State::kOwn) return;
    Apply(kQuickCall);
    loan_->Lend();
    Serve(served);
    if (state == State::kReading) Apply(kQuickCall);
    ASSERT_EQ(loan_->state(), state);
  }

  TimePoint now_ = TimePoint() + std::chrono::hours(1);
  std::optional<InputLoan> loan_;
};

TEST_F(InputLoanTest, Transitions) {
  using enum InputLoan::State;
  using enum InputLoan::Step;
  constexpr int kStreak = InputLoan::kStreak, kPenalized = kStreak + InputLoan::kPenalty;
  const struct {
    State from;
    int served;
    Event event;
    std::optional<Step> step;
    State to;
    int calls_until_next_loan;
  } rows[] = {
      {kOwn, 0, kQuickCall, kWrite, kOwn, 1},
      {kOwn, 0, kSlowCall, kWrite, kOwn, kStreak},
      {kOwn, 0, kOtherCall, kWrite, kOwn, kStreak},
      {kLent, kStreak, kQuickCall, kWriteAndRead, kReading, kStreak},
      {kLent, kStreak, kSlowCall, kPost, kLent, kStreak},
      {kLent, kStreak, kOtherCall, kPost, kLent, kStreak},
      {kLent, kStreak, kRecall, {}, kOwn, kStreak},
      {kLent, kStreak - 1, kRecall, {}, kOwn, kPenalized},
      {kLent, kStreak, kRecallWithInput, {}, kOwn, kPenalized},
      {kReading, kStreak, kQuickCall, kPost, kReading, kStreak},
      {kReading, kStreak, kSlowCall, kPost, kReading, kStreak},
      {kReading, kStreak, kOtherCall, kPost, kReading, kStreak},
      {kReading, kStreak - 1, kResponse, {}, kLent, kStreak},
      {kReading, kStreak - 2, kResponse, {}, kLent, kPenalized},
      {kReading, kStreak, kRecall, {}, kOwn, kStreak},
      {kReading, kStreak, kRecallWithInput, {}, kOwn, kPenalized},
  };
  for (const auto& row : rows) {
    SCOPED_TRACE(&row - rows);
    Enter(row.from, row.served);
    EXPECT_EQ(Apply(row.event), row.step);
    EXPECT_EQ(loan_->state(), row.to);
    EXPECT_EQ(CallsUntilWanted(), row.calls_until_next_loan);
  }
}

TEST_F(InputLoanTest, PauseDoesNotForgiveThePenalty) {
  Enter(State::kLent, 0);
  Apply(kRecall);
  Apply(kSlowCall);
  EXPECT_EQ(CallsUntilWanted(), InputLoan::kStreak + InputLoan::kPenalty);
}

TEST_F(InputLoanTest, PenaltyDoublesWhileInputWaits_AndFallsSlowly) {
  Enter(State::kLent, 0);
  for (int round = 0; round < 10; ++round) {
    Apply(kRecallWithInput);
    const int penalty = std::min(InputLoan::kPenalty << round, InputLoan::kMostPenalty);
    EXPECT_EQ(CallsUntilWanted(), InputLoan::kStreak + penalty);
    loan_->Lend();
  }
  Serve(InputLoan::kStreak);
  EXPECT_EQ(CallsUntilWanted(), InputLoan::kStreak);
  loan_->Lend();
  Apply(kRecallWithInput);
  EXPECT_EQ(CallsUntilWanted(), InputLoan::kStreak + InputLoan::kMostPenalty / 4 * 3);
}

TEST_F(InputLoanTest, OnlyACallThatMayReadPostponesTheExpiry) {
  Enter(State::kLent, 1);
  const TimePoint expiry = now_ + InputLoan::kTerm;
  EXPECT_EQ(loan_->expiry(), expiry);
  Apply(kOtherCall);
  EXPECT_EQ(loan_->expiry(), expiry);
}

}  // namespace
}  // namespace grid
