// Views, owners and waiting messages while members crash and join.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/actor/kind_factory.h"
#include "grid/membership/member_group.h"
#include "grid/testing/seeds.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/run_timed.h"

namespace grid::routine_changes {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Stored data depends on these values, so no release may change them.
TEST(OwnersTest, OrderIsPinnedAndIndependentOfTheList) {
  testing::Cluster cluster({.nodes = 1});
  ASSERT_TRUE(cluster.StartAll());
  std::vector<std::string> hosts = {"10.0.0.1:7420", "10.0.0.2:7420", "10.0.0.3:7420",
                                    "http://10.0.0.4:7420/", "http://10.0.0.5:7420"};
  do {
    const PeerGroup group = PeerGroup::Of(cluster.manager(0), hosts).value();
    const auto owners = [&](std::string_view key, size_t n) {
      std::string digits;
      for (const std::string& host : group.Owners(key, n)) digits += host[host.rfind(':') - 1];
      return digits;
    };
    ASSERT_EQ(absl::StrCat(owners("", 9), " ", owners("user/4711", 5), " ", owners("user/4711", 2),
                           " ", owners(std::string(600, 'k'), 3), owners("a", 0)),
              "14352 45231 45 541");
  } while (std::next_permutation(hosts.begin(), hosts.end()));
}

TEST(KeepAliveTest, ServerWarnsAboutASilentClientButNotAboutOneThatExits) {
  testing::Cluster cluster({.nodes = 3, .clients = {1, 2}});
  ASSERT_TRUE(cluster.StartAll());
  const auto warnings = [&](int node) {
    std::string text;
    for (const auto& line : cluster.log(node).lines()) {
      if (line.level >= LogLevel::kWarning) text += line.text;
    }
    return text;
  };
  cluster.Kill(2);
  cluster.RunFor(seconds(60));
  EXPECT_EQ(warnings(0), "");
  cluster.Partition(0, 1);
  cluster.RunFor(seconds(60));
  EXPECT_THAT(warnings(0), ::testing::HasSubstr(cluster.name(1)));
  EXPECT_THAT(warnings(1), ::testing::HasSubstr("lost the connection to " + cluster.name(0)));
}

TEST(NewcomerTest, SeesOwnIncarnationsAndNoDeadMember) {
  for (const uint64_t seed : testing::Seeds(10)) {
    SCOPED_TRACE(seed);
    testing::Simulation simulation(
        {.nodes = 6,
         .seed = seed,
         .node = {.voters = {"node0:9000", "node1:9000", "node2:9000"}, .allow_join = {"*"}},
         .members = {0, 1, 2, 3, 4},
         .clients = seed % 2 == 0 ? std::vector{5} : std::vector<int>()});
    simulation.RunFor(seconds(10));
    const std::string dead = simulation.cluster().name(4);
    simulation.Crash(4);
    ASSERT_TRUE(simulation.RunUntil(
        [&] { return simulation.members(0).View()->Find(dead)->state == MemberState::kDown; },
        seconds(30)));
    simulation.RunFor(seconds(1));
    if (seed % 2 == 1) simulation.SetJoin(5, 0);
    simulation.Start(5);
    const PeerGroup group =
        MemberGroup(simulation.cluster().manager(5), simulation.members(5)).value();
    const auto differs = [&] {
      const auto view = simulation.members(5).View();
      for (int node = 0; node < 4; ++node) {
        const auto its = simulation.members(node).View();
        const Member *own = its->Find(simulation.cluster().name(node)),
                     *seen = view->Find(own->name);
        if (seen != nullptr &&
            (seen->incarnation != own->incarnation || seen->attributes != own->attributes))
          return true;
      }
      return false;
    };
    EXPECT_FALSE(simulation.RunUntil(differs, seconds(3)));
    EXPECT_THAT(group.Peers(), ::testing::Not(::testing::Contains(dead)));
    EXPECT_EQ(group.Peers().size(), 4 + seed % 2);
  }
}

TEST(NewcomerTest, StartsWithAttributesThatFillTheirLimit) {
  KindTable kinds;
  for (int i = 0; i < 16; ++i) {
    ASSERT_TRUE(kinds
                    .Add({.path = *Path::Parse(absl::StrCat("app/", std::string(210, 'k'), i)),
                          .factory = KindFactory([] { return std::unique_ptr<Actor>(); }),
                          .activation = Activation::OnCall(seconds(0)),
                          .version = 1,
                          .revive = true})
                    .ok());
  }
  // Returns the bytes that the directory lists, without the optional attribute.
  const auto listed_with_zone = [&](size_t zone_bytes) {
    testing::Simulation simulation({.nodes = 1,
                                    .node = {.zone = std::string(zone_bytes, 'z')},
                                    .kinds = [&] { return kinds; }});
    simulation.RunFor(seconds(20));
    Attributes listed;
    simulation.directory(0).Resolve(Selector::Under(*Path::Parse("sys/member")), seconds(1),
                                    [&](const absl::StatusOr<Resolution>& found) {
                                      for (const Entry& entry : found.value().entries)
                                        listed = entry.attributes;
                                    });
    simulation.RunFor(seconds(2));
    listed.erase("grid-incarnation");
    size_t bytes = 0;
    for (const auto& [key, value] : listed) bytes += key.size() + value.size();
    return bytes;
  };
  const size_t room = kMaxAttributesBytes - listed_with_zone(1) + 1;
  for (size_t spare = 0; spare <= 40; spare += 8)
    EXPECT_EQ(listed_with_zone(room - spare), kMaxAttributesBytes - spare);
}

TEST(NewcomerTest, TheDirectoryListsAsManyAttributesAsGossipAccepts) {
  testing::Simulation simulation({.nodes = 1});
  simulation.RunFor(seconds(20));
  const auto own = [&] { return simulation.members(0).View()->members.at(0).attributes; };
  AttributeChanges changes;
  for (size_t i = own().size(); i < kMaxAttributes; ++i) changes[absl::StrCat("key", i)] = "x";
  simulation.members(0).Change(changes, [](const absl::Status&) {});
  simulation.RunFor(seconds(5));
  ASSERT_EQ(own().size(), kMaxAttributes);
  Attributes listed;
  simulation.directory(0).Resolve(Selector::Under(*Path::Parse("sys/member")), seconds(1),
                                  [&](const absl::StatusOr<Resolution>& found) {
                                    listed = found.value().entries.at(0).attributes;
                                  });
  simulation.RunFor(seconds(2));
  EXPECT_EQ(listed, own());
}

TEST(NewcomerTest, TheComparedSettingsTakeNoRoomFromTheProgramsAttributes) {
  testing::Simulation simulation({.nodes = 1});
  simulation.RunFor(seconds(20));
  AttributeChanges changes;
  for (size_t i = 1; i < kMaxAttributes; ++i) changes[absl::StrCat("key", i)] = "x";
  absl::Status changed = absl::UnknownError("pending");
  simulation.members(0).Change(changes, [&](const absl::Status& status) { changed = status; });
  simulation.RunFor(seconds(10));
  EXPECT_EQ(changed, absl::OkStatus());
  EXPECT_FALSE(simulation.members(0).View()->members.at(0).attributes.contains("_grid-settings"));
}

constexpr MessageType<std::pair<int, std::string>> kBlock{"changes.block"};

struct Store final : Actor {
  Store() {
    On(kBlock, [this](const std::pair<int, std::string>& block, ActorContext&) {
      return std::exchange(last, block.first) < block.first ? absl::OkStatus()
                                                            : absl::InternalError("out of order");
    });
  }
  int last = -1;
};

TEST(WaitingMessagesTest, ArriveAfterAFailoverAlthoughTheyExceedTheConnectionsLimit) {
  int starts = 0, pending = 0, number = 0;
  absl::Status error;
  testing::SimulationOptions options{.nodes = 4, .clients = {3}};
  options.node.manager.limits.max_output_bytes = 1 << 20;
  // Node 2 hosts the actors, and node 1 after its restart.
  options.kinds = [&] {
    KindTable kinds;
    const Kind kind{.path = *Path::Parse("app/store"),
                    .factory = KindFactory([] { return std::make_unique<Store>(); }),
                    .activation = Activation::OnCall()};
    if (const int start = starts++; start == 2 || start == 4) kinds.Add(kind).IgnoreError();
    return kinds;
  };
  testing::Simulation simulation(options);
  const auto send = [&](int each, size_t bytes) {
    error = absl::OkStatus();
    for (int i = 0; i < 40 * each; ++i, ++pending) {
      simulation.actors(3)
          .To(absl::StrCat("app/store/", i % 40))
          .Send(kBlock, std::pair(number++, std::string(bytes, 'x')),
                [&](const absl::Status& status) {
                  --pending;
                  error.Update(status);
                });
    }
    EXPECT_TRUE(simulation.RunUntil([&] { return pending == 0; }, seconds(90)));
    return error;
  };
  ASSERT_EQ(send(1, 1), absl::OkStatus());
  simulation.Stop(1);
  simulation.Start(1);
  simulation.RunFor(seconds(20));
  simulation.Crash(2);
  simulation.RunFor(seconds(1));
  EXPECT_EQ(send(10, 20'000), absl::OkStatus());
  EXPECT_TRUE(absl::IsResourceExhausted(send(10, 20'000))) << "a burst without an outage";
}

TEST(ActivationTest, RegistrationsThatAwaitANewLeaderShareTheirPolling) {
  constexpr size_t kNames = 300;
  testing::Simulation simulation({.nodes = 3});
  simulation.RunFor(seconds(20));
  const int leader = simulation.Leaders().at(0);
  simulation.Crash(leader);
  Directory& directory = simulation.directory((leader + 1) % 3);
  std::vector<Registration> held;
  for (size_t i = 0; i < kNames; ++i) {
    directory.Register(
        *Name::Parse(absl::StrCat("app/store/", i)), Holding::kExclusive, {}, seconds(60),
        [&](absl::StatusOr<Registration> one) { held.push_back(std::move(one).value()); });
  }
  ASSERT_TRUE(simulation.RunUntil([&] { return !held.empty(); }, seconds(40)));
  EXPECT_TRUE(simulation.RunUntil([&] { return held.size() == kNames; }, seconds(2)));
  EXPECT_LT(directory.Stats().retries, 4 * kNames);
}

TEST(ActivationTest, WaitingRegistrationsResumeHoweverThoseThatPollHaveEnded) {
  constexpr size_t kNames = 300, kTaken = 290;
  const auto name = [](size_t i) { return *Name::Parse(absl::StrCat("app/store/", i)); };
  testing::Simulation simulation(
      {.nodes = 4, .node = {.voters = {"node0:9000", "node1:9000", "node2:9000"}}});
  simulation.RunFor(seconds(20));
  simulation.Stop(3);
  std::vector<absl::StatusOr<Registration>> results;
  const auto request = [&](int node, size_t count) {
    for (size_t i = 0; i < count; ++i) {
      simulation.directory(node).Register(
          name(i), Holding::kExclusive, {}, seconds(20),
          [&](absl::StatusOr<Registration> one) { results.push_back(std::move(one)); });
    }
  };
  request(0, kTaken);
  for (int voter = 0; voter < 3; ++voter) simulation.SetCut(voter, 3, true);
  simulation.Start(3);
  request(3, kNames);
  simulation.RunFor(seconds(3));
  simulation.Heal();
  ASSERT_TRUE(simulation.RunUntil([&] { return results.size() == kTaken + kNames; }, seconds(30)));
  EXPECT_EQ(std::ranges::count_if(results, [](const auto& one) { return one.ok(); }), kNames);
}

TEST(ActivationTest, AClientsStopOfAMalformedNameIsInvalid) {
  testing::Simulation simulation({.nodes = 2, .clients = {1}});
  simulation.RunFor(seconds(20));
  internal::StopAnswer answer;
  internal::kActorStop.Call(
      simulation.cluster().Peer(1, 0), {.name = "no name"}, {},
      [&](const absl::StatusOr<internal::StopAnswer>& response) { answer = response.value(); });
  simulation.RunFor(seconds(1));
  EXPECT_EQ(absl::Status(absl::StatusCode{answer.code}, answer.text),
            Name::Parse("no name").status());
}

TEST(ActivationTest, NeedsOneLookup) {
  testing::Simulation simulation(
      {.nodes = 4,
       .kinds =
           [] {
             KindTable kinds;
             kinds
                 .Add({.path = *Path::Parse("app/store"),
                       .factory = KindFactory([] { return std::make_unique<Store>(); }),
                       .activation = Activation::OnCall()})
                 .IgnoreError();
             return kinds;
           },
       .clients = {3}});
  simulation.RunFor(seconds(20));
  bool sent = false;
  simulation.actors(3)
      .To("app/store/1")
      .Send(kBlock, std::pair(0, std::string()),
            [&](const absl::Status& status) { sent = status.ok(); });
  ASSERT_TRUE(simulation.RunUntil([&] { return sent; }, seconds(5)));
  EXPECT_EQ(simulation.actors(3).Stats().resolved, 1u);
}

}  // namespace
}  // namespace grid::routine_changes
