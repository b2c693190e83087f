// The location table, by what handles do: when the directory is asked, what a watch changes, limits.
#include "absl/strings/str_cat.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "tests/unit/actor/recipients_fixture.h"

namespace grid {
namespace {

class LocationTest : public RecipientsTest {
 protected:
  // A new handle, as node.To(name) makes it.
  Recipients Named(const std::string& name) { return To(Selector::Of({N(name)})); }
  static std::string Numbered(int number) { return absl::StrCat("r/k/", number); }
  std::vector<Registration> RegisterMany(int count) {
    std::vector<Registration> held;
    for (int i = 0; i < count; ++i) held.push_back(Register("a", Numbered(i).c_str()));
    return held;
  }
};

TEST_F(LocationTest, NamesAreLookedUpInBatches_Once_AndAreNotWatched) {
  const auto held = RegisterMany(500);
  post_->script = AnswerOne();
  for (int round = 0; round < 3; ++round) {
    int answered = 0;
    for (int i = 0; i < 500; ++i) {
      Named(Numbered(i)).Call(kAddNumber, i, [&](const Called& one) { answered += one.ok(); });
    }
    ASSERT_TRUE(Run([&] { return answered == 500; }, seconds(1)));
    EXPECT_EQ(counters().resolved, 6u) << "the first name alone, then 100 at a time";
  }
  EXPECT_EQ(counters().locations, 500u);
  EXPECT_EQ(At("self").Stats().watches, 0u);
}

TEST_F(LocationTest, ANameThatHasMoved_IsLookedUpAgain_WithoutUsingAnAttempt) {
  std::optional<Registration> held = Register("a", "r/k/1");
  post_->script = AnswerOne();
  ASSERT_TRUE(Call(Named("r/k/1")).ok());
  held.reset();
  RunFor(milliseconds(1));
  held = Register("b", "r/k/1");
  post_->script = [](const FakeCarrier::Sent& sent) -> LetterOutcome {
    if (sent.target.member == "a") return NoSuchTargetError("r/k/1", sent.target.epoch, 0);
    return Number(1);
  };
  for (int i = 0; i < 2; ++i) {
    const Called called = Call(To(Selector::Of({N("r/k/1")}), {}, P("attempts=1")));
    ASSERT_TRUE(called.ok()) << called.status();
    EXPECT_EQ(called->from.member, "b");
  }
  EXPECT_EQ(post_->sent.size(), 4u);
  EXPECT_EQ(counters().resolved, 2u);
}

TEST_F(LocationTest, BeyondMaxLocations_NamesAreEvicted_ButNotThoseWithAHandle) {
  Open({.max_locations = 64});
  const auto held = RegisterMany(400);
  post_->script = AnswerOne();
  const Recipients kept = Named(Numbered(0));
  for (int i = 0; i < 400; ++i) ASSERT_TRUE(Call(Named(Numbered(i))).ok());
  EXPECT_LE(counters().locations, 64u);
  EXPECT_EQ(counters().locations + counters().location_limit, 400u);
  EXPECT_TRUE(Call(Named(Numbered(0))).ok());
  EXPECT_EQ(counters().resolved, 400u);
}

TEST_F(LocationTest, KnownNamesAreCalled_WhileTheDirectoryIsUnreachable) {
  const auto held = RegisterMany(1);
  post_->script = AnswerOne();
  ASSERT_TRUE(Call(Named("r/k/0")).ok());
  table_.SetReachable("self", false);
  RunFor(seconds(5));
  const TimePoint before = clock_->Now();
  EXPECT_TRUE(Call(Named("r/k/0")).ok());
  EXPECT_EQ(clock_->Now(), before);
}

TEST_F(LocationTest, OneUseDoesNotWatch_TwoDo_ThenTheDirectoryIsNotAskedAnyMore) {
  const Registration held = Register("a", "r/k/1");
  post_->script = AnswerOne();
  const Recipients to = To(Under("r/k"));
  EXPECT_TRUE(Call(to).ok());
  EXPECT_EQ(counters().watches, 0u);
  EXPECT_TRUE(Call(to).ok());
  EXPECT_EQ(counters().watches, 1u);
  RunFor(milliseconds(1));
  const uint64_t resolved = counters().resolved;
  for (int i = 0; i < 100; ++i) EXPECT_TRUE(Call(to).ok());
  EXPECT_EQ(counters().resolved, resolved);
  EXPECT_EQ(At("self").Stats().watches, 1u);
}

TEST_F(LocationTest, HandlesOfOneSelectorShareAWatch_WhichEndsAMinuteAfterTheLast) {
  const Registration held = Register("a", "r/k/1");
  std::optional<Recipients> kept = To(Under("r/k"));
  post_->script = AnswerOne();
  for (int i = 0; i < 20; ++i) EXPECT_TRUE(Call(To(Under("r/k"), Routing::Random())).ok());
  RunFor(seconds(120));
  EXPECT_EQ(counters().watches, 1u);
  EXPECT_LE(counters().resolved, 2u);
  kept.reset();
  RunFor(seconds(61));
  EXPECT_EQ(counters().watches, 0u);
  EXPECT_EQ(At("self").Stats().watches, 0u);
}

TEST_F(LocationTest, AListThatBecomesIncompleteAfterItsCheckIsNotSelected) {
  const auto held = RegisterMany(2);
  const auto sender =
      internal::RecipientsCore::Make(context_, Under("r/k"), Routing::All(), {}, std::nullopt);
  internal::Location& location = sender->outbox();
  location.Refresh(nullptr);
  ASSERT_TRUE(Run([&] { return location.HasAll(); }, seconds(1)));
  const auto targets = sender->Select().value();
  ASSERT_EQ(targets.size(), 2u);
  // Another sender of this process learns that a target has gone. It may have registered again.
  location.Failed(*targets[0], NoSuchTargetError("r/k/0", targets[0]->target.epoch, 0));
  EXPECT_FALSE(sender->Select().has_value());
}

TEST_F(LocationTest, AClosedLocationKeepsNoCallbackOfARefresh) {
  const auto sender =
      internal::RecipientsCore::Make(context_, Under("r/k"), Routing::All(), {}, std::nullopt);
  internal::Location& location = sender->outbox();
  context_->Close();
  const auto captured = std::make_shared<int>();
  location.Refresh([captured](const absl::Status&) { ADD_FAILURE() << "it is closed"; });
  EXPECT_EQ(captured.use_count(), 1);
}

TEST_F(LocationTest, FirstCallsShareAQuestion) {
  const Registration held = Register("a", "r/k/1");
  post_->script = AnswerOne();
  const Recipients to = To(Under("r/k"));
  std::vector<testing::Probe<Called>> calls;
  for (int i = 0; i < 100; ++i) {
    calls.emplace_back("call");
    to.Call(kAddNumber, i, calls.back().Handler());
  }
  RunFor(milliseconds(1));
  for (auto& call : calls) EXPECT_TRUE(call.value().ok());
  EXPECT_EQ(counters().resolved, 0u) << "the watch that the second call starts serves them all";
  EXPECT_EQ(counters().watches, 1u);
}

TEST_F(LocationTest, TheWatchTellsWhoComesAndGoes) {
  std::vector<Registration> held = RegisterRing(2);
  post_->script = AnswerOne();
  const Recipients to = To(Under("r/k"), Routing::All());
  Warm(to);
  EXPECT_EQ(GatherAll(to).size(), 2u);
  held.push_back(Register("m2", "r/k/2"));
  RunFor(milliseconds(1));
  EXPECT_EQ(GatherAll(to).size(), 3u);
  Update(held[0], {{kDraining, "true"}});
  EXPECT_EQ(GatherAll(to).size(), 2u);
  held.pop_back();
  RunFor(milliseconds(1));
  EXPECT_EQ(GatherAll(to).size(), 1u);
}

TEST_F(LocationTest, AFailedTargetLeavesTheRotation_AndComesBackByAWatchEvent) {
  std::vector<Registration> held = RegisterRing(3);
  const Recipients to = To(Under("r/k"), Routing::RoundRobin());
  Warm(to);
  bool down = true;
  post_->script = [&](const FakeCarrier::Sent& sent) -> LetterOutcome {
    if (down && sent.target.member == "m1") return Unreachable();
    return Number(1);
  };
  for (int i = 0; i < 30; ++i) EXPECT_TRUE(Call(to).ok());
  const auto asked = [&] {
    const auto names = post_->Names();
    return std::count(names.begin(), names.end(), "r/k/1");
  };
  EXPECT_EQ(asked(), 1);
  EXPECT_EQ(counters().targets_failed, 1u);
  EXPECT_EQ(counters().retries, 1u);
  down = false;
  for (int i = 0; i < 30; ++i) EXPECT_TRUE(Call(to).ok());
  EXPECT_EQ(asked(), 1);
  Update(held[1], {{"load", "3"}});
  for (int i = 0; i < 30; ++i) EXPECT_TRUE(Call(to).ok());
  EXPECT_EQ(asked(), 11);
}

// Known again, by a connection to its member.
TEST_F(LocationTest, AFailedTargetIsBackOnceItsMemberIsConnected) {
  std::vector<Registration> held = RegisterRing(3);
  std::vector<Recipients> handles;
  bool down = true;
  post_->script = [&](const FakeCarrier::Sent& sent) -> LetterOutcome {
    if (down && sent.target.member == "m1") return Unreachable();
    return Number(1);
  };
  for (int i = 0; i < 3; ++i) {
    handles.push_back(To(Under("r/k"), Routing::RoundRobin()));
    Warm(handles[i]);
  }
  for (const Recipients& to : handles) {
    for (int call = 0; call < 12; ++call) EXPECT_TRUE(Call(to).ok());
  }
  const auto asked = [&] {
    const auto names = post_->Names();
    return std::count(names.begin(), names.end(), "r/k/1");
  };
  EXPECT_EQ(asked(), 1) << "what one handle has found out holds for all";
  EXPECT_EQ(post_->when_connected["m1"].size(), 1u) << "all handles wait for it together";
  handles.pop_back();
  down = false;
  post_->Connect("m1");
  for (const Recipients& to : handles) {
    for (int call = 0; call < 3; ++call) EXPECT_TRUE(Call(to).ok());
  }
  EXPECT_EQ(asked(), 3);

  // Another time it never comes back: the handle goes on without it, and waits for it again.
  down = true;
  for (int call = 0; call < 6; ++call) EXPECT_TRUE(Call(handles[0]).ok());
  post_->Connect("m1", absl::CancelledError("shut down"));
  for (int call = 0; call < 6; ++call) EXPECT_TRUE(Call(handles[0]).ok());
  EXPECT_EQ(asked(), 4);
}

// A mailbox that is closed is not one that can't be reached: it never opens again.
TEST_F(LocationTest, AClosedTargetIsNotTriedAgain_NotEvenAsTheOnlyOne) {
  const Registration held = Register("m0", "r/k/0");
  const Recipients to = To(Under("r/k"), {}, P("handover=off"));
  Warm(to);
  post_->script = [](const FakeCarrier::Sent& sent) -> LetterOutcome {
    return ClosedError(sent.target.name.text());
  };
  const absl::Status status = Call(to).status();
  EXPECT_TRUE(absl::IsNotFound(status)) << status;
  EXPECT_EQ(DeliveryOf(status), Delivery::kRejected);
  EXPECT_EQ(post_->sent.size(), 1u);
  EXPECT_TRUE(post_->when_connected.empty());
}

TEST_F(LocationTest, AFailedTargetThatAnswersIsBack) {
  std::vector<Registration> held = RegisterRing(2);
  const Recipients to = To(Under("r/k"), Routing::All(), P("attempts=2"));
  Warm(to);
  int failures = 1;
  post_->script = [&](const FakeCarrier::Sent& sent) -> LetterOutcome {
    if (sent.target.member == "m1" && failures-- > 0) return Unreachable();
    return Number(1);
  };
  EXPECT_TRUE(GatherAll(to).failed().empty());
  EXPECT_EQ(counters().targets_failed, 1u);
  EXPECT_EQ(post_->sent.size(), 3u);
}

TEST_F(LocationTest, TheOnlyOneIsStillTried) {
  const Registration held = Register("a", "r/k/1");
  const Recipients to = To(Under("r/k"), {}, P("attempts=1"));
  Warm(to);
  post_->script = [](const FakeCarrier::Sent&) { return Unreachable(); };
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(Call(to).ok());
  EXPECT_EQ(post_->sent.size(), 3u);
  post_->script = AnswerOne();
  EXPECT_TRUE(Call(to).ok());
}

TEST_F(LocationTest, BeyondMaxHandlesEachUseAsks) {
  Open({.max_handles = 1});
  const Registration held = Register("a", "r/k/1");
  const Recipients watching = To(Filtered("r/k")), asking = To(Filtered("r"));
  Warm(watching);
  post_->script = AnswerOne();
  const uint64_t resolved = counters().resolved;
  for (int i = 0; i < 5; ++i) EXPECT_TRUE(Call(asking).ok());
  EXPECT_EQ(counters().resolved - resolved, 5u);
  EXPECT_EQ(counters().handle_limit, 4u);
  EXPECT_EQ(counters().watches, 1u);
}

TEST_F(LocationTest, WithoutAWatchWhoFailedLeavesAsWell) {
  Open({.max_handles = 0});
  const auto held = RegisterRing(3);
  const Recipients to = To(Filtered("r/k"));
  post_->script = [&](const FakeCarrier::Sent& sent) -> LetterOutcome {
    if (sent.target.member == "m1") return Unreachable();
    return Number(1);
  };
  for (int i = 0; i < 12; ++i) EXPECT_TRUE(Call(to).ok());
  EXPECT_EQ(post_->sent.size(), 13u);
}

TEST_F(LocationTest, ALostDirectory_TheWatchedOnesAreKept) {
  const Registration held = Register("a", "r/k/1");
  const Recipients to = To(Under("r/k"));
  Warm(to);
  table_.SetReachable("self", false);
  RunFor(seconds(5));
  post_->script = AnswerOne();
  EXPECT_TRUE(Call(to).ok());
  table_.SetReachable("self", true);
  RunFor(seconds(5));
  const Registration more = Register("b", "r/k/2");
  RunFor(seconds(1));
  for (int i = 0; i < 2; ++i) EXPECT_TRUE(Call(to).ok());
  EXPECT_EQ(post_->Names().back() == "r/k/2" || post_->sent[1].target.member == "b", true);
}

TEST_F(LocationTest, AGroupPassesOverAllWorkersOfAFailedMember) {
  std::vector<Registration> held;
  for (const char* member : {"cut", "healthy", "suspect"}) {
    for (int i = 0; i < 8; ++i)
      held.push_back(Register(member, absl::StrCat("r/k/g/", member, i).c_str()));
  }
  const Recipients to = To(Under("r/k"), Routing::OnePerNextSegment());
  Warm(to);
  MembershipView view;
  view.members.emplace_back().name = "suspect";
  view.members.back().state = MemberState::kSuspect;
  context_->locations().SetMembers(view);
  std::map<std::string, int> attempts;
  post_->script = [&](const FakeCarrier::Sent& sent) -> LetterOutcome {
    ++attempts[sent.target.member];
    if (sent.target.member == "cut") return Unreachable();
    return Number(1);
  };
  for (int i = 0; i < 48; ++i) (void)GatherAll(to);
  EXPECT_EQ(attempts, (std::map<std::string, int>{{"cut", 1}, {"healthy", 48}}));
}

}  // namespace
}  // namespace grid
