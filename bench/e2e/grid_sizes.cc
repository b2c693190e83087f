// bench_sizes: the cost of many items of one sort in a cluster. Three members with the default
// options run in this process, over Unix sockets in FOLDER. `tools/bench --sizes` runs it.
//
//   bench_sizes FOLDER THING COUNT STEP...
//
// A step is create, use, idle, lose, remove or churn. It has 64 operations in flight, or all of them
// with the suffix "-at-once". Each step prints one line of JSON. The first step that fails ends the
// program with status 1. The caller limits the time. GRID_BENCH_DIRECTORY sets NodeOptions::directory.
#include <malloc.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "bench/common/file_limit.h"
#include "grid/actor/publisher.h"
#include "grid/node.h"

namespace grid::bench {
namespace {

using namespace std::chrono_literals;

constexpr MessageType<int> kTouch{"bench.touch"};
constexpr HandlerId kEmptyHandler{100};
constexpr int kMembers = 3, kInFlight = 64, kChurnRounds = 2;

[[noreturn]] void Fail(const std::string& why) {
  std::fprintf(stderr, "%s\n", why.c_str());
  std::_Exit(1);
}
void Require(const absl::Status& status) {
  if (!status.ok()) Fail(status.ToString());
}
void WaitUntil(const std::function<bool()>& condition, std::chrono::milliseconds pause = 10ms) {
  while (!condition()) std::this_thread::sleep_for(pause);
}
int64_t HeapBytes() {
  const auto heap = mallinfo2();
  return static_cast<int64_t>(heap.uordblks + heap.hblkhd);
}

// The completion of any operation. A single type keeps the compile time low.
struct Done {
  void operator()(const absl::Status& status = {}) const { function(status); }
  template <typename T>
  void operator()(const absl::StatusOr<T>& result) const {
    function(result.status());
  }
  // Returns a completion that also stores the result.
  template <typename T>
  auto Into(std::optional<T>& place) const {
    return [done = *this, &place](absl::StatusOr<T> result) {
      if (!result.ok()) return done(result);
      place.emplace(*std::move(result));
      done();
    };
  }
  std::function<void(const absl::Status&)> function;
};

// Runs `count` operations, and returns the first error with the number of failures.
absl::Status RunAll(int count, int in_flight, const std::function<void(int, const Done&)>& start) {
  std::mutex mutex;
  std::condition_variable changed;
  int ended = 0, failed = 0;
  absl::Status first;
  const Done done{[&](const absl::Status& status) {
    const std::lock_guard lock(mutex);
    ++ended;
    if (!status.ok()) ++failed;
    first.Update(status);
    changed.notify_one();
  }};
  const auto wait_for = [&](int least) {
    std::unique_lock lock(mutex);
    changed.wait(lock, [&] { return ended >= least; });
  };
  for (int i = 0; i < count; ++i) {
    wait_for(i + 1 - in_flight);
    start(i, done);
  }
  wait_for(count);
  return {first.code(), absl::StrCat(failed, " of ", count, " failed: ", first.message())};
}

class Counted final : public Actor {
 public:
  Counted(std::atomic<int>& running, std::atomic<int>& touched) : running_(running) {
    ++running_;
    On(kTouch, [&touched](const int& request, ActorContext& context) {
      ++touched;
      if (request == kStop) context.Stop();
      if (request == kSetTimer) return context.Once(1h, [](ActorContext&) {}).status();
      return absl::OkStatus();
    });
  }
  ~Counted() override { --running_; }

  static constexpr int kNothing = 0, kStop = 1, kSetTimer = 2;

