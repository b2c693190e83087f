// Actors that return without a call.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <iostream>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/kind_factory.h"
#include "grid/sleep.h"
#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"
#include "tests/heap_bytes.h"
#include "tests/sanitized.h"
#include "tests/scenario/run_seeds.h"

namespace grid::revival {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr MessageType<int> kWake{"revival.wake"}, kQuit{"revival.quit"}, kThrow{"revival.throw"};

// What the twins report, and how they behave.
struct TwinRecords {
  std::map<std::string, LeaseToken> leases;  // of each twin's latest successful start
  std::set<std::string> wanted;
  int starts = 0, unwanted_starts = 0;
  bool store_fails = false, quit_at_start = false;
};

class Twin final : public Actor {
 public:
  explicit Twin(TwinRecords& records) : records_(records) {
    On(kWake, [](int, ActorContext&) { return absl::OkStatus(); });
    On(kThrow, [](int, ActorContext&) -> absl::Status { throw std::runtime_error("broken"); });
    On(kQuit, [](int, ActorContext& context) {
      context.Stop();
      return absl::OkStatus();
    });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    const std::string name = context.name().text();
    ++records_.starts;
    records_.unwanted_starts += !records_.wanted.contains(name);
    absl::Status status = co_await grid::Sleep(milliseconds(10));
    if (records_.store_fails) status = absl::UnavailableError("no database");
    // Stop moves only the subscribers.
    if (status.ok() && name.ends_with('1')) status = co_await context.Subscribe("fleet/news");
    if (!status.ok()) co_return status;
    if (context.lease().valid()) records_.leases[name] = context.lease();
    if (records_.quit_at_start) context.Stop();
    co_return status;
  }

 private:
  TwinRecords& records_;
};

// Revival must not depend on a program's rules for its own calls.
absl::Status RefuseCalls(InterceptedCall& call) {
  return call.route().action == CallAction::kCall ? absl::PermissionDeniedError("no tenant")
                                                  : absl::OkStatus();
}

KindTable TwinKinds(TwinRecords& records, const Activation& activation, bool revive = false,
                    uint64_t version = 0) {
  KindTable kinds;
  const Kind kind{.path = *Path::Parse("fleet/twin"),
                  .factory = KindFactory([&records] { return std::make_unique<Twin>(records); }),
                  .activation = activation,
                  .version = version,
                  .revive = revive};
  EXPECT_TRUE(kinds.Add(kind).ok());
  return kinds;
}

class Fleet : public TwinRecords {
 public:
  explicit Fleet(int nodes = 3, uint64_t seed = 1, milliseconds idle = milliseconds(0),
                 bool revive = true)
      : simulation({.nodes = nodes,
                    .seed = seed,
                    .node = {.manager = {.server_interceptors = {RefuseCalls}}},
                    .kinds = [this, idle, revive] {
                      return TwinKinds(*this, Activation::OnCall(idle), revive);
                    }}) {
    AwaitMembers();
  }

  void Await(const char* what, absl::FunctionRef<bool()> condition) {
    for (int step = 0; !condition(); ++step) {
      if (step == 900) throw std::runtime_error(absl::StrCat("timeout: ", what));
      simulation.RunFor(milliseconds(100));
    }
  }
  void AwaitMembers() {
    for (int node = 0; node < simulation.size(); ++node) {
      if (!simulation.exists(node)) simulation.Start(node);
    }
    for (int node = 0; node < simulation.size(); ++node) {
      Await("members", [&] { return simulation.parts(node).Ready().ok(); });
    }
  }
  void AwaitTwins() {
    Await("twins", [&] {
      return std::ranges::all_of(wanted,
                                 [&](const std::string& name) { return leases[name].valid(); });
    });
  }
  void Add(int count) {
    for (int i = 0; i < count; ++i) {
      const std::string name = absl::StrCat("fleet/twin/", added_++);
      wanted.insert(name);
      simulation.actors(0).To(name).Send(kWake, 0, [](const absl::Status&) {});
    }
    AwaitTwins();
    simulation.RunFor(seconds(1));
  }
  void Quit(int count, int sender = 0) {
    for (int i = 0; i < count; ++i) {
      const std::string name = *wanted.begin();
      wanted.erase(name);
      simulation.actors(sender).To(name).Send(kQuit, 0, [](const absl::Status&) {});
      Await("quit", [&] { return !leases[name].valid(); });
    }
    simulation.RunFor(seconds(2));
  }
  int TwinsOn(int node) {
    return static_cast<int>(simulation.actors(node).Stats().residents_by_kind["fleet/twin"]);
  }
  uint64_t Waiting(int node) {
    NodeStats stats;
    simulation.parts(node).AddStats(&stats);
    return stats.actors->revivals_waiting;
  }

