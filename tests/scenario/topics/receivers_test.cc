// Which subscribers a message's result covers, and what a failing or absent one costs the others.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/actor_host.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/producer.h"
#include "grid/sleep.h"
#include "handlers/delivery.h"
#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

using ::testing::HasSubstr;

// Subscribes itself to `topic`, and counts the lines.
class Follower : public Actor {
 public:
  Follower(std::string topic, int& handled) : topic_(std::move(topic)) {
    On(kLine, [&handled](const std::string&, ActorContext&) {
      ++handled;
      return absl::OkStatus();
    });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    co_return co_await context.Subscribe(topic_);
  }

 private:
  const std::string topic_;
};

class ReceiversTest : public ::testing::Test {
 protected:
  static Selector Room() { return Selector::Under(*Path::Parse("room")); }
  ActorSystem& client() { return fleet_.simulation.actors(kClient); }

  ActorHandle Start(const std::string& name, ActorFactory factory, int node = kHost,
                    const char* tier = "gold", Holding holding = Holding::kExclusive) {
    std::optional<ActorHandle> handle;
    fleet_.simulation.actors(node).Start(
        *Name::Parse(name), std::move(factory),
        {.holding = holding, .attributes = {{"tier", tier}}},
        [&](const absl::StatusOr<ActorHandle>& started) { handle = started.value(); });
    fleet_.simulation.RunFor(seconds(1));
    return handle.value();
  }
  // The start fails after a second.
  void StartAndFail(const char* name) {
    class Refuses final : public Actor {
      asio::awaitable<absl::Status> OnStart(ActorContext&) override {
        (void)co_await Sleep(seconds(1));
        co_return absl::UnavailableError("no database");
      }
    };
    fleet_.simulation.actors(kOtherHost)
        .Start(
            *Name::Parse(name), [] { return std::make_unique<Refuses>(); }, {}, [](const auto&) {});
  }
  ActorFactory Counts(Duration work = {}) {
    return Hears(kLine, [this, work](const std::string&) -> asio::awaitable<void> {
      (void)co_await Sleep(work);
      ++handled_;
    });
  }
  // As Counts, with a stop hook of 5 s.
  ActorFactory Lingers() {
    class Lingering final : public Actor {
     public:
      explicit Lingering(int& handled) {
        On(kLine, [&handled](const std::string&, ActorContext&) {
          ++handled;
          return absl::OkStatus();
        });
        BeforeStop([](ActorContext&) { return Sleep(seconds(5)); });
      }
    };
    return [this] { return std::make_unique<Lingering>(handled_); };
  }
  void Retire(const char* name, int node = kHost, uint64_t epoch = 0) {
    internal::SystemCore::Of(fleet_.simulation.actors(node))
        .RetireActor(*Name::Parse(name), epoch,
                     Completion<absl::Status>([](const absl::Status&) {}));
    fleet_.simulation.RunFor(seconds(2));
  }
  absl::Status StopMember(int node) {
    std::optional<absl::Status> stopped;
    fleet_.simulation.BeginStop(node,
                                [&](const absl::Status& status, Duration) { stopped = status; });
    fleet_.simulation.RunUntil([&] { return stopped.has_value(); }, seconds(60));
    return stopped.value();
  }
  const Line& Publish(const Publisher& publisher) {
    const Line& line = fleet_.PublishBy(publisher, "room");
    fleet_.Finish();
    fleet_.simulation.RunFor(milliseconds(300));  // a kept handle begins to watch
    return line;
  }
  PublishReport Report(const Publisher& publisher, const PublishReport* again = nullptr) {
    std::optional<PublishReport> report;
    const auto done = [&](const absl::StatusOr<PublishReport>& result) { report = result.value(); };
    if (again == nullptr) publisher.Publish(kLine, std::string("0"), done);
    if (again != nullptr) publisher.Republish(kLine, std::string("0"), *again, done);
    fleet_.simulation.RunUntil([&] { return report.has_value(); }, seconds(100));
    return report.value();
  }

  int handled_ = 0;
  Fleet fleet_{{.network = Fleet::WithRoundTrip(milliseconds(20))}};
};

TEST_F(ReceiversTest, SendToAllDoesNotSkipAnActorThatAPublisherHasFoundMissing) {
  testing::Simulation& simulation = fleet_.simulation;
  Start("room/user/1", Counts());
  const ActorHandle moves = Start("room/user/2", Counts());
  const Publisher publisher(client().To(Room(), Routing::All()));
  for (int i = 0; i < 3; ++i) Publish(publisher);
  const int leader = simulation.Leaders().at(0);
  simulation.cluster().Stall(kClient, leader);
  moves.Stop(StopMode::kAfterQueue, [](const absl::Status&) {});
  simulation.RunFor(milliseconds(20));
  Start("room/user/2", Counts(), kOtherHost);
  std::optional<absl::Status> sent;
  client().To(Room(), Routing::All()).Send(kLine, "all", [&](const absl::Status& status) {
    sent = status;
  });
  simulation.RunFor(milliseconds(100));
  fleet_.PublishBy(publisher, "room");
  simulation.RunFor(seconds(10));
  simulation.cluster().Heal(kClient, leader);
  simulation.RunFor(seconds(10));
  EXPECT_EQ(sent, absl::OkStatus());
  EXPECT_EQ(handled_, 10);
}

