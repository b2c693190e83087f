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

class Cache final : public Actor {
 public:
  explicit Cache(bool subscribes) : subscribes_(subscribes) {
    On(kStale, [](const int&, ActorContext&) { return absl::OkStatus(); });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    if (!subscribes_) co_return absl::OkStatus();
    co_return co_await context.Subscribe("stale");
  }

 private:
  const bool subscribes_;
};

// Returns the code of a publication that follows the stop or the crash of a member.
absl::StatusCode AfterAMemberHasGone(bool stateless, bool subscribes, bool crashes) {
  const auto kinds = [&] {
    KindTable table;
    const auto make = [&](const StartArguments&) { return std::make_unique<Cache>(subscribes); };
    EXPECT_EQ(table.Add({.path = *Path::Parse(subscribes ? "app/cache" : "stale/cache"),
                         .factory = make,
                         .activation = Activation::EachMember(),
                         .stateless = stateless}),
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
      EXPECT_EQ(AfterAMemberHasGone(/*stateless=*/true, subscribes, crashes), absl::StatusCode::kOk)
          << "subscribes: " << subscribes << ", crashes: " << crashes;
    }
  }
}

TEST(EachMemberSubscribersTest, ActorStaysAReceiverByDefault) {
  for (const bool subscribes : {false, true}) {
    EXPECT_EQ(AfterAMemberHasGone(/*stateless=*/false, subscribes, /*crashes=*/false),
              absl::StatusCode::kUnavailable)
        << "subscribes: " << subscribes;
  }
}

}  // namespace
}  // namespace grid::each_member
