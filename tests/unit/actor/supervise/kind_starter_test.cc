#include "grid/actor/kind_starter.h"

#include <gtest/gtest.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include "grid/actor/internal/supervise/starter_access.h"
#include "tests/unit/actor/kind_world.h"
#include "tests/unit/membership/fixed_members.h"

namespace grid {
namespace {

class KindStarterTest : public KindWorld {
 protected:
  // Processes a, b and c with the kind shop/cart.
  void MakeThree(Kind kind = MakeKind("shop/cart")) {
    for (const char* name : {"a", "b", "c"}) Start(name, {kind});
    Run(seconds(1));
  }
  StartRequest Cart(std::string_view key, std::optional<Placement> placement = {}) {
    return {.name = N("shop/cart/" + std::string(key)), .placement = std::move(placement)};
  }
};

TEST_F(KindStarterTest, StartedThere_ThenAlreadyRunning) {
  MakeThree();
  const auto started = StartActor("a", Cart("7", Placement::On("b")));
  ASSERT_TRUE(started.ok()) << started.status();
  EXPECT_FALSE(started->already_running);
  EXPECT_EQ(started->member, "b");
  EXPECT_GT(started->epoch, 0u);
  EXPECT_EQ(At("b").actors->Held(), (std::set<std::string>{"shop/cart/7"}));

  // "Already running" is an outcome, and says where, whoever was asked.
  for (const char* where : {"a", "b"}) {
    const auto again = StartActor("c", Cart("7", Placement::On(where)));
    ASSERT_TRUE(again.ok()) << again.status();
    EXPECT_TRUE(again->already_running);
    EXPECT_EQ(again->member, "b");
    EXPECT_EQ(again->epoch, started->epoch);
  }
  EXPECT_EQ(Held(), (std::set<std::string>{"shop/cart/7@b"})) << "the first one is left alive";
  EXPECT_EQ(At("c").starter->Stats().already_running, 2u);
}

TEST_F(KindStarterTest, CalleeIsNotJudgedBeforeTheMembersAreKnown) {
  const auto members_unknown = [this](const KindStarter& starter) {
    bool unknown = false;
    internal::StarterAccess::CalleeStarterOf(starter)(
        N("shop/cart/7"), nullptr, seconds(1),
        [&](const internal::CalleeStart& start) { unknown = start.members_unknown; });
    Run(milliseconds(10));
    return unknown;
  };
  Process& client = Start("client", {}, /*client=*/true);
  table_.SetReachable("client", false);
  // Like the first view of gossip without seeds.
  FixedMembers empty(io_, "client", {});
  const auto merging = internal::StarterAccess::Make(
      *client.names, empty, client.caller,
      {.io = &io_, .clock = clock_, .registered = &client.members->board()});
  EXPECT_TRUE(members_unknown(*client.starter));
  EXPECT_TRUE(members_unknown(*merging));

  table_.SetReachable("client", true);
  ASSERT_TRUE(RunUntil([&] { return client.members->View()->number != 0; }, seconds(60)));
  EXPECT_FALSE(members_unknown(*client.starter));
  EXPECT_FALSE(members_unknown(*merging)) << "the cluster has no members";

  MakeThree();
  EXPECT_FALSE(members_unknown(*client.starter));
  EXPECT_TRUE(members_unknown(*merging)) << "its view lacks the registered members";
}

TEST_F(KindStarterTest, TheFactoryGetsItsArguments) {
  std::vector<StartArguments> made;
  Kind kind = MakeKind("shop/cart");
  kind.factory = [&](const StartArguments& arguments) {
    made.push_back(arguments);
    return absl::StatusOr<std::unique_ptr<Actor>>(std::unique_ptr<Actor>());
  };
  kind.options.attributes = {{"version", "1"}};
  kind.resources = {{"db", Selector::Under(*Path::Parse("shop/db"))},
                    {"log", Selector::Under(*Path::Parse("shop/log"))}};
  MakeThree(kind);
  StartRequest request = Cart("7", Placement::On("b"));
  request.parameters = {{"_token", "secret"}, {"size", "3"}};
  request.resources = {{"db", Selector::Of({N("shop/db/2")})}};
  ASSERT_TRUE(StartActor("a", request).ok());
  ASSERT_EQ(made.size(), 1u);
  EXPECT_EQ(made[0].name, request.name);
  EXPECT_EQ(made[0].parameters, request.parameters);
  EXPECT_EQ(made[0].resources.at("db"), Selector::Of({N("shop/db/2")}));
  EXPECT_EQ(made[0].resources.at("log"), Selector::Under(*Path::Parse("shop/log")));
  EXPECT_EQ(made[0].caller.host, "a");
  // Hidden parameters are in no listing.
  EXPECT_EQ(At("b").actors->AttributesOf("shop/cart/7"),
            (Attributes{{"start.size", "3"}, {"version", "1"}}));
}

TEST_F(KindStarterTest, AdmissionRefuses_AndNobodyElseIsAsked) {
  Kind kind = MakeKind("shop/cart");
  kind.admit = [](const StartArguments& arguments) {
    const auto by = arguments.parameters.find("by");
    if (by == arguments.parameters.end()) return absl::InternalError("nobody says by whom");
    if (by->second == "throw") throw std::runtime_error("thrown");
    if (by->second != arguments.caller.host) return absl::PermissionDeniedError("not you");
    return absl::OkStatus();
  };
  MakeThree(kind);
  const auto refused = [&](StartParameters parameters) {
    StartRequest request = Cart("7");
    request.parameters = std::move(parameters);
    At("a").caller->asked.clear();
    const absl::Status status = StartActor("a", request).status();
    EXPECT_EQ(DeliveryOf(status), Delivery::kRejected);
    EXPECT_EQ(At("a").caller->asked.size(), 1u) << At("a").caller->asked;
    return status;
  };
  EXPECT_EQ(refused({{"by", "b"}}).code(), absl::StatusCode::kPermissionDenied);
  EXPECT_EQ(refused({}).code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(refused({{"by", "throw"}}).code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(At("a").starter->Stats().refused, 3u);
  StartRequest allowed = Cart("7");
  allowed.parameters = {{"by", "a"}};
  EXPECT_TRUE(StartActor("a", allowed).ok());
}

TEST_F(KindStarterTest, NoSuchKindThere_AnotherMemberIsTried) {
  MakeThree();
  Start("d", {MakeKind("shop/other")});
  // Says that it hosts the kind, and does not.
  Start("e", {}, false, {});
  Run(seconds(1));
  testing::Probe<absl::Status> changed("Change");
  At("e").members->Change({{Member::kKinds, "shop/cart"}, {"new", "yes"}}, changed.Handler());
  Run(seconds(1));
  const auto nobody = StartActor("a", Cart("7", Placement::On("d")));
  EXPECT_EQ(nobody.status().message(), "no member for shop/cart/7 by on(d): d: hosts no such kind");
  const auto wrong = StartActor("a", Cart("7", Placement::On("e")));
  EXPECT_EQ(wrong.status().code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(DeliveryOf(wrong.status()), Delivery::kRejected);
  EXPECT_EQ(wrong.status().message(), "at e: hosts no kind for shop/cart/7");
  // Wherever it begins, it ends at one that has the kind.
  for (int i = 0; i < 20; ++i) {
    EXPECT_TRUE(StartActor("a", Cart(std::to_string(i), Placement::RoundRobin())).ok());
  }
  EXPECT_EQ(Held().size(), 20u);
  EXPECT_GT(At("e").kinds->Stats().no_kind, 2u);
}

TEST_F(KindStarterTest, OnlyWhatDidNotRunIsTriedAgain) {
  MakeThree();
  cut_ = {"a", "b", "c"};
  auto status = StartActor("a", Cart("7")).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kUnavailable);
  EXPECT_EQ(DeliveryOf(status), Delivery::kNotSent);
  EXPECT_EQ(At("a").starter->Stats().retries, 2u);
  EXPECT_EQ(std::set<char>(At("a").caller->asked.begin(), At("a").caller->asked.end()),
            (std::set<char>{'a', 'b', 'c', ' '}))
      << "each attempt at another member";

  cut_ = {};
  lose_answers_ = true;
  status = StartActor("a", Cart("8")).status();
  EXPECT_EQ(DeliveryOf(status), Delivery::kMaybeExecuted);
  EXPECT_EQ(At("a").starter->Stats().retries, 2u);
  lose_answers_ = false;
  EXPECT_TRUE(StartActor("a", Cart("8"))->already_running);
}

TEST_F(KindStarterTest, AnErrorOfTheActorIsReportedOnce) {
  Kind kind = MakeKind("shop/cart");
  int made = 0;
  kind.factory = [&](const StartArguments&) {
    ++made;
    return absl::StatusOr<std::unique_ptr<Actor>>(absl::DataLossError("broken"));
  };
  MakeThree(kind);
  const absl::Status status = StartActor("a", Cart("7", Placement::On("b"))).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
  EXPECT_EQ(status.message(), "at b: broken");
  EXPECT_EQ(DeliveryOf(status), Delivery::kExecuted);
  EXPECT_EQ(made, 1);
}

TEST_F(KindStarterTest, SpreadCountsWhatRunsAndWhatIsBeingStarted) {
  MakeThree();
  std::vector<testing::Probe<absl::StatusOr<StartResult>>> started(30);
  for (int i = 0; i < 30; ++i) {
    At("a").starter->Start(Cart(std::to_string(i), Placement::Spread()), started[i].Handler());
  }
  Run(seconds(1));
  for (const char* name : {"a", "b", "c"}) EXPECT_EQ(At(name).actors->Held().size(), 10u) << name;
  ASSERT_TRUE(StartActor("b", Cart("x", Placement::On("c"))).ok());
  ASSERT_TRUE(StartActor("b", Cart("y", Placement::On("b"))).ok());
  EXPECT_EQ(StartActor("c", Cart("z", Placement::Spread()))->member, "a");
}

// Counts the lookups of a starter, which uses no other operation.
struct LookupCounter final : Directory {
  explicit LookupCounter(Directory& names) : inner(names) {}
  void StartResolve(Selector selector, milliseconds timeout,
                    Completion<absl::StatusOr<Resolution>> completion) override {
    ++lookups;
    inner.StartResolve(std::move(selector), timeout, std::move(completion));
  }
  absl::StatusOr<Watcher> Watch(Selector) override { return absl::UnimplementedError("Watch"); }
  void Renounce(uint64_t, std::string) override {}
  DirectoryStats Stats() const override { return {}; }
  void StartRegister(Name, Holding, Attributes, milliseconds,
                     Completion<absl::StatusOr<Registration>>) override {}
  void StartWaitReady(milliseconds, Completion<absl::Status>) override {}
  void StartFlush(milliseconds, Completion<absl::StatusOr<uint64_t>>) override {}
  void StartStop(Completion<absl::Status>) override {}

  Directory& inner;
  int lookups = 0;
};

TEST_F(KindStarterTest, ExplicitStartsShareLookups_AndStillSpread) {
  MakeThree();
  LookupCounter names(*At("a").names);
  const auto starter = internal::StarterAccess::Make(names, *At("a").members, At("a").caller,
                                                     {.io = &io_, .clock = clock_, .seed = 1});
  int next = 0;
  const auto start_together = [&](int count) {
    for (int i = 0; i < count; ++i) {
      starter->Start(Cart(std::to_string(next++)), [](const absl::StatusOr<StartResult>&) {});
    }
    Run(milliseconds(10));
  };
  start_together(150);
  EXPECT_EQ(names.lookups, 1);
  while (next < 900) start_together(1);
  EXPECT_LE(names.lookups, 20);
  for (const char* name : {"a", "b", "c"}) EXPECT_EQ(At(name).actors->Held().size(), 300u) << name;

  // The numbers expire, so the starter learns of actors that have ended.
  for (const std::string& held : At("b").actors->Held()) At("b").actors->Crash(held);
  Run(seconds(2));
  start_together(30);
  EXPECT_EQ(At("b").actors->Held().size(), 30u);
}

TEST_F(KindStarterTest, StartOutlastsTheDeadlineOfASharedLookup) {
  MakeThree();
  table_.SetReachable("a", false);
  StartRequest hasty = Cart("1");
  hasty.policy.deadline = seconds(1);
  testing::Probe<absl::StatusOr<StartResult>> first("first"), second("second");
  At("a").starter->Start(hasty, first.Handler());
  At("a").starter->Start(Cart("2"), second.Handler());
  Run(seconds(2));
  EXPECT_TRUE(first.done());
  table_.SetReachable("a", true);
  ASSERT_TRUE(RunUntil([&] { return second.done(); }, seconds(60)));
  EXPECT_EQ(second.value().status(), absl::OkStatus());
}

TEST_F(KindStarterTest, AMemberThatRefusesIsPassedOver) {
  MakeThree();
  At("b").kinds->Refuse(absl::UnavailableError("stopping"));
  const absl::Status status = StartActor("a", Cart("7", Placement::On("b"))).status();
  EXPECT_EQ(status.message(), "at b: stopping");
  EXPECT_EQ(DeliveryOf(status), Delivery::kRejected);
  for (int i = 0; i < 10; ++i) {
    EXPECT_NE(StartActor("a", Cart(std::to_string(i), Placement::RoundRobin()))->member, "b");
  }
}

TEST_F(KindStarterTest, Client_StartsAndIsNeverPlacedOn) {
  MakeThree();
  Start("me", {}, true);
  Run(seconds(1));
  for (int i = 0; i < 9; ++i) {
    const auto started = StartActor("me", Cart(std::to_string(i), Placement::NearCaller()));
    ASSERT_TRUE(started.ok()) << started.status();
    EXPECT_NE(started->member, "me");
  }
}

TEST_F(KindStarterTest, NearCaller_IsHere) {
  MakeThree();
  EXPECT_EQ(StartActor("b", Cart("7", Placement::NearCaller()))->member, "b");
}

TEST_F(KindStarterTest, Stop_AfterTheQueue_OrKilledAtTheLimit) {
  MakeThree();
  At("b").actors->queue = seconds(10);
  auto started = StartActor("a", Cart("7", Placement::On("b")));
  const TimePoint begin = clock_->Now();
  auto stopped = StopActor("a", {.name = N("shop/cart/7"), .member = "b", .epoch = started->epoch});
  ASSERT_TRUE(stopped.ok()) << stopped.status();
  EXPECT_FALSE(stopped->killed);
  EXPECT_EQ(clock_->Now() - begin, seconds(10));
  EXPECT_TRUE(Held().empty());

  started = StartActor("a", Cart("7", Placement::On("b")));
  stopped = StopActor("a", {.name = N("shop/cart/7"), .member = "b", .limit = seconds(3)});
  ASSERT_TRUE(stopped.ok()) << stopped.status();
  EXPECT_TRUE(stopped->killed);
  EXPECT_EQ(At("b").kinds->Stats().killed, 1u);
}

TEST_F(KindStarterTest, Stop_MarksItDrainingFirst) {
  MakeThree();
  At("b").actors->queue = seconds(10);
  ASSERT_TRUE(StartActor("a", Cart("7", Placement::On("b"))).ok());
  testing::Probe<absl::StatusOr<StopResult>> stopped("Stop");
  At("a").starter->Stop({.name = N("shop/cart/7"), .member = "b"}, stopped.Handler());
  Run(seconds(1));
  EXPECT_FALSE(stopped.done());
  EXPECT_EQ(At("b").actors->AttributesOf("shop/cart/7").at(kDraining), "true");
  Run(seconds(10));
  EXPECT_TRUE(stopped.done());
}

// Otherwise an actor that awaits its own stop could not be killed.
TEST_F(KindStarterTest, Stop_TheWaitCanBeCancelled_AndTheStopGoesOn) {
  MakeThree();
  At("b").actors->queue = seconds(10);
  ASSERT_TRUE(StartActor("a", Cart("7", Placement::On("b"))).ok());
  asio::cancellation_signal cancel;
  testing::Probe<absl::StatusOr<StopResult>> stopped("Stop");
  At("a").starter->Stop({.name = N("shop/cart/7"), .member = "b"},
                        asio::bind_cancellation_slot(cancel.slot(), stopped.Handler()));
  Run(seconds(1));
  cancel.emit(asio::cancellation_type::terminal);
  Run(seconds(1));
  ASSERT_TRUE(stopped.done());
  EXPECT_EQ(stopped.value().status().code(), absl::StatusCode::kCancelled);
  Run(seconds(10));
  EXPECT_TRUE(Held().empty());
}

TEST_F(KindStarterTest, DestructorsCancelAPendingStopAndItsLimit) {
  MakeThree();
  At("b").actors->queue = seconds(10);
  ASSERT_TRUE(StartActor("a", Cart("7", Placement::On("b"))).ok());
  testing::Probe<absl::StatusOr<StopResult>> stopped("Stop");
  At("a").starter->Stop({.name = N("shop/cart/7"), .member = "b", .limit = seconds(3)},
                        stopped.Handler());
  Run(seconds(1));
  At("a").starter.reset();
  ASSERT_TRUE(stopped.done());
  EXPECT_EQ(stopped.value().status().code(), absl::StatusCode::kCancelled);
  EXPECT_EQ(DeliveryOf(stopped.value().status()), Delivery::kMaybeExecuted);

  At("b").starter.reset();
  At("b").kinds.reset();
  Run(seconds(5));
  EXPECT_EQ(Held().size(), 1u) << "a destroyed host must not use its actor system";
  Run(seconds(10));
  EXPECT_TRUE(Held().empty());
}

TEST_F(KindStarterTest, Stop_OfWhatIsNotThere) {
  MakeThree();
  auto stopped = StopActor("a", {.name = N("shop/cart/7"), .member = "b"});
  EXPECT_EQ(stopped.status().code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(DeliveryOf(stopped.status()), Delivery::kRejected);
  // Another registration of the name is another actor.
  const auto started = StartActor("a", Cart("7", Placement::On("b")));
  stopped = StopActor("a", {.name = N("shop/cart/7"), .member = "b", .epoch = started->epoch - 1});
  EXPECT_EQ(stopped.status().code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(Held().size(), 1u);
}

TEST_F(KindStarterTest, CancellationAndTheEndOfTheStarter) {
  Start("a", {});
  Run(seconds(1));
  table_.SetReachable("a", false);  // so that Spread waits for the directory
  asio::cancellation_signal cancel;
  testing::Probe<absl::StatusOr<StartResult>> first("first"), second("second"), third("third");
  At("a").starter->Start(Cart("1"), asio::bind_cancellation_slot(cancel.slot(), first.Handler()));
  StartRequest late = Cart("2");
  late.policy.deadline = seconds(5);
  At("a").starter->Start(late, second.Handler());
  At("a").starter->Start(Cart("3"), third.Handler());
  Run(seconds(1));
  cancel.emit(asio::cancellation_type::terminal);
  Run(seconds(5));
  EXPECT_EQ(first.value().status().code(), absl::StatusCode::kCancelled);
  EXPECT_EQ(second.value().status().code(), absl::StatusCode::kDeadlineExceeded);
  EXPECT_EQ(DeliveryOf(second.value().status()), Delivery::kNotSent);
  EXPECT_FALSE(third.done());
  EXPECT_EQ(At("a").starter->Stats().under_way, 1u);
  At("a").starter.reset();
  EXPECT_EQ(third.value().status().code(), absl::StatusCode::kCancelled);
}

TEST_F(KindStarterTest, WithoutAMemberToAsk_NothingWasSent) {
  Start("a", {});
  Run(seconds(1));
  StartRequest request = Cart("1");
  request.policy.attempts = 10;
  request.policy.deadline = seconds(60);
  request.policy.back_off = {.first = seconds(5), .most = seconds(5)};
  asio::cancellation_signal cancel;
  testing::Probe<absl::StatusOr<StartResult>> started("Start");
  At("a").starter->Start(request, asio::bind_cancellation_slot(cancel.slot(), started.Handler()));
  Run(seconds(1));
  ASSERT_FALSE(started.done()) << started.value().status();
  cancel.emit(asio::cancellation_type::terminal);
  Run(seconds(1));
  EXPECT_EQ(started.value().status().code(), absl::StatusCode::kCancelled);
  EXPECT_EQ(DeliveryOf(started.value().status()), Delivery::kNotSent);
}

TEST_F(KindStarterTest, MembersThatJoinAreWaitedFor) {
  Start("b", {});
  testing::Probe<absl::StatusOr<Registration>> held("Register");
  At("b").names->Register(N("sys/member/a"), Holding::kExclusive, {}, milliseconds(0),
                          held.Handler());
  Run(seconds(1));
  Start("a", {MakeKind("shop/cart")});
  Run(seconds(1));
  ASSERT_EQ(At("a").members->View()->Find("a")->state, MemberState::kJoining);
  StartRequest request = Cart("1");
  request.policy.attempts = 1;
  testing::Probe<absl::StatusOr<StartResult>> started("Start");
  At("a").starter->Start(request, started.Handler());
  Run(seconds(5));
  ASSERT_FALSE(started.done()) << started.value().status();
  held.value() = absl::CancelledError("given back");
  Run(seconds(5));
  ASSERT_TRUE(started.done());
  EXPECT_TRUE(started.value().ok()) << started.value().status();
}

TEST_F(KindStarterTest, WhatIsUnderWayIsBounded) {
  Start("a", {});
  Run(seconds(1));
  At("a").starter =
      internal::StarterAccess::Make(*At("a").names, *At("a").members, At("a").caller,
                                    {.io = &io_, .max_under_way = 1, .clock = clock_, .seed = 1});
  testing::Probe<absl::StatusOr<StartResult>> first("first"), second("second");
  At("a").starter->Start(Cart("1"), first.Handler());
  At("a").starter->Start(Cart("2"), second.Handler());
  testing::Drain(io_);
  EXPECT_EQ(second.value().status().code(), absl::StatusCode::kResourceExhausted);
  EXPECT_EQ(DeliveryOf(second.value().status()), Delivery::kNotSent);
  EXPECT_EQ(At("a").starter->Stats().limit, 1u);
  Run(seconds(61));
  EXPECT_TRUE(first.done());
}

TEST_F(KindStarterTest, BadRequestsAreRefused) {
  MakeThree();
  StartRequest request = Cart("7");
  request.parameters = {{"k", std::string(5000, 'v')}};
  EXPECT_EQ(StartActor("a", request).status().code(), absl::StatusCode::kInvalidArgument);
  request = Cart("7");
  request.policy.attempts = 0;
  EXPECT_EQ(StartActor("a", request).status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(StartActor("a", Cart("7", Placement::On(""))).status().code(),
            absl::StatusCode::kInvalidArgument);
}

TEST_F(KindStarterTest, IsolatedNeedsAProcessThatStartsProcesses) {
  Kind kind = MakeKind("shop/cart");
  kind.placement = Placement::Spread().Isolated();
  MakeThree(kind);
  const absl::Status status = StartActor("a", Cart("7")).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kUnimplemented);
  EXPECT_EQ(DeliveryOf(status), Delivery::kRejected);
}

TEST_F(KindStarterTest, AStartThatAsksForAProcessOfItsOwn_NeedsOneAsWell) {
  MakeThree();
  const absl::Status status = StartActor("a", Cart("7", Placement::Spread().Isolated())).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kUnimplemented);
  EXPECT_EQ(DeliveryOf(status), Delivery::kRejected);
  EXPECT_NE(status.message().find("ask for a placement without isolated(...)"),
            absl::string_view::npos)
      << status;
  EXPECT_TRUE(Held().empty());
}

}  // namespace
}  // namespace grid