TEST_F(ReceiversTest, FailingHandlerDelaysNoOtherSubscriber) {
  int failed = 0;
  Start("room/broken/1", Hears(kLine, [&](const std::string&) {
          return absl::DataLossError(absl::StrCat("error ", failed++));
        }));
  Start("room/steady/1", Counts(), kOtherHost);
  for (int i = 0; i < 2'000; ++i) fleet_.Publish("room");
  EXPECT_LT(fleet_.Finish(), seconds(2));
  EXPECT_EQ(handled_, 2'000);
  EXPECT_EQ(failed, 2'000);
  EXPECT_THAT(std::string(fleet_.lines.back().status.message()),
              ::testing::AllOf(HasSubstr("error 1999"), HasSubstr("room/broken/1")));
}

TEST_F(ReceiversTest, ProducerRetriesNoBatchForASubscriberThatHasGone) {
  static constexpr MessageType<std::vector<int>> kItems{"items"};
  const ActorHandle broken =
      Start("room/broken/1",
            Hears(kItems, [](const std::vector<int>&) { return absl::DataLossError("bad"); }));
  Start("room/steady/1", Hears(kItems, [this](const std::vector<int>&) { ++handled_; }));
  std::vector<absl::StatusCode> failures;
  const auto retry = [&](const BatchFailure& failure) {
    failures.push_back(failure.status.code());
    return ProducerDecision::RetryAfter(seconds(1));
  };
  testing::Cluster& cluster = fleet_.simulation.cluster();
  const auto producer = Producer<int>::Make(client().Topic("room"), kItems,
                                            {.io = &cluster.io(),
                                             .max_batch = 1,
                                             .on_failure = retry,
                                             .clock = cluster.shared_clock()})
                            .value();
  for (const int item : {1, 2}) producer->Produce(item, [](const absl::Status&) {});
  fleet_.simulation.RunFor(milliseconds(500));
  broken.Stop(StopMode::kAfterCurrent, asio::detached);
  fleet_.simulation.RunFor(seconds(5));
  EXPECT_EQ(handled_, 2);
  EXPECT_THAT(failures, ::testing::ElementsAre(absl::StatusCode::kDataLoss));
}

TEST_F(ReceiversTest, ProducerRetriesABatchForASubscriberThatIsAway) {
  static constexpr MessageType<std::vector<int>> kItems{"items"};
  const auto counts = Hears(kItems, [this](const std::vector<int>&) { ++handled_; });
  Start("room/moves/1", counts);
  const auto retry = [](const BatchFailure&) { return ProducerDecision::RetryAfter(seconds(1)); };
  testing::Cluster& cluster = fleet_.simulation.cluster();
  const auto producer =
      Producer<int>::Make(
          client().Topic("room"), kItems,
          {.io = &cluster.io(), .on_failure = retry, .clock = cluster.shared_clock()})
          .value();
  producer->Produce(1, [](const absl::Status&) {});
  fleet_.simulation.RunFor(seconds(2));
  producer->Produce(2, [](const absl::Status&) {});
  fleet_.simulation.RunFor(milliseconds(1));
  fleet_.simulation.Crash(kHost);
  fleet_.simulation.Start(kHost);
  fleet_.simulation.RunFor(seconds(30));
  Start("room/moves/1", counts);
  fleet_.simulation.RunFor(seconds(2));
  EXPECT_EQ(handled_, 2);
}

TEST_F(ReceiversTest, ProducerTakesNoHolderThatHasTheBatchForAReturningSubscriber) {
  static constexpr MessageType<std::vector<int>> kItems{"items"};
  const ActorHandle broken =
      Start("room/shared/1",
            Hears(kItems, [](const std::vector<int>&) { return absl::DataLossError("bad"); }),
            kHost, "gold", Holding::kShared);
  Start("room/shared/1", Hears(kItems, [this](const std::vector<int>&) { ++handled_; }), kOtherHost,
        "gold", Holding::kShared);
  const auto retry = [](const BatchFailure&) { return ProducerDecision::RetryAfter(seconds(1)); };
  testing::Cluster& cluster = fleet_.simulation.cluster();
  const auto producer =
      Producer<int>::Make(
          client().Topic("room"), kItems,
          {.io = &cluster.io(), .on_failure = retry, .clock = cluster.shared_clock()})
          .value();
  std::optional<absl::Status> produced;
  producer->Produce(1, [&](const absl::Status& status) { produced = status; });
  fleet_.simulation.RunFor(milliseconds(3'500));
  broken.Stop(StopMode::kAfterCurrent, asio::detached);
  ASSERT_TRUE(fleet_.simulation.RunUntil([&] { return produced.has_value(); }, seconds(90)));
  EXPECT_EQ(*produced, absl::OkStatus());
  EXPECT_EQ(handled_, 1);
}

TEST_F(ReceiversTest, ProducerRetriesAJobUntilAWorkerHasDoneIt) {
  static constexpr MessageType<std::vector<int>> kItems{"items"};
  const auto retry = [](const BatchFailure&) { return ProducerDecision::RetryAfter(seconds(1)); };
  testing::Cluster& cluster = fleet_.simulation.cluster();
  const auto producer =
      Producer<int>::Make(
          Publisher(client().To(Room(), Routing::OnePerNextSegment(), {.wait_for_holder = true})),
          kItems, {.io = &cluster.io(), .on_failure = retry, .clock = cluster.shared_clock()})
          .value();
  const auto fails_at_0 = Hears(kItems, [this](const std::vector<int>& items) {
    handled_ += items[0];
    return items[0] == 0 ? absl::DataLossError("bad") : absl::OkStatus();
  });
  std::optional<absl::Status> produced;
  const auto fail_and_stop = [&](const ActorHandle& worker) {
    produced.reset();
    producer->Produce(0, [&](const absl::Status& status) { produced = status; });
    fleet_.simulation.RunFor(milliseconds(500));
    worker.Stop(StopMode::kAfterCurrent, asio::detached);
    fleet_.simulation.RunFor(seconds(10));
  };
  fail_and_stop(Start("room/workers/1", fails_at_0));
  EXPECT_EQ(produced, std::nullopt);
  const ActorHandle other = Start("room/others/1", Hears(kItems, [](const std::vector<int>&) {}));
  EXPECT_EQ(produced, absl::OkStatus());
  other.Stop(StopMode::kAfterCurrent, asio::detached);

  const ActorHandle last = Start("room/workers/2", fails_at_0);
  Start("room/workers/3", fails_at_0, kOtherHost);
  for (int i = 0; i < 2; ++i) {
    producer->Produce(1, [](const absl::Status&) {});
    fleet_.simulation.RunFor(seconds(1));
  }
  Retire("room/workers/3", kOtherHost);
  fail_and_stop(last);
  EXPECT_EQ(produced, std::nullopt);
  Start("room/workers/3", Hears(kItems, [this](const std::vector<int>&) { ++handled_; }));
  fleet_.simulation.RunFor(seconds(2));
  EXPECT_EQ(produced, absl::OkStatus());
  EXPECT_EQ(handled_, 3);
}

TEST_F(ReceiversTest, LargeErrorsStillReachTheirPublications) {
  Start("room/broken/1", Hears(kLine, [](const std::string&) {
          return absl::DataLossError(std::string(200'000, 'x'));
        }));
  for (int i = 0; i < 100; ++i) fleet_.Publish("room");
  fleet_.Finish();
  for (const Line& line : fleet_.lines) ASSERT_EQ(line.status.code(), absl::StatusCode::kDataLoss);
}

TEST_F(ReceiversTest, AwaySubscriberIsAwaitedOnceAndReportedUntilTheDeadline) {
  Start("room/moves/1", Counts());
  const Publisher room = client().Topic("room");
  Publish(room);
  Retire("room/moves/1");
  const Line& first = Publish(room);
  EXPECT_EQ(first.status.code(), absl::StatusCode::kUnavailable);
  EXPECT_GT(first.took, seconds(6));
  const Line& second = Publish(room);
  EXPECT_THAT(std::string(second.status.message()), HasSubstr("room/moves/1"));
  EXPECT_EQ(second.took, Duration(0));
  fleet_.simulation.RunFor(seconds(56));
  EXPECT_EQ(Publish(room).status, absl::OkStatus());
}

TEST_F(ReceiversTest, PublicationsShareTheErrorOfAnAwaySubscriber) {
  Start("room/moves/1", Counts());
  const Publisher room = client().Topic("room");
  Publish(room);
  Retire("room/moves/1");
  const PublishReport first = Report(room), second = Report(room);
  EXPECT_EQ(static_cast<const void*>(first.failed.at(0).status.message().data()),
            static_cast<const void*>(second.failed.at(0).status.message().data()));
}

TEST_F(ReceiversTest, QuietPublisherKnowsWhyANameHasGoneAfterItsMemberHasGoneToo) {
  Start("room/moves/1", Counts());
  const ActorHandle leaves = Start("room/leaves/1", Counts());
  const Publisher room = client().Topic("room");
  Publish(room);
  Retire("room/moves/1");
  leaves.Stop(StopMode::kAfterQueue, asio::detached);
  fleet_.simulation.RunFor(milliseconds(100));
  fleet_.simulation.Crash(kHost);
  fleet_.simulation.RunFor(seconds(25));
  const PublishReport report = Report(room);
  ASSERT_EQ(report.failed.size(), 1u);
  EXPECT_EQ(report.failed[0].target.name.text(), "room/moves/1");
}

TEST_F(ReceiversTest, QuietPublisherFollowsANameThatMovesAndThenLeaves) {
  Start("room/moves/1", Counts());
  const Publisher room = client().Topic("room"),
                  beside = fleet_.simulation.actors(kOtherHost).Topic("room");
  Publish(room);
  Publish(beside);
  Retire("room/moves/1");
  Start("room/moves/1", Counts(), kOtherHost).Stop(StopMode::kAfterQueue, asio::detached);
  fleet_.simulation.RunFor(seconds(2));
  EXPECT_EQ(Publish(room).status, absl::OkStatus());
  EXPECT_EQ(Publish(beside).status, absl::OkStatus());
}

TEST_F(ReceiversTest, QuietPublisherStillExpectsANameWhoseLaterHolderMovesOrFails) {
  Start("room/moves/1", Counts());
  Start("room/fails/1", Counts());
  const Publisher room = client().Topic("room");
  Publish(room);
  Retire("room/moves/1");
  Retire("room/fails/1");
  Start("room/moves/1", Counts(), kOtherHost);
  StartAndFail("room/fails/1");
  Retire("room/moves/1", kOtherHost);
  EXPECT_EQ(Report(room).failed.size(), 2u);
}

TEST_F(ReceiversTest, QuietPublisherKeepsMessagesForANameWhoseLaterHolderHasLostItsLease) {
  Start("room/moves/1", Counts());
  const Publisher room = client().Topic("room");
  Publish(room);
  Retire("room/moves/1");
  Start("room/moves/1", Counts(), kOtherHost);
  // Restart the member at once, so that it is up when the name goes.
  fleet_.simulation.Crash(kOtherHost);
  fleet_.simulation.Start(kOtherHost);
  fleet_.simulation.RunFor(seconds(25));
  Publish(room);
  Start("room/moves/1", Counts(), kOtherHost);
  EXPECT_EQ(handled_, 2);
}

TEST_F(ReceiversTest, SharedNameHasOneReceiverUnlessItsHoldersHaveRunTogether) {
  const auto start = [&](const char* name) {
    return Start(name, Lingers(), kHost, "gold", Holding::kShared).target().epoch;
  };
  const Publisher room = client().Topic("room");
  const uint64_t replaced = start("room/replaced/1"), twin = start("room/twins/1");
  start("room/twins/1");
  Publish(room);
  Retire("room/twins/1", kHost, twin);
  Retire("room/replaced/1", kHost, replaced);
  start("room/replaced/1");
  const PublishReport report = Report(room);
  ASSERT_EQ(report.failed.size(), 1u);
  EXPECT_EQ(report.failed[0].target.name.text(), "room/twins/1");
  start("room/replaced/1");
  EXPECT_EQ(handled_, 5);
}

TEST_F(ReceiversTest, ReturnOfOneHolderDoesNotExcuseItsSibling) {
  const auto start = [&] {
    return Start("room/twins/1", Counts(), kHost, "gold", Holding::kShared);
  };
  const Publisher room = client().Topic("room");
  const std::vector<uint64_t> epochs = {start().target().epoch, start().target().epoch};
  Publish(room);
  for (const uint64_t epoch : epochs) Retire("room/twins/1", kHost, epoch);
  fleet_.PublishBy(room, "room");
  start();
  const int before = handled_;
  const Line& line = fleet_.PublishBy(room, "room");
  start();
  fleet_.Finish();
  EXPECT_EQ(line.status, absl::OkStatus());
  EXPECT_EQ(handled_ - before, 2);
}

TEST_F(ReceiversTest, MessagesDuringAStopHookGoToAnImmediateSuccessor) {
  const Publisher room = client().Topic("room");
  const ActorHandle former = Start("room/swapped/1", Lingers());
  Publish(room);
  former.Stop(StopMode::kAfterQueue, [this](const absl::Status&) {
    fleet_.simulation.actors(kHost).Start(*Name::Parse("room/swapped/1"), Counts(), {},
                                          asio::detached);
  });
  for (int i = 0; i < 5; ++i) EXPECT_LT(Publish(room).took, seconds(1));
  fleet_.simulation.RunFor(seconds(8));
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
  EXPECT_EQ(handled_, 6);
}

TEST_F(ReceiversTest, SubscriptionOfASingleUseActorLeavesWithItsMember) {
  const ActorFactory link = [this] { return std::make_unique<Follower>("room", handled_); };
  fleet_.simulation.actors(kHost).Start(*Name::Parse("app/link/1"), link,
                                        {.attributes = {{kSingleUseName, "true"}}}, asio::detached);
  Start("app/link/2", link, kOtherHost);
  const Publisher room = client().Topic("room");
  Publish(room);
  EXPECT_EQ(handled_, 2);
  EXPECT_EQ(StopMember(kHost), absl::OkStatus());
  const Line& line = Publish(room);
  EXPECT_EQ(line.status, absl::OkStatus());
  EXPECT_LT(line.took, seconds(1));
  EXPECT_EQ(StopMember(kOtherHost), absl::OkStatus());
  EXPECT_THAT(std::string(Publish(room).status.message()), HasSubstr("kSingleUseName"));
}

TEST_F(ReceiversTest, CrashDuringAStopCountsAsAFailure) {
  const Publisher room = client().Topic("room");
  Start("room/lingers/1", Lingers());
  Publish(room);
  fleet_.simulation.BeginStop(kHost, [](const absl::Status&, Duration) {});
  fleet_.simulation.RunFor(seconds(2));
  fleet_.simulation.Crash(kHost);
  const Line& line = Publish(room);
  EXPECT_EQ(line.status.code(), absl::StatusCode::kUnavailable);
  EXPECT_LT(line.took, seconds(8));
}

TEST_F(ReceiversTest, FailedStartCountsAsAwayOnlyAfterAFormerHolder) {
  const Publisher room = client().Topic("room");
  Start("room/moves/1", Counts());
  Publish(room);
  Retire("room/moves/1");
  StartAndFail("room/moves/1");
  StartAndFail("room/new/1");
  fleet_.simulation.RunFor(milliseconds(500));
  const PublishReport report = Report(room);
  ASSERT_EQ(report.failed.size(), 1u);
  EXPECT_EQ(report.failed[0].target.name.text(), "room/moves/1");
}

TEST_F(ReceiversTest, PatternSubscriberThatComesAndGoesBetweenPublicationsStaysAReceiver) {
  const ActorFactory watcher = [this] { return std::make_unique<Follower>("room/**", handled_); };
  const Publisher room = client().Topic("room");
  Start("app/watcher/1", watcher);
  Publish(room);
  Retire("app/watcher/1");
  fleet_.PublishBy(room, "room");
  fleet_.simulation.RunFor(seconds(1));
  Start("app/watcher/1", watcher);
  Retire("app/watcher/1");
  fleet_.PublishBy(room, "room");
  fleet_.simulation.RunFor(seconds(1));
  Start("app/watcher/1", watcher);
  fleet_.Finish();
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
  EXPECT_EQ(handled_, 3);
}

TEST_F(ReceiversTest, PublisherLogsTheErrorsThatNoResultHas) {
  Start("room/broken/1",
        Hears(kLine, [](const std::string&) { return absl::DataLossError("no disk"); }));
  const Publisher lossy(client().To(Room(), Routing::All()),
                        {.slow = PublisherOptions::Slow::kDropOldest});
  EXPECT_EQ(Publish(lossy).status, absl::OkStatus());
  EXPECT_EQ(fleet_.simulation.cluster().log(kClient).Count("no disk"), 1u);
}

TEST_F(ReceiversTest, FilterKeepsAMovingActorUnlessItReturnsWithOtherAttributes) {
  const Publisher gold(client().To(Room().Where("tier", "gold"), Routing::All()));
  Start("room/moves/1", Counts());
  Publish(gold);
  int node = kHost;
  for (const char* tier : {"gold", "silver"}) {
    Retire("room/moves/1", node);
    const Line& line = fleet_.PublishBy(gold, "room");
    fleet_.simulation.RunFor(seconds(1));
    EXPECT_EQ(line.completed, kNever);
    Start("room/moves/1", Counts(), node = kOtherHost, tier);
    EXPECT_EQ(fleet_.Finish(), Duration(0));
    EXPECT_EQ(handled_, 2);
  }
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
}

TEST_F(ReceiversTest, FilterSkipsAnActorThatMarksItselfAsDraining) {
  const Publisher gold(client().To(Room().Where("tier", "gold"), Routing::All()));
  const ActorHandle actor = Start("room/drains/1", Counts());
  Publish(gold);
  actor.Update({{"tier", "gold"}, {kDraining, "true"}}, milliseconds(0), asio::detached);
  fleet_.simulation.RunFor(seconds(1));
  EXPECT_EQ(Publish(gold).status, absl::OkStatus());
  EXPECT_EQ(handled_, 1);
}

TEST_F(ReceiversTest, GroupAwaitsAnAwayWorkerOnceTheOthersHaveLeft) {
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment()));
  Start("room/workers/1", Counts());
  const ActorHandle other = Start("room/workers/2", Counts(), kOtherHost);
  for (int i = 0; i < 2; ++i) Publish(jobs);
  Retire("room/workers/1");
  EXPECT_EQ(Publish(jobs).status, absl::OkStatus());
  other.Stop(StopMode::kAfterCurrent, asio::detached);
  fleet_.PublishBy(jobs, "room");
  fleet_.simulation.RunFor(seconds(1));
  Start("room/workers/1", Counts());
  fleet_.Finish();
  EXPECT_EQ(handled_, 4);
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
}

TEST_F(ReceiversTest, JobsWithoutAWorkerFailTogetherAfterTheHandOver) {
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment()));
  for (int i = 0; i < 200; ++i) fleet_.PublishBy(jobs, "room");
  fleet_.Finish();
  for (const Line& line : fleet_.lines) {
    ASSERT_EQ(line.status.code(), absl::StatusCode::kNotFound);
    ASSERT_EQ(DeliveryOf(line.status), Delivery::kNotSent);
    ASSERT_GT(line.took, seconds(9));
    ASSERT_LT(line.took, seconds(11));
  }
  const Line& later = fleet_.PublishBy(jobs, "room");
  fleet_.simulation.RunFor(seconds(5));
  Start("room/workers/1", Counts());
  EXPECT_EQ(fleet_.Finish(), Duration(0));
  EXPECT_EQ(later.status, absl::OkStatus());
  EXPECT_EQ(handled_, 1);
}

TEST_F(ReceiversTest, PolicySetsTheWaitForAWorker) {
  const auto wait_of = [&](const CallPolicy& policy) {
    const Line& line =
        Publish(Publisher(client().To(Room(), Routing::OnePerNextSegment(), policy)));
    EXPECT_EQ(line.status.code(), absl::StatusCode::kNotFound);
    return line.took;
  };
  EXPECT_LT(wait_of({.hand_over = seconds(0)}), seconds(1));
  EXPECT_LT(wait_of({.deadline = seconds(2)}), seconds(3));
  EXPECT_GT(wait_of({.wait_for_holder = true}), seconds(55));
}

TEST_F(ReceiversTest, JobsOfAStoppedWorkerGoToTheNextOneOnceAndInOrder) {
  std::vector<size_t> done;
  const ActorFactory works = Hears(kLine, [&](const std::string& line) -> asio::awaitable<void> {
    done.push_back(std::stoul(line));
    (void)co_await Sleep(milliseconds(200));
  });
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment()), {.max_under_way = 8});
  const ActorHandle first = Start("room/workers/1", works);
  for (int i = 0; i < 10; ++i) fleet_.PublishBy(jobs, "room");
  fleet_.simulation.RunFor(milliseconds(700));
  first.Stop(StopMode::kAfterCurrent, asio::detached);
  fleet_.simulation.RunFor(seconds(3));
  Start("room/workers/2", works, kOtherHost);
  fleet_.Finish();
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
  EXPECT_THAT(done, ::testing::ElementsAre(0, 1, 2, 3, 4, 5, 6, 7, 8, 9));
}

TEST_F(ReceiversTest, JobWaitsWhileItsOnlyFunctionRestarts) {
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment()));
  fleet_.Subscribe({.filters = {"room/workers"}});
  fleet_.Finish();
  Publish(jobs);
  EXPECT_EQ(StopMember(kHost), absl::OkStatus());
  const Line& line = fleet_.PublishBy(jobs, "room");
  fleet_.simulation.RunFor(seconds(4));
  EXPECT_EQ(line.completed, kNever);
  const Listener& next = fleet_.Subscribe({.filters = {"room/workers"}, .node = kOtherHost});
  fleet_.Finish();
  EXPECT_EQ(line.status, absl::OkStatus());
  EXPECT_EQ(next.lines.size(), 1u);
}

