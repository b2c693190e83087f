// Subscribers join and leave during generated loads and faults. The model is the list of subscriptions
// with their intervals.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "tests/sanitized.h"
#include "tests/scenario/run_seeds.h"
#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

// A publication also reaches the literal topics below its path.
bool Reaches(const std::string& topic, const std::string& filter) {
  if (filter.find('*') == std::string::npos)
    return filter == topic || filter.starts_with(topic + "/");
  std::vector<std::string> segments = absl::StrSplit(topic, '/'),
                           wanted = absl::StrSplit(filter, '/');
  if (wanted.back() == "**") {
    wanted.pop_back();
    segments.resize(std::min(segments.size(), wanted.size()));
  }
  return std::ranges::equal(wanted, segments,
                            [](const auto& a, const auto& b) { return a == "*" || a == b; });
}

class ModelRun : public Fleet {
 public:
  explicit ModelRun(uint64_t seed)
      : Fleet(OptionsOf(seed)),
        round_trip_(2 * OptionsOf(seed).network.max_latency),
        fault_(static_cast<Fault>(seed % 5)),
        has_rules_(seed % 2 == 0) {}

  void Go() {
    leader_ = simulation.Leaders().at(0);
    Churn(40);
    for (const int node : Nodes()) WarmUp(topics_, node);
    for (const int node : {leader_, kHost, kOtherHost}) EXPECT_EQ(Unconfirmed(node), 0u) << node;

    fault_begun_ = ++events;
    BeginFault();
    Churn(30, /*longest_pause=*/milliseconds(fault_ == Fault::kHostStops ? 30 : 2'000));
    if (fault_ == Fault::kHostStops) {
      ASSERT_TRUE(simulation.RunUntil([&] { return !simulation.exists(kOtherHost); }, seconds(60)));
    }
    Settle(seconds(30));
    away_ = -1;
    fault_ended_ = ++events;

    Churn(20);
    Finish();
    simulation.RunFor(seconds(5));
    const uint64_t requests = Requests();
    simulation.RunFor(seconds(5));
    EXPECT_EQ(Requests(), requests) << "publishers poll at rest";
    for (const Line& line : lines) Check(line);
    for (const Listener& listener : listeners) Check(listener);
  }
  const std::string& story() const { return simulation.story(); }

 private:
  enum class Fault { kNone, kLeaderCrashes, kHostStops, kClientFreezes, kClientLosesTheLeader };

  static Options OptionsOf(uint64_t seed) {
    testing::Random random(seed);
    Options options{.seed = seed};
    options.network.max_latency = milliseconds(std::vector{1, 10, 50}[random.Below(3)]);
    // With fewer handles than topics, the nodes use feeds.
    options.node.actor_limits.max_handles = std::vector<size_t>{0, 4, 1'000}[random.Below(3)];
    if (seed % 2 == 0) {
      options.rules = "allow member *\nallow client discover\ndeny client publish devices/vault\n";
      for (const char* path : {"devices", "chat", "news"})
        absl::StrAppend(&options.rules, "allow client publish ", path, "\n");
    }
    return options;
  }

  template <typename T>
  T AnyOf(const std::vector<T>& values) {
    return values[simulation.random().Below(values.size())];
  }
  // The nodes that may subscribe or publish now.
  std::vector<int> Nodes() const {
    std::vector<int> nodes = {kHost, kOtherHost, kClient};
    if (fault_ != Fault::kLeaderCrashes && fault_ != Fault::kClientLosesTheLeader)
      nodes.push_back(leader_);
    std::erase(nodes, away_);
    return nodes;
  }

  void BeginFault() {
    switch (fault_) {
      case Fault::kNone:
        return;
      case Fault::kLeaderCrashes:
        return simulation.Crash(leader_);
      case Fault::kHostStops:
        for (int i = 0; i < 30; ++i) Publish(AnyOf(topics_), kOtherHost);
        away_ = kOtherHost;
        stop_begun_ = ++events;
        return simulation.BeginStop(kOtherHost, [](const absl::Status& status, Duration took) {
          EXPECT_EQ(status, absl::OkStatus());
          EXPECT_LT(took, seconds(8));
        });
      case Fault::kClientFreezes:
        away_ = kClient;
        return simulation.SetSuspended(kClient, true);
      case Fault::kClientLosesTheLeader:
        for (int voter = 0; voter < 3; ++voter) simulation.SetCut(voter, kClient, true);
    }
  }

  void Churn(int steps, Duration longest_pause = milliseconds(200)) {
    testing::Random& random = simulation.random();
    for (; steps > 0; --steps) {
      if (const int node = AnyOf(Nodes()); node != kClient) Join(node);
      if (!listeners.empty()) {
        Listener& leaver = listeners[random.Below(listeners.size())];
        if (leaver.confirmed != kNever && leaver.left == kNever && !WasStopped(leaver))
          Unsubscribe(leaver);
      }
      const std::string topic = AnyOf(topics_);
      const int node = AnyOf(Nodes());
      for (int burst = AnyOf<int>({1, 1, 1, 1, 2, 5, 20}); burst > 0; --burst)
        Publish(topic, node, random.OneIn(20) ? 70'000 : 0);
      simulation.RunFor(random.Between(Duration(0), longest_pause));
    }
  }

  void Join(int node) {
    const std::string topic = AnyOf(topics_);
    std::vector<std::string> filters = {topic, topic};
    for (const char* pattern :
         {"devices/*/temp", "devices/**", "devices/2/**", "devices/*", "chat/*/*", "news/**"}) {
      if (Reaches(topic, pattern)) filters.emplace_back(pattern);
    }
    const auto publish = [this, topic] {
      for (const int publisher : Nodes()) Publish(topic, publisher);
    };
    Subscribe({.filters = {AnyOf(filters)},
               .node = node,
               .form = AnyOf<Form>({Form::kBlocking, Form::kToken, Form::kActor}),
               .work = milliseconds(AnyOf<int>({0, 0, 5})),
               .mailbox = {.capacity = AnyOf<size_t>({1, 1'024})},
               .subscribed = publish});
  }

  uint64_t Requests() {
    uint64_t requests = 0;
    for (const int node : Nodes()) {
      const ActorStats stats = simulation.actors(node).Stats();
      requests += stats.retries + stats.missing + stats.closed;
    }
    return requests;
  }

  bool InFault(uint64_t event) const { return fault_begun_ < event && event < fault_ended_; }
  bool WasStopped(const Listener& listener) const {
    return stop_begun_ != kNever && listener.node == kOtherHost && listener.begun < stop_begun_;
  }

  bool IsDenied(const Line& line) const {
    return has_rules_ && line.node == kClient && line.topic.starts_with("devices/vault");
  }

  bool IsPromised(const Line& line, const Listener& listener) const {
    if (IsDenied(line) || line.begun < listener.confirmed || listener.left < line.completed)
      return false;
    if (WasStopped(listener))
      return (line.node == kOtherHost ? line.begun : line.completed) < stop_begun_;
    const bool lacks_leader = fault_ == Fault::kClientLosesTheLeader && line.node == kClient;
    return !(lacks_leader && InFault(listener.confirmed) && InFault(line.begun));
  }

  // A named actor of the stopped member could return, so its topics wait for it and then fail.
  bool MeetsOneThatIsAway(const Line& line) const {
    return line.completed > stop_begun_ &&
           std::ranges::any_of(listeners, [&](const Listener& listener) {
             return listener.form == Form::kActor && WasStopped(listener) &&
                    listener.left == kNever && Reaches(line.topic, listener.filters[0]);
           });
  }

  void Check(const Line& line) {
    SCOPED_TRACE(
        absl::StrCat("a line of node ", line.node, " to ", line.topic, " at ", line.begun));
    const bool away = MeetsOneThatIsAway(line);
    EXPECT_TRUE(line.status.ok() || (IsDenied(line) && absl::IsPermissionDenied(line.status)) ||
                (away && absl::IsUnavailable(line.status)))
        << line.status;
    // Denied lines are rejected one after another, each after the policy's three attempts and two pauses.
    const auto ahead = std::ranges::count_if(lines, [&](const Line& other) {
      return IsDenied(line) && IsDenied(other) && other.begun < line.begun &&
             line.begun < other.completed;
    });
    EXPECT_LT(line.took, seconds(4) + (away ? CallPolicy().hand_over : Duration(0)) +
                             40 * round_trip_ + ahead * (milliseconds(180) + 3 * round_trip_));
  }

  void Check(const Listener& listener) {
    SCOPED_TRACE(absl::StrCat("the subscriber of ", listener.filters[0], " on node ", listener.node,
                              " in form ", static_cast<int>(listener.form), " from ",
                              listener.confirmed, " to ", listener.left, "; fault from ",
                              fault_begun_, " to ", fault_ended_));
    EXPECT_NE(listener.confirmed, kNever);
    if (fault_ != Fault::kLeaderCrashes || !InFault(listener.begun)) {
      EXPECT_LT(listener.took,
                milliseconds(InFault(listener.begun) ? 1'200 : 0) + 12 * round_trip_);
    }
    std::map<std::pair<int, std::string>, size_t> next;  // by publisher
    for (const size_t number : listener.lines) {
      const Line& line = lines[number];
      EXPECT_TRUE(Reaches(line.topic, listener.filters[0])) << line.topic;
      EXPECT_FALSE(IsDenied(line));
      EXPECT_GT(line.completed, listener.begun);
      EXPECT_LE(std::exchange(next[{line.node, line.topic}], number + 1), number)
          << "late or twice";
    }
    const std::set<size_t> received(listener.lines.begin(), listener.lines.end());
    for (size_t number = 0; number < lines.size(); ++number) {
      const Line& line = lines[number];
      if (!Reaches(line.topic, listener.filters[0]) || !IsPromised(line, listener)) continue;
      EXPECT_TRUE(received.contains(number)) << "missed the line of node " << line.node << " to "
                                             << line.topic << " at " << line.begun;
    }
  }

  const std::vector<std::string> topics_ = {
      "devices/1/temp",     "devices/1/door", "devices/2/temp", "devices/2", "devices/3/temp/raw",
      "devices/vault/temp", "chat/a/1",       "chat/b/1",       "news"};
  const Duration round_trip_;
  const Fault fault_;
  const bool has_rules_;
  int leader_ = 0, away_ = -1;
  uint64_t fault_begun_ = kNever, fault_ended_ = kNever, stop_begun_ = kNever;
};

TEST(SimulationTest, SubscriptionsGetThePublicationsOfTheirIntervals) {
  RunSeeds<ModelRun>(kSanitized ? 5 : 50);
}

}  // namespace
}  // namespace grid::fleet
