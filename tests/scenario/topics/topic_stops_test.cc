// Topics while publishers and subscribers stop in good order. A publication that is reported as OK is
// delivered, or its loss is reported.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/actor_host.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/sleep.h"
#include "grid/testing/simulation.h"
#include "tests/sanitized.h"
#include "tests/scenario/leak_checks.h"
#include "tests/scenario/run_seeds.h"

namespace grid::topic_stops {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using Slow = PublisherOptions::Slow;
using Numbers = std::vector<int>;

constexpr MessageType<Numbers> kNumbers{"stops.numbers"};
constexpr int kClient = 3;
constexpr char kBilling[] = "t/orders/billing/1", kShipping[] = "t/orders/shipping/1";

std::string Audit(int number) { return absl::StrCat("t/audit/", number); }

asio::awaitable<absl::Status> FailAfter(Duration time) {
  (void)co_await grid::Sleep(time);
  co_return absl::UnavailableError("no database");
}

// Three members and a client.
class World {
 public:
  // `declared`: the number of actors in Kind::subscriptions. Without it, no member hosts a kind.
  explicit World(uint64_t seed = 1, std::optional<int> declared = std::nullopt,
                 const testing::MemoryNetworkOptions& network = {})
      : simulation({.nodes = 4,
                    .seed = seed,
                    .network = network,
                    // Even seeds use a feed, as many topics would.
                    .node = {.actor_limits = {.max_handles = seed % 2 * ActorLimits().max_handles}},
                    .kinds = [this, declared] { return Kinds(declared); },
                    .members = {0, 1, 2},
                    .clients = {kClient}}) {
    for (int node = 0; node < kClient; ++node) AwaitReady(node);
  }
  ~World() {
    producer.reset();
    publisher.reset();
    simulation.RunFor(2 * work);  // a running handler holds the buffer of its message
    ExpectStopFreesEverything(simulation.cluster());
  }

  void Await(const char* what, absl::FunctionRef<bool()> condition) {
    if (!simulation.RunUntil(condition, seconds(40)))
      throw std::runtime_error(absl::StrCat("timeout: ", what));
  }
  void AwaitReady(int node) {
    if (!simulation.exists(node)) simulation.Start(node);
    Await("start", [&] { return simulation.parts(node).Ready().ok(); });
  }
  void BeginWorker(int node, const char* name) {
    simulation.actors(node).Start(
        *Name::Parse(name), [this] { return std::make_unique<Worker>(*this, false); },
        {.holding = Holding::kShared},
        [this](const absl::StatusOr<ActorHandle>& handle) { workers += handle.ok(); });
  }
  void StartWorkers() {
    BeginWorker(1, kBilling);
    BeginWorker(2, kShipping);
    Await("workers", [&] { return workers == 2; });
  }
  // Starts t/audit/0 and so on.
  void StartAudits(int node, int count) {
    const int all = workers + count;
    for (int i = 0; i < count; ++i) {
      const StartRequest request{.name = *Name::Parse(Audit(i)),
                                 .placement = Placement::On(simulation.cluster().name(node))};
      simulation.parts(node).starter().Start(
          request, [this](const absl::StatusOr<StartResult>& started) { workers += started.ok(); });
    }
    Await("audits", [&] { return workers == all; });
  }
  // A member that does not lead the directory.
  int Follower() { return (simulation.Leaders().at(0) + 1) % kClient; }
  // Publishes one message, and returns how long that took.
  Duration PublishAndWait() {
    const TimePoint begin = simulation.cluster().Now();
    Publish(1);
    AwaitPublications();
    return simulation.cluster().Now() - begin;
  }
  void RestartBilling() {
    AwaitStop(1).IgnoreError();
    simulation.Start(1);
    BeginWorker(1, kBilling);
  }
  // A first publication makes the subscribers known.
  void MakePublisher(int node, bool groups, const PublisherOptions& options = {}) {
    AwaitReady(node);
    publisher.emplace(
        simulation.actors(node).To(Selector::Under(*Path::Parse("t/orders")),
                                   groups ? Routing::OnePerNextSegment() : Routing::All()),
        options);
    Publish(1);
    AwaitPublications();
    Await("first delivery", [&] { return publisher->Stats().under_way == 0; });
  }
  void Publish(int count) {
    for (int i = 0; i < count; ++i) {
      const int number = published++;
      const auto done = [this, number](const absl::Status& status) { outcomes[number] = status; };
      if (producer != nullptr) {
        producer->Produce(number, done);
      } else {
        publisher->Send(kNumbers, Numbers{number}, done);
      }
    }
    simulation.RunFor(milliseconds(10));
  }
  void AwaitPublications() {
    Await("publications", [&] { return std::ssize(outcomes) == published; });
  }
  void BeginStop(int node) {
    simulation.BeginStop(node, [this, node](const absl::Status& status, Duration time) {
      stops[node] = status;
      took[node] = time;
    });
  }
  absl::Status AwaitStop(int node) {
    Await("stop", [&] { return !simulation.exists(node); });
    return stops.at(node);
  }
  // The publications that were reported as OK, and that this subscriber lacks.
  uint64_t Lost(const std::string& name) {
    uint64_t lost = 0;
    for (const auto& [number, status] : outcomes)
      lost += status.ok() && !received[name].contains(number);
    return lost;
  }