TEST_F(ReceiversTest, RetiredGroupIsSkippedWhileAnotherRemains) {
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment()));
  const ActorHandle audit = Start("room/audit/1", Counts()), last = Start("room/work/1", Counts());
  Publish(jobs);
  audit.Stop(StopMode::kAfterCurrent, asio::detached);
  const Line& line = Publish(jobs);
  EXPECT_EQ(line.status, absl::OkStatus());
  EXPECT_LT(line.took, seconds(1));
  last.Stop(StopMode::kAfterCurrent, asio::detached);
  EXPECT_EQ(Publish(jobs).status.code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(handled_, 3);
}

TEST_F(ReceiversTest, LargeGroupLosesNoJobWhileItsWorkersLeaveAndMove) {
  constexpr int kWorkers = 100;
  const auto name = [](int i) { return absl::StrCat("room/workers/", i); };
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment()));
  std::vector<ActorHandle> workers;
  for (int i = 0; i < kWorkers; ++i) workers.push_back(Start(name(i), Counts()));
  for (int i = 0; i < kWorkers; ++i) Publish(jobs);
  for (int i = 0; i < kWorkers; ++i) {
    if (i % 2 == 0) workers[i].Stop(StopMode::kAfterQueue, asio::detached);
    if (i % 2 == 1) Retire(name(i).c_str());
    if (i + 1 < kWorkers) Publish(jobs);
  }
  fleet_.PublishBy(jobs, "room");  // waits for the last worker, which moves
  fleet_.simulation.RunFor(seconds(1));
  Start(name(kWorkers - 1), Counts(), kOtherHost);
  fleet_.Finish();
  EXPECT_EQ(fleet_.FirstError(), absl::OkStatus());
  EXPECT_EQ(handled_, 2 * kWorkers);
}

