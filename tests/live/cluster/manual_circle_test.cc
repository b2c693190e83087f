// The example of actors.md in which two actors send to each other. tools/dev/check_docs.py compares it.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"

namespace manual_circle_test {
namespace {

// [two-actors]
constexpr grid::MessageType<int> kBall{"game.ball"};

struct Player : grid::Actor {
  explicit Player(std::string other_name) : other(std::move(other_name)) {
    On(kBall, [this](int left, grid::ActorContext& context) -> grid::asio::awaitable<absl::Status> {
      ++hits;
      if (left == 0) co_return absl::OkStatus();
      // Await only the other's mailbox, because its handler sends to this actor in turn.
      const grid::CallPolicy policy{.acknowledge = grid::Acknowledgement::kDelivered};
      const grid::Recipients to = context.system().To(other, policy);
      co_return co_await to.Send(kBall, left - 1);
    });
  }
  const std::string other;
  int hits = 0;
};
// [two-actors]

TEST(ManualCircle, TwoActorsSendToEachOther) {
  grid::testing::Simulation simulation({.nodes = 2});
  const Player* players[2] = {};
  for (const int node : {0, 1}) {
    const auto make = [&players, node] {
      auto player = std::make_unique<Player>("game/player/" + std::to_string(1 - node));
      players[node] = player.get();
      return player;
    };
    grid::testing::Probe<absl::StatusOr<grid::ActorHandle>> started;
    simulation.actors(node).Start(*grid::Name::Parse("game/player/" + std::to_string(node)), make,
                                  {}, started.Handler());
    ASSERT_TRUE(simulation.RunUntil([&] { return started.done(); }, std::chrono::minutes(1)));
    ASSERT_TRUE(started.value().ok());
  }
  simulation.actors(0).To("game/player/0").Send(kBall, 99, [](const absl::Status&) {});
  simulation.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(players[0]->hits, 50);
  EXPECT_EQ(players[1]->hits, 50);
}

}  // namespace
}  // namespace manual_circle_test
