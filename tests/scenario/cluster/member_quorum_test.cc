// The default quorum of a group that follows a cluster, while members crash, stop, join and are cut off.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/membership/member_group.h"
#include "grid/quorum_stream.h"
#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/run_seeds.h"

namespace grid::member_quorum_test {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;

constexpr SingleHandler<int, NoPayload> kWrite{HandlerId{20}};
constexpr StreamHandler<int, int, NoPayload> kStore{HandlerId{21}};
using Acks = PeerGroup::Responses<NoPayload>;

asio::awaitable<absl::Status> Store(int, decltype(kStore)::HandlerStream& stream, RequestContext&) {
  co_return co_await stream.Results([](int) { return absl::OkStatus(); });
}

class Replicas : public testing::Simulation {
 public:
  explicit Replicas(testing::SimulationOptions options) : Simulation(Serving(std::move(options))) {
    RunFor(seconds(20));
  }

  PeerGroup Group(int node, MemberFilter filter = {}) {
    return MemberGroup(cluster().manager(node), members(node), std::move(filter)).value();
  }
  Acks Call(const PeerGroup& group, QuorumOptions quorum = {}, bool waits = false) {
    testing::Probe<Acks> acks;
    group.Quorum(kWrite, 1, quorum, {.timeout = Timeout(waits), .wait_for_ready = waits},
                 acks.Handler());
    return Await(acks);
  }
  Acks Upload(const PeerGroup& group, bool waits = false) {
    auto upload =
        group.OpenQuorum(kStore, 1, {}, {.timeout = Timeout(waits), .wait_for_ready = waits});
    if (!upload.ok()) return upload.status();
    testing::Probe<Acks> acks;
    upload->Finish(acks.Handler());
    return Await(acks);
  }
  // The acknowledgements of a default quorum, or 0 if it fails. Calls and uploads must agree.
  size_t Needs(int node, const MemberFilter& filter = {}) {
    const PeerGroup group = Group(node, filter).Subroute("disk");
    const Acks called = Call(group), uploaded = Upload(group);
    const size_t count = called.ok() ? called->size() : 0;
    EXPECT_EQ(uploaded.ok() ? uploaded->size() : 0, count) << called.status() << uploaded.status();
    return count;
  }
  // Runs until gossip has forgotten the members that are down.
  void Settle() { RunFor(seconds(100)); }
  void Join(int node, int through = 0) {
    SetJoin(node, through);
    Start(node);
    RunFor(seconds(10));
  }