TEST_F(ReceiversTest, ProducerRetriesNoJobThatAnotherWorkerHasDone) {
  static constexpr MessageType<std::vector<int>> kItems{"items"};
  Start("room/workers/1",
        Hears(kItems, [](const std::vector<int>&) { return absl::DataLossError("bad"); }), kHost,
        "gold", Holding::kShared);
  const auto retry = [](const BatchFailure&) { return ProducerDecision::RetryAfter(seconds(1)); };
  testing::Cluster& cluster = fleet_.simulation.cluster();
  const auto producer =
      Producer<int>::Make(
          Publisher(client().To(Room(), Routing::OnePerNextSegment())), kItems,
          {.io = &cluster.io(), .on_failure = retry, .clock = cluster.shared_clock()})
          .value();
  std::optional<absl::Status> produced;
  producer->Produce(1, [&](const absl::Status& status) { produced = status; });
  fleet_.simulation.RunFor(milliseconds(500));
  Start("room/workers/1", Hears(kItems, [this](const std::vector<int>&) { ++handled_; }),
        kOtherHost, "gold", Holding::kShared);
  fleet_.simulation.RunFor(seconds(5));
  EXPECT_EQ(produced, absl::OkStatus());
  EXPECT_EQ(handled_, 1);
}

TEST_F(ReceiversTest, ProducerRetriesAJobUntilOneSelectedWorkerHasDoneIt) {
  static constexpr MessageType<std::vector<int>> kItems{"items"};
  bool broken = true;
  const auto works = Hears(kItems, [&](const std::vector<int>&) {
    handled_ += broken ? 0 : 1;
    return broken ? absl::DataLossError("bad") : absl::OkStatus();
  });
  const ActorHandle first = Start("room/workers/1", works, kHost, "gold", Holding::kShared);
  const auto retry = [](const BatchFailure&) { return ProducerDecision::RetryAfter(seconds(1)); };
  testing::Cluster& cluster = fleet_.simulation.cluster();
  const auto producer =
      Producer<int>::Make(
          Publisher(client().To(Room().Where("tier", "gold"), Routing::OnePerNextSegment())),
          kItems, {.io = &cluster.io(), .on_failure = retry, .clock = cluster.shared_clock()})
          .value();
  std::optional<absl::Status> produced;
  producer->Produce(1, [&](const absl::Status& status) { produced = status; });
  fleet_.simulation.RunFor(milliseconds(500));
  Start("room/workers/1", works, kOtherHost, "gold", Holding::kShared);
  Start("room/workers/1", Hears(kItems, [](const std::vector<int>&) {}), kOtherHost, "tin",
        Holding::kShared);
  first.Stop(StopMode::kAfterCurrent, asio::detached);
  broken = false;
  fleet_.simulation.RunFor(seconds(5));
  EXPECT_EQ(produced, absl::OkStatus());
  EXPECT_EQ(handled_, 1);
}

