// ArrivalOrder: messages are taken in the order that they name.
#include "grid/actor/internal/host/arrival_order.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"

namespace grid::internal {
namespace {

using std::chrono::seconds;

class ArrivalOrderTest : public ::testing::Test {
 protected:
  using Order = ArrivalOrder<uint64_t>;

  // "+5" for a message that is taken, "-5" for one that is refused.
  std::string Arrive(DeliveryOrder order, uint64_t sender = 1) {
    const Order::Verdict verdict = order_.Arrive(sender, order, now_ + seconds(60), now_);
    if (verdict == Order::Verdict::kHold) {
      EXPECT_TRUE(order_.Hold(sender, order, order.number, now_));
      return "";
    }
    return absl::StrCat(verdict == Order::Verdict::kTake ? "+" : "-", order.number, Held(sender));
  }
  std::string Held(uint64_t sender = 1) {
    std::string text;
    while (const auto turn = order_.Next(sender, {}, now_)) {
      absl::StrAppend(&text, turn->take ? "+" : "-", turn->message);
    }
    return text;
  }

  Order order_;
  TimePoint now_{std::chrono::hours(1)};
};

TEST_F(ArrivalOrderTest, AMessageWaitsForTheOneBeforeIt) {
  EXPECT_EQ(Arrive({13, 1}) + Arrive({12, 2}), "");
  EXPECT_EQ(Arrive({10, 0}), "+10+12+13");
  EXPECT_EQ(Arrive({14, 4}), "+14") << "the messages in between have ended";
}

TEST_F(ArrivalOrderTest, AMessageBehindARefusedOneIsRefused) {
  EXPECT_EQ(Arrive({1, 0}), "+1");
  EXPECT_EQ(Arrive({2, 1}), "+2");
  order_.Refuse(1, {2, 1}, /*taken=*/true, now_);
  EXPECT_EQ(Arrive({3, 1}), "-3");
  EXPECT_EQ(Arrive({4, 1}), "-4");
  EXPECT_EQ(Arrive({5, 4}), "+5") << "it follows the first one again";
}

TEST_F(ArrivalOrderTest, TheWaitEnds_LaterBehindALargeMessage) {
  EXPECT_EQ(Arrive({.number = 2, .behind = 1, .behind_large = true}) + Arrive({3, 1}), "");
  now_ += Order::kHold;
  EXPECT_EQ(order_.TakeOverdue(now_), std::nullopt);
  now_ += Order::kHoldBehindLarge;
  EXPECT_EQ(order_.TakeOverdue(now_), 2u);
  EXPECT_EQ(Held(), "-3");
  EXPECT_FALSE(order_.holds());
}

TEST_F(ArrivalOrderTest, AMessageThatWasPassedIsRefused_ButNotTheFirstOfANewQueue) {
  EXPECT_EQ(Arrive({1'000'000, 0}), "+1000000");
  EXPECT_EQ(Arrive({999'999, 0}), "-999999");
  EXPECT_EQ(Arrive({7, 0}), "+7");
}

TEST_F(ArrivalOrderTest, SendersAndPrioritiesAreIndependent_AndManyAreRemembered) {
  for (uint64_t sender = 1; sender <= 5'000; ++sender) EXPECT_EQ(Arrive({5, 0}, sender), "+5");
  for (uint64_t sender = 1; sender <= 5'000; ++sender) EXPECT_EQ(Arrive({6, 1}, sender), "+6");
  EXPECT_EQ(Arrive({.number = 3, .lane = 1}), "+3");
}

}  // namespace
}  // namespace grid::internal