 private:
  static seconds Timeout(bool waits) { return seconds(waits ? 30 : 1); }
  static testing::SimulationOptions Serving(testing::SimulationOptions options) {
    options.setup = [](int, Manager& manager) {
      for (const char* const subroute : {"", "disk"}) {
        const RegisterOptions where{.subroute = subroute, .run_on = RunOn::kIoThread};
        EXPECT_TRUE(kWrite
                        .Register(
                            manager, [](int) { return NoPayload(); }, where)
                        .ok());
        EXPECT_TRUE(kStore.Register(manager, Store, subroute).ok());
      }
    };
    return options;
  }
  Acks Await(testing::Probe<Acks>& acks) {
    EXPECT_TRUE(RunUntil([&] { return acks.done(); }, seconds(60)));
    return acks.value();
  }
};

TEST(MemberQuorumTest, ListedMembersCountUntilANewListRemovesThem) {
  Replicas replicas({.nodes = 3});
  replicas.Stop(2);
  EXPECT_EQ(replicas.Needs(0), 2u);
  replicas.Stop(1);
  replicas.Settle();
  const PeerGroup group = replicas.Group(0);
  EXPECT_EQ(group.Peers().size(), 1u);
  EXPECT_EQ(replicas.Needs(0), 0u);
  EXPECT_THAT(replicas.Call(group).status().ToString(),
              HasSubstr(replicas.cluster().name(1) + " is absent"));
  EXPECT_TRUE(replicas.Call(group, {.count = 1}).ok());
  EXPECT_TRUE(replicas.Call(group.View(group.Peers()).value()).ok());

  replicas.Crash(0);
  replicas.Start(0);
  replicas.Settle();
  EXPECT_EQ(replicas.Needs(0), 0u);
  replicas.SetMembers(0, {0});
  replicas.RunFor(seconds(1));
  EXPECT_EQ(replicas.Needs(0), 1u);
}

TEST(MemberQuorumTest, WaitForReadyAwaitsAnAbsentMember) {
  Replicas replicas({.nodes = 3});
  replicas.Stop(2);
  replicas.Settle();
  replicas.Crash(1);
  replicas.RunFor(seconds(1));
  const PeerGroup group = replicas.Group(0);
  testing::Probe<Acks> called;
  group.Quorum(kWrite, 1, {}, {.wait_for_ready = true}, called.Handler());
  replicas.RunFor(seconds(3));
  ASSERT_FALSE(called.done());
  replicas.Start(2);
  EXPECT_EQ(replicas.Upload(group, /*waits=*/true).status(), absl::OkStatus());
  ASSERT_TRUE(replicas.RunUntil([&] { return called.done(); }, seconds(5)));
  EXPECT_EQ(called.value().status(), absl::OkStatus());
}

TEST(MemberQuorumTest, JoinedMemberCountsUntilItLeavesOrIsReplaced) {
  Replicas replicas({.nodes = 5, .node = {.allow_join = {"*"}}, .members = {0}});
  replicas.Join(1);
  replicas.Join(2);
  replicas.Crash(1);
  replicas.Settle();
  EXPECT_EQ(replicas.Needs(0), 2u);
  replicas.Crash(2);
  replicas.Settle();
  EXPECT_EQ(replicas.Needs(0), 0u);
  replicas.Join(3);
  replicas.Join(4);
  EXPECT_EQ(replicas.Needs(0), 2u);
  replicas.Stop(3);
  replicas.Stop(4);
  EXPECT_EQ(replicas.Needs(0), 1u);
}

TEST(MemberQuorumTest, RemovedMemberDoesNotCountOnNodesThatNeverListedIt) {
  Replicas replicas({.nodes = 5, .members = {0, 1, 2}, .clients = {4}});
  for (const int node : {0, 1, 3, 4}) replicas.SetMembers(node, {0, 1, 3});
  replicas.Start(3);
  replicas.Start(4);
  replicas.RunFor(seconds(30));
  replicas.Crash(2);
  replicas.Settle();
  replicas.Stop(1);
  replicas.Settle();
  for (const int node : {0, 3, 4}) EXPECT_EQ(replicas.Needs(node), 2u) << node;
}

TEST(MemberQuorumTest, FilterDoesNotShrinkTheMajorityToTheSurvivors) {
  Replicas replicas({.nodes = 5, .adjust = [](int node, NodeOptions& options) {
                       options.zone = node < 3 ? "disks" : "web";
                     }});
  const MemberFilter disks = [](const Member& member) {
    return member.Attribute(Member::kZone) == "disks" && member.state == MemberState::kUp;
  };
  replicas.Stop(4);
  replicas.Settle();
  EXPECT_EQ(replicas.Needs(0, disks), 2u);
  replicas.Stop(2);
  replicas.Crash(1);
  replicas.Settle();
  EXPECT_EQ(replicas.Needs(0, disks), 0u);
}

TEST(MemberQuorumTest, NodeWithALocalDirectoryIsItsOwnMajority) {
  Replicas replicas({.nodes = 1, .node = {.directory = "local"}});
  EXPECT_EQ(replicas.Needs(0), 1u);
}

TEST(MemberQuorumTest, ClientLearnsTheListFromAMember) {
  Replicas replicas({.nodes = 4, .members = {0, 1, 2}, .clients = {3}});
  replicas.Stop(2);
  replicas.Settle();
  replicas.SetMembers(3, {0});
  replicas.Start(3);
  replicas.RunFor(seconds(1));
  EXPECT_EQ(replicas.Needs(3), 2u);
  replicas.Stop(1);
  replicas.Settle();
  EXPECT_EQ(replicas.Needs(3), 0u);
}

TEST(MemberQuorumTest, NeedsACountWithDiscovery_AndBeforeAJoin) {
  Replicas replicas({.nodes = 5,
                     .node = {.members = {testing::Simulation::kDnsSeed}, .voters = {"node0:9000"}},
                     .members = {0, 1, 2},
                     .clients = {3}});
  replicas.Start(3);
  replicas.Join(4);  // which no member allows
  for (const int node : {0, 3, 4}) {
    const PeerGroup group = replicas.Group(node);
    for (const Acks& acks : {replicas.Call(group, {}, /*waits=*/true), replicas.Upload(group)}) {
      EXPECT_THAT(acks.status().ToString(), HasSubstr("QuorumOptions::count")) << node;
    }
  }
  const PeerGroup group = replicas.Group(0);
  EXPECT_TRUE(replicas.Call(group, {.count = 2}).ok());
  EXPECT_EQ(replicas.Call(group.View(group.Owners("key", 5)).value()).value().size(), 3u);
  EXPECT_THAT(
      replicas.Call(group.View(group.Owners("key", 7))->Subroute("disk")).status().ToString(),
      HasSubstr("lacks 4 of its owners"));
}

// Members crash, stop, restart, join and are cut off, while members and a client write.
class QuorumRun : public Replicas {
 public:
  explicit QuorumRun(uint64_t seed)
      : Replicas({.nodes = kClient + 1,
                  .seed = seed,
                  .node = {.allow_join = {"*"}},
                  .members = ListFor(seed),
                  .clients = {kClient}}),
        listed_(static_cast<int>(ListFor(seed).size())) {}