TEST_F(ReceiversTest, RepublishPassesAJobOnAndKeepsAnyOtherFailure) {
  const auto fails =
      Hears(kLine, [](const std::string&) { return absl::DataLossError("no disk"); });
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment())),
      all = client().Topic("room");
  const ActorHandle broken = Start("room/workers/1", fails);
  const PublishReport job = Report(jobs), note = Report(all);
  broken.Stop(StopMode::kAfterCurrent, asio::detached);
  Start("room/workers/2", Counts());
  EXPECT_EQ(Report(all, &note).status().code(), absl::StatusCode::kNotFound);
  const PublishReport again = Report(jobs, &job);
  EXPECT_EQ(again.status(), absl::OkStatus());
  EXPECT_EQ(again.reached.at(0).name.text(), "room/workers/2");
  EXPECT_EQ(handled_, 1);
}

TEST_F(ReceiversTest, RepublishGivesAJobToTheNextWorker) {
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment()));
  Start("room/workers/1",
        Hears(kLine, [](const std::string&) { return absl::DataLossError("bad"); }));
  Start("room/workers/2", Counts());
  PublishReport report = Report(jobs);
  if (report.failed.empty()) report = Report(jobs);
  ASSERT_EQ(report.failed.size(), 1u);
  EXPECT_EQ(Report(jobs, &report).status(), absl::OkStatus());
}

