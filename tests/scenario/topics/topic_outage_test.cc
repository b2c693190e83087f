// Messages to all subscribers at the moment when one of them registers again after a directory outage.
#include <gtest/gtest.h>

#include <boost/asio/post.hpp>
#include <deque>
#include <map>
#include <optional>
#include <string>

#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/testing/simulation.h"
#include "tests/directory/parsed_name.h"
#include "tests/sanitized.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/run_seeds.h"

namespace grid {
namespace {

constexpr MessageType<int> kOutageNews{"sim.news"};

// The members 3 and 4 do not vote, and stay healthy. The second one sends to the first.
class TopicOutageRun {
 public:
  explicit TopicOutageRun(uint64_t seed)
      : simulation_({.nodes = 5,
                     .seed = seed,
                     // Even seeds use a feed, as many topics would.
                     .node = {.actor_limits = {.max_handles = seed % 2 * ActorLimits().max_handles},
                              .voters = {"node0:9000", "node1:9000", "node2:9000"}}}) {}

  void Go() {
    bool subscribed = false;
    simulation_.actors(3).Start(
        N("sim/news/3"), Hears(kOutageNews, [this](const int& number) { ++heard_[number]; }),
        {.holding = Holding::kShared},
        [&](const absl::StatusOr<ActorHandle>& handle) { subscribed = handle.ok(); });
    ASSERT_TRUE(simulation_.RunUntil([&] { return subscribed; }, std::chrono::seconds(30)));
    const Selector topic = Selector::Under(*Path::Parse("sim/news"));
    to_.emplace(simulation_.actors(4).To(topic, Routing::All()));
    publisher_.emplace(*to_);
    // The events of the sender's own watch come between those of these two.
    Follow(watchers_.emplace_back(simulation_.directory(4).Watch(topic).value()));
    SendInEachTurn(10);
    simulation_.RunFor(std::chrono::seconds(1));
    Follow(watchers_.emplace_back(simulation_.directory(4).Watch(topic).value()));

    for (int outage = 0; outage < 3; ++outage) {
      for (const int voter : {0, 1, 2}) simulation_.Crash(voter);
      simulation_.RunFor(std::chrono::seconds(12));
      for (const int voter : {0, 1, 2}) simulation_.Start(voter);
      simulation_.RunFor(std::chrono::seconds(40));
    }
    EXPECT_EQ(completed_, sent_);
    EXPECT_GT(heard_.size(), 20u);
  }
  const std::string& story() const { return simulation_.story(); }

 private:
  void Follow(Watcher& watcher) {
    watcher.Next([this, &watcher](const absl::StatusOr<WatchEvent>& event) {
      if (!event.ok()) return;
      if (event->kind != WatchEvent::Kind::kSnapshot) SendInEachTurn(10);
      Follow(watcher);
    });
  }
  // Other handlers run between the turns, but no time passes.
  void SendInEachTurn(int turns) {
    const int published = ++sent_, gathered = ++sent_;
    publisher_->Send(kOutageNews, published,
                     [this, published](const absl::Status& outcome) { Check(published, outcome); });
    to_->GatherAll(kOutageNews, gathered, [this, gathered](const GatherResults<NoPayload>& all) {
      absl::Status outcome = all.status();
      for (const auto& [target, result] : all.results()) outcome.Update(result.status());
      Check(gathered, outcome);
    });
    if (turns == 1) return;
    asio::post(simulation_.cluster().io(), [this, turns] { SendInEachTurn(turns - 1); });
  }
  void Check(int number, const absl::Status& outcome) {
    ++completed_;
    const int times = heard_.contains(number) ? heard_[number] : 0;
    EXPECT_TRUE(outcome.ok() ? times == 1 : times <= 1)
        << "message " << number << " was heard " << times << " times: " << outcome;
  }

  std::map<int, int> heard_;  // how often, by number
  int sent_ = 0, completed_ = 0;
  CheckedSimulation simulation_;
  std::optional<Recipients> to_;
  std::optional<Publisher> publisher_;
  std::deque<Watcher> watchers_;
};

TEST(SimulationTest, ASubscriberThatRegistersAgainAfterAnOutage_IsNeverLeftOutSilently) {
  RunSeeds<TopicOutageRun>(kSanitized ? 1 : 4);
}

}  // namespace
}  // namespace grid
