// Members that find each other by gossip, over real managers: what holds for every Membership (see
// directory_member_test.cc), and what is their own.
#include "grid/membership/gossip_membership.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "grid/testing/cluster.h"
#include "grid/testing/probe.h"
#include "tests/scenario/leak_checks.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;
using View = absl::StatusOr<MembershipWatcher::ViewPtr>;

class GossipMembershipTest : public ::testing::Test {
 protected:
  // Nodes "a", "b", ...; the first `seeds` are configured. Nothing is started.
  void Make(int nodes, int seeds, std::vector<int> clients = {}) {
    testing::ClusterOptions options;
    options.nodes = nodes;
    options.add_peers = false;
    options.clients = std::move(clients);
    for (int i = 0; i < nodes; ++i) options.names.push_back(NameOf(i));
    for (int i = 0; i < seeds; ++i) seeds_.push_back(NameOf(i));
    options.setup = [this](int node, Manager& manager) {
      if (without_gossip_.contains(node)) return;
      auto made = MakeGossipMembership(manager, {.io = &cluster_->io(),
                                                 .seeds = seeds_,
                                                 .attributes = {{"zone", "east"}},
                                                 .clock = cluster_->shared_clock(),
                                                 .log = NullLog(),
                                                 .seed = static_cast<uint64_t>(node) + 1});
      ASSERT_TRUE(made.ok()) << made.status();
      members_[static_cast<size_t>(node)] = *std::move(made);
    };
    members_.resize(static_cast<size_t>(nodes));
    cluster_.emplace(std::move(options));
  }
  void Start(int node) { ASSERT_TRUE(cluster_->Start(node).ok()); }
  void StartAll(int nodes) {
    for (int i = 0; i < nodes; ++i) Start(i);
    ASSERT_TRUE(RunUntilAll(
        nodes, [&](int node) { return Up(node) == nodes; }, seconds(10)));
  }
  void Kill(int node) {
    members_[static_cast<size_t>(node)].reset();
    cluster_->Kill(node);
  }
  void TearDown() override {
    members_.clear();
    cluster_->Drain();
    cluster_.reset();
  }

  static std::string NameOf(int node) {
    return std::string("http://") + static_cast<char>('a' + node) + ":9000";
  }
  GossipMembership& At(int node) { return *members_[static_cast<size_t>(node)]; }
  // "a up, b down".
  std::string Text(int node) {
    std::string text;
    for (const Member& member : At(node).View()->members) {
      text += (text.empty() ? "" : ", ") + member.name.substr(7, 1) + " " +
              std::string(MemberStateName(member.state));
    }
    return text;
  }
  int Up(int node) {
    int up = 0;
    for (const Member& member : At(node).View()->members) up += member.state == MemberState::kUp;
    return up;
  }
  uint64_t IncarnationOf(int node, int seen_at) {
    return At(seen_at).View()->Find(NameOf(node))->incarnation;
  }

  bool RunUntil(absl::FunctionRef<bool()> predicate, Duration limit) {
    return cluster_->RunUntil(predicate, limit);
  }
  template <typename Predicate>
  bool RunUntilAll(int nodes, Predicate predicate, Duration limit) {
    return RunUntil(
        [&] {
          for (int i = 0; i < nodes; ++i) {
            if (!predicate(i)) return false;
          }
          return true;
        },
        limit);
  }
  // What `start(completion)` completes with.
  template <typename Result = absl::Status, typename Start>
  Result Complete(Start start) {
    testing::Probe<Result> done;
    start(done.Handler());
    RunUntil([&] { return done.done(); }, minutes(2));
    return done.done() ? done.value() : Result(absl::InternalError("never completed"));
  }
  absl::Status Change(int node, AttributeChanges changes) {
    return Complete([&](auto done) { At(node).Change(std::move(changes), std::move(done)); });
  }
  absl::Status DeclareDown(int node, int other, uint64_t incarnation) {
    return Complete(
        [&](auto done) { At(node).DeclareDown(NameOf(other), incarnation, std::move(done)); });
  }

  std::set<int> without_gossip_;
  std::vector<std::string> seeds_;
  std::vector<std::unique_ptr<GossipMembership>> members_;
  std::optional<CheckedCluster> cluster_;
};

