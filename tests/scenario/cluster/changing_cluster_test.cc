// Whole members with the default options: how they find each other, and what a failover or a changed
// clock costs them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/asio/bind_executor.hpp>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/kind_factory.h"
#include "grid/directory/state_store.h"
#include "grid/node/reports/member_report.h"
#include "grid/testing/probe.h"
#include "grid/testing/seeds.h"
#include "grid/testing/simulation.h"
#include "tests/directory/parsed_name.h"
#include "tests/scenario/checked_simulation.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::Simulation;

class ChangingClusterTest : public ::testing::Test {
 protected:
  void Make(testing::SimulationOptions options) { cluster_.emplace(std::move(options)); }
  static NodeOptions WithSeed(const std::string& prefix, std::vector<std::string> voters) {
    NodeOptions options{.members = {prefix + Simulation::kDnsSeed}};
    options.voters = std::move(voters);
    return options;
  }
  // How many members `node` sees as up.
  int Up(int node) {
    const auto view = cluster_->members(node).View();
    return static_cast<int>(
        std::count_if(view->members.begin(), view->members.end(),
                      [](const Member& one) { return one.state == MemberState::kUp; }));
  }
  bool Forms(std::vector<int> nodes) {
    const auto formed = [&] {
      return std::all_of(nodes.begin(), nodes.end(),
                         [&](int node) { return Up(node) == static_cast<int>(nodes.size()); });
    };
    return cluster_->RunUntil(formed, seconds(40));
  }
  absl::StatusOr<Registration> Hold(int node, const std::string& name) {
    testing::Probe<absl::StatusOr<Registration>> held("Register");
    cluster_->directory(node).Register(N(name), Holding::kExclusive, {}, seconds(40),
                                       held.Handler());
    EXPECT_TRUE(cluster_->RunUntil([&] { return held.done(); }, seconds(60)));
    return std::move(held.value());
  }
  std::string Blocked(int node) { return std::string(cluster_->parts(node).Blocked().message()); }

  std::optional<CheckedSimulation> cluster_;
};

TEST_F(ChangingClusterTest, ReportsNameAMemberThatHasLeft_AsAbsentWhileItIsListed) {
  Make({.nodes = 4});
  ASSERT_TRUE(Forms({0, 1, 2, 3}));
  cluster_->RunFor(seconds(5));  // until gossip has met it, and not only the directory
  cluster_->Stop(3);
  cluster_->RunFor(seconds(12));
  EXPECT_EQ(cluster_->parts(0).ReportDirectory().absent.size(), 1u);
  for (const int node : {0, 1, 2}) cluster_->SetMembers(node, {0, 1, 2});
  cluster_->RunFor(seconds(1));
  internal::DirectoryReport report = cluster_->parts(0).ReportDirectory();
  EXPECT_TRUE(report.absent.empty());
  EXPECT_GE(report.departed_ms["http://node3:9000"], 10'000);
}

TEST(FailureDetectionTest, TheNodesOptionsDecideWhenASuspectIsDown) {
  struct Case {
    bool crashes;
    int lost, silent, down_after;  // seconds
  };
  for (const Case& one : {Case{true, 50, 100, 50}, Case{true, 5, 50, 5}, Case{false, 100, 2, 2},
                          Case{false, 5, 50, 50}, Case{false, 5, 15, 10}}) {
    SCOPED_TRACE(absl::StrCat(one.lost, " s and ", one.silent, " s"));
    NodeOptions options;
    options.gossip_lost = seconds(one.lost);
    options.gossip_silent = seconds(one.silent);
    testing::Simulation simulation({.node = options});
    simulation.RunFor(seconds(10));
    one.crashes ? simulation.Crash(2) : simulation.SetSuspended(2, true);
    const auto is_down = [&] {
      const auto view = simulation.members(0).View();
      return view->Find(simulation.cluster().name(2))->state == MemberState::kDown;
    };
    EXPECT_FALSE(simulation.RunUntil(is_down, seconds(one.down_after)));
    EXPECT_TRUE(simulation.RunUntil(is_down, seconds(10)));
  }
}

TEST(FailureDetectionTest, NoMemberAppearsAsJoiningDuringAFailover) {
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    SCOPED_TRACE(seed);
    testing::Simulation simulation({.nodes = 5, .seed = seed});
    simulation.RunFor(seconds(10));
    const int leader = simulation.Leaders().at(0);
    seed % 2 == 0 ? simulation.Crash(leader) : simulation.SetSuspended(leader, true);
    const auto sees_joining = [&] {
      for (int node = 0; node < 5; ++node) {
        if (node == leader) continue;
        const auto view = simulation.members(node).View();
        for (const Member& member : view->members) {
          if (member.name != simulation.cluster().name(leader) && member.state != MemberState::kUp)
            return true;
        }
      }
      return false;
    };
    EXPECT_FALSE(simulation.RunUntil(sees_joining, seconds(60)));
  }
}