 private:
  std::atomic<int>& running_;
};

struct Cluster {
  void Start(const std::string& folder) {
    std::vector<std::string> names(kMembers);
    for (int i = 0; i < kMembers; ++i) names[i] = absl::StrCat("unix:", folder, "/", i);
    std::array<std::thread, kMembers> starts;
    for (int i = 0; i < kMembers; ++i) {
      NodeOptions options{.local = names[i], .members = names};
      if (const char* const directory = std::getenv("GRID_BENCH_DIRECTORY"))
        options.directory = directory;
      nodes[i] = std::make_unique<Node>(std::move(options));
      starts[i] = std::thread([this, i] { Require(nodes[i]->Start()); });
    }
    for (std::thread& start : starts) start.join();
    for (const auto& node : nodes) WaitUntil([&] { return node->Ready().ok(); });
    const auto leader = std::ranges::max_element(nodes, {}, [](const auto& node) {
      return node->Stats().registry.value_or(RegistryStats()).sessions;
    });
    std::swap(*leader, nodes.back());
    Require(TakeSentinel(*nodes.back()));
  }
  absl::Status TakeSentinel(Node& node) {
    return RunAll(1, 1, [&](int, const Done& done) {
      node.directory().Register(*Name::Parse("bench/sentinel/0"), Holding::kExclusive, {}, 0ms,
                                done.Into(sentinel));
    });
  }
  // Hosts the kind on all members. AwaitKinds must follow.
  void Host(Kind kind) {
    for (int i = 0; i < kMembers && nodes[i] != nullptr; ++i) {
      kind.factory = [make = Factory(i)](const StartArguments&) { return make(); };
      nodes[i]->Host(kind);
    }
  }
  // Waits until every member knows that all of them host the kind of `actor`.
  void AwaitKinds(const Name& actor) {
    for (const auto& node : nodes) Require(node->HostAddedKinds());
    for (const auto& node : nodes) {
      for (const auto& other : nodes) {
        WaitUntil([&] {
          return Place(Placement::On(other->name()), *node->members().View(), {.name = actor}).ok();
        });
      }
    }
  }
  ActorFactory Factory(int member) {
    return [this, member] { return std::make_unique<Counted>(running[member], touched); };
  }
  void AwaitRunning(int actors) const {
    WaitUntil([&] { return running[0] + running[1] + running[2] == actors; });
  }
  // Grows when a member loses its lease, or re-registers its names with a new leader.
  uint64_t Disruptions() const {
    uint64_t sum = 0;
    for (const auto& node : nodes) {
      if (node == nullptr) continue;
      const DirectoryStats stats = node->directory().Stats();
      sum += stats.lapsed + stats.claimed;
    }
    return sum;
  }
  Node& caller() const { return *nodes[0]; }
  Node& host() const { return *nodes[1]; }

  std::array<std::atomic<int>, kMembers> running{};
  std::atomic<int> touched = 0;
  std::array<std::unique_ptr<Node>, kMembers> nodes;  // the last one leads the directory
  std::optional<Registration> sentinel;               // a name of that leader
};

// Many items of one sort. Each step returns when its work is complete.
class Thing {
 public:
  Thing(Cluster& cluster, int count) : cluster_(cluster), count_(count) {}
  virtual ~Thing() = default;

  virtual void Create() { Use(); }
  virtual void Use() { CallEach(Counted::kNothing); }
  // Follows the loss of a member, once its names are free.
  virtual void Recover() { Use(); }
  virtual void Remove() { Fail("these items can't be removed"); }

  void UseNewNames() { first_ += count_; }
  void SetInFlight(int in_flight) { in_flight_ = in_flight; }

 protected:
  template <typename T>
  using Items = std::vector<std::optional<T>>;

  virtual std::string TextOf(int i) const { return absl::StrCat("bench/item/", first_ + i); }
  Name NameOf(int i) const { return *Name::Parse(TextOf(i)); }
  static Path Parent() { return *Path::Parse("bench/item"); }
  void Each(const std::function<void(int, const Done&)>& start) const {
    Require(RunAll(count_, in_flight_, start));
  }
  void CallEach(int request) const {
    Each([&](int i, Done done) {
      cluster_.caller().To(TextOf(i)).Call(kTouch, request, std::move(done));
    });
  }

  Cluster& cluster_;
  const int count_;

