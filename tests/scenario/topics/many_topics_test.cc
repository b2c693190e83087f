// Many quiet topics, with the thresholds for feeds and for eviction scaled down.
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/asio/detached.hpp>
#include <chrono>
#include <deque>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/subscription_box.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/subscriber.h"
#include "tests/sanitized.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/run_seeds.h"

namespace grid::many_topics {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr MessageType<int> kLine{"rooms.line"}, kOther{"rooms.other"};
constexpr int kRooms = 40;

// Three voters, a member without a vote, and a client that publishes.
class Rooms {
 public:
  static constexpr int kHost = 3, kClient = 4;
  struct Listener {
    int room, node;
    uint64_t process;
    std::optional<ActorHandle> handle = {};
    std::vector<int> lines = {};
  };

  explicit Rooms(uint64_t seed = 1, const ActorLimits& limits = {.max_handles = 4})
      : simulation(
            {.nodes = 5,
             .seed = seed,
             .node = {.actor_limits = limits, .voters = {"node0:9000", "node1:9000", "node2:9000"}},
             .clients = {kClient}}) {
    Settle();
  }

  static std::string PathOf(int room) {
    return absl::StrCat(room % 5 == 4 ? "news/" : "chat/", room / 20, "/room", room);
  }
  void Await(const char* what, absl::FunctionRef<bool()> condition) {
    if (!simulation.RunUntil(condition, seconds(120)))
      throw std::runtime_error(absl::StrCat("timeout: ", what));
  }
  // Starts all nodes, and waits until the leases of earlier processes have expired.
  void Settle() {
    simulation.Heal();
    for (int node = 0; node < simulation.size(); ++node) {
      if (!simulation.exists(node)) simulation.Start(node);
    }
    simulation.RunFor(seconds(40));
  }
  // As Node::Subscribe.
  Listener& Subscribe(int room, int node = kHost) {
    Listener& listener = listeners.emplace_back(Listener{room, node, simulation.process(node)});
    simulation.actors(node).Start(
        *internal::SubscriberName(PathOf(room), listeners.size()),
        Hears(kLine, [&listener](int line) { listener.lines.push_back(line); }),
        {.holding = Holding::kShared, .attributes = {{kSingleUseName, "true"}}},
        [&listener](const absl::StatusOr<ActorHandle>& handle) {
          if (handle.ok()) listener.handle = *handle;
        });
    return listener;
  }
  void SubscribeToAll() {
    for (int room = 0; room < kRooms; ++room) Subscribe(room);
    simulation.RunFor(seconds(2));
  }
  void Publish(int room, const MessageType<int>& type = kLine, int node = kClient) {
    ++pending;
    simulation.actors(node)
        .Topic(PathOf(room))
        .Send(type, line, [this](const absl::Status& status) {
          --pending;
          error.Update(status);
        });
  }
  // Publishes one line to each room, expects it at each live subscriber, and returns the time taken.
  Duration ExpectRound(int node = kClient) {
    const TimePoint begin = simulation.cluster().Now();
    ++line;
    error = absl::OkStatus();
    for (int room = 0; room < kRooms; ++room) Publish(room, kLine, node);
    Await("publications", [&] { return pending == 0; });
    EXPECT_EQ(error, absl::OkStatus());
    for (const Listener& listener : listeners) {
      if (!listener.handle.has_value() || listener.process != simulation.process(listener.node))
        continue;
      EXPECT_EQ(std::ranges::count(listener.lines, line), 1)
          << PathOf(listener.room) << " on " << listener.node;
    }
    return simulation.cluster().Now() - begin;
  }
  void WarmUp() {
    SubscribeToAll();
    for (int round = 0; round < 2; ++round) {
      ExpectRound();
      simulation.RunFor(seconds(2));
    }
  }
  uint64_t Streams() { return simulation.cluster().Peer(kClient, kHost).Stats().outgoing_streams; }