  testing::Simulation simulation;

 private:
  int added_ = 0;
};

// Rounds of faults. In each round one host keeps its process, but may be paused or cut off. Then every
// host restarts in turn, while starts may fail.
class RevivalRun : public Fleet {
 public:
  explicit RevivalRun(uint64_t seed) : Fleet(3 + static_cast<int>(seed % 3), seed) {}

  void Go() {
    for (int round = 0; round < 2; ++round) {
      Add(12);
      Quit(3);
      const int survivor = AnyNode();
      for (uint64_t left = 1 + simulation.random().Below(8); left > 0; --left) DrawFault(survivor);
      store_fails = false;
      simulation.Heal();
      for (int node = 0; node < simulation.size(); ++node)
        Await("stop", [&] { return !IsStopping(node); });
      AwaitMembers();
      simulation.RunFor(seconds(30));  // leases from before the faults expire
      AwaitTwins();
      EXPECT_EQ(unwanted_starts, 0);
    }
    RestartEachHost();
    AwaitTwins();
    EXPECT_EQ(unwanted_starts, 0);
  }
  const std::string& story() const { return simulation.story(); }

 private:
  void RestartEachHost() {
    const int first = AnyNode();
    for (int i = 0; i < simulation.size(); ++i) {
      store_fails = !simulation.random().OneIn(4);
      simulation.Tell(store_fails ? "starts fail" : "starts succeed");
      simulation.Stop((first + i) % simulation.size());
      AwaitMembers();
    }
    store_fails = false;
  }
  int AnyNode() {
    return static_cast<int>(simulation.random().Below(static_cast<uint64_t>(simulation.size())));
  }
  bool IsStopping(int node) {
    return simulation.exists(node) && stopped_process_[node] == simulation.process(node);
  }
  void DrawFault(int survivor) {
    testing::Random& random = simulation.random();
    store_fails = random.OneIn(4);
    simulation.Tell(store_fails ? "starts fail" : "starts succeed");
    const int node = AnyNode();
    if (!simulation.exists(node)) {
      simulation.Start(node);
    } else if (node != survivor && !IsStopping(node) && random.OneIn(4)) {
      stopped_process_[node] = simulation.process(node);
      simulation.BeginStop(node, [](const absl::Status&, Duration) {});
    } else {
      simulation.ChangeFaultsOf(node, {.crashes = node != survivor});
    }
    simulation.RunFor(random.Between(Duration(0), Duration(seconds(random.OneIn(2) ? 2 : 20))));
  }

