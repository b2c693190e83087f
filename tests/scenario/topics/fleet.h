// Fleet: a simulated cluster that records each subscription and publication with its interval.
#ifndef GRID_TESTS_SCENARIO_TOPICS_FLEET_H_
#define GRID_TESTS_SCENARIO_TOPICS_FLEET_H_

#include <gtest/gtest.h>
#include <algorithm>
#include <boost/asio/detached.hpp>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/subscriber.h"
#include "grid/authorization.h"
#include "tests/scenario/checked_simulation.h"

namespace grid::fleet {

using std::chrono::milliseconds;
using std::chrono::seconds;

// A line begins with the number of its publication.
inline constexpr MessageType<std::string> kLine{"fleet.line"};
inline constexpr MessageType<std::vector<std::string>> kJoin{"fleet.join"}, kLeave{"fleet.leave"};
// The nodes 0 to 2 are the voters.
inline constexpr int kHost = 3, kOtherHost = 4, kClient = 5;
inline constexpr uint64_t kNever = UINT64_MAX;

enum class Form { kBlocking, kToken, kActor };

struct Listener {
  std::vector<std::string> filters;  // several only with Form::kActor
  int node = kHost;
  Form form = Form::kBlocking;
  Duration work = {};  // for each line
  MailboxOptions mailbox = {};
  std::function<void()> subscribed = [] {};

  uint64_t begun = 0, confirmed = kNever, left = kNever;  // in the order of all events
  Duration took = {};
  std::optional<ActorHandle> handle = {};
  std::vector<size_t> lines = {};
};

struct Line {
  std::string topic;
  int node;
  uint64_t begun, completed = kNever;
  Duration took = {};
  absl::Status status = {};
};

class Fleet {
 public:
  struct Options {
    uint64_t seed = 1;
    testing::MemoryNetworkOptions network = {};
    NodeOptions node = {};
    std::string rules = {};  // access rules
  };
  static testing::MemoryNetworkOptions WithRoundTrip(Duration time) {
    return {.min_latency = time / 2, .max_latency = time / 2};
  }

  explicit Fleet(const Options& options) : simulation(SimulationOf(options)) {
    Settle(seconds(20));
  }

  void Settle(Duration time) {
    simulation.Heal();
    for (int node = 0; node < simulation.size(); ++node) {
      if (!simulation.exists(node)) simulation.Start(node);
    }
    simulation.RunFor(time);
  }
  TimePoint Now() { return simulation.cluster().Now(); }
  // Returns how long the subscriptions and publications in flight have taken from now on.
  Duration Finish() {
    const TimePoint begin = Now();
    if (!simulation.RunUntil([&] { return pending == 0; }, seconds(300)))
      throw std::runtime_error(absl::StrCat(pending, " operations have not completed"));
    return Now() - begin;
  }

  Listener& Subscribe(Listener wanted) {
    Listener& listener = listeners.emplace_back(std::move(wanted));
    listener.begun = ++events;
    ++pending;
    const auto done = [this, &listener, begin = Now()](const absl::Status& status) {
      --pending;
      if (!status.ok()) return;
      listener.confirmed = ++events;
      listener.took = Now() - begin;
      listener.subscribed();
    };
    const auto started = [this, &listener, done](const absl::StatusOr<ActorHandle>& handle) {
      if (handle.ok()) listener.handle = *handle;
      if (!handle.ok() || listener.form != Form::kActor) return done(handle.status());
      To(listener).Send(kJoin, listener.filters, done);
    };
    const auto make = [this, &listener] { return std::make_unique<Device>(*this, listener); };
    ActorSystem& system = simulation.actors(listener.node);
    if (listener.form == Form::kActor) {
      system.Start(*Name::Parse(absl::StrCat("fleet/device/", listener.begun)), make,
                   {.mailbox = listener.mailbox, .holding = Holding::kShared}, started);
    } else {
      internal::SystemCore::Of(system).StartSubscriber(
          listener.filters.at(0), make, listener.form == Form::kBlocking,
          Completion<absl::StatusOr<ActorHandle>>(started));
    }
    return listener;
  }
  void Unsubscribe(Listener& listener) {
    listener.left = ++events;
    if (listener.form == Form::kActor)
      return To(listener).Send(kLeave, listener.filters, [](const absl::Status&) {});
    listener.handle->Stop(StopMode::kAfterQueue, asio::detached);
  }

  Line& Publish(const std::string& topic, int node = kClient, size_t bytes = 0) {
    return PublishBy(simulation.actors(node).Topic(topic), topic, node, bytes);
  }
  Line& PublishBy(const Publisher& publisher, const std::string& topic, int node = kClient,
                  size_t bytes = 0) {
    const std::string text = absl::StrCat(lines.size(), std::string(bytes, ' '));
    Line& line = lines.emplace_back(Line{topic, node, ++events});
    ++pending;
    publisher.Send(kLine, text, [this, &line, begin = Now()](const absl::Status& status) {
      --pending;
      line.completed = ++events;
      line.took = Now() - begin;
      line.status = status;
    });
    return line;
  }
  // Lets `node` follow the topics.
  void WarmUp(const std::vector<std::string>& topics, int node = kClient) {
    Finish();
    for (const std::string& topic : topics) Publish(topic, node);
    Finish();
    simulation.RunFor(seconds(2));
  }
  absl::Status FirstError() const {
    absl::Status error;
    for (const Line& line : lines) error.Update(line.status);
    return error;
  }
  uint64_t Unconfirmed(int node = kHost) {
    return simulation.directory(node).Stats().subscriptions_unconfirmed;
  }

  uint64_t events = 0;
  int pending = 0;
  std::deque<Listener> listeners;
  std::deque<Line> lines;
  CheckedSimulation simulation;

 private:
  class Device final : public Actor {
   public:
    Device(Fleet& fleet, Listener& listener) {
      On(kLine,
         [&](const std::string& text, ActorContext& context) -> asio::awaitable<absl::Status> {
           listener.lines.push_back(std::stoul(text));
           EXPECT_EQ(context.sender().topic(), fleet.lines[listener.lines.back()].topic);
           if (listener.work > Duration(0))
             co_await fleet.simulation.cluster().Sleep(listener.work);
           co_return absl::OkStatus();
         });
      On(kJoin,
         [](const std::vector<std::string>& filters,
            ActorContext& context) -> asio::awaitable<absl::Status> {
           absl::Status status;
           for (const std::string& filter : filters)
             status.Update(co_await context.Subscribe(filter));
           co_return status;
         });
      On(kLeave, [](const std::vector<std::string>& filters, ActorContext& context) {
        for (const std::string& filter : filters) context.Unsubscribe(filter);
        return absl::OkStatus();
      });
    }
  };

  static testing::SimulationOptions SimulationOf(Options options) {
    options.node.voters = {"node0:9000", "node1:9000", "node2:9000"};
    if (!options.rules.empty())
      options.node.manager.server_interceptors = {
          MakeAuthorizer(ParseAccessRules("rules", options.rules).value()).value()};
    return {.nodes = 6,
            .seed = options.seed,
            .network = options.network,
            .node = options.node,
            .clients = {kClient}};
  }
  Recipients To(const Listener& listener) {
    return simulation.actors(listener.node).To(listener.handle->target().name.text());
  }
};

inline std::vector<std::string> DeviceTopics(size_t count) {
  std::vector<std::string> topics(count);
  for (size_t i = 0; i < count; ++i) topics[i] = absl::StrCat("devices/", i, "/temp");
  return topics;
}

}  // namespace grid::fleet

#endif  // GRID_TESTS_SCENARIO_TOPICS_FLEET_H_