  std::deque<Listener> listeners;
  int line = 0, pending = 0;
  absl::Status error;
  CheckedSimulation simulation;
};

// Subscribers come and go during crashes, stops and failovers. Each gets its lines in order and at most
// once, and afterwards the very next publication reaches them all.
class ManyTopicsRun : public Rooms {
 public:
  explicit ManyTopicsRun(uint64_t seed)
      : Rooms(seed, {.max_handles = seed % 3 * 4, .max_locations = seed % 2 == 0 ? 48u : 1'000u}) {}

  void Go() {
    WarmUp();
    for (int round = 0; round < 2; ++round) {
      for (int step = 0; step < 200; ++step) Step();
      Settle();
      Await("publications", [&] { return pending == 0; });
      ExpectRound();
    }
    for (const Listener& listener : listeners) {
      EXPECT_EQ(std::ranges::adjacent_find(listener.lines, std::greater_equal<>()),
                listener.lines.end())
          << PathOf(listener.room);
    }
  }
  const std::string& story() const { return simulation.story(); }

 private:
  void Step() {
    testing::Random& random = simulation.random();
    const int node = static_cast<int>(random.Below(kClient)),
              room = static_cast<int>(random.Below(kRooms));
    if (random.OneIn(25)) simulation.ChangeFaultsOf(node, {});
    if (random.OneIn(100))
      simulation.ChangeFaultsOf(kClient, {.crashes = false, .suspensions = false});
    if (random.OneIn(150) && simulation.runs(node)) simulation.Stop(node);
    if (random.OneIn(4) && simulation.runs(node)) Subscribe(room, node);
    Listener& leaver = listeners[random.Below(listeners.size())];
    if (random.OneIn(8) && leaver.handle.has_value())
      std::exchange(leaver.handle, std::nullopt)->Stop(StopMode::kAfterQueue, asio::detached);
    for (int burst = random.OneIn(20) ? 20 : 1; burst > 0; --burst) {
      ++line;
      Publish(static_cast<int>(random.Below(burst > 1 ? 1 : kRooms)));
    }
    simulation.RunFor(milliseconds(random.Below(300)));
  }
};

TEST(SimulationTest, ManyTopicsKeepTheirOrderAndFindAllSubscribers) {
  RunSeeds<ManyTopicsRun>(kSanitized ? 3 : 30);
}

TEST(ManyTopicsTest, WarmTopicsNeedNoLookupAndOnlyBusyOnesGetAStream) {
  Rooms rooms;
  rooms.WarmUp();
  const uint64_t lookups = rooms.simulation.actors(Rooms::kClient).Stats().resolved;
  rooms.SubscribeToAll();
  for (int round = 0; round < 5; ++round) rooms.ExpectRound();
  EXPECT_EQ(rooms.simulation.actors(Rooms::kClient).Stats().resolved, lookups);
  rooms.simulation.RunFor(seconds(2));
  EXPECT_EQ(rooms.Streams(), 0u);
  for (int i = 0; i < 20; ++i) rooms.Publish(0);
  rooms.simulation.RunFor(seconds(2));
  EXPECT_EQ(rooms.Streams(), 1u);
}

TEST(ManyTopicsTest, KnownTopicsDoNotWaitForTheLeaderInASecondFailover) {
  for (const bool freezes : {false, true}) {
    Rooms rooms;
    rooms.WarmUp();
    rooms.simulation.Crash(rooms.simulation.Leaders().at(0));
    rooms.Settle();
    const int leader = rooms.simulation.Leaders().at(0);
    freezes ? rooms.simulation.SetSuspended(leader, true) : rooms.simulation.Crash(leader);
    EXPECT_LT(rooms.ExpectRound(), seconds(2));
    for (int second = 0; second < 30; ++second) {
      EXPECT_LT(rooms.ExpectRound(), milliseconds(500)) << second;
      rooms.simulation.RunFor(seconds(1));
    }
  }
}

TEST(ManyTopicsTest, SubscribersFromAGapGetTheNextPublication) {
  Rooms rooms;
  rooms.WarmUp();
  for (int voter = 0; voter < 3; ++voter) rooms.simulation.SetCut(voter, Rooms::kClient, true);
  rooms.simulation.RunFor(seconds(40));
  rooms.SubscribeToAll();
  rooms.Settle();
  rooms.ExpectRound();
}

TEST(ManyTopicsTest, UnusedTopicsLearnTheSubscribersFromAGapBeforeALaterFailover) {
  Rooms rooms(1, {.max_handles = 8});
  std::vector<Publisher> kept;
  for (int room = 0; room < kRooms; ++room)
    kept.push_back(rooms.simulation.actors(Rooms::kClient).Topic(Rooms::PathOf(room)));
  rooms.WarmUp();
  for (int voter = 0; voter < 3; ++voter) rooms.simulation.SetCut(voter, Rooms::kClient, true);
  rooms.simulation.RunFor(seconds(40));
  rooms.SubscribeToAll();
  rooms.Settle();
  rooms.simulation.RunFor(seconds(120));
  rooms.simulation.Crash(rooms.simulation.Leaders().at(0));
  rooms.ExpectRound();
}

TEST(ManyTopicsTest, SubscriberThatLeftInAGapHoldsUpNoPublicationInAFailover) {
  Rooms rooms;
  rooms.SubscribeToAll();
  rooms.WarmUp();
  for (int voter = 0; voter < 3; ++voter) rooms.simulation.SetCut(voter, Rooms::kClient, true);
  rooms.simulation.RunFor(seconds(40));
  for (int room = 0; room < kRooms; ++room)
    std::exchange(rooms.listeners[room].handle, std::nullopt)
        .value()
        .Stop(StopMode::kAfterQueue, asio::detached);
  rooms.simulation.RunFor(seconds(2));
  rooms.Settle();
  rooms.simulation.Crash(rooms.simulation.Leaders().at(0));
  for (int round = 0; round < 2; ++round) EXPECT_LT(rooms.ExpectRound(), seconds(2));
}

TEST(ManyTopicsTest, SubscriptionOnTheSameNodeGetsTheNextPublication) {
  Rooms rooms;
  for (int room = 0; room < kRooms; ++room) {
    const Rooms::Listener& listener = rooms.Subscribe(room);
    rooms.Await("subscription", [&] { return listener.handle.has_value(); });
    rooms.ExpectRound(Rooms::kHost);
  }
}

TEST(ManyTopicsTest, TableEvictsOnlyPublishersWithoutAHandle) {
  Rooms rooms(1, {.max_locations = 16});
  ActorSystem& system = rooms.simulation.actors(Rooms::kClient);
  const Publisher kept = system.Topic(Rooms::PathOf(0));
  rooms.ExpectRound();
  for (int room = kRooms; room < 2 * kRooms; ++room) system.Topic(Rooms::PathOf(room));
  EXPECT_EQ(system.Topic(Rooms::PathOf(0)).Stats().published, 1u);
  EXPECT_EQ(system.Topic(Rooms::PathOf(1)).Stats().published, 0u);
  system.Topic("chat/a b").Send(kLine, 0, [&](const absl::Status& status) {
    rooms.error = status;
  });
  rooms.Await("refusal", [&] { return absl::IsInvalidArgument(rooms.error); });
}

TEST(ManyTopicsTest, SubscriberSkipsOtherTypesExceptInAGroup) {
  Rooms rooms;
  rooms.WarmUp();
  for (int i = 0; i < 100; ++i)
    rooms.Publish(0, kOther, i % 2 == 0 ? Rooms::kClient : Rooms::kHost);
  rooms.ExpectRound();
  rooms.Await("publications", [&] { return rooms.pending == 0; });
  EXPECT_EQ(rooms.simulation.actors(Rooms::kHost).Stats().skipped_type, 100u);
  EXPECT_EQ(rooms.simulation.cluster().log(Rooms::kHost).Count("rooms.other"), 1u);
  const Selector room = Selector::Under(*Path::Parse(Rooms::PathOf(0)));
  Publisher(rooms.simulation.actors(Rooms::kClient).To(room, Routing::OnePerNextSegment()))
      .Send(kOther, 0, [&](const absl::Status& status) { rooms.error = status; });
  rooms.Await("refusal", [&] { return absl::IsUnimplemented(rooms.error); });
}

}  // namespace
}  // namespace grid::many_topics
