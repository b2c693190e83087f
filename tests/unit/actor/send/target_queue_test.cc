// TargetQueue, by tables of events and the actions that must follow.
#include "grid/actor/internal/send/target_queue.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/letter.h"
#include "tests/directory/parsed_name.h"

namespace grid::internal {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class TargetQueueTest : public ::testing::Test, private QueueResources {
 protected:
  struct Message final : QueuedMessage, std::enable_shared_from_this<Message> {
    Message(TargetQueueTest& its_test, int its_number) : test(its_test), number(its_number) {}
    std::shared_ptr<QueuedMessage> Share() override { return shared_from_this(); }
    CandidatePtr Pick() override { return test.holder_; }
    const Name* Callee() const override { return test.starts_ ? &test.name_ : nullptr; }
    std::string Address() const override { return "r/k/1"; }
    void Go() override {}
    void Fail(const absl::Status& /*why*/) override {}

    TargetQueueTest& test;
    const int number;
    CallPolicy own_policy;
  };

  // The directory has reported this holder.
  void Locate(const char* member, uint64_t epoch) {
    holder_ =
        std::make_shared<Candidate>(Entry{.name = name_, .epoch = epoch, .member = member}, "self");
    facts_ = {.current = true, .has_all = true, .reachable = true, .known = true};
    queue_.OnChanged();
  }
  void Lose() {
    holder_ = nullptr;
    facts_ = {.gone_since = now_};
  }
  std::string Send(std::initializer_list<int> numbers, const char* policy = "attempts=3") {
    for (const int number : numbers) {
      const auto message = messages_[number] = std::make_shared<Message>(*this, number);
      message->own_policy = *CallPolicy::Parse(policy);
      message->policy = &message->own_policy;
      message->deadline = deadline_;
      queue_.Add(*message);
    }
    return Actions();
  }
  std::string Fails(int number, const absl::Status& failure) {
    const absl::Status error = queue_.OnFailure(*messages_[number], failure, facts_, now_);
    return absl::StrCat(error.ok() ? "" : absl::StrCat("fail ", number, ";"), Actions());
  }
  std::string Succeeds(int number) {
    queue_.OnAnswer(*messages_[number]);
    return Actions();
  }
  std::string LookedUp() {
    queue_.OnLookedUp(absl::OkStatus());
    return Actions();
  }
  std::string Started(const CalleeStart& start) {
    queue_.OnStarted(start, now_);
    return Actions();
  }
  std::string After(Duration time) {
    now_ += time;
    return Actions();
  }
  std::string Actions() {
    using Action = TargetQueue::Action;
    std::string text;
    for (Action action; (action = queue_.Next(facts_, now_)).kind != Action::kWait;) {
      const auto* const message = static_cast<const Message*>(action.message.get());
      if (action.kind == Action::kLookUp) text += "look up;";
      if (action.kind == Action::kStart) text += "start;";
      if (action.kind == Action::kGo) absl::StrAppend(&text, "send ", message->number, ";");
      if (action.kind == Action::kFail) absl::StrAppend(&text, "fail ", message->number, ";");
    }
    return text;
  }
  static absl::Status Rejected(absl::StatusCode code) {
    return WithDelivery(absl::Status(code, "no"), Delivery::kRejected, /*remote=*/true);
  }
  static absl::Status Full() { return Rejected(absl::StatusCode::kResourceExhausted); }
  static absl::Status Moved() { return NoSuchTargetError("r/k/1", 1, 1); }

  const Name name_ = N("r/k/1");
  TimePoint now_{std::chrono::hours(1)};
  TimePoint deadline_ = TimePoint::max();  // of new messages
  TargetFacts facts_;
  CandidatePtr holder_;
  bool starts_ = false;
  std::map<int, std::shared_ptr<Message>> messages_;
  Totals<ActorStats> counters_;
  RetryBudget budget_;
  TargetQueue queue_{*this, /*by_name=*/true};