TEST_F(GossipMembershipTest, EachSeesWhoJoinsAndLeaves) {
  Make(3, 3);
  Start(0);
  EXPECT_EQ(At(0).View()->number, 0u);
  ASSERT_TRUE(RunUntil([&] { return Text(0) == "a up"; }, seconds(4)));
  EXPECT_FALSE(At(0).View()->majority);
  Start(1);
  ASSERT_TRUE(RunUntilAll(
      2, [&](int node) { return Text(node) == "a up, b up"; }, seconds(5)));
  EXPECT_TRUE(At(0).View()->majority);
  EXPECT_EQ(At(0).View()->Find("HTTP://b:9000/")->attributes,
            (Attributes{{"url", NameOf(1)}, {"zone", "east"}}));

  EXPECT_TRUE(Complete([&](auto done) { At(1).Leave(std::move(done)); }).ok());
  ASSERT_TRUE(RunUntil([&] { return Text(0) == "a up, b down"; }, seconds(1)));
  EXPECT_EQ(At(1).Stats().joined, 0u);
  EXPECT_EQ(Change(1, {{"x", "y"}}).code(), absl::StatusCode::kCancelled);
  cluster_->RunFor(seconds(61));
  EXPECT_EQ(Text(0), "a up");
}

// Otherwise the last member takes the others for crashed, and its quorums go on counting them.
TEST_F(GossipMembershipTest, TheLastMemberKnowsEachLeave_IfAllOthersLeaveAtOnce) {
  constexpr int kNodes = 16;
  Make(kNodes, kNodes);
  StartAll(kNodes);
  int left = 0;
  for (int node = 1; node < kNodes; ++node) {
    At(node).Leave([&, node](const absl::Status& status) {
      EXPECT_EQ(status, absl::OkStatus());
      members_[static_cast<size_t>(node)].reset();
      ++left;
    });
  }
  ASSERT_TRUE(RunUntil([&] { return left == kNodes - 1; }, seconds(5)));
  const auto has_left = [](const Member& member) {
    return member.state == MemberState::kDown && member.attributes.contains(Member::kStopping);
  };
  EXPECT_TRUE(
      RunUntil([&] { return std::ranges::count_if(At(0).View()->members, has_left) == kNodes - 1; },
               seconds(10)))
      << Text(0);
}

TEST_F(GossipMembershipTest, LeaveIsAnswered_EvenIfTheMembershipEndsMeanwhile) {
  Make(2, 2);
  StartAll(2);
  testing::Probe<absl::Status> left("Leave");
  At(1).Leave(left.Handler());
  members_[1].reset();
  cluster_->RunFor(seconds(1));
  EXPECT_TRUE(left.done());
}

TEST_F(GossipMembershipTest, TheDeadAreDown_AndARestartIsANewIncarnation) {
  Make(3, 3);
  StartAll(3);
  const uint64_t dead = IncarnationOf(2, 0);
  Kill(2);
  ASSERT_TRUE(RunUntil([&] { return Text(0) == "a up, b up, c suspect"; }, seconds(3)));
  ASSERT_TRUE(RunUntilAll(
      2, [&](int node) { return Text(node) == "a up, b up, c down"; }, seconds(8)));
  Start(2);
  ASSERT_TRUE(RunUntilAll(
      3, [&](int node) { return Text(node) == "a up, b up, c up"; }, seconds(5)));
  EXPECT_GT(IncarnationOf(2, 0), dead);
}

TEST_F(GossipMembershipTest, AMembershipThatEndsWithoutLeavingIsDown_ThoughItsProcessGoesOn) {
  Make(3, 3);
  StartAll(3);
  members_[2].reset();
  ASSERT_TRUE(RunUntil([&] { return Text(0) == "a up, b up, c down"; }, seconds(25)));
}