 private:
  int first_ = 0, in_flight_ = kInFlight;
};

class Names : public Thing {
 public:
  using Thing::Thing;
  void Create() override {
    Each([&](int i, const Done& done) {
      cluster_.host().directory().Register(NameOf(i), Holding::kExclusive, attributes(), 0ms,
                                           done.Into(held_[i]));
    });
  }
  void Use() override {
    Each([&](int i, const Done& done) {
      cluster_.caller().directory().Resolve(
          Selector::Of({NameOf(i)}), 0ms, [done](const absl::StatusOr<Resolution>& found) {
            const bool lost = found.ok() && found->entries.empty();
            done(lost ? absl::NotFoundError("the name is lost") : found.status());
          });
    });
  }
  void Remove() override {
    Each([&](int i, Done done) { held_[i]->Release(std::move(done)); });
  }

 private:
  virtual Attributes attributes() const { return {}; }

  Items<Registration> held_ = Items<Registration>(count_);
};

// Names of which each voter keeps a copy.
class DurableNames final : public Names {
 public:
  using Names::Names;

 private:
  // Spell out kDurable, because this file also builds with the last release.
  Attributes attributes() const override { return {{"grid-durable", "true"}}; }
};

// Actors that ActorSystem::Start starts on one member.
class LocalActors : public Thing {
 public:
  using Thing::Thing;
  void Create() override { StartEach(Holding::kExclusive); }
  void Remove() override {
    Each([&](int i, Done done) {
      actors_[i]->Stop(StopMode::kAfterCurrent, std::move(done));
      actors_[i].reset();
    });
  }

 protected:
  void StartEach(Holding holding, const char* suffix = "") {
    Each([&](int i, const Done& done) {
      cluster_.host().actors().Start(*Name::Parse(TextOf(i) + suffix), cluster_.Factory(1),
                                     {.holding = holding}, done.Into(actors_[i]));
    });
  }

 private:
  Items<ActorHandle> actors_ = Items<ActorHandle>(count_);
};

// Actors of one kind, by default started by their first call.
class HostedActors : public Thing {
 public:
  HostedActors(Cluster& cluster, int count, Activation activation = Activation::OnCall())
      : Thing(cluster, count) {
    cluster.Host({.path = Parent(), .activation = std::move(activation)});
    cluster.AwaitKinds(*Name::Parse("bench/item/0"));
  }
  void Remove() override {
    CallEach(Counted::kStop);
    cluster_.AwaitRunning(0);
  }
};

class ExplicitActors final : public HostedActors {
 public:
  ExplicitActors(Cluster& cluster, int count)
      : HostedActors(cluster, count, Activation::Explicit()) {}
  void Create() override {
    Each([&](int i, Done done) {
      cluster_.caller().starter().Start(StartRequest{.name = NameOf(i)}, std::move(done));
    });
  }
  void Recover() override {
    Create();
    Use();
  }
};

class SupervisedActors final : public HostedActors {
 public:
  SupervisedActors(Cluster& cluster, int count)
      : HostedActors(cluster, count,
                     Activation::Count([](const MembershipView&) { return wanted_.load(); })) {}
  void Create() override { Keep(count_); }
  void Recover() override {
    Keep(count_);
    Use();
  }
  void Remove() override { Keep(0); }

 private:
  std::string TextOf(int i) const override { return absl::StrCat("bench/item/", i); }
  void Keep(int actors) {
    wanted_ = actors;
    cluster_.AwaitRunning(actors);
  }
  static inline std::atomic<size_t> wanted_ = 0;
};

// Kinds with one actor each.
class Kinds final : public Thing {
 public:
  using Thing::Thing;
  void Create() override {
    for (int i = 0; i < count_; ++i) {
      cluster_.Host(
          {.path = *Path::Parse(absl::StrCat("k/", i)), .activation = Activation::OnCall()});
    }
    cluster_.AwaitKinds(NameOf(count_ - 1));
  }

 private:
  std::string TextOf(int i) const override { return absl::StrCat("k/", i, "/0"); }
};

// Topics with one subscriber and one publisher each.
class Topics final : public LocalActors {
 public:
  using LocalActors::LocalActors;
  void Create() override {
    StartEach(Holding::kShared, "/reader");
    for (int i = 0; i < count_; ++i) {
      topics_.emplace_back(
          cluster_.caller().To(Selector::Under(*Path::Parse(TextOf(i))), Routing::All()));
    }
  }
  void Use() override {
    cluster_.touched = 0;
    Each([&](int i, Done done) { topics_[i].Send(kTouch, Counted::kNothing, std::move(done)); });
    WaitUntil([&] { return cluster_.touched >= count_; });
  }
  void Remove() override {
    topics_.clear();
    LocalActors::Remove();
  }