 private:
  Totals<ActorStats>& counters() override { return counters_; }
  RetryBudget& retry_budget() override { return budget_; }
  size_t max_waiting() const override { return 100; }
  uint64_t Random() override { return uint64_t{1} << 63; }
};

TEST_F(TargetQueueTest, FullConnectionUsesNoAttemptAfterAQuickRestart) {
  Locate("a", 1);
  EXPECT_EQ(Send({1}), "send 1;");
  Lose();
  EXPECT_EQ(Fails(1, Moved()), "look up;");
  Locate("b", 2);
  EXPECT_EQ(LookedUp(), "send 1;");
  for (int i = 0; i < 10; ++i) {
    ASSERT_EQ(Fails(1, WithDelivery(absl::ResourceExhaustedError("max_output_bytes"),
                                    Delivery::kRejected)),
              "");
    ASSERT_EQ(After(std::chrono::seconds(2)), "send 1;");
  }
}

TEST_F(TargetQueueTest, OneStartServesAllMessages_AndTheyLeaveInOrder) {
  starts_ = true;
  EXPECT_EQ(Send({1, 2}), "look up;");
  EXPECT_EQ(LookedUp(), "start;");
  EXPECT_EQ(Send({3}), "");
  EXPECT_EQ(Started({.outcome = absl::OkStatus()}), "look up;");
  EXPECT_EQ(Send({4}), "");
  Locate("a", 1);
  EXPECT_EQ(LookedUp(), "send 1;send 2;send 3;send 4;look up;");
  EXPECT_EQ(messages_[1]->order.behind, 0u);
  EXPECT_EQ(messages_[2]->order.number - messages_[2]->order.behind, messages_[1]->order.number);
}

TEST_F(TargetQueueTest, FailedOnStartIsRetriedAtOnceIfTheMessageMayWait) {
  const absl::Status failed = WithDelivery(absl::UnavailableError("no"), Delivery::kExecuted);
  starts_ = true;
  EXPECT_EQ(Send({1}), "look up;");
  EXPECT_EQ(LookedUp(), "start;");
  EXPECT_EQ(Started({.outcome = failed, .expected_from = TimePoint::max()}), "look up;");
  EXPECT_EQ(LookedUp(), "start;");
  EXPECT_EQ(Started({.outcome = failed}), "fail 1;");

  EXPECT_EQ(Send({2}, "handover=off"), "look up;");
  EXPECT_EQ(LookedUp(), "start;");
  EXPECT_EQ(Started({.outcome = failed, .expected_from = TimePoint::max()}), "fail 2;");
}

TEST_F(TargetQueueTest, RejectedStartIsRetriedAfterAPause) {
  const absl::Status rejected = Rejected(absl::StatusCode::kUnavailable);
  starts_ = true;
  EXPECT_EQ(Send({1}), "look up;");
  EXPECT_EQ(LookedUp(), "start;");
  EXPECT_EQ(Started({.outcome = rejected, .expected_from = TimePoint::max()}), "");
  EXPECT_EQ(After(TargetQueue::kFirstPoll), "look up;start;");
}

TEST_F(TargetQueueTest, MessagesWaitForTheFirstViewOfTheMembersAndNoLonger) {
  starts_ = true;
  facts_.followed = true;
  for (const char* policy : {"handover=10s", "handover=off"}) {
    EXPECT_EQ(Send({1}, policy), "look up;");
    EXPECT_EQ(LookedUp(), "start;");
    for (int i = 0; i < 20; ++i) {
      ASSERT_EQ(Started({.members_unknown = true}), "");
      ASSERT_EQ(After(seconds(1)), "start;");
    }
    ASSERT_EQ(Started({}), "fail 1;");
  }
}

TEST_F(TargetQueueTest, AStartThatIsDeniedToAClient_FailsOnlyItsMessage) {
  const ForwardedClient client{};
  const CalleeStart denied{.outcome = absl::PermissionDeniedError("no")};
  starts_ = true;
  EXPECT_EQ(Send({1, 2}), "look up;");
  messages_[1]->client = messages_[2]->client = &client;
  EXPECT_EQ(LookedUp(), "start;");
  EXPECT_EQ(Send({3}), "");
  EXPECT_EQ(Started(denied), "fail 1;look up;start;");
  EXPECT_EQ(LookedUp(), "");
  EXPECT_EQ(Started(denied), "fail 2;start;");
  EXPECT_EQ(Started({.outcome = absl::OkStatus()}), "look up;");
  Locate("a", 1);
  EXPECT_EQ(LookedUp(), "send 3;");
}

TEST_F(TargetQueueTest, OwnMessagesStartAnActorBeforeThoseOfClients_WhichCarryNoOrder) {
  const ForwardedClient client{};
  starts_ = true;
  EXPECT_EQ(Send({1, 2}), "look up;");
  messages_[2]->client = &client;
  EXPECT_EQ(LookedUp(), "start;");
  EXPECT_EQ(Started({.outcome = absl::PermissionDeniedError("no")}), "fail 1;start;");
  EXPECT_EQ(Started({.outcome = absl::OkStatus()}), "look up;");
  Locate("a", 1);
  EXPECT_EQ(LookedUp(), "send 2;");
  EXPECT_EQ(messages_[2]->order.number, 0u);
}

TEST_F(TargetQueueTest, AfterAMove_NoMessageLeavesBeforeAllEarlierOnesAreBack) {
  Locate("a", 1);
  EXPECT_EQ(Send({1, 2, 3}), "send 1;send 2;send 3;");
  Locate("b", 2);
  EXPECT_EQ(Send({4}), "");
  EXPECT_EQ(Fails(3, Moved()), "");
  EXPECT_EQ(Succeeds(1), "");
  EXPECT_EQ(Fails(2, Moved()), "send 2;send 3;send 4;");
}

TEST_F(TargetQueueTest, LaterMessagesWaitForAMemberThatIsDownUnlessTheyWouldExpire) {
  Locate("a", 1);
  EXPECT_EQ(Send({1}), "send 1;");
  holder_->health = std::make_shared<std::atomic<MemberHealth>>(MemberHealth::kDown);
  Locate("b", 2);
  EXPECT_EQ(Send({2}), "");
  EXPECT_EQ(Fails(1, Moved()), "send 1;send 2;");
  holder_->health = std::make_shared<std::atomic<MemberHealth>>(MemberHealth::kDown);
  deadline_ = now_ + TargetQueue::kSettle;
  Locate("c", 3);
  EXPECT_EQ(Send({3}), "send 3;");
}

TEST_F(TargetQueueTest, AMessageThatWasPassed_IsNotSentAgain) {
  Locate("a", 1);
  EXPECT_EQ(Send({1}), "send 1;");
  Locate("b", 2);
  EXPECT_EQ(Send({2}), "");
  EXPECT_EQ(After(TargetQueue::kSettle), "send 2;");
  EXPECT_EQ(Fails(1, Moved()), "fail 1;");
}

TEST_F(TargetQueueTest, MessagesBehindAFullMailboxShareItsError_AndItsPause) {
  Locate("a", 1);
  EXPECT_EQ(Send({1, 2}), "send 1;send 2;");
  EXPECT_EQ(Send({3}, "attempts=1"), "send 3;");
  EXPECT_EQ(Fails(1, Full()), "");
  EXPECT_EQ(Send({4}), "");
  EXPECT_EQ(Fails(2, OutOfOrderError()), "");
  EXPECT_EQ(Fails(3, OutOfOrderError()), "fail 3;");
  EXPECT_EQ(After(milliseconds(30)), "");
  EXPECT_EQ(After(milliseconds(30)), "send 1;send 2;send 4;");
}

TEST_F(TargetQueueTest, ThePauseEndsWhenTheActorHasFinishedAllEarlierMessages) {
  Locate("a", 1);
  EXPECT_EQ(Send({1, 2, 3}), "send 1;send 2;send 3;");
  EXPECT_EQ(Fails(3, Full()), "");
  EXPECT_EQ(Succeeds(1), "");
  EXPECT_EQ(Succeeds(2), "send 3;");
}

TEST_F(TargetQueueTest, ABacklogThatOverflowsTheMailboxIsSentAgain_WhileTheActorMakesProgress) {
  starts_ = true;
  Send({1, 2, 3}, "attempts=1");
  EXPECT_EQ(LookedUp(), "start;");
  Locate("a", 1);
  EXPECT_EQ(Actions(), "send 1;send 2;send 3;");
  EXPECT_EQ(Fails(3, Full()), "");
  EXPECT_EQ(After(seconds(1)), "send 3;");
  EXPECT_EQ(Succeeds(1), "");
  EXPECT_EQ(Fails(3, Full()), "");
  EXPECT_EQ(After(seconds(1)), "send 3;");
  EXPECT_EQ(Fails(3, Full()), "fail 3;");
}

TEST_F(TargetQueueTest, AFailureOfTheMessageItselfDelaysNoOther) {
  int number = 0;
  Locate("a", 1);
  for (const absl::Status& failure :
       {Rejected(absl::StatusCode::kUnimplemented), Rejected(absl::StatusCode::kPermissionDenied),
        AsDropped(Full())}) {
    const int bad = ++number, good = ++number;
    Send({bad});
    EXPECT_EQ(Fails(bad, failure), "");
    EXPECT_EQ(Send({good}), absl::StrCat("send ", good, ";")) << failure;
  }
  EXPECT_EQ(After(milliseconds(60)), "send 1;send 3;send 5;");
}

TEST_F(TargetQueueTest, AMessageThatCameTooEarlyIsSentAgain_WithoutUsingAnAttempt) {
  Locate("a", 1);
  Send({1, 2}, "attempts=1 retry=none");
  EXPECT_EQ(Fails(2, OutOfOrderError()), "send 2;");
  EXPECT_EQ(messages_[2]->attempts.made, 1u);
}

TEST_F(TargetQueueTest, AMessageThatMayNotWaitFails_RatherThanPassOneThatDoes) {
  Locate("a", 1);
  Send({1});
  facts_ = {.known = true, .expected = true};
  const absl::Status lost = DisconnectedError("no connection", Delivery::kNotSent);
  EXPECT_EQ(Fails(1, lost), "look up;");
  EXPECT_EQ(LookedUp(), "send 1;");
  EXPECT_EQ(Fails(1, lost), "");
  EXPECT_EQ(Send({2}, "attempts=1"), "look up;");
  EXPECT_EQ(Send({3}), "");
  EXPECT_EQ(LookedUp(), "fail 2;look up;");
  EXPECT_EQ(LookedUp(), "");
  EXPECT_EQ(counters_[&ActorStats::waiting_calls], 2u);
  EXPECT_EQ(After(TargetQueue::kFirstPoll), "send 1;send 3;look up;");
  EXPECT_EQ(counters_[&ActorStats::waiting_calls], 0u);
}

TEST_F(TargetQueueTest, TheHandoverOfASupervisedActorBeginsWhenTheDirectoryIsComplete) {
  starts_ = true;
  facts_.expected = true;
  Send({1}, "handover=10s");
  EXPECT_EQ(LookedUp(), "start;");
  EXPECT_EQ(Started({.expected_from = now_}), "");
  EXPECT_EQ(After(seconds(20)), "look up;");
  facts_.expected = false;
  EXPECT_EQ(After(seconds(9)), "");
  EXPECT_EQ(After(seconds(1)), "fail 1;");
}

TEST_F(TargetQueueTest, AWithdrawnMessageHoldsUpNoOther) {
  Locate("a", 1);
  Send({1, 2});
  Lose();
  EXPECT_EQ(Fails(1, Moved()), "");
  queue_.Withdraw(*messages_[2]).IgnoreError();
  EXPECT_EQ(Actions(), "look up;");
  queue_.Withdraw(*messages_[1]).IgnoreError();
  EXPECT_EQ(LookedUp(), "");
  EXPECT_TRUE(queue_.empty());
}

TEST_F(TargetQueueTest, ThePollIntervalDoesNotGrowWhileMessagesSucceed) {
  Locate("a", 1);
  for (int number = 1; number <= 10; ++number) {
    Send({number});
    messages_[number]->attempts.looked_up_epoch = 1;
    facts_.reachable = false;
    facts_.followed = true;
    EXPECT_EQ(Fails(number, ClosedError("r/k/1")), "");
    EXPECT_EQ(After(milliseconds(9)), "");
    ASSERT_EQ(After(milliseconds(1)), absl::StrCat("send ", number, ";"));
    EXPECT_EQ(Succeeds(number), "");
  }
}

TEST_F(TargetQueueTest, MessagesThatADrainRejectsWaitInOrderAndWithBackOff) {
  for (const auto& [text, remote] : {std::pair("draining: this host takes no new calls", true),
                                     std::pair("a is draining and accepts no new calls", false)}) {
    const absl::Status draining =
        WithDelivery(absl::UnavailableError(text), Delivery::kRejected, remote);
    Locate("a", 1);
    EXPECT_EQ(Send({1, 2}), "send 1;send 2;");
    messages_[1]->attempts.looked_up_epoch = messages_[2]->attempts.looked_up_epoch = 1;
    facts_.reachable = false;
    facts_.followed = true;
    for (const int pause : {10, 20, 40, 80, 160, 320, 500, 500}) {
      ASSERT_EQ(Fails(1, draining), "");
      ASSERT_EQ(Fails(2, draining), "");
      ASSERT_EQ(After(milliseconds(pause - 1)), "");
      ASSERT_EQ(After(milliseconds(1)), "send 1;send 2;");
    }
    EXPECT_EQ(messages_[1]->attempts.made, 1u);
    EXPECT_EQ(Succeeds(1), "");
    EXPECT_EQ(Succeeds(2), "");
  }
}

TEST_F(TargetQueueTest, RejectionIsAnAttemptIfItIsTheActorsOwnOrTheMessageMayNotWait) {
  const auto attempts = [this](const char* text, const char* policy, bool pinned = false) {
    const absl::Status failure =
        WithDelivery(absl::UnavailableError(text), Delivery::kRejected, /*remote=*/true);
    Send({1}, policy);
    messages_[1]->attempts.looked_up_epoch = 1;
    messages_[1]->pinned = pinned;
    int made = 1;
    for (; made < 10 && Fails(1, failure).empty(); ++made) After(seconds(1));
    return made;
  };
  const char* const draining = "draining: this host takes no new calls";
  Locate("a", 1);
  ASSERT_EQ(attempts(draining, "attempts=1"), 1);
  ASSERT_EQ(attempts(draining, "handover=off"), 3);
  ASSERT_EQ(attempts(draining, "attempts=3", /*pinned=*/true), 3);
  ASSERT_EQ(attempts("the database is draining and accepts no new calls", "attempts=3"), 3);
}

TEST_F(TargetQueueTest, StaleEntriesUseUpNoAttemptsWhileMessagesSucceed) {
  Locate("a", 1);
  EXPECT_EQ(Send({1, 2, 3, 4, 5}), "send 1;send 2;send 3;send 4;send 5;");
  EXPECT_EQ(Fails(5, Moved()), "send 5;");
  for (int number = 1; number <= 3; ++number) {
    EXPECT_EQ(Succeeds(number), "");
    ASSERT_EQ(Fails(5, Moved()), "");
    ASSERT_EQ(After(milliseconds(60)), "send 5;");
  }
  ASSERT_EQ(Fails(5, Moved()), "");
  ASSERT_EQ(After(milliseconds(120)), "send 5;");
  EXPECT_EQ(Fails(5, Moved()), "fail 5;");
}

}  // namespace
}  // namespace grid::internal