  std::map<int, uint64_t> stopped_process_;
};

TEST(RevivalTest, GeneratedFaultsReviveOnlyTheLostActors) {
  RunSeeds<RevivalRun>(kSanitized ? 3 : 12);
}

TEST(RevivalTest, ActorsReturnAfterAllLinksHaveFailed) {
  Fleet fleet;
  fleet.Add(30);
  for (int node = 0; node < 3; ++node) fleet.simulation.SetCut(node, (node + 1) % 3, true);
  fleet.simulation.RunFor(seconds(20));
  fleet.simulation.Heal();
  fleet.AwaitTwins();
  EXPECT_EQ(fleet.starts, 60);
}

TEST(RevivalTest, ActorsThatAStopCouldNotMoveWaitForTheirStore) {
  Fleet fleet;
  fleet.Add(60);
  const auto lost = static_cast<uint64_t>(fleet.TwinsOn(2));
  fleet.store_fails = true;
  fleet.simulation.Stop(2);
  fleet.simulation.RunFor(seconds(20));
  fleet.Await("gauge", [&] { return fleet.Waiting(0) == lost; });
  fleet.store_fails = false;
  fleet.AwaitTwins();
  fleet.Await("gauge", [&] { return fleet.Waiting(0) + fleet.Waiting(1) == 0; });
}

// A Node that is destroyed without Stop kills its actors while etcd is still reachable.
TEST(RevivalTest, ActorsThatAreKilledBeforeTheirSessionEndsReturn) {
  Fleet fleet;
  fleet.Add(12);
  const int lost = fleet.TwinsOn(2);
  fleet.simulation.actors(2).Kill();
  fleet.simulation.RunFor(seconds(2));
  fleet.simulation.Crash(2);
  fleet.Await("revivals", [&] { return fleet.starts == 12 + lost; });
  fleet.AwaitTwins();
}

TEST(RevivalTest, ActorsReturnAfterANewVersion) {
  Fleet fleet;
  fleet.Add(12);
  for (int node = 0; node < 3; ++node) {
    ASSERT_TRUE(
        fleet.simulation.parts(node)
            .AddKinds(TwinKinds(fleet, Activation::OnCall(milliseconds(0)), true, /*version=*/1))
            .ok());
  }
  fleet.simulation.RunFor(seconds(20));
  fleet.AwaitTwins();
  EXPECT_EQ(fleet.starts, 24);
}

TEST(RevivalTest, OnlyExceptionsOfHandlersKeepAnActorDown) {
  Fleet fleet;
  fleet.Add(1);
  const auto fail = [&] {
    fleet.simulation.actors(0).To("fleet/twin/0").Send(kThrow, 0, [](const absl::Status&) {});
    fleet.simulation.RunFor(seconds(1));
  };
  fleet.store_fails = true;
  fail();
  EXPECT_FALSE(fleet.leases["fleet/twin/0"].valid());
  fleet.simulation.RunFor(seconds(20));
  fleet.store_fails = false;
  fleet.AwaitTwins();
  for (int i = 0; i <= ActorOptions().max_restarts; ++i) fail();
  fleet.simulation.RunFor(seconds(60));
  EXPECT_FALSE(fleet.leases["fleet/twin/0"].valid());
}

TEST(RevivalTest, IdleActorsStayDown) {
  Fleet fleet(3, 1, /*idle=*/seconds(5));
  fleet.Add(12);
  fleet.simulation.RunFor(seconds(15));
  fleet.simulation.Crash(2);
  fleet.simulation.RunFor(seconds(40));
  EXPECT_EQ(fleet.starts, 12);
}

TEST(RevivalTest, ActorThatStopsInOnStartIsRevivedOnce) {
  Fleet fleet;
  fleet.Add(12);
  const int lost = fleet.TwinsOn(2);
  fleet.quit_at_start = true;
  fleet.simulation.Crash(2);
  fleet.simulation.RunFor(seconds(60));
  EXPECT_EQ(fleet.starts, 12 + lost);
}

TEST(RevivalTest, ActorsThatEndedWhileTheirFormerHostWasPausedStayDown) {
  Fleet fleet;
  fleet.Add(12);
  const int leader = fleet.simulation.Leaders().at(0);
  fleet.simulation.SetSuspended((leader + 1) % 3, true);
  fleet.simulation.RunFor(seconds(20));
  fleet.AwaitTwins();
  fleet.Quit(12, leader);
  fleet.simulation.Heal();
  fleet.simulation.RunFor(seconds(90));
  EXPECT_EQ(fleet.unwanted_starts, 0);
}

// Returns the growth of the whole cluster's heap, in bytes for each twin.
int64_t AddManyTwins(Fleet& fleet) {
  const auto before = static_cast<int64_t>(HeapBytes());
  for (int batch = 0; batch < (kSanitized ? 2 : 20); ++batch) fleet.Add(500);
  return (static_cast<int64_t>(HeapBytes()) - before) / std::ssize(fleet.wanted);
}

// With GRID_MEASURE_MEMORY=1, it also prints the memory that Kind::revive needs.
TEST(RevivalTest, TenThousandActorsOnNineMembersGetOneRequestForEachLoss) {
  Fleet fleet(9);
  const int64_t bytes = AddManyTwins(fleet);
  const int leader = fleet.simulation.Leaders().at(0);
  const auto requests = [&] {
    uint64_t sum = 0;
    for (int node = 0; node < 9; ++node) {
      if (node == leader) continue;
      const KindStarterStats stats = fleet.simulation.parts(node).starter().Stats();
      sum += stats.started + stats.already_running;
    }
    return static_cast<int>(sum);
  };
  const int expected = requests() + fleet.TwinsOn(leader);
  fleet.simulation.Crash(leader);
  fleet.simulation.RunFor(seconds(15));
  fleet.AwaitTwins();
  fleet.simulation.RunFor(seconds(10));
  EXPECT_EQ(requests(), expected);

  if (std::getenv("GRID_MEASURE_MEMORY") == nullptr) return;
  Fleet plain(9, 1, milliseconds(0), /*revive=*/false);
  std::cout << (bytes - AddManyTwins(plain)) / 9
            << " bytes for each name and host, including the directory leader's share\n";
}

TEST(RevivalTest, SimulationRunsSingletonsOnlyWithSupervise) {
  for (const bool supervise : {false, true}) {
    TwinRecords records;
    testing::Simulation simulation(
        {.kinds = [&records] { return TwinKinds(records, Activation::Count(1)); },
         .supervise = supervise});
    const auto runs = [&] { return records.leases["fleet/twin/0"].valid(); };
    EXPECT_EQ(simulation.RunUntil(runs, seconds(30)), supervise);
    for (int node = 0; node < 3; ++node) simulation.Crash(node);
    records.leases.clear();
    simulation.Heal();
    EXPECT_EQ(simulation.RunUntil(runs, seconds(40)), supervise);
  }
}

TEST(RevivalTest, CallAvoidsAFrozenHolderWhoseLeaseEndsBeforeItIsSuspected) {
  TwinRecords records;
  testing::Simulation fleet({.nodes = 3, .node = {.lease = seconds(3)}, .kinds = [&] {
                               return TwinKinds(records, Activation::OnCall());
                             }});
  fleet.RunFor(seconds(10));
  const auto wake = [&](int twin) {
    testing::Probe<absl::StatusOr<Answer<NoPayload>>> answer;
    fleet.actors(0).To(absl::StrCat("fleet/twin/", twin)).Call(kWake, 0, answer.Handler());
    EXPECT_TRUE(fleet.RunUntil([&] { return answer.done(); }, seconds(60)));
    return answer.value().status();
  };
  for (int twin = 0; twin < 9; ++twin) ASSERT_EQ(wake(twin), absl::OkStatus());
  fleet.SetSuspended(2, true);
  const auto has_lost_its_lease = [&] {
    return fleet.members(0).View()->Find(fleet.cluster().name(2))->state == MemberState::kJoining;
  };
  ASSERT_TRUE(fleet.RunUntil(has_lost_its_lease, seconds(10)));
  for (int twin = 0; twin < 9; ++twin) EXPECT_EQ(wake(twin), absl::OkStatus()) << twin;
}

}  // namespace
}  // namespace grid::revival