TEST_F(ReceiversTest, RepublishWaitsForAMovingSubscriberAndKeepsTheNumbersDense) {
  const Publisher room = client().Topic("room");
  Start("room/moves/1",
        Hears(kLine, [](const std::string&) { return absl::DataLossError("bad"); }));
  Start("room/steady/1", Counts());
  const PublishReport first = Report(room);
  Retire("room/moves/1");
  std::optional<PublishReport> again;
  room.Republish(kLine, std::string("0"), first,
                 [&](const absl::StatusOr<PublishReport>& report) { again = report.value(); });
  fleet_.simulation.RunFor(seconds(2));
  Start("room/moves/1", Counts(), kOtherHost);
  EXPECT_EQ(again.value().status(), absl::OkStatus());
  EXPECT_EQ(again->reached.size(), 2u);
  EXPECT_EQ(again->publication, first.publication);
  EXPECT_EQ(handled_, 2);
  EXPECT_EQ(Report(room).publication.sequence, first.publication.sequence + 1);
}

TEST_F(ReceiversTest, RepublishQueuesNoSecondCopyForAnAwaySubscriber) {
  const Publisher room = client().Topic("room");
  Start("room/moves/1", Counts());
  Publish(room);
  Retire("room/moves/1");
  PublishReport report = Report(room);
  for (int i = 0; i < 3; ++i) {
    report = Report(room, &report);
    EXPECT_EQ(report.status().code(), absl::StatusCode::kUnavailable);
  }
  Start("room/moves/1", Counts());
  EXPECT_EQ(handled_, 2);
}

