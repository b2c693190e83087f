// ActorMesh: members on a mesh in memory, each with all that a Node has; the directory is the
// default one, with an elected leader. All but node 0 host the kinds r/demo, and r/virtual, whose
// actors calls start. And Demo, the actor that the tests start.
#ifndef GRID_TESTS_SCENARIO_ACTORS_ACTOR_MESH_H_
#define GRID_TESTS_SCENARIO_ACTORS_ACTOR_MESH_H_

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "grid/actor/actor_system.h"
#include "grid/actor/internal/supervise/patrol.h"
#include "grid/actor/kind_factory.h"
#include "grid/loop/loop_timer.h"
#include "grid/node/node_parts.h"
#include "grid/node/options/directory_choice.h"
#include "grid/testing/cluster.h"
#include "grid/testing/probe.h"
#include "handlers/completion.h"
#include "tests/directory/parsed_name.h"
#include "tests/scenario/leak_checks.h"

namespace grid::actors_test {

using std::chrono::milliseconds;
using std::chrono::seconds;

struct Add {
  int64_t by = 0;
  MSGPACK_DEFINE_MAP(by);
};
struct Text {
  std::string text = {};
  MSGPACK_DEFINE_MAP(text);
};

inline constexpr MessageType<Add, int64_t> kAdd{"counter.add"};
inline constexpr MessageType<Text, Text> kEcho{"echo"};
inline constexpr MessageType<Text, Text> kSleep{"sleep"};
inline constexpr MessageType<Text> kDrop{"drop"};
inline constexpr MessageType<Text> kThrow{"throw"};
inline constexpr MessageType<Text> kUnknown{"unknown"};

inline Selector Only(std::string_view name) { return Selector::Of({N(name)}); }
inline Selector Under(std::string_view path) { return Selector::Under(*Path::Parse(path)); }

// What the test sees of the actors that it has started.
struct Seen {
  int64_t added = 0;
  int stopped = 0;
  std::vector<std::string> senders = {};
  std::vector<ReplyToken> kept = {};
};

class Demo final : public Actor {
 public:
  explicit Demo(std::shared_ptr<Seen> seen) : seen_(std::move(seen)) {
    On(kAdd, [this](const Add& add, ActorContext& context) -> absl::StatusOr<int64_t> {
      if (add.by < 0) return absl::InvalidArgumentError("less than nothing");
      seen_->senders.push_back(context.sender().process.host);
      return seen_->added += add.by;
    });
    On(kEcho, [](const Text& text, ActorContext& context) -> absl::StatusOr<Text> {
      return Text{.text = text.text + " from " + context.name().text()};
    });
    On(kSleep, [this](const Text&, Reply<Text> reply, ActorContext&) {
      sleeping_.push_back(std::move(reply));
    });
    On(kDrop, [](const Text&, Reply<NoPayload> reply, ActorContext&) { (void)reply; });
    On(kThrow, [](const Text& text, ActorContext&) -> absl::Status {
      throw std::runtime_error(text.text);
    });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    return on_start ? on_start() : Actor::OnStart(context);
  }
  void OnStop(const absl::Status&) override { ++seen_->stopped; }

  std::function<asio::awaitable<absl::Status>()> on_start = nullptr;  // null: nothing

 private:
  const std::shared_ptr<Seen> seen_;
  std::vector<Reply<Text>> sleeping_;
};

class ActorMesh : public ::testing::Test {
 protected:
  void Make(testing::ClusterOptions options = {}) {
    if (options.nodes == 2) options.nodes = 4;
    options.setup = [this](int node, Manager& manager) { StartNode(node, manager); };
    // StartNode adds them: a directory must know its host.
    options.add_peers = false;
    clients_ = {options.clients.begin(), options.clients.end()};
    cluster_.emplace(std::move(options));
    nodes_.resize(static_cast<size_t>(cluster_->size()));
    ASSERT_TRUE(cluster_->StartAll()) << cluster_->LogText();
  }
  void TearDown() override {
    if (!cluster_.has_value()) return;
    patrols_.clear();
    for (auto& node : nodes_) node.reset();
    cluster_->Drain();
    ExpectNoAbandonedWork(*cluster_);
  }

