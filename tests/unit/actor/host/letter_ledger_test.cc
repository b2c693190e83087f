// What is counted of letters, by kind and message type.
#include "grid/actor/internal/host/letter_ledger.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/actor/actor_kit.h"

namespace grid {
namespace {

class LetterLedgerTest : public ActorTest {
 protected:
  Gate gate_{io_};
};

TEST(LetterCountersTest, ATimeBelowZeroCountsAsZero) {
  internal::LetterCounters counters("kind", "type");
  counters.End(std::chrono::nanoseconds(-30));
  EXPECT_EQ(counters.Sum().duration.count(), 1u);
  EXPECT_EQ(counters.Sum().duration.sum, seconds(0));
}

TEST_F(LetterLedgerTest, TellsTheTimeInTheMailboxFromThatInTheHandler) {
  auto cell = Start(Shared(), [&](TestActor& actor) {
    actor.On(kAdd, [this](const Add&, ActorContext&) -> asio::awaitable<int64_t> {
      co_await gate_.Wait();
      co_return 1;
    });
    actor.On(kEcho, [](const std::string& text, ActorContext&) { return text + text; });
  });
  const Outcome slow = AskAdd(*cell, 1);
  RunFor(seconds(1));
  const Outcome behind = Ask(*cell, kEcho, std::string("abc"));
  RunFor(seconds(2));
  EXPECT_EQ(runtime_->letters.Sums().at(0).running, 1u);
  gate_.Open();
  Run();

  const std::vector<HandlerStats> sums = runtime_->letters.Sums();
  ASSERT_EQ(sums.size(), 2u);
  const HandlerStats &add = sums[0], &echo = sums[1];
  EXPECT_EQ(add.kind + " " + add.message_type, "test/actor test.add");
  EXPECT_EQ(add.running, 0u);
  EXPECT_EQ(add.queued.sum, seconds(0));
  EXPECT_EQ(add.duration.sum, seconds(3));
  EXPECT_EQ(echo.calls, 1u);
  EXPECT_EQ(echo.queued.sum, seconds(2));
  EXPECT_EQ(echo.duration.sum, seconds(0));
  EXPECT_EQ(echo.request_bytes, 4u);
  EXPECT_EQ(echo.response_bytes, 7u);
}

TEST_F(LetterLedgerTest, ErrorThatComesLater_CountsForItsOwnType_AndUnknownTypesForNone) {
  Reply<int64_t> later(ReplyToken(), "");
  auto cell = Start(Shared(), [&](TestActor& actor) {
    actor.On(kAdd,
             [&](const Add&, Reply<int64_t> reply, ActorContext&) { later = std::move(reply); });
    actor.On(kEcho, [](const std::string& text, ActorContext&) { return text; });
  });
  const Outcome failing = AskAdd(*cell, 1);
  const Outcome echoed = Ask(*cell, kEcho, std::string("abc"));
  const Outcome unknown = Ask(*cell, kTell, std::string("abc"));
  Run();
  later(absl::NotFoundError("no such item"));

  const std::vector<HandlerStats> sums = runtime_->letters.Sums();
  ASSERT_EQ(sums.size(), 2u);
  EXPECT_THAT(sums[0].errors, ::testing::ElementsAre(::testing::Pair("NOT_FOUND", 1)));
  EXPECT_TRUE(sums[1].errors.empty());
}

TEST_F(LetterLedgerTest, PairsBeyondTheLimit_AreSummed) {
  internal::LetterLedger ledger;
  for (int i = 0; i < 1'500; ++i) ledger.Of("a/b", std::to_string(i)).Begin(0, {});
  EXPECT_EQ(ledger.Of("a/b", "7").type(), "7");
  const std::vector<HandlerStats> sums = ledger.Sums();
  ASSERT_EQ(sums.size(), 1'001u);
  EXPECT_EQ(sums.front().kind, "*");
  EXPECT_EQ(sums.front().calls, 500u);
}

TEST_F(LetterLedgerTest, ClosedTopicsLoseTheirRows_AndAKindThatHasReturnedKeepsIts) {
  const auto use = [&](const std::string& kind) {
    auto holder = std::make_unique<internal::BoxAnswers>(runtime_, *Name::Parse(kind + "/1"));
    runtime_->letters.Of(kind, "news").Begin(0, {});
    return holder;
  };
  use("a/cart");
  const auto cart = use("a/cart");
  for (int i = 0; i < 1'100; ++i) use("chat/" + std::to_string(i));
  const std::vector<HandlerStats> sums = runtime_->letters.Sums();
  ASSERT_EQ(sums.size(), internal::LetterLedger::kMaxEndedKinds + 1);
  EXPECT_EQ(sums.front().kind, "a/cart");
  EXPECT_EQ(sums.front().calls, 2u);
}

}  // namespace
}  // namespace grid
