// What a member reports of actors that hang, and of members that are absent or refuse it. Node 0
// has the actors.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/detached.hpp>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "grid/actor/coroutine_actor.h"
#include "grid/node/node_parts.h"
#include "grid/node/options/directory_choice.h"
#include "grid/node/reports/member_report.h"
#include "grid/sleep.h"
#include "grid/testing/capture_log.h"
#include "grid/testing/cluster.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/checked_simulation.h"

namespace grid::hung_actors {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Key;
using Errors = std::map<std::string, uint64_t>;

// The first fails after that many seconds. The second keeps its reply. The third sets a timer that hangs.
constexpr MessageType<int, int> kFlush{"volume.flush"}, kCommit{"volume.commit"},
    kScrub{"volume.scrub"};

asio::awaitable<absl::StatusOr<int>> UseDisk(int time) {
  (co_await Sleep(seconds(time))).IgnoreError();
  co_return absl::DataLossError("disk");
}

asio::awaitable<absl::Status> RespondAndUseDisk(Mailbox& mailbox, ActorContext&) {
  absl::StatusOr<Letter> letter = co_await mailbox.Receive();
  if (letter.ok()) letter->Answer(kFlush, 1);
  co_return co_await Sleep(seconds(30));
}

struct Volume final : Actor {
  Volume() {
    On(kFlush, [](int time, ActorContext&) { return UseDisk(time); });
    On(kCommit, [this](int, Reply<int> reply, ActorContext&) { kept.push_back(std::move(reply)); });
    On(kScrub, [](int time, ActorContext& context) {
      EXPECT_TRUE(context.Once(seconds(1), [time](ActorContext&) { return UseDisk(time); }).ok());
      return 0;
    });
  }
  std::vector<Reply<int>> kept;
};

// The parameter is the node that calls.
class HungActorsTest : public ::testing::TestWithParam<int> {
 protected:
  void SetUp() override {
    simulation_.RunFor(seconds(10));
    Start("t/volume/1");
  }
  void TearDown() override {
    simulation_.RunFor(seconds(40));
    EXPECT_EQ(Stats().stuck, 0u);
  }

  static ActorFactory Volumes() {
    return [] { return std::make_unique<Volume>(); };
  }
  void Start(const char* name, int concurrency = 1, ActorFactory factory = Volumes()) {
    ActorOptions options;
    options.concurrency = concurrency;
    simulation_.actors(0).Start(
        *Name::Parse(name), std::move(factory), options,
        [](const absl::StatusOr<ActorHandle>& started) { EXPECT_TRUE(started.ok()); });
    simulation_.RunFor(seconds(1));
  }
  Recipients To(const char* name) { return simulation_.actors(GetParam()).To(name, policy_); }
  ActorStats Stats() { return simulation_.actors(0).Stats(); }
  Errors ErrorsAfter(Duration time) {
    simulation_.RunFor(time);
    Errors errors;
    for (const HandlerStats& of : Stats().handlers) {
      for (const auto& [code, count] : of.errors) errors[of.message_type + " " + code] += count;
    }
    return errors;
  }