  // Actors and completions use these until the simulation is destroyed.
  Duration work{0}, hook{seconds(3)};
  std::function<asio::awaitable<absl::Status>(ActorContext&)> on_start;
  std::function<void(ActorContext&)> in_handler;
  int starts = 0, workers = 0, published = 0;
  int late = 0;  // publications that a subscriber has received after a later one
  std::map<int, absl::Status> outcomes, stops;  // by number, and by node
  std::map<int, Duration> took;
  std::map<std::string, std::multiset<int>> received;
  testing::Simulation simulation;
  std::optional<Publisher> publisher;
  std::unique_ptr<Producer<int>> producer;

 private:
  class Worker final : public Actor {
   public:
    Worker(World& world, bool saves) : world_(world) {
      On(kNumbers, [this](const Numbers& numbers, ActorContext& context) {
        return Handle(numbers.at(0), context);
      });
      if (saves) BeforeStop([this](ActorContext&) { return Save(); });
    }
    asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
      if (world_.on_start != nullptr) return world_.on_start(context);
      return Actor::OnStart(context);
    }

   private:
    asio::awaitable<absl::Status> Save() { co_return co_await grid::Sleep(world_.hook); }
    asio::awaitable<absl::Status> Handle(int number, ActorContext& context) {
      if (world_.in_handler != nullptr) std::exchange(world_.in_handler, nullptr)(context);
      const absl::Status slept = co_await grid::Sleep(world_.work);
      if (!slept.ok()) co_return slept;
      std::multiset<int>& numbers = world_.received[context.name().text()];
      world_.late += !numbers.empty() && number >= 0 && number < *numbers.rbegin();
      numbers.insert(number);
      co_return slept;
    }

    World& world_;
  };

  // The client starts last, and hosts nothing.
  KindTable Kinds(std::optional<int> declared) {
    Kind audit{
        .path = *Path::Parse("t/audit"),
        .factory = [this](const StartArguments&) { return std::make_unique<Worker>(*this, true); },
        .activation = Activation::OnCall()};
    for (int i = 0; i < declared.value_or(0); ++i)
      audit.subscriptions.push_back({"t/orders", absl::StrCat("t/audit/", i)});
    KindTable kinds;
    EXPECT_TRUE(!declared.has_value() || starts++ == kClient || kinds.Add(audit).ok());
    return kinds;
  }
};

class PublisherStopRun {
 public:
  explicit PublisherStopRun(uint64_t seed) : random_(~seed), world_(seed) {}