  void Go() {
    for (int step = 0; step < 30 && !::testing::Test::HasFailure(); ++step) {
      Disturb();
      RunFor(milliseconds(random().Below(random().OneIn(4) ? 80'000 : 3'000)));
      for (int node = 0; node < size(); ++node) {
        if (runs(node)) Write(node);
      }
    }
    Heal();
    for (int node = 0; node < kClient; ++node) {
      if (!exists(node)) Restart(node);
    }
    Settle();
    for (int node = 0; node < kClient; ++node) EXPECT_TRUE(Write(node)) << node;
  }

 private:
  static constexpr int kClient = 6;
  static std::vector<int> ListFor(uint64_t seed) {
    std::vector<int> list;
    while (list.size() <= seed % 5) list.push_back(static_cast<int>(list.size()));
    return list;
  }

  void Restart(int node) {
    if (node >= listed_ && node != kClient)
      SetJoin(node, static_cast<int>(random().Below(listed_)));
    Start(node);
  }
  void Disturb() {
    const auto node = static_cast<int>(random().Below(size()));
    if (random().OneIn(4)) {
      const uint64_t sides = random().OneIn(2) ? 0 : random().Next();
      for (int a = 0; a < size(); ++a) {
        for (int b = 0; b < a; ++b) SetCut(b, a, ((sides >> a ^ sides >> b) & 1) != 0);
      }
    } else if (!exists(node)) {
      Restart(node);
    } else if (random().OneIn(3)) {
      Stop(node);
    } else if (!random().OneIn(3)) {
      Crash(node);
      if (random().OneIn(2)) Restart(node);
    }
  }
  bool Write(int node) {
    const Acks acks = random().OneIn(2) ? Call(Group(node)) : Upload(Group(node));
    if (!acks.ok()) return false;
    std::set<std::string> quorum;
    for (const auto& ack : *acks) quorum.insert(ack.peer);
    Tell(absl::StrCat(node, " has written to ", absl::StrJoin(quorum, ", ")));
    for (const std::set<std::string>& earlier : quorums_) {
      EXPECT_TRUE(std::ranges::any_of(earlier, [&](auto& peer) { return quorum.contains(peer); }))
          << "no member in common with " << absl::StrJoin(earlier, ", ");
    }
    quorums_.insert(std::move(quorum));
    return true;
  }

  const int listed_;
  std::set<std::set<std::string>> quorums_;
};

TEST(MemberQuorumTest, AnyTwoQuorumsOfOneListShareAMember) { RunSeeds<QuorumRun>(10); }

}  // namespace grid::member_quorum_test