TEST_F(ReceiversTest, WindowOf512RunsWorkersInParallel) {
  for (int i = 0; i < 4; ++i) Start(absl::StrCat("room/workers/", i), Counts(seconds(1)));
  const Publisher jobs(client().To(Room(), Routing::OnePerNextSegment()), {.max_under_way = 512});
  for (int i = 0; i < 8; ++i) fleet_.PublishBy(jobs, "room");
  EXPECT_LT(fleet_.Finish(), seconds(3));
}

TEST_F(ReceiversTest, SendFailsForAListedNameWithoutAHolder) {
  Start("room/user/ada", Counts());
  const Selector names =
      Selector::Of({*Name::Parse("room/user/ada"), *Name::Parse("room/user/bob")});
  std::vector<absl::Status> results;
  for (const Selector& selector : {names, Selector(names).Where("tier", "gold")}) {
    client()
        .To(selector, Routing::All())
        .Send(kLine, std::string("0"), [&](const absl::Status& sent) { results.push_back(sent); });
    fleet_.simulation.RunFor(seconds(1));
  }
  EXPECT_EQ(results.at(0).code(), absl::StatusCode::kNotFound);
  EXPECT_THAT(std::string(results.at(0).message()), HasSubstr("room/user/bob"));
  EXPECT_EQ(results.at(1), absl::OkStatus());
  EXPECT_EQ(handled_, 2);
}

// Its stop hook awaits a publication to its own topic.
class SaysGoodbye final : public Actor {
 public:
  explicit SaysGoodbye(std::vector<absl::Status>& results) {
    On(kLine, [](const std::string&, ActorContext&) { return absl::OkStatus(); });
    BeforeStop([&results](ActorContext& context) -> asio::awaitable<absl::Status> {
      const Publisher room = context.system().Topic("room");
      const std::string line = "0";
      const absl::Status sent = co_await room.Send(kLine, line);
      results.push_back(sent);
      co_return absl::OkStatus();
    });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    co_return co_await context.Subscribe("room");
  }
};

TEST_F(ReceiversTest, StopHookDoesNotWaitForItsOwnActor) {
  std::vector<absl::Status> results;
  const ActorFactory factory = [&] { return std::make_unique<SaysGoodbye>(results); };
  Start("room/steady/1", Counts(), kOtherHost);
  Start("app/user/leaves", factory).Stop(StopMode::kAfterQueue, asio::detached);
  fleet_.simulation.RunFor(seconds(1));
  Start("app/user/moves", factory);
  Retire("app/user/moves");
  EXPECT_EQ(results, std::vector<absl::Status>(2));
  EXPECT_EQ(handled_, 2);
  fleet_.simulation.RunFor(seconds(70));
  EXPECT_EQ(fleet_.simulation.actors(kHost).Stats().publications_lost, 0u);
}

