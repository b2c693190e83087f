// When an actor of Activation::EachMember stays a receiver after its member has gone.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "grid/actor/publisher.h"
#include "grid/directory/state_store.h"
#include "tests/scenario/checked_simulation.h"

namespace grid::each_member {
namespace {

using std::chrono::seconds;

constexpr MessageType<int> kStale{"each_member.stale"};
constexpr int kLeaves = 3, kClient = 4;

enum class State { kNone, kLoaded, kStopHook };

class Cache final : public Actor {
 public:
  Cache(State state, StateStore& store, bool subscribes)
      : state_(state), store_(store), subscribes_(subscribes) {
    On(kStale, [](const int&, ActorContext&) { return absl::OkStatus(); });
    if (state == State::kStopHook)
      BeforeStop([](ActorContext&) { return asio::awaitable<absl::Status>(); });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    absl::Status status;
    if (subscribes_) status = co_await context.Subscribe("stale");
    if (state_ != State::kLoaded) co_return status;
    const StateStore::Loaded loaded = co_await store_.Load(context.name(), context.epoch());
    co_return loaded.status();
  }

 private:
  const State state_;
  StateStore& store_;
  const bool subscribes_;
};

// Returns the code of a publication that follows the stop or the crash of a member.
absl::StatusCode AfterAMemberHasGone(State state, bool subscribes, bool crashes) {
  const std::shared_ptr<StateStore> store = MakeMemoryStateStore();
  const auto kinds = [&] {
    KindTable table;
    const auto make = [&](const StartArguments&) {
      return std::make_unique<Cache>(state, *store, subscribes);
    };
    EXPECT_EQ(table.Add({.path = *Path::Parse(subscribes ? "app/cache" : "stale/cache"),
                         .factory = make,
                         .activation = Activation::EachMember()}),
              absl::OkStatus());
    return table;
  };
  NodeOptions node;
  node.voters = {"node0:9000", "node1:9000", "node2:9000"};
  CheckedSimulation simulation({.nodes = kClient + 1,
                                .node = node,
                                .kinds = kinds,
                                .members = {0, 1, 2, kLeaves},
                                .clients = {kClient},
                                .supervise = true});
  simulation.RunFor(seconds(15));
  simulation.Start(kClient);
  simulation.RunFor(seconds(3));
  const auto publish = [&] {
    std::optional<PublishReport> report;
    simulation.actors(kClient).Topic("stale").Publish(
        kStale, 1, [&](const absl::StatusOr<PublishReport>& result) { report = result.value(); });
    simulation.RunUntil([&] { return report.has_value(); }, seconds(100));
    return report.value();
  };
  EXPECT_EQ(publish().reached.size(), 4u);
  simulation.RunFor(seconds(1));
  crashes ? simulation.Crash(kLeaves) : simulation.Stop(kLeaves);
  if (crashes) simulation.RunFor(seconds(25));  // its lease ends
  const PublishReport report = publish();
  EXPECT_EQ(report.reached.size(), 3u);
  return report.status().code();
}

TEST(EachMemberSubscribersTest, ActorWithoutStateLeavesWithItsMember) {
  for (const bool subscribes : {false, true}) {
    for (const bool crashes : {false, true}) {
      EXPECT_EQ(AfterAMemberHasGone(State::kNone, subscribes, crashes), absl::StatusCode::kOk)
          << "subscribes: " << subscribes << ", crashes: " << crashes;
    }
  }
}

TEST(EachMemberSubscribersTest, ActorWithStateStaysAReceiver) {
  for (const State state : {State::kLoaded, State::kStopHook}) {
    for (const bool subscribes : {false, true}) {
      EXPECT_EQ(AfterAMemberHasGone(state, subscribes, /*crashes=*/false),
                absl::StatusCode::kUnavailable)
          << "state: " << static_cast<int>(state) << ", subscribes: " << subscribes;
    }
  }
}

}  // namespace
}  // namespace grid::each_member