  CallPolicy policy_{.deadline = seconds(2)};
  CheckedSimulation simulation_{testing::SimulationOptions{.nodes = 2, .drift = 0}};
};

TEST_P(HungActorsTest, DeferredRunningAndQueuedCallsCountOnce_AtTheirDeadline) {
  To("t/volume/1").Call(kCommit, 0, asio::detached);
  for (int i = 0; i < 3; ++i) To("t/volume/1").Call(kFlush, 30, asio::detached);
  EXPECT_THAT(ErrorsAfter(seconds(1)), IsEmpty());
  const Errors expected = {{"volume.commit DEADLINE_EXCEEDED", 1},
                           {"volume.flush DEADLINE_EXCEEDED", 3}};
  EXPECT_EQ(ErrorsAfter(seconds(2)), expected);
  EXPECT_EQ(Stats().handlers.at(1).running, 1u);
  EXPECT_EQ(ErrorsAfter(seconds(40)), expected);
}

TEST_P(HungActorsTest, DeduplicatedCallsCountOnce) {
  policy_.deduplicate = seconds(60);
  for (int i = 0; i < 2; ++i) To("t/volume/1").Call(kFlush, 30, asio::detached);
  const Errors expected = {{"volume.flush DEADLINE_EXCEEDED", 2}};
  EXPECT_EQ(ErrorsAfter(seconds(3)), expected);
  EXPECT_EQ(ErrorsAfter(seconds(40)), expected);
}

TEST_P(HungActorsTest, AGatherCountsOnceForEachTargetThatIsLate) {
  Start("t/volume/2");
  Start("t/volume/3", 1, CoroutineActor(RespondAndUseDisk));
  simulation_.actors(GetParam())
      .To(Selector::Under(*Path::Parse("t/volume")), Routing::All(), policy_)
      .GatherAll(kFlush, 30, asio::detached);
  const Errors expected = {{"volume.flush DEADLINE_EXCEEDED", 2}};
  EXPECT_EQ(ErrorsAfter(seconds(3)), expected);
  EXPECT_EQ(ErrorsAfter(seconds(40)), expected);
}

TEST_P(HungActorsTest, AnErrorInTimeAndAnEarlyCancellationAreNoTimeouts) {
  asio::cancellation_signal signal;
  To("t/volume/1").Call(kCommit, 0, asio::bind_cancellation_slot(signal.slot(), asio::detached));
  To("t/volume/1").Call(kFlush, 1, asio::detached);
  simulation_.RunFor(seconds(1));
  signal.emit(asio::cancellation_type::terminal);
  EXPECT_EQ(ErrorsAfter(seconds(10)), (Errors{{"volume.flush DATA_LOSS", 1}}));
}

TEST_P(HungActorsTest, AnActorIsStuckFiveSecondsAfterTheDeadline_EvenIfItsOtherCallsEnd) {
  Start("t/volume/2", /*concurrency=*/3);
  To("t/volume/1").Call(kFlush, 30, asio::detached);
  for (const int time : {1, 30, 1, 1}) To("t/volume/2").Call(kFlush, time, asio::detached);
  simulation_.RunFor(seconds(6));
  EXPECT_EQ(Stats().stuck, 0u);
  simulation_.RunFor(seconds(2));
  EXPECT_EQ(Stats().stuck, 2u);
  Manager& manager = simulation_.cluster().manager(0);
  EXPECT_THAT(internal::ReportOf(manager, &simulation_.actors(0)).stuck_actors,
              ElementsAre(Key("t/volume/1"), Key("t/volume/2")));
  EXPECT_TRUE(manager.Stuck().empty());
}

TEST_P(HungActorsTest, KeptRepliesTimersMailboxLoopsAndAcknowledgedSendsAreNotStuck) {
  Start("t/volume/2");
  Start("t/volume/3", 1, CoroutineActor(RespondAndUseDisk));
  To("t/volume/1").Call(kCommit, 0, asio::detached);
  To("t/volume/1").Call(kScrub, 30, asio::detached);
  To("t/volume/3").Call(kFlush, 30, asio::detached);
  policy_.acknowledge = Acknowledgement::kDelivered;
  To("t/volume/2").Send(kFlush, 30, asio::detached);
  EXPECT_EQ(ErrorsAfter(seconds(25)), (Errors{{"volume.commit DEADLINE_EXCEEDED", 1}}));
  EXPECT_EQ(Stats().handlers.at(1).running, 2u);
  EXPECT_EQ(Stats().timers_run, 1u);
  EXPECT_EQ(Stats().stuck, 0u);
}

INSTANTIATE_TEST_SUITE_P(LocalAndRemote, HungActorsTest, ::testing::Values(0, 1));

TEST(StuckActorLogTest, HasOneLineEachTimeThatAnActorGetsStuck_AlsoAmongManyActors) {
  std::function<void(Manager&)> setup;
  testing::Cluster cluster(
      testing::ClusterOptions{.nodes = 1, .setup = [&](int, Manager& manager) { setup(manager); }});
  const auto log = std::make_shared<testing::CaptureLog>(cluster.shared_clock());
  std::unique_ptr<internal::NodeParts> parts;
  setup = [&](Manager& manager) {
    NodeOptions options{.actor_threads = 0};
    options.manager.clock = cluster.shared_clock();
    options.manager.log = log;
    options.manager.seed = 1;
    parts = internal::NodeParts::Make(manager, cluster.io(), options,
                                      *internal::ChooseDirectory(options), KindTable())
                .value();
  };
  ASSERT_TRUE(cluster.Start(0).ok());
  cluster.RunFor(seconds(30));
  const ActorFactory factory = [] { return std::make_unique<Volume>(); };
  for (int i = 1000; i <= 2100; ++i) {
    parts->actors().Start(
        *Name::Parse("t/volume/" + std::to_string(i)), factory, ActorOptions(),
        [](const absl::StatusOr<ActorHandle>& started) { EXPECT_TRUE(started.ok()); });
    if (i % 100 == 0) cluster.RunFor(seconds(1));
  }
  const CallPolicy policy{.deadline = seconds(2)};
  for (size_t round = 0; round < 2; ++round) {
    for (const char* name : {"t/volume/1000", "t/volume/2100"}) {
      parts->actors().To(name, policy).Call(kFlush, 30, asio::detached);
    }
    cluster.RunFor(seconds(6));
    EXPECT_EQ(log->Count("stuck"), 2 * round);
    cluster.RunFor(seconds(30));
    EXPECT_EQ(log->Count("actor t/volume/1000: stuck in a call"), round + 1);
    EXPECT_EQ(log->Count("actor t/volume/2100: stuck in a call"), round + 1);
  }
  parts.reset();
  cluster.Drain();
}

TEST(AbsentMembersTest, AConfiguredMemberIsAbsentUntilItIsRemoved_AndOneThatJoinedNeverIs) {
  testing::SimulationOptions options{.nodes = 4, .drift = 0};
  options.members = {0, 1, 2};
  options.node.allow_join = {"node*:9000"};
  CheckedSimulation simulation(options);
  simulation.SetJoin(3, 0);
  simulation.Start(3);
  simulation.RunFor(seconds(20));
  ASSERT_EQ(simulation.members(0).View()->members.size(), 4u);
  EXPECT_THAT(simulation.parts(0).ReportDirectory().absent, IsEmpty());
  simulation.Crash(2);
  simulation.Crash(3);
  simulation.RunFor(seconds(120));
  EXPECT_THAT(simulation.parts(0).ReportDirectory().absent,
              ElementsAre(simulation.cluster().name(2)));
  for (const int node : {0, 1}) simulation.SetMembers(node, {0, 1});
  simulation.RunFor(seconds(1));
  EXPECT_THAT(simulation.parts(0).ReportDirectory().absent, IsEmpty());
}

TEST(ReportedLinksTest, APeerThatRefusesIsFlagged_AndOneThatIsDownIsNot) {
  CheckedCluster cluster({.names = testing::NamesForDialDirection(true),
                          .adjust = [](int node, ManagerOptions& options) {
                            options.cluster = node == 0 ? "ours" : "theirs";
                          }});
  const auto link_after_dials = [&] {
    cluster.RunFor(seconds(30));
    return internal::ReportOf(cluster.manager(0), nullptr).links.at(0);
  };
  ASSERT_TRUE(cluster.Start(0).ok() && cluster.Start(1).ok());
  EXPECT_EQ(link_after_dials().refused, true);
  cluster.Stop(1);
  EXPECT_EQ(link_after_dials().refused, false);
}

}  // namespace
}  // namespace grid::hung_actors