  std::vector<std::string> Go() {
    const int node = random_.OneIn(2) ? kClient : 0;
    const auto slow = static_cast<Slow>(random_.Below(4));
    const bool groups = random_.OneIn(2), short_queue = random_.OneIn(4),
               batches = random_.OneIn(4);
    const bool billing_stops = random_.OneIn(2),
               billing_returns = billing_stops && !random_.OneIn(4);
    testing::Simulation& simulation = world_.simulation;
    simulation.Tell(absl::StrCat("slow ", static_cast<int>(slow), ", groups ", groups,
                                 ", short queue ", short_queue, ", batches ", batches));
    world_.StartWorkers();
    world_.MakePublisher(node, groups,
                         {.max_under_way = random_.OneIn(2) ? 512u : 16u,
                          .slow = slow,
                          .max_behind = short_queue ? 4u : 1'000u});
    if (batches) {
      world_.producer = Producer<int>::Make(*world_.publisher, kNumbers,
                                            {.io = &simulation.cluster().io(),
                                             .max_batch = 1,
                                             .clock = simulation.cluster().shared_clock(),
                                             .log = NullLog()})
                            .value();
    }
    const bool long_work = random_.OneIn(8);
    world_.work = milliseconds(long_work ? 1'500 : random_.Below(30));
    world_.Publish(long_work ? 2 : 1 + static_cast<int>(random_.Below(40)));
    if (billing_stops) world_.BeginStop(1);
    simulation.RunFor(milliseconds(random_.Below(500)));

    const uint64_t counted_before = CountedLosses();
    world_.BeginStop(node);
    if (billing_returns) world_.RestartBilling();
    const absl::Status stopped = world_.AwaitStop(node);
    world_.AwaitPublications();

    const uint64_t lost = world_.Lost(kBilling) + world_.Lost(kShipping);
    std::vector<std::string> violations;
    const auto check = [&](bool holds, const char* rule) {
      if (!holds)
        violations.push_back(
            absl::StrCat("[", rule, "] ", lost, " lost; Stop: ", stopped.ToString()));
    };
    check(lost <= CountedLosses(), "uncounted loss");
    // Only the counters show a full queue, or a vanished subscriber that a report has left out.
    const bool only_counted = short_queue || (billing_stops && !groups && slow == Slow::kWaitFor);
    check(lost <= counted_before || only_counted || !stopped.ok(), "silent stop");
    check(billing_stops || (stopped.ok() && (lost == 0 || short_queue)), "needless loss");
    return violations;
  }
  const std::string& story() const { return world_.simulation.story(); }

 private:
  uint64_t CountedLosses() const {
    const PublisherStats stats = world_.publisher->Stats();
    return stats.missed + stats.failed;
  }

  testing::Random random_;
  World world_;
};

TEST(SimulationTest, StoppingPublishersDeliverOrReportTheirPublications) {
  RunAllSeeds<PublisherStopRun>(kSanitized ? 4 : 32);
}

TEST(TopicStopsTest, StopReportsThePublicationsOfHungSubscribers) {
  World world;
  world.StartWorkers();
  world.MakePublisher(kClient, /*groups=*/false, {.slow = Slow::kDropOldest});
  world.work = seconds(100);
  world.Publish(3);
  world.BeginStop(kClient);
  const absl::Status stopped = world.AwaitStop(kClient);
  EXPECT_EQ(stopped.code(), absl::StatusCode::kDataLoss);
  EXPECT_EQ(stopped.message().substr(0, 11), "6 published");
  EXPECT_LT(world.took[kClient], seconds(12));
}

TEST(TopicStopsTest, ClientDoesNotWaitForCallsOrPublicationsInFlight) {
  World world;
  world.StartWorkers();
  world.MakePublisher(kClient, /*groups=*/false);
  world.work = seconds(100);
  world.simulation.actors(kClient).To(kBilling).Send(kNumbers, Numbers{-1},
                                                     [](const absl::Status&) {});
  world.Publish(1);
  world.BeginStop(kClient);
  EXPECT_EQ(world.AwaitStop(kClient), absl::OkStatus());
  EXPECT_LT(world.took[kClient], seconds(2));
  EXPECT_FALSE(world.outcomes.at(1).ok());
}

TEST(TopicStopsTest, PublicationsInFlightWaitForTheOnlyWorkerOfAGroup) {
  World world;
  world.StartWorkers();
  world.MakePublisher(0, /*groups=*/true, {.max_under_way = 256});
  world.work = milliseconds(30);
  world.Publish(100);
  world.BeginStop(1);
  world.RestartBilling();
  world.AwaitPublications();
  EXPECT_EQ(world.received[kBilling].size(), 101u);
}

TEST(TopicStopsTest, PublicationWaitsForTheHooksOfDeclaredSubscribers) {
  World world(/*seed=*/1, /*declared=*/6);
  world.simulation.RunFor(seconds(5));
  world.MakePublisher(kClient, /*groups=*/false);
  for (int node = 0; node < kClient; ++node) {
    world.BeginStop(node);
    while (world.simulation.exists(node)) {
      world.Publish(1);
      world.AwaitPublications();
    }
    world.AwaitReady(node);
    world.simulation.RunFor(seconds(5));
  }
  for (const auto& [number, status] : world.outcomes) EXPECT_EQ(status, absl::OkStatus());
  for (int i = 0; i < 6; ++i) EXPECT_EQ(world.Lost(absl::StrCat("t/audit/", i)), 0u);
}

TEST(TopicStopsTest, StopAbandonsAnOverflowingQueueAndCountsItAsMissed) {
  for (const Slow slow : {Slow::kDropOldest, Slow::kDropNewest}) {
    World world;
    world.StartWorkers();
    world.MakePublisher(kClient, /*groups=*/false, {.slow = slow, .max_behind = 50});
    world.work = seconds(1);
    world.Publish(100);
    world.BeginStop(kClient);
    EXPECT_EQ(world.AwaitStop(kClient), absl::OkStatus());
    EXPECT_LT(world.took[kClient], seconds(1));
    EXPECT_EQ(world.publisher->Stats().missed, 200u);
  }
}

TEST(TopicStopsTest, StopDeliversAQueueThatHasRecoveredFromItsOverflow) {
  World world;
  world.StartWorkers();
  world.MakePublisher(kClient, /*groups=*/false, {.slow = Slow::kDropOldest, .max_behind = 50});
  world.work = milliseconds(100);
  world.Publish(100);
  world.Await("recovery", [&] { return world.received[kBilling].size() >= 35; });
  const uint64_t dropped = world.publisher->Stats().missed;
  EXPECT_GT(dropped, 0u);
  world.Publish(20);
  world.BeginStop(kClient);
  EXPECT_EQ(world.AwaitStop(kClient), absl::OkStatus());
  EXPECT_EQ(world.Lost(kBilling) + world.Lost(kShipping), dropped);
}

// PublicationWaitsForTheHooksOfDeclaredSubscribers has the same stop without the crash.
TEST(TopicStopsTest, MemberThatCrashesDuringItsStopStallsATopicOnlyBriefly) {
  World world(/*seed=*/1, /*declared=*/1);
  world.simulation.RunFor(seconds(5));
  const int host = world.Follower();
  world.StartAudits(host, 1);
  world.MakePublisher(kClient, /*groups=*/false);
  world.BeginStop(host);
  world.simulation.RunFor(seconds(1));
  world.simulation.Crash(host);
  Duration waited{0};
  for (int i = 0; i < 40; ++i) {
    waited += world.PublishAndWait();
    world.simulation.RunFor(milliseconds(500));
  }
  EXPECT_LT(waited, seconds(3));
  EXPECT_EQ(world.received[Audit(0)].size(), 41u);
}

TEST(TopicStopsTest, SubscriberThatFailsToStartDoesNotThrottleItsTopic) {
  World world(/*seed=*/1, /*declared=*/1);
  world.simulation.RunFor(seconds(5));
  world.StartWorkers();
  world.on_start = [](ActorContext&) { return FailAfter(Duration(0)); };
  world.MakePublisher(kClient, /*groups=*/false);
  for (int i = 0; i < 10; ++i) EXPECT_LT(world.PublishAndWait(), milliseconds(100));
  EXPECT_EQ(world.received[kBilling].size(), 11u);
  EXPECT_EQ(world.publisher->Stats().failed, 11u);
}

TEST(TopicStopsTest, ErrorOfAStartFollowsTheReleaseOfItsNameUnlessTheDirectoryHangs) {
  for (const bool hangs : {false, true}) {
    std::optional<size_t> names;
    World world(/*seed=*/1, /*declared=*/0);
    const int host = world.Follower(), leader = world.simulation.Leaders().at(0);
    world.on_start = [](ActorContext&) { return FailAfter(milliseconds(500)); };
    const StartRequest request{.name = *Name::Parse(Audit(0)),
                               .placement = Placement::On(world.simulation.cluster().name(host))};
    world.simulation.parts(host).starter().Start(
        request, [&](const absl::StatusOr<StartResult>& started) {
          EXPECT_EQ(started.status().code(), absl::StatusCode::kUnavailable);
          names = world.simulation.actors(host).Residents().size();
        });
    world.simulation.RunFor(milliseconds(400));
    if (hangs) world.simulation.SetCut(host, leader, true);
    world.simulation.RunFor(milliseconds(1'500));
    EXPECT_EQ(names, hangs ? 1u : 0u);
  }
}

TEST(TopicStopsTest, BusyActorGetsItsPermitFirstAndIdleActorsStillRunTheirHooks) {
  World world(/*seed=*/1, /*declared=*/0);
  const int host = world.Follower();
  world.hook = seconds(8);
  world.work = seconds(1);
  world.StartAudits(host, 520);  // more than twice max_stop_hooks
  // The last name is 15 s behind a sender that goes on.
  const Recipients busy = world.simulation.actors((host + 1) % kClient)
                              .To(Audit(99), {.acknowledge = Acknowledgement::kDelivered});
  int sent = 0;
  const auto send = [&] { busy.Send(kNumbers, Numbers{sent++}, [](const absl::Status&) {}); };
  while (sent < 15) send();
  world.simulation.RunFor(milliseconds(100));
  world.BeginStop(host);
  while (world.simulation.exists(host)) {
    send();
    world.simulation.RunFor(seconds(1));
  }
  EXPECT_EQ(world.stops.at(host), absl::OkStatus());
  world.Await("all messages", [&] { return std::ssize(world.received[Audit(99)]) == sent; });
}

TEST(TopicStopsTest, MessagesOutlastTheSlowDrainOfTheirMember) {
  std::vector<absl::Status> results;
  World world(/*seed=*/1, /*declared=*/0);
  const int host = world.Follower();
  world.hook = Duration(0);
  world.StartAudits(host, 1);
  const Recipients audit = world.simulation.actors((host + 1) % kClient).To(Audit(0));
  const auto send = [&](int number) {
    audit.Send(kNumbers, Numbers{number},
               [&](const absl::Status& status) { results.push_back(status); });
    world.simulation.RunFor(milliseconds(100));
  };
  world.work = seconds(2);  // keeps the connection open
  send(0);
  world.work = Duration(0);
  world.simulation.cluster().manager(host).Drain(seconds(30), [](const auto&...) {});
  for (int number = 1; number <= 3; ++number) send(number);
  world.simulation.RunFor(seconds(3));
  world.simulation.Crash(host);
  world.Await("messages", [&] { return results.size() == 4; });
  EXPECT_EQ(results, std::vector<absl::Status>(4));
  EXPECT_EQ(world.received[Audit(0)], (std::multiset<int>{0, 1, 2, 3}));
  EXPECT_EQ(world.late, 0);
}

TEST(TopicStopsTest, ActorHasOneSubscriptionForATopic_AndLeavesNoNameBehind) {
  std::multiset<absl::StatusCode> codes;
  const auto note = [&](const absl::Status& status) { codes.insert(status.code()); };
  World world;
  ActorSystem& host = world.simulation.actors(1);
  world.BeginWorker(1, "t/user/1");
  world.Await("worker", [&] { return world.workers == 1; });
  world.in_handler = [&](ActorContext& context) {
    for (const char* topic : {"t/orders", "t/orders", "t/other", "no path"})
      context.Subscribe(topic, note);
    EXPECT_TRUE(context.Unsubscribe("t/other"));
    EXPECT_FALSE(context.Unsubscribe("t/other"));
  };
  host.To("t/user/1").Send(kNumbers, Numbers{-1}, note);
  world.Await("subscriptions", [&] { return codes.size() == 5 && host.Residents().size() == 2; });
  EXPECT_EQ(codes.count(absl::StatusCode::kOk), 4u);
  world.MakePublisher(kClient, /*groups=*/false);
  world.in_handler = [&](ActorContext& context) {
    context.Subscribe("t/late", note);
    context.Stop();
  };
  world.Publish(3);
  world.AwaitPublications();
  world.Await("release", [&] { return codes.size() == 6 && host.Residents().empty(); });
  EXPECT_EQ(world.received["t/user/1"], (std::multiset<int>{-1, 0, 1}));
  EXPECT_EQ(world.publisher->Stats().failed + world.publisher->Stats().missed, 0u);
}

// --- Actors that subscribe themselves ---

// Subscribes to t/orders, and to `rooms` further topics.
asio::awaitable<absl::Status> JoinTopics(ActorContext& context, Duration load, int rooms) {
  absl::Status status = co_await grid::Sleep(load);
  for (int i = 0; i <= rooms && status.ok(); ++i) {
    const std::string topic = i == 0 ? "t/orders" : absl::StrCat("t/room/", i);
    status = co_await context.Subscribe(topic);
  }
  co_return status;
}

// All users begin on `host`.
class Chat : public World {
 public:
  explicit Chat(int count, int rooms = 0, const testing::MemoryNetworkOptions& network = {},
                uint64_t seed = 1)
      : World(seed, /*declared=*/0, network), users(count) {
    hook = milliseconds(200);
    AwaitReady(kClient);
    simulation.RunFor(seconds(3));
    host = Follower();
    SetStartTime(Duration(0), rooms);
    StartAudits(host, users);
  }

  void SetStartTime(Duration load, int rooms = 0) {
    on_start = [load, rooms](ActorContext& context) { return JoinTopics(context, load, rooms); };
  }
  void StopWhilePublishing(int node) {
    BeginStop(node);
    while (simulation.exists(node)) {
      Publish(1);
      simulation.RunFor(milliseconds(100));
    }
    EXPECT_EQ(stops.at(node), absl::OkStatus());
  }
  void ExpectEachUserHasEachMessageOnce() {
    simulation.RunFor(seconds(5));
    std::multiset<int> all;
    for (int number = 0; number < published; ++number) {
      EXPECT_EQ(outcomes.at(number), absl::OkStatus());
      all.insert(number);
    }
    for (int i = 0; i < users; ++i) ASSERT_EQ(received[Audit(i)], all) << Audit(i);
    EXPECT_EQ(late, 0);
    EXPECT_EQ(publisher->Stats().missed, 0u);
  }
  // Actors and subscriptions of all members.
  size_t Names() {
    size_t names = 0;
    for (int node = 0; node < kClient; ++node) {
      if (simulation.exists(node)) names += simulation.actors(node).Residents().size();
    }
    return names;
  }

  const int users;
  int host = 0;
};

TEST(OwnSubscriptionsTest, UsersGetEveryMessageOfARollingRestart) {
  for (const Slow slow : {Slow::kWaitFor, Slow::kDropOldest}) {
    Chat chat(6);
    chat.MakePublisher(kClient, /*groups=*/false, {.slow = slow});
    for (int node = 0; node < kClient; ++node) {
      chat.StopWhilePublishing(node);
      chat.AwaitReady(node);
      chat.simulation.RunFor(seconds(3));
    }
    chat.Publish(1);
    chat.ExpectEachUserHasEachMessageOnce();
    EXPECT_EQ(chat.Names(), 12u);
  }
}

// A rolling restart in which the client's connections pause briefly, as on a busy machine. The directory
// can then report a user's new subscription before the former member has responded.
class BusyRestartRun {
 public:
  explicit BusyRestartRun(uint64_t seed)
      : random_(~seed),
        chat_(seed % 8 == 0 ? 80 : 4, /*rooms=*/0,
              {.max_latency = milliseconds(seed % 3 == 0 ? 20 : 1)}, seed) {}

  void Go() {
    chat_.hook = milliseconds(random_.OneIn(2) ? 0 : random_.Below(100));
    chat_.SetStartTime(milliseconds(random_.OneIn(2) ? 0 : random_.Below(100)));
    chat_.MakePublisher(kClient, /*groups=*/false,
                        {.slow = random_.OneIn(4) ? Slow::kDropOldest : Slow::kWaitFor});
    for (int node = 0; node < kClient; ++node) {
      chat_.BeginStop(node);
      while (chat_.simulation.exists(node)) PublishDuringAPause();
      EXPECT_EQ(chat_.stops.at(node), absl::OkStatus());
      chat_.AwaitReady(node);
    }
    chat_.Publish(1);
    chat_.ExpectEachUserHasEachMessageOnce();
  }
  const std::string& story() const { return chat_.simulation.story(); }

 private:
  void PublishDuringAPause() {
    const int member = static_cast<int>(random_.Below(kClient));
    chat_.simulation.cluster().Stall(kClient, member);
    for (uint64_t left = random_.Below(12); left > 0; --left) {
      chat_.Publish(static_cast<int>(random_.Below(3)));
    }
    chat_.simulation.cluster().Heal(kClient, member);
    chat_.Publish(1);
  }

  testing::Random random_;
  Chat chat_;
};

TEST(SimulationTest, MovingSubscribersGetEachMessageOnceAndInOrder) {
  RunSeeds<BusyRestartRun>(kSanitized ? 4 : 16);
}

TEST(OwnSubscriptionsTest, PublisherOnTheStoppingMemberDeliversWhatItHasKept) {
  Chat chat(3);
  chat.MakePublisher(chat.host, /*groups=*/false);
  chat.BeginStop(chat.host);
  chat.simulation.RunFor(milliseconds(100));
  chat.Publish(5);
  EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
  chat.ExpectEachUserHasEachMessageOnce();
}

TEST(OwnSubscriptionsTest, NewPublishersFindUsersThatAreMoving) {
  for (const int count : {1, 40}) {
    Chat chat(count);
    chat.SetStartTime(milliseconds(500));
    chat.BeginStop(chat.host);
    chat.simulation.RunFor(milliseconds(400));
    // The second publisher begins when its node knows that the subscriptions are closed.
    for (int i = 0; i < 2; ++i) {
      chat.publisher.emplace(chat.simulation.actors(kClient).To(
          Selector::Under(*Path::Parse("t/orders")), Routing::All()));
      chat.Publish(1);
    }
    EXPECT_TRUE(chat.received.empty() && chat.outcomes.empty());
    EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
    EXPECT_LT(chat.took[chat.host], seconds(2));
    chat.simulation.RunFor(seconds(2));
    for (int i = 0; i < count; ++i)
      EXPECT_EQ(chat.received[Audit(i)], (std::multiset<int>{0, 1})) << i;
  }
}

TEST(OwnSubscriptionsTest, PlainSendToATopicSkipsUsersThatAreMoving) {
  for (const bool actors_stopped : {false, true}) {
    std::optional<absl::Status> stopped, sent;
    Chat chat(2);
    chat.BeginWorker((chat.host + 1) % kClient, kBilling);
    chat.SetStartTime(milliseconds(800));
    chat.simulation.RunFor(seconds(1));
    chat.BeginStop(chat.host);
    chat.simulation.RunFor(milliseconds(400));
    if (actors_stopped) {
      // A member stays in this state while others need its vote.
      ActorSystem& actors = chat.simulation.actors(chat.host);
      internal::SystemCore::Of(actors).subscription_ends().LeaveKeptToSession();
      actors.Stop([&](const absl::Status& status) { stopped = status; });
      chat.simulation.RunFor(milliseconds(50));
      ASSERT_EQ(stopped, absl::OkStatus());
    }
    chat.simulation.actors(kClient)
        .To(Selector::Under(*Path::Parse("t/orders")), Routing::All())
        .Send(kNumbers, Numbers{-1}, [&](const absl::Status& status) { sent = status; });
    EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
    EXPECT_EQ(sent, absl::OkStatus());
    EXPECT_EQ(chat.received.size(), 1u);
  }
}

TEST(OwnSubscriptionsTest, StopStartsAFewAtATimeAndDoesNotAwaitSlowStarts) {
  Chat chat(40);
  chat.MakePublisher(kClient, /*groups=*/false);
  chat.SetStartTime(seconds(5));
  chat.BeginStop(chat.host);
  chat.simulation.RunFor(milliseconds(900));
  EXPECT_EQ(chat.simulation.actors(chat.host).Residents().size(), 40u);  // the kept subscriptions
  EXPECT_EQ(chat.Names(), 40u + 32u);
  chat.Publish(3);
  EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
  EXPECT_LT(chat.took[chat.host], seconds(4));
  chat.ExpectEachUserHasEachMessageOnce();
}

TEST(OwnSubscriptionsTest, FailedStartsDoNotDelayTheStopAndTheLossIsCounted) {
  Chat chat(4);
  chat.MakePublisher(kClient, /*groups=*/false);
  chat.on_start = [](ActorContext&) { return FailAfter(Duration(0)); };
  chat.BeginStop(chat.host);
  EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
  EXPECT_LT(chat.took[chat.host], seconds(1));
  chat.Publish(3);
  chat.simulation.RunFor(seconds(70));
  EXPECT_EQ(chat.publisher->Stats().missed, 12u);
}

TEST(OwnSubscriptionsTest, FailingStartsDoNotAddUpAndTheOtherUsersStillMove) {
  for (const int ms : {250, 500, 1'000, 3'000}) {
    SCOPED_TRACE(ms);
    const milliseconds time(ms);
    Chat chat(400);
    chat.hook = Duration(0);
    chat.MakePublisher(kClient, /*groups=*/false);
    // By name, this user is the last one.
    chat.on_start = [time](ActorContext& context) {
      if (context.name().text() == Audit(99)) return JoinTopics(context, Duration(0), 0);
      return FailAfter(time);
    };
    chat.BeginStop(chat.host);
    EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
    EXPECT_LT(chat.took[chat.host], time + seconds(3));
    chat.Publish(1);
    chat.simulation.RunFor(seconds(5));
    EXPECT_EQ(chat.received[Audit(99)], (std::multiset<int>{0, 1}));
  }
}

TEST(OwnSubscriptionsTest, SlowStartsThatSucceedKeepTheirPace) {
  Chat chat(200);
  chat.hook = Duration(0);
  chat.MakePublisher(kClient, /*groups=*/false);
  int begun = 0;
  chat.on_start = [&begun](ActorContext& context) {
    ++begun;
    return JoinTopics(context, seconds(2), 0);
  };
  chat.BeginStop(chat.host);
  chat.simulation.RunFor(milliseconds(3'700));
  EXPECT_EQ(begun, 4 * 32);
  chat.Publish(3);
  EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
  chat.ExpectEachUserHasEachMessageOnce();
}

TEST(OwnSubscriptionsTest, StopOfAllMembersDoesNotWaitForAHost) {
  Chat chat(4);
  for (int node = 0; node < kClient; ++node) chat.BeginStop(node);
  for (int node = 0; node < kClient; ++node) {
    EXPECT_EQ(chat.AwaitStop(node), absl::OkStatus());
    EXPECT_LT(chat.took[node], seconds(3));
  }
}

TEST(OwnSubscriptionsTest, CallerDoesNotWaitForTheReleaseOfSubscriptions) {
  std::optional<absl::Status> sent;
  testing::MemoryNetworkOptions network;
  network.min_latency = network.max_latency = milliseconds(50);
  Chat chat(100, /*rooms=*/9, network);
  chat.MakePublisher(kClient, /*groups=*/false);
  chat.SetStartTime(Duration(0));
  chat.BeginStop(chat.host);
  chat.simulation.RunFor(seconds(1));
  chat.simulation.actors(kClient).To(Audit(99)).Send(
      kNumbers, Numbers{-1}, [&](const absl::Status& status) { sent = status; });
  chat.Await("call", [&] { return sent.has_value(); });
  EXPECT_EQ(chat.received[Audit(99)].erase(-1), 1u);
  // The directory now lists both subscriptions of that user.
  EXPECT_GT(chat.simulation.actors(chat.host).Residents().size(), 100u);
  chat.Publish(3);
  EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
  chat.ExpectEachUserHasEachMessageOnce();
}

TEST(OwnSubscriptionsTest, DrainKeepsSubscriptions) {
  Chat chat(2);
  EXPECT_EQ(chat.simulation.actors(chat.host).MarkDraining(), 2u);
  chat.simulation.RunFor(seconds(1));
  chat.MakePublisher(kClient, /*groups=*/false);
  chat.ExpectEachUserHasEachMessageOnce();
}

void StartSingleUseSubscriber(World& world, int node) {
  world.simulation.actors(node).Start(
      *Name::Parse(kBilling),
      Hears(kNumbers,
            [&world](const Numbers& numbers) { world.received[kBilling].insert(numbers.at(0)); }),
      {.holding = Holding::kShared, .attributes = {{kSingleUseName, "true"}}},
      [&world](const absl::StatusOr<ActorHandle>& handle) { world.workers += handle.ok(); });
  world.Await("subscriber", [&] { return world.workers == 1; });
}

TEST(LocalSubscriberTest, GetsEveryPublicationWhileItsMemberIsCutOff) {
  World world;
  const int node = world.Follower();
  StartSingleUseSubscriber(world, node);
  world.MakePublisher(node, /*groups=*/false);
  for (const bool cut : {true, false}) {
    for (int other = 0; other <= kClient; ++other) {
      if (other != node) world.simulation.SetCut(node, other, cut);
    }
    for (int i = 0; i < 30; ++i) {
      world.Publish(1);
      world.simulation.RunFor(seconds(1));
    }
  }
  world.AwaitPublications();
  EXPECT_EQ(std::ssize(world.received[kBilling]), world.published);
  EXPECT_EQ(world.Lost(kBilling), 0u);
}

// As a rebalancer moves it, on a member that stays healthy.
TEST(OwnSubscriptionsTest, RetiredActorGetsTheMessagesOfItsAbsence) {
  Chat chat(1);
  chat.MakePublisher(kClient, /*groups=*/false);
  internal::SystemCore::Of(chat.simulation.actors(chat.host))
      .RetireActor(*Name::Parse(Audit(0)), 0, Completion<absl::Status>([](const absl::Status&) {}));
  chat.Await("release", [&] { return chat.Names() == 0; });
  chat.Publish(3);
  chat.simulation.RunFor(seconds(3));
  chat.StartAudits((chat.host + 1) % kClient, 1);
  chat.ExpectEachUserHasEachMessageOnce();
}

TEST(OwnSubscriptionsTest, ActorThatLeavesOnPurposeDelaysNoPublisherAndIsNotStartedAgain) {
  for (const bool stops : {false, true}) {
    Chat chat(1);
    chat.hook = seconds(5);
    // The jobs need some group that remains.
    chat.simulation.actors(chat.host).Start(*Name::Parse("t/orders/steady/1"),
                                            Hears(kNumbers, [](const Numbers&) {}), {},
                                            [](const auto&) {});
    chat.simulation.RunFor(seconds(1));
    chat.MakePublisher(kClient, /*groups=*/true, {.max_under_way = 16});
    chat.in_handler = [stops](ActorContext& context) {
      if (stops) return context.Stop();
      context.Unsubscribe("t/orders");
    };
    for (int i = 0; i < 3; ++i) EXPECT_LT(chat.PublishAndWait(), milliseconds(100));
    chat.BeginStop(kClient);
    EXPECT_EQ(chat.AwaitStop(kClient), absl::OkStatus());
    EXPECT_LT(chat.took[kClient], seconds(1));
    chat.BeginStop(chat.host);
    EXPECT_EQ(chat.AwaitStop(chat.host), absl::OkStatus());
    EXPECT_EQ(chat.Names(), 0u);
  }
}

TEST(OwnSubscriptionsTest, AfterACrashMessagesReachAnActorThatReturnsAndAreOtherwiseCounted) {
  Chat chat(2);
  chat.MakePublisher(kClient, /*groups=*/false);
  chat.simulation.Crash(chat.host);
  chat.simulation.RunFor(seconds(20));
  chat.Publish(3);
  chat.simulation.RunFor(seconds(1));
  chat.StartAudits((chat.host + 1) % kClient, 1);
  chat.simulation.RunFor(seconds(70));
  EXPECT_EQ(chat.received[Audit(0)], (std::multiset<int>{0, 1, 2, 3}));
  EXPECT_EQ(chat.publisher->Stats().missed, 3u);
}

}  // namespace
}  // namespace grid::topic_stops