 private:
  std::vector<Publisher> topics_;
};

// Subscribers of one topic.
class Subscribers final : public LocalActors {
 public:
  using LocalActors::LocalActors;
  void Create() override { StartEach(Holding::kShared); }
  void Use() override {
    // The publisher learns of new subscribers a moment after their start.
    WaitUntil([&] {
      std::optional<PublishReport> report;
      Require(RunAll(1, 1, [&](int, const Done& done) {
        topic_.Publish(kTouch, Counted::kNothing, done.Into(report));
      }));
      Require(report->status());
      return std::ssize(report->reached) == count_;
    });
  }

 private:
  Publisher topic_{cluster_.caller().To(Selector::Under(Parent()), Routing::All())};
};

// Actors below a path that is in use. They start and stop one by one, each followed by a message.
class BusyPath : public Thing {
 public:
  using Thing::Thing;
  void Create() override {
    Start("bench/item/group/stays", stays_);
    for (int i = 0; i < count_; ++i) {
      Start(absl::StrCat("bench/item/group/", i), actors_[i]);
      SendOne();
    }
  }
  void Use() override {
    for (int i = 0; i < count_; ++i) SendOne();
  }
  void Remove() override {
    for (std::optional<ActorHandle>& actor : actors_) {
      Stop(actor);
      SendOne();
    }
    Stop(stays_);
  }

 protected:
  virtual void Send(Done done) { any_.Call(kTouch, Counted::kNothing, std::move(done)); }

 private:
  void SendOne() {
    Require(RunAll(1, 1, [&](int, const Done& done) { Send(done); }));
  }
  void Start(const std::string& name, std::optional<ActorHandle>& actor) {
    Require(RunAll(1, 1, [&](int, const Done& done) {
      cluster_.host().actors().Start(*Name::Parse(name), cluster_.Factory(1),
                                     {.holding = Holding::kShared}, done.Into(actor));
    }));
  }
  static void Stop(std::optional<ActorHandle>& actor) {
    Require(
        RunAll(1, 1, [&](int, Done done) { actor->Stop(StopMode::kAfterQueue, std::move(done)); }));
    actor.reset();
  }

  Recipients any_ = cluster_.caller().To(Selector::Under(Parent()), Routing::RoundRobin());
  std::optional<ActorHandle> stays_;
  Items<ActorHandle> actors_ = Items<ActorHandle>(count_);
};

// The same for the workers of a consumer group.
class BusyGroup final : public BusyPath {
 public:
  using BusyPath::BusyPath;

 private:
  void Send(Done done) override { jobs_.Send(kTouch, Counted::kNothing, std::move(done)); }

  Publisher jobs_{cluster_.caller().To(Selector::Under(Parent()), Routing::OnePerNextSegment())};
};

// Watches of one name each. A use registers the name, reads one event, and releases the name.
class Watches final : public Thing {
 public:
  using Thing::Thing;
  void Create() override {
    Each([&](int i, Done done) {
      auto watch = cluster_.caller().directory().Watch(Selector::Of({NameOf(i)}));
      if (!watch.ok()) return done(watch);
      watches_.emplace_back(*std::move(watch)).Next(std::move(done));
    });
  }
  void Use() override {
    Items<Registration> held(count_);
    Each([&](int i, const Done& done) {
      cluster_.host().directory().Register(NameOf(i), Holding::kExclusive, {}, 0ms,
                                           done.Into(held[i]));
    });
    Each([&](int i, Done done) { watches_[i].Next(std::move(done)); });
    Each([&](int i, Done done) { held[i]->Release(std::move(done)); });
  }
  void Remove() override { watches_.clear(); }