TEST_F(ChangingClusterTest, ADnsSeedWithNamedVoters_FormsOneCluster_ThatGrowsAndShrinks) {
  // The last form is a plain name, which turns out to be that of several members.
  for (const char* prefix : {"dns://", "", "http://"}) {
    Make({.nodes = 5,
          .node = WithSeed(prefix, {"node0:9000", "node1:9000", "node2:9000"}),
          .members = {0, 1, 2, 3}});
    ASSERT_TRUE(Forms({0, 1, 2, 3})) << prefix;
    cluster_->Start(4);
    ASSERT_TRUE(Forms({0, 1, 2, 3, 4})) << prefix;
    const auto held = Hold(4, "r/k/a");
    ASSERT_TRUE(held.ok()) << held.status();
    cluster_->Stop(3);
    cluster_->Crash(cluster_->Leaders().at(0));
    cluster_->RunFor(seconds(30));
    EXPECT_TRUE(held->token().valid());
    EXPECT_THAT(cluster_->parts(4).ReportDirectory().voters, ::testing::SizeIs(3));
  }
}

TEST_F(ChangingClusterTest, AnSrvSeed_FindsTheMembers) {
  NodeOptions options{.members = {"srv://all.nodes"}};
  options.voters = {"node0:9000"};
  Make({.nodes = 3, .node = options});
  EXPECT_TRUE(Forms({0, 1, 2}));
}

TEST_F(ChangingClusterTest, ADnsSeedNeverMakesVoters) {
  Make({.nodes = 3, .node = WithSeed("", {})});
  cluster_->RunFor(seconds(30));
  EXPECT_THAT(cluster_->Leaders(), ::testing::IsEmpty());
  EXPECT_THAT(Blocked(1), ::testing::HasSubstr("name the voters in NodeOptions::voters"));
}

TEST_F(ChangingClusterTest, AMemberJoinsByOneAddress_NeverVotes_AndOutlivesThatAddress) {
  NodeOptions options;
  options.allow_join = {"node3:*"};
  Make({.nodes = 5, .node = options, .members = {0, 1, 2}});
  for (const int node : {3, 4}) {
    cluster_->SetJoin(node, 0);
    cluster_->Start(node);
  }
  ASSERT_TRUE(Forms({0, 1, 2, 3}));
  EXPECT_THAT(Blocked(4), ::testing::HasSubstr("is not in that member's allow_join"));
  const auto held = Hold(3, "r/k/a");
  ASSERT_TRUE(held.ok()) << held.status();
  cluster_->Crash(0);
  cluster_->RunFor(seconds(30));
  EXPECT_TRUE(held->token().valid());
  // Long enough for the others to forget it.
  for (const int other : {1, 2}) cluster_->SetCut(3, other, true);
  cluster_->RunFor(seconds(120));
  for (const int other : {1, 2}) cluster_->SetCut(3, other, false);
  EXPECT_TRUE(Forms({1, 2, 3}));
  cluster_->Crash(1);
  cluster_->RunFor(seconds(30));
  EXPECT_THAT(cluster_->Leaders(), ::testing::IsEmpty());
}