// Runs `start` in OnStart, and `stop` in its stop hook.
class Hooks final : public Actor {
 public:
  using Hook = std::function<asio::awaitable<absl::Status>(ActorContext&)>;
  Hooks(Hook start, Hook stop) : start_(std::move(start)) { BeforeStop(std::move(stop)); }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    return start_ != nullptr ? start_(context) : Actor::OnStart(context);
  }

 private:
  const Hook start_;
};

// The publisher of kOtherHost knows "room/moves/1", which is away, and "room/steady/1".
class HookPublicationsTest : public ReceiversTest {
 protected:
  HookPublicationsTest() {
    Start("room/moves/1", Counts());
    Start("room/steady/1", Hears(kLine, [](const std::string&) {}));
    Publish(room_);
    Retire("room/moves/1");
  }
  asio::awaitable<absl::Status> Greet() {
    const std::string line = "0";
    const absl::StatusOr<PublishReport> report = co_await room_.Publish(kLine, line);
    reports_.push_back(report.value());
    co_return report->status();
  }
  ActorHandle StartGuest(const Hooks::Hook& start, const Hooks::Hook& stop = nullptr) {
    return Start("app/guest/1", [=] { return std::make_unique<Hooks>(start, stop); }, kOtherHost);
  }

  const Publisher room_ = fleet_.simulation.actors(kOtherHost).Topic("room");
  const Hooks::Hook greet_ = [this](ActorContext&) { return Greet(); };
  std::vector<PublishReport> reports_;
};

TEST_F(HookPublicationsTest, HooksOnlyQueueForAnAwaySubscriber) {
  const auto in_own_work = [this](ActorContext& context) {
    return asio::co_spawn(context.executor(), Greet(), asio::use_awaitable);
  };
  StartGuest(greet_, in_own_work).Stop(StopMode::kAfterQueue, asio::detached);
  fleet_.simulation.RunFor(seconds(1));
  ASSERT_EQ(reports_.size(), 2u);
  for (const PublishReport& report : reports_) {
    EXPECT_EQ(report.status(), absl::OkStatus());
    EXPECT_EQ(report.meant(), 2u);
    EXPECT_EQ(report.reached.at(0).name.text(), "room/steady/1");
    EXPECT_EQ(report.queued.at(0).name.text(), "room/moves/1");
  }
  Start("room/moves/1", Counts());
  EXPECT_EQ(handled_, 3);
  EXPECT_EQ(fleet_.simulation.actors(kOtherHost).Stats().publications_lost, 0u);
}

TEST_F(HookPublicationsTest, MessageThatNeverArrivesIsLoggedAndCounted) {
  StartGuest(greet_);
  fleet_.simulation.RunFor(seconds(70));
  EXPECT_EQ(fleet_.simulation.actors(kOtherHost).Stats().publications_lost, 1u);
  EXPECT_EQ(fleet_.simulation.cluster().log(kOtherHost).Count("a queued publication"), 1u);
}

TEST_F(HookPublicationsTest, JobIsLostIfItsMovingWorkerIsStoppedInstead) {
  const Publisher jobs(
      fleet_.simulation.actors(kOtherHost)
          .To(Selector::Under(*Path::Parse("jobs")), Routing::OnePerNextSegment()));
  Start("jobs/workers/1", Lingers());
  Publish(jobs);
  Retire("jobs/workers/1");
  StartGuest([&](ActorContext&) { return jobs.Send(kLine, std::string("0")); });
  internal::SystemCore::Of(fleet_.simulation.actors(kHost))
      .StopActor(*Name::Parse("jobs/workers/1"), 0, StopMode::kAfterQueue,
                 Completion<internal::StopOutcome>([](const auto&) {}));
  fleet_.simulation.RunFor(seconds(70));
  EXPECT_EQ(fleet_.simulation.actors(kOtherHost).Stats().publications_lost, 1u);
}

TEST_F(HookPublicationsTest, StopReportsAFarewellThatDoesNotArrive) {
  StartGuest(nullptr, greet_);
  const absl::Status stopped = StopMember(kOtherHost);
  EXPECT_EQ(stopped.code(), absl::StatusCode::kDataLoss);
  EXPECT_EQ(stopped.message(), "1 published messages were reported as OK, but were not delivered");
}

TEST_F(HookPublicationsTest, WorkThatOutlastsOnStartWaitsForAnAwaySubscriber) {
  const auto later = [this]() -> asio::awaitable<void> {
    (void)co_await Sleep(milliseconds(100));
    (void)co_await Greet();
  };
  const auto spawn = [&](ActorContext& context) -> asio::awaitable<absl::Status> {
    asio::co_spawn(context.executor(), later, asio::detached);
    co_return absl::OkStatus();
  };
  const Line* after_start = nullptr;
  fleet_.simulation.actors(kOtherHost)
      .Start(
          *Name::Parse("app/guest/1"), [&] { return std::make_unique<Hooks>(spawn, nullptr); }, {},
          [&](const auto&) { after_start = &fleet_.PublishBy(room_, "room"); });
  fleet_.simulation.RunFor(seconds(15));
  EXPECT_EQ(reports_.at(0).status().code(), absl::StatusCode::kUnavailable);
  EXPECT_EQ(after_start->status.code(), absl::StatusCode::kUnavailable);
}

}  // namespace
}  // namespace grid::fleet