 private:
  std::vector<Watcher> watches_;
};

absl::Status RegisterEmpty(Node& node, const std::string& subroute) {
  return node.manager().RegisterSingle(
      {.id = kEmptyHandler, .subroute = subroute},
      SingleFunction([](BytesView, RequestContext&) { return Buffer(); }));
}
void CallEmpty(const Requester& to, Done done) {
  to.Request(kEmptyHandler, BytesView(), {}, std::move(done));
}

class Subroutes final : public Thing {
 public:
  using Thing::Thing;
  void Create() override {
    Each([&](int i, const Done& done) { done(RegisterEmpty(cluster_.host(), TextOf(i))); });
  }
  void Use() override {
    const Connection host = cluster_.caller().manager().Connection(cluster_.host().name());
    Each([&](int i, const Done& done) { CallEmpty(host.Subroute(TextOf(i)), done); });
  }
  void Remove() override {
    Each([&](int i, const Done& done) {
      Require(cluster_.host().manager().Unregister(kEmptyHandler, TextOf(i), done));
    });
  }
};

// Clients of one member. They share a thread.
class Peers final : public Thing {
 public:
  Peers(Cluster& cluster, int count) : Thing(cluster, count) {
    Require(RegisterEmpty(cluster.host(), ""));
    std::thread([this, work = asio::make_work_guard(io_)] { io_.run(); }).detach();
  }
  void Create() override {
    Each([&](int i, Done done) {
      ManagerOptions options;
      options.client = true;
      options.local = TextOf(i);
      options.io_contexts = {&io_};
      options.worker_executor = io_.get_executor();
      Manager& client = *clients_.emplace_back(std::make_unique<Manager>(std::move(options)));
      Require(client.AddPeer(host_));
      Require(client.Start());
      client.Connection(host_).WaitConnected(10s, std::move(done));
    });
  }
  void Use() override {
    Each([&](int i, const Done& done) { CallEmpty(clients_[i]->Connection(host_), done); });
  }
  void Remove() override { clients_.clear(); }

 private:
  const std::string host_ = cluster_.host().name();
  asio::io_context io_{1};
  std::vector<std::unique_ptr<Manager>> clients_;
};

// The remaining things only try a limit, with the step "create".

class Timers final : public HostedActors {
 public:
  using HostedActors::HostedActors;
  void Create() override { CallEach(Counted::kSetTimer); }