TEST_F(ChangingClusterTest, ANewMemberThatTheLeaderDoesNotKnow_SaysSo_AndDoesNotLead) {
  Make({.nodes = 2, .members = {1}});
  ASSERT_TRUE(Forms({1}));
  cluster_->SetMembers(0, {0, 1});
  cluster_->Start(0);
  cluster_->RunFor(seconds(30));
  EXPECT_EQ(cluster_->Leaders(), std::vector{1});
  EXPECT_EQ(Blocked(0),
            "the directory leader http://node1:9000 does not list this node as a member");
  cluster_->SetMembers(1, {0, 1});
  EXPECT_TRUE(Forms({0, 1}));
  EXPECT_EQ(Blocked(0), "");
}

TEST_F(ChangingClusterTest, APeerFromAnotherCluster_IsNoPartOfTheElection) {
  Make({.nodes = 2, .members = {0}});
  cluster_->SetMembers(1, {1});
  cluster_->Start(1);
  for (const int node : {0, 1}) {
    ASSERT_TRUE(cluster_->cluster().manager(node).AddPeer(cluster_->cluster().name(1 - node)).ok());
  }
  cluster_->RunFor(seconds(20));
  EXPECT_EQ(cluster_->Leaders(), (std::vector{0, 1}));
}

TEST_F(ChangingClusterTest, AnOrderlyStopInTheFirstSeconds_DelaysNoName) {
  for (const int stopped : {0, 1}) {
    Make({.nodes = 3});
    ASSERT_TRUE(Forms({0, 1, 2}));
    const TimePoint began = cluster_->cluster().Now();
    cluster_->Stop(stopped);
    EXPECT_TRUE(Hold(2, "r/k/a").ok());
    EXPECT_LT(cluster_->cluster().Now() - began, seconds(2)) << stopped;
  }
}

TEST_F(ChangingClusterTest, ARestartWithTheClockSetBack_Rejoins_WithAGreaterIncarnation) {
  for (const bool crash : {false, true}) {
    Make({.nodes = 3});
    ASSERT_TRUE(Forms({0, 1, 2}));
    const uint64_t before = Hold(2, "r/k/a")->entry().incarnation;
    crash ? cluster_->Crash(2) : cluster_->Stop(2);
    cluster_->StepClock(2, -seconds(120));
    cluster_->Start(2);
    const auto held = Hold(2, "r/k/b");
    ASSERT_TRUE(held.ok()) << held.status();
    EXPECT_GT(held->entry().incarnation, before);
    EXPECT_TRUE(Forms({0, 1, 2}));
    cluster_->RunFor(seconds(20));
    EXPECT_TRUE(held->token().valid());
  }
}

TEST_F(ChangingClusterTest, ALeaderThatPausesForFiveSecondsCostsNoName) {
  for (const uint64_t seed : testing::Seeds(10)) {
    Make({.nodes = 3, .seed = seed});
    ASSERT_TRUE(Forms({0, 1, 2}));
    const int leader = cluster_->Leaders().at(0);
    const auto own = Hold(leader, "r/k/a"), other = Hold((leader + 1) % 3, "r/k/b");
    ASSERT_TRUE(own.ok() && other.ok());
    cluster_->RunFor(cluster_->random().Between(Duration(seconds(5)), Duration(seconds(8))));
    cluster_->SetSuspended(leader, true);
    cluster_->RunFor(seconds(5));
    cluster_->SetSuspended(leader, false);
    cluster_->RunFor(seconds(15));
    EXPECT_TRUE(own->token().valid()) << seed;
    EXPECT_TRUE(other->token().valid()) << seed;
  }
}