  void StartNode(int node, Manager& manager) {
    for (int host = 0; host < cluster_->size(); ++host) {
      if (host == node || clients_.contains(host)) continue;
      ASSERT_TRUE(manager.AddPeer(cluster_->name(host)).ok());
    }
    NodeOptions options{.client = manager.is_client(), .actor_threads = 0, .actor_limits = limits_};
    options.manager.clock = cluster_->shared_clock();
    options.manager.log = NullLog();
    options.manager.seed = 1000 + ++starts_;
    auto parts = internal::NodeParts::Make(manager, cluster_->io(), options,
                                           *internal::ChooseDirectory(options), Kinds(manager));
    ASSERT_TRUE(parts.ok()) << parts.status();
    nodes_.resize(static_cast<size_t>(cluster_->size()));
    nodes_[node] = *std::move(parts);
  }
  // On the virtual clock.
  asio::awaitable<absl::Status> Sleep(milliseconds time) {
    std::unique_ptr<LoopTimer> timer;
    const auto begin = [&](Completion<absl::Status> done) {
      const auto shared = std::make_shared<Completion<absl::Status>>(std::move(done));
      timer = std::make_unique<LoopTimer>(cluster_->io(), *cluster_->shared_clock(),
                                          [shared] { (*shared)(absl::OkStatus()); });
      timer->Set(cluster_->shared_clock()->Now() + time);
    };
    co_return co_await internal::Initiate<const asio::use_awaitable_t<>, absl::Status>(
        asio::use_awaitable, begin);
  }
  KindTable Kinds(const Manager& manager) {
    KindTable table;
    // Node 0 only calls.
    if (manager.is_client() || manager.local() == cluster_->name(0)) return table;
    const auto make = [this, member = manager.local()](
                          const StartArguments& start) -> absl::StatusOr<std::unique_ptr<Actor>> {
      if (start.name.key() == "missing") return absl::NotFoundError("there is no such thing");
      auto& seen = seen_[start.name.text() + "@" + member];
      if (seen == nullptr) seen = std::make_shared<Seen>();
      auto demo = std::make_unique<Demo>(seen);
      if (start.name.key() == "slow") demo->on_start = [this] { return Sleep(seconds(8)); };
      return demo;
    };
    for (const auto& [path, activation] :
         {std::pair("r/demo", Activation::Explicit()), std::pair("r/virtual", Activation::OnCall()),
          std::pair("r/brief", Activation::OnCall(seconds(5)))}) {
      EXPECT_TRUE(table
                      .Add({.path = *Path::Parse(path),
                            .factory = KindFactory(make),
                            .activation = activation})
                      .ok());
    }
    return table;
  }
  // Each of `members` patrols the kind r/demo.
  void PatrolFrom(const std::vector<int>& members, size_t count) {
    for (const int member : members) {
      const internal::NodeParts& node = *nodes_[member];
      auto patrol = Patrol::Make(node.directory(), node.members(), node.starter(),
                                 {.io = &cluster_->io(),
                                  .path = *Path::Parse("r/demo"),
                                  .count = Activation::Count(count).count(),
                                  .clock = cluster_->shared_clock(),
                                  .log = NullLog(),
                                  .seed = 77});
      ASSERT_TRUE(patrol.ok()) << patrol.status();
      patrols_[member] = *std::move(patrol);
    }
  }
  void Kill(int node) {
    patrols_.erase(node);
    nodes_[node].reset();
    cluster_->Drain();
    cluster_->Kill(node);
  }

  testing::Cluster& cluster() { return *cluster_; }
  ActorSystem& At(int node) { return nodes_[node]->actors(); }

  template <typename Result>
  Result Await(testing::Probe<Result>& probe) {
    EXPECT_TRUE(cluster().RunUntil([&] { return probe.done(); }, std::chrono::minutes(3)));
    return std::move(probe.value());
  }
  absl::StatusOr<ActorHandle> Start(int node, std::string_view name, ActorOptions options = {}) {
    auto& seen = seen_[std::string(name) + "@" + std::to_string(node)];
    if (seen == nullptr) seen = std::make_shared<Seen>();
    testing::Probe<absl::StatusOr<ActorHandle>> started("Start");
    At(node).Start(
        N(name),
        [seen = seen]() -> absl::StatusOr<std::unique_ptr<Actor>> {
          return std::make_unique<Demo>(seen);
        },
        std::move(options), started.Handler());
    return Await(started);
  }
  Seen& SeenBy(int node, std::string_view name) {
    return *seen_[std::string(name) + "@" + std::to_string(node)];
  }
  absl::Status Stop(const ActorHandle& actor, StopMode mode = StopMode::kAfterCurrent) {
    testing::Probe<absl::Status> stopped("Stop");
    actor.Stop(mode, stopped.Handler());
    return Await(stopped);
  }
  absl::StatusOr<Answer<int64_t>> CallAdd(const Recipients& to, int64_t by) {
    testing::Probe<absl::StatusOr<Answer<int64_t>>> answer("Call");
    to.Call(kAdd, Add{.by = by}, answer.Handler());
    return Await(answer);
  }
  template <typename Req, typename Resp>
  absl::Status CallStatus(const Recipients& to, const MessageType<Req, Resp>& type, Req request) {
    testing::Probe<absl::StatusOr<Answer<Resp>>> answer("Call");
    to.Call(type, request, answer.Handler());
    return Await(answer).status();
  }
  GatherResults<Text> Gather(const Recipients& to, std::string text) {
    testing::Probe<GatherResults<Text>> results("Gather");
    to.GatherAll(kEcho, Text{.text = std::move(text)}, results.Handler());
    return Await(results);
  }
  static CallPolicy Once(milliseconds deadline = seconds(5)) {
    CallPolicy policy;
    policy.attempts = 1;
    policy.deadline = deadline;
    return policy;
  }

  ActorLimits limits_;
  std::optional<CheckedCluster> cluster_;
  std::set<int> clients_;
  std::vector<std::unique_ptr<internal::NodeParts>> nodes_;
  std::map<int, std::unique_ptr<Patrol>> patrols_;  // by node
  std::map<std::string, std::shared_ptr<Seen>> seen_;
  uint64_t starts_ = 0;
};

}  // namespace grid::actors_test

#endif  // GRID_TESTS_SCENARIO_ACTORS_ACTOR_MESH_H_