 private:
  std::string TextOf(int) const override { return "bench/item/0"; }
};

class Outcomes final : public HostedActors {
 public:
  using HostedActors::HostedActors;
  void Create() override {
    const Recipients to = cluster_.caller().To(TextOf(0), {.deduplicate = 1h});
    Each([&](int, Done done) { to.Call(kTouch, Counted::kNothing, std::move(done)); });
  }
};

class Subscriptions final : public Thing {
 public:
  using Thing::Thing;
  void Create() override {
    Kind kind{.path = Parent(), .activation = Activation::OnCall()};
    for (int i = 0; i < count_; ++i) kind.subscriptions.push_back({"bench/news", TextOf(i)});
    cluster_.Host(kind);
    cluster_.AwaitKinds(NameOf(0));
    const Publisher topic(
        cluster_.caller().To(Selector::Under(*Path::Parse("bench/news")), Routing::All()));
    WaitUntil([&] {
      Require(RunAll(
          1, 1, [&](int, Done done) { topic.Send(kTouch, Counted::kNothing, std::move(done)); }));
      return cluster_.running[0] + cluster_.running[1] + cluster_.running[2] == count_;
    });
  }
};

class ViewWatches final : public Thing {
 public:
  using Thing::Thing;
  void Create() override {
    Items<MembershipWatcher> watches(count_);
    Each(
        [&](int i, const Done& done) { done.Into(watches[i])(cluster_.host().members().Watch()); });
  }
};

class Keys final : public Thing {
 public:
  using Thing::Thing;
  void Create() override {
    Each([&](int i, const Done& done) {
      done(cluster_.host().state().Set(absl::StrCat("k", i), "v"));
    });
    for (int i = 0; i < count_; ++i) {
      WaitUntil([&] { return !cluster_.caller().state().Get(absl::StrCat("k", i)).empty(); });
    }
  }
};

template <typename T>
std::unique_ptr<Thing> Make(Cluster& cluster, int count) {
  return std::unique_ptr<Thing>(new T(cluster, count));
}
constexpr struct {
  std::string_view name;
  std::unique_ptr<Thing> (*make)(Cluster&, int);
} kThings[] = {
    {"names", Make<Names>},
    {"durable", Make<DurableNames>},
    {"local", Make<LocalActors>},
    {"called", Make<HostedActors>},
    {"explicit", Make<ExplicitActors>},
    {"supervised", Make<SupervisedActors>},
    {"kinds", Make<Kinds>},
    {"topics", Make<Topics>},
    {"subscribers", Make<Subscribers>},
    {"routed", Make<BusyPath>},
    {"workers", Make<BusyGroup>},
    {"watches", Make<Watches>},
    {"subroutes", Make<Subroutes>},
    {"peers", Make<Peers>},
    {"timers", Make<Timers>},
    {"outcomes", Make<Outcomes>},
    {"subscriptions", Make<Subscriptions>},
    {"view-watches", Make<ViewWatches>},
    {"keys", Make<Keys>},
};

void Churn(Thing& thing, int rounds) {
  for (int i = 0; i < rounds; ++i) {
    thing.UseNewNames();
    thing.Create();
    thing.Use();
    thing.Remove();
    std::this_thread::sleep_for(1s);  // names and watches are released in the background
  }
}

void RunStep(Cluster& cluster, Thing& thing, int count, const char* text) {
  absl::string_view step = text;
  thing.SetInFlight(absl::ConsumeSuffix(&step, "-at-once") ? count : kInFlight);
  // Not measured: the rest of the previous step, the lost member's destructor, and a round that
  // fills pools and tables.
  if (step == "idle") std::this_thread::sleep_for(1s);
  if (step == "lose") cluster.nodes.back().reset();
  if (step == "churn") Churn(thing, 1);

  const uint64_t disruptions = cluster.Disruptions();
  const int64_t heap = HeapBytes();
  const auto began = std::chrono::steady_clock::now();
  const std::clock_t cpu = std::clock();
  if (step == "create") {
    thing.Create();
  } else if (step == "use") {
    thing.Use();
  } else if (step == "idle") {
    std::this_thread::sleep_for(5s);
  } else if (step == "lose") {
    WaitUntil([&] { return cluster.TakeSentinel(cluster.caller()).ok(); }, 250ms);
    thing.Recover();
  } else if (step == "remove") {
    thing.Remove();
  } else if (step == "churn") {
    Churn(thing, kChurnRounds);
  } else {
    Fail(absl::StrCat("unknown step: ", text));
  }
  const double used = static_cast<double>(std::clock() - cpu) / CLOCKS_PER_SEC;
  const std::chrono::duration<double> wall = std::chrono::steady_clock::now() - began;
  const std::vector<int> actors(cluster.running.begin(), cluster.running.end());
  std::puts(absl::StrCat(R"({"name":")", text, R"(","items":)",
                         count * (step == "churn" ? kChurnRounds : 1), R"(,"cpu_s":)", used,
                         R"(,"wall_s":)", wall.count(), R"(,"heap":)", HeapBytes() - heap,
                         R"(,"actors":[)", absl::StrJoin(actors, ","), "]}")
                .c_str());
  std::fflush(stdout);
  if (step != "lose" && cluster.Disruptions() != disruptions) {
    Fail(absl::StrCat("a lease or the directory's leader was lost during ", text));
  }
}

[[noreturn]] void RunSizes(int argc, char** argv) {
  int count = 0;
  if (argc < 5 || !absl::SimpleAtoi(argv[3], &count) || count < 1 || count > 10'000'000) {
    Fail("usage: bench_sizes FOLDER THING COUNT STEP..., with a COUNT from 1 to 10000000");
  }
  RaiseFileLimit();
  for (const auto& [name, make] : kThings) {
    if (name != argv[2]) continue;
    Cluster cluster;
    cluster.Start(argv[1]);
    const std::unique_ptr<Thing> thing = make(cluster, count);
    for (int i = 4; i < argc; ++i) RunStep(cluster, *thing, count, argv[i]);
    std::_Exit(0);  // the end of the nodes is not measured
  }
  Fail(absl::StrCat("unknown thing: ", argv[2]));
}

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) { grid::bench::RunSizes(argc, argv); }