TEST_F(ChangingClusterTest, AShortLeaseShortensTheFailover_AndCostsNoName) {
  for (const uint64_t seed : testing::Seeds(10)) {
    NodeOptions options;
    options.lease = seconds(3);
    Make({.nodes = 3, .seed = seed, .node = options});
    ASSERT_TRUE(Forms({0, 1, 2}));
    const int leader = cluster_->Leaders().at(0), other = (leader + 1) % 3;
    const auto held = Hold(other, "r/k/a");
    cluster_->RunFor(cluster_->random().Between(Duration(seconds(1)), Duration(seconds(2))));
    const TimePoint crashed = cluster_->cluster().Now();
    cluster_->Crash(leader);
    EXPECT_TRUE(Hold(other, "r/k/b").ok());
    EXPECT_LT(cluster_->cluster().Now() - crashed, seconds(5)) << seed;
    EXPECT_TRUE(held->token().valid()) << seed;
  }
}

TEST_F(ChangingClusterTest, AMemberThatRestartsOnItsMachineHasItsSessionWithinASecond) {
  for (const int node : {0, 1, 2}) {
    Make({.nodes = 3});
    ASSERT_TRUE(Forms({0, 1, 2}));
    cluster_->RunFor(seconds(6));
    const bool leads = cluster_->Leaders().at(0) == node;
    cluster_->Crash(node);
    cluster_->RunFor(seconds(1));
    cluster_->Start(node);
    EXPECT_TRUE(cluster_->RunUntil([&] { return cluster_->directory(node).Stats().ready != 0; },
                                   seconds(1)));
    // A leader must also wait for the other members to register their names again.
    EXPECT_TRUE(cluster_->RunUntil([&] { return cluster_->parts(node).Ready().ok(); },
                                   milliseconds(leads ? 1'500 : 500)))
        << node << ": " << cluster_->parts(node).Ready();
  }
}

TEST_F(ChangingClusterTest, RestartsInTheOrderOfReadinessLoseNoHandover) {
  NodeOptions options;
  options.allow_join = {"*"};
  Make({.nodes = 3, .node = options});
  ASSERT_TRUE(Forms({0, 1, 2}));
  for (int update = 0; update < 9; ++update) {
    const int node = 2 - update % 3;
    cluster_->Stop(node);
    cluster_->Start(node);
    ASSERT_TRUE(cluster_->RunUntil([&] { return cluster_->parts(node).Ready().ok(); }, seconds(3)))
        << update << ": " << cluster_->parts(node).Ready();
  }
}

TEST_F(ChangingClusterTest, ANewProcessIsNotReadyUntilItHasReachedTheOlderMembers) {
  Make({.nodes = 3});
  ASSERT_TRUE(Forms({0, 1, 2}));
  cluster_->Stop(2);
  cluster_->SetCut(1, 2, true);
  cluster_->RunFor(seconds(3));
  cluster_->Start(2);
  const auto ready = [&] { return cluster_->parts(2).Ready().ok(); };
  EXPECT_FALSE(cluster_->RunUntil(ready, seconds(20)));
  cluster_->SetCut(1, 2, false);
  EXPECT_TRUE(cluster_->RunUntil(ready, seconds(5)));
}

TEST_F(ChangingClusterTest, ABrokenLinkCountsAgainstTheEndThatReachesFewerMembers) {
  Make({.nodes = 5});
  ASSERT_TRUE(Forms({0, 1, 2, 3, 4}));
  ASSERT_EQ(cluster_->Leaders(), std::vector{0});
  const auto unready = [&] {
    std::vector<int> nodes = {0, 1, 2, 3, 4};
    std::erase_if(nodes, [&](int node) { return cluster_->parts(node).Ready().ok(); });
    return nodes;
  };
  cluster_->SetCut(3, 4, true);
  cluster_->RunFor(seconds(30));
  EXPECT_EQ(unready(), (std::vector{3, 4}));
  for (const int node : {1, 2}) cluster_->SetCut(node, 4, true);
  cluster_->RunFor(seconds(30));
  EXPECT_EQ(unready(), std::vector{4});
}

TEST_F(ChangingClusterTest, AClientOutlivesItsOnlyAddress_AndIsReadyOnlyWithALeader) {
  Make({.nodes = 4, .members = {0, 1, 2}, .clients = {3}});
  cluster_->SetMembers(3, {0});
  cluster_->Start(3);
  ASSERT_TRUE(Forms({0, 1, 2}));
  const auto ready = [&] { return cluster_->parts(3).Ready().ok(); };
  cluster_->RunFor(seconds(3));
  cluster_->Stop(0);
  cluster_->RunFor(seconds(3));
  EXPECT_TRUE(ready());
  cluster_->Stop(1);
  cluster_->RunFor(seconds(10));
  EXPECT_FALSE(ready());
  // All voters restart, so the cluster gets a new id.
  cluster_->Stop(2);
  for (const int node : {1, 2}) cluster_->Start(node);
  EXPECT_TRUE(cluster_->RunUntil(ready, seconds(30)));
}

TEST_F(ChangingClusterTest, AClientThatHastensItsRoundsHearsAllLoadsSoon) {
  Make({.nodes = 4, .members = {0, 1, 2}, .clients = {3}});
  ASSERT_TRUE(Forms({0, 1, 2}));
  cluster_->RunFor(seconds(10));
  cluster_->Start(3);
  for (int round = 0; round < 10; ++round) {
    cluster_->parts(3).members().gossip().HastenRound();
    cluster_->RunFor(milliseconds(20));
  }
  EXPECT_EQ(cluster_->members(3).Metric("actors").size(), 3U);
}

// On this line the names take longer to send than their lease tokens had left.
TEST_F(ChangingClusterTest, AFailoverCostsNoName_EvenIfReregistrationIsSlow) {
  Make({.nodes = 3, .network = {.bytes_per_second = 50'000}});
  ASSERT_TRUE(Forms({0, 1, 2}));
  const int leader = cluster_->Leaders().at(0), holder = leader == 2 ? 1 : 2;
  constexpr uint64_t kNames = 4'000;
  std::vector<Registration> held;
  for (uint64_t i = 0; i < kNames; ++i) held.push_back(*Hold(holder, absl::StrCat("r/k/", i)));
  cluster_->Crash(leader);
  cluster_->RunFor(seconds(40));
  const DirectoryStats stats = cluster_->directory(holder).Stats();
  EXPECT_EQ(stats.lost, 0u);
  EXPECT_EQ(stats.claimed, kNames + 1) << "each once, and the member's own name";
}

TEST_F(ChangingClusterTest, AFullClusterCanStillBeJoined) {
  NodeOptions options;
  options.max_names = 1;
  Make({.nodes = 3, .node = options});
  const auto held = Hold(0, "r/k/a");
  ASSERT_TRUE(held.ok());
  EXPECT_THAT(std::string(Hold(1, "r/k/b").status().message()), ::testing::HasSubstr("max_names"));
  cluster_->Stop(2);
  cluster_->Start(2);
  EXPECT_TRUE(Forms({0, 1, 2}));
}

constexpr MessageType<int64_t, std::string> kReadState{"state.read"};

class Stateful final : public Actor {
 public:
  explicit Stateful(StateStore& store) : store_(store) {
    On(kReadState, [this](int64_t, ActorContext&) { return state_; });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    const StateStore::Loaded loaded = co_await store_.Load(context.name(), context.epoch());
    if (loaded.ok()) state_ = loaded->value_or("");
    co_return loaded.status();
  }

 private:
  StateStore& store_;
  std::string state_;
};

TEST_F(ChangingClusterTest, StateWithAGreaterEpochThanTheDirectorys_IsReachedByTheFirstCall) {
  const std::shared_ptr<StateStore> store = MakeMemoryStateStore();
  Make({.nodes = 3, .kinds = [&] {
          KindTable kinds;
          const auto make = [&store = *store] { return std::make_unique<Stateful>(store); };
          EXPECT_TRUE(kinds
                          .Add({.path = *Path::Parse("r/state"),
                                .factory = KindFactory(make),
                                .activation = Activation::OnCall()})
                          .ok());
          return kinds;
        }});
  constexpr uint64_t kFence = uint64_t{1} << 60;
  testing::Probe<absl::Status> saved("Save");
  store->Save(N("r/state/1"), kFence, "saved",
              asio::bind_executor(cluster_->cluster().io(), saved.Handler()));
  ASSERT_TRUE(Forms({0, 1, 2}));
  const auto earlier = Hold(1, "r/k/a");
  const uint64_t epoch = earlier->epoch();
  testing::Probe<absl::StatusOr<Answer<std::string>>> read("Call");
  cluster_->actors(2).To("r/state/1").Call(kReadState, 0, read.Handler());
  ASSERT_TRUE(cluster_->RunUntil([&] { return read.done(); }, seconds(5)));
  ASSERT_TRUE(read.value().ok()) << read.value().status();
  EXPECT_EQ(read.value()->value, "saved");
  EXPECT_GT(read.value()->from.epoch, kFence);
  EXPECT_EQ(earlier->epoch(), epoch);
  cluster_.reset();
}

TEST_F(ChangingClusterTest, WithAllWatchesTakenByCaches_SupervisorsFailOver_AndMembersReturn) {
  struct Shard : Actor {};
  Make({.nodes = 3, .kinds = [] {
          KindTable kinds;
          EXPECT_TRUE(kinds
                          .Add({.path = *Path::Parse("r/shard"),
                                .factory = KindFactory([] { return std::make_unique<Shard>(); }),
                                .activation = Activation::Count(6)})
                          .ok());
          return kinds;
        }});
  ASSERT_TRUE(Forms({0, 1, 2}));
  for (const int node : {0, 1, 2}) ASSERT_TRUE(cluster_->parts(node).KeepRunning().ok());
  const auto all_run = [&] {
    uint64_t shards = 0;
    for (const int node : {0, 1, 2}) {
      if (cluster_->exists(node))
        shards += cluster_->actors(node).Stats().residents_by_kind["r/shard"];
    }
    return shards == 6;
  };
  ASSERT_TRUE(cluster_->RunUntil(all_run, seconds(40)));
  static constexpr MessageType<int> kRoomNews{"room.news"};
  std::vector<Recipients> handles[3];
  // Each member fails once, and so do the directory leader and the supervisor.
  for (const int lost : {0, 1, 2}) {
    for (const int node : {(lost + 1) % 3, (lost + 2) % 3}) {
      while (handles[node].size() <= ActorLimits().max_handles) {
        const Path room = *Path::Parse(absl::StrCat("r/room/", handles[node].size()));
        handles[node].push_back(cluster_->actors(node).To(
            Selector::Under(room).Where("fits", "no feed"), Routing::All()));
      }
      for (int use = 0; use < 2; ++use) {
        for (const Recipients& to : handles[node])
          to.Send(kRoomNews, 1, [](const absl::Status&) {});
        cluster_->RunFor(seconds(1));
      }
      ASSERT_GE(cluster_->directory(node).Stats().watches, DirectoryLimits().max_watches);
    }
    handles[lost].clear();
    cluster_->Crash(lost);
    cluster_->RunFor(seconds(20));
    ASSERT_TRUE(cluster_->RunUntil(all_run, seconds(60))) << lost;
    cluster_->Start(lost);
    ASSERT_TRUE(Forms({0, 1, 2})) << lost;
    ASSERT_TRUE(cluster_->parts(lost).KeepRunning().ok());
  }
}

}  // namespace
}  // namespace grid