TEST_F(GossipMembershipTest, ChangesAreSeenByOthers_TheLastOneWins) {
  Make(3, 3);
  StartAll(3);
  testing::Probe<absl::Status> first("first"), second("second"), third("third");
  At(1).Change({{"load", "1"}}, first.Handler());
  At(1).Change({{"load", "2"}}, second.Handler());
  At(1).Change({{Member::kDraining, "true"}}, third.Handler());
  cluster_->RunFor(seconds(1));
  for (auto* done : {&first, &second, &third}) {
    ASSERT_TRUE(done->done());
    EXPECT_TRUE(done->value().ok()) << done->value();
  }
  EXPECT_EQ(At(0).View()->Find(NameOf(1))->Metric("load"), 2);
  EXPECT_EQ(Text(0), "a up, b leaving, c up");
  EXPECT_EQ(Change(1, {{"url", "x"}}).code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(Change(1, {{"k", std::string(5000, 'v')}}).code(), absl::StatusCode::kInvalidArgument);
}

TEST_F(GossipMembershipTest, AChangeThatCouldNotBeToldIsToldLater) {
  Make(3, 3);
  StartAll(3);
  for (const int other : {0, 1}) cluster_->Partition(2, other);
  EXPECT_EQ(Change(2, {{"load", "7"}}).code(), absl::StatusCode::kUnavailable);
  EXPECT_EQ(Text(2), "a suspect, b suspect, c up");
  EXPECT_FALSE(At(2).View()->majority);
  for (const int other : {0, 1}) cluster_->Heal(2, other);
  ASSERT_TRUE(
      RunUntil([&] { return At(0).View()->Find(NameOf(2))->Metric("load") == 7; }, seconds(10)));
  ASSERT_TRUE(RunUntil([&] { return At(2).View()->majority && Up(2) == 3; }, seconds(10)));
  EXPECT_EQ(At(2).Stats().renounced, 0u) << "it was not down yet";
}

TEST_F(GossipMembershipTest, Client_SeesMembersAndIsNone) {
  Make(3, 2, {2});
  StartAll(2);
  Start(2);
  ASSERT_TRUE(RunUntil([&] { return Text(2) == "a up, b up"; }, seconds(5)));
  EXPECT_EQ(Text(0), "a up, b up");
  EXPECT_EQ(Change(2, {{"x", "y"}}).code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(At(2).state().Set("x", "y").code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(DeclareDown(2, 0, IncarnationOf(0, 2)).code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_TRUE(Complete([&](auto done) { At(2).Leave(std::move(done)); }).ok());
  EXPECT_EQ(Complete([&](auto done) {
              AskToAdd(cluster_->Peer(2, 0), "http://x:1", seconds(1), std::move(done));
            }).code(),
            absl::StatusCode::kPermissionDenied);
}

TEST_F(GossipMembershipTest, ADeclaredIncarnationIsDown_ANewOneIsWelcome) {
  Make(3, 3);
  StartAll(3);
  const uint64_t blocked = IncarnationOf(1, 0);
  EXPECT_TRUE(DeclareDown(0, 1, blocked).ok());
  ASSERT_TRUE(RunUntilAll(
      3, [&](int node) { return Up(node) == 3 && IncarnationOf(1, node) > blocked; }, seconds(3)));
  EXPECT_EQ(At(0).Stats().declared, 1u);
  EXPECT_EQ(At(1).Stats().renounced, 1u);
  EXPECT_EQ(At(1).View()->Find(NameOf(1))->Attribute("zone"), "east");
  // That one has been replaced: there is nothing to declare.
  EXPECT_TRUE(DeclareDown(2, 1, blocked).ok());
  EXPECT_EQ(At(2).Stats().declared, 0u);

  EXPECT_EQ(DeclareDown(0, 9, 7).code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(DeclareDown(0, 1, 0).code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(DeclareDown(0, 1, UINT64_MAX).code(), absl::StatusCode::kNotFound);
  EXPECT_TRUE(DeclareDown(0, 0, IncarnationOf(0, 0)).ok());
  EXPECT_EQ(At(0).Stats().renounced, 1u);
}

TEST_F(GossipMembershipTest, AWatchGetsTheNewestView_UntilTheMembershipEnds) {
  Make(2, 2);
  StartAll(2);
  auto watcher = At(0).Watch();
  ASSERT_TRUE(watcher.ok());
  testing::Probe<View> first("first"), second("second"), third("third");
  watcher->Next(first.Handler());
  cluster_->Drain();
  ASSERT_TRUE(first.done());
  watcher->Next(second.Handler());
  EXPECT_TRUE(Change(1, {{"load", "3"}}).ok());
  ASSERT_TRUE(RunUntil([&] { return second.done(); }, seconds(1)));
  EXPECT_EQ((*second.value())->Find(NameOf(1))->Metric("load"), 3);
  watcher->Next(third.Handler());
  members_[0].reset();
  cluster_->Drain();
  EXPECT_EQ(third.value().status().code(), absl::StatusCode::kCancelled);
}

// --- Members that come and go ---

TEST_F(GossipMembershipTest, AMemberIsAddedAtRunTime_AndRemoved) {
  Make(5, 3);
  StartAll(3);
  Start(3);
  cluster_->RunFor(seconds(5));
  EXPECT_EQ(Text(0), "a up, b up, c up") << "nobody knows it";
  EXPECT_TRUE(Complete([&](auto done) { At(1).Add("d:9000", std::move(done)); }).ok());
  ASSERT_TRUE(RunUntilAll(
      4, [&](int node) { return Up(node) == 4; }, seconds(6)));
  EXPECT_TRUE(cluster_->RunUntilConnected(0, 3));
  // It may be away for long.
  Kill(3);
  cluster_->RunFor(minutes(5));
  Start(3);
  ASSERT_TRUE(RunUntilAll(
      4, [&](int node) { return Up(node) == 4; }, seconds(6)));

  EXPECT_TRUE(Complete([&](auto done) { At(0).Remove(NameOf(3), std::move(done)); }).ok());
  ASSERT_TRUE(RunUntil([&] { return At(3).Stats().joined == 0; }, seconds(2)));
  cluster_->RunFor(seconds(62));
  for (int node = 0; node < 3; ++node) {
    EXPECT_EQ(Text(node), "a up, b up, c up");
    EXPECT_EQ(cluster_->manager(node).Peers().size(), 2u);
  }

  EXPECT_EQ(Complete([&](auto done) { At(0).Remove(NameOf(1), std::move(done)); }).code(),
            absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(Complete([&](auto done) { At(0).Remove("nobody:1", std::move(done)); }).code(),
            absl::StatusCode::kNotFound);
  EXPECT_EQ(Complete([&](auto done) { At(0).Add("no host", std::move(done)); }).code(),
            absl::StatusCode::kInvalidArgument);
  // Also by asking another one.
  EXPECT_TRUE(Complete([&](auto done) {
                AskToAdd(cluster_->Peer(0, 1), "e:9000", seconds(1), std::move(done));
              }).ok());
  Start(4);
  ASSERT_TRUE(RunUntilAll(
      3, [&](int node) { return Up(node) == 4; }, seconds(6)));
}

TEST_F(GossipMembershipTest, AListedNodeThatServesNoGossipIsNoMember) {
  Make(3, 2);
  without_gossip_ = {2};
  for (int i = 0; i < 3; ++i) Start(i);
  ASSERT_TRUE(cluster_->manager(2).AddPeer(NameOf(0)).ok());
  At(0).SetOthers({{.name = NameOf(0), .incarnation = 4},
                   {.name = NameOf(1), .incarnation = 5},
                   {.name = NameOf(2), .incarnation = 6}});
  cluster_->RunFor(seconds(10));
  EXPECT_EQ(Text(0), "a up, b up");
}

// --- SharedState ---

TEST_F(GossipMembershipTest, SharedState_ReachesAllMembers) {
  Make(5, 3);
  StartAll(3);
  auto watcher = At(2).state().Watch("load");
  ASSERT_TRUE(watcher.ok());
  using Values = absl::StatusOr<std::vector<SharedValue>>;
  testing::Probe<Values> first("first"), second("second"), third("third");
  watcher->Next(first.Handler());
  cluster_->Drain();
  EXPECT_TRUE(first.value()->empty());
  watcher->Next(second.Handler());
  EXPECT_TRUE(At(0).state().Set("load", "0.7").ok());
  ASSERT_TRUE(RunUntil([&] { return second.done(); }, seconds(1)));
  ASSERT_EQ(second.value()->size(), 1u);
  EXPECT_EQ(second.value()->at(0).member, NameOf(0));
  EXPECT_EQ(second.value()->at(0).value, "0.7");
  cluster_->RunFor(seconds(20));
  const std::vector<SharedValue> values = At(1).state().Get("load");
  ASSERT_EQ(values.size(), 1u);
  EXPECT_NEAR(static_cast<double>(values[0].age.count()), 20'000, 1'000);
  // It goes with its member.
  watcher->Next(third.Handler());
  Kill(0);
  ASSERT_TRUE(RunUntil([&] { return third.done(); }, seconds(10)));
  EXPECT_TRUE(third.value()->empty());
}

TEST_F(GossipMembershipTest, SharedState_AWatchGetsTheLastValuesAfterLeavingAndThenEnds) {
  Make(3, 3);
  StartAll(3);
  SharedStateWatcher early = At(2).state().Watch("load").value();
  EXPECT_TRUE(At(0).state().Set("load", "0.7").ok());
  cluster_->RunFor(seconds(1));
  EXPECT_TRUE(Complete([&](auto done) { At(2).Leave(std::move(done)); }).ok());
  cluster_->RunFor(seconds(1));
  SharedStateWatcher late = At(2).state().Watch("load").value();
  for (SharedStateWatcher* watcher : {&early, &late}) {
    testing::Probe<absl::StatusOr<std::vector<SharedValue>>> last("last"), end("end");
    watcher->Next(last.Handler());
    cluster_->Drain();
    EXPECT_EQ(last.value().value().at(0).value, "0.7");
    watcher->Next(end.Handler());
    cluster_->Drain();
    EXPECT_EQ(end.value().status(), absl::CancelledError("this node has left the cluster"));
  }
}

TEST_F(GossipMembershipTest, SharedState_IsAgreedOnceAllHaveTheSame) {
  Make(3, 3);
  StartAll(3);
  using Agreed = absl::StatusOr<std::string>;
  testing::Probe<Agreed> version("version");
  At(0).state().Agreed("version", version.Handler());
  EXPECT_TRUE(At(0).state().Set("version", "2").ok());
  EXPECT_TRUE(At(1).state().Set("version", "1").ok());
  cluster_->RunFor(seconds(2));
  EXPECT_FALSE(version.done());
  EXPECT_TRUE(At(2).state().Set("version", "2").ok());
  cluster_->RunFor(seconds(2));
  EXPECT_FALSE(version.done());
  EXPECT_TRUE(At(1).state().Set("version", "2").ok());
  ASSERT_TRUE(RunUntil([&] { return version.done(); }, seconds(1)));
  EXPECT_EQ(version.value().value(), "2");

  testing::Probe<Agreed> never("never");
  asio::cancellation_signal cancel;
  At(0).state().Agreed("other", asio::bind_cancellation_slot(cancel.slot(), never.Handler()));
  cluster_->RunFor(seconds(1));
  cancel.emit(asio::cancellation_type::terminal);
  cluster_->Drain();
  EXPECT_EQ(never.value().status().code(), absl::StatusCode::kCancelled);
  testing::Probe<Agreed> ended("ended");
  At(0).state().Agreed("other", ended.Handler());
  cluster_->Drain();
  members_[0].reset();
  cluster_->Drain();
  EXPECT_EQ(ended.value().status().code(), absl::StatusCode::kCancelled);
}

TEST_F(GossipMembershipTest, BadOptionsAreNamed) {
  Make(1, 1);
  Manager manager({.local = "http://x:1"});
  const auto refused = [&](GossipMembershipOptions options) {
    return std::string(MakeGossipMembership(manager, std::move(options)).status().message());
  };
  asio::io_context& io = cluster_->io();
  EXPECT_NE(refused({}).find("::io"), std::string::npos);
  EXPECT_NE(refused({.io = &io, .seeds = {"a b"}}).find("::seeds"), std::string::npos);
  EXPECT_NE(refused({.io = &io, .lost = milliseconds(0)}).find("::lost"), std::string::npos);
  EXPECT_NE(refused({.io = &io, .attributes = {{"", ""}}}).find("key is empty"), std::string::npos);
  EXPECT_NE(refused({.io = &io, .max_message_bytes = 1}).find("::max_message_bytes"),
            std::string::npos);
}

}  // namespace
}  // namespace grid
