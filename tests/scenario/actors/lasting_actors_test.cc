// Actors whose state and work outlast one activation. Nodes 0 to 2 are members, and node 3 is a client.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/publisher.h"
#include "grid/sleep.h"
#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/checked_simulation.h"

namespace grid::lasting_actors {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;

// Responds with the sum. A negative number throws.
constexpr MessageType<int, int> kIncrease{"lasting.increase"};
// Works for that many milliseconds.
constexpr MessageType<int, int> kWork{"lasting.work"};
constexpr int kClient = 3;

class LastingActorsTest : public ::testing::Test {
 protected:
  // Saves only in its stop hook.
  class Sum final : public Actor {
   public:
    Sum(LastingActorsTest& test, const std::string& name)
        : test_(test), name_(name), sum_(test.saved_[name]) {
      On(kIncrease, [this](int by, ActorContext&) {
        if (by < 0) throw std::runtime_error("negative");
        test_.received_[name_].push_back(by);
        return sum_ += by;
      });
      On(kWork, [](int time, ActorContext&) { return Work(milliseconds(time)); });
      BeforeStop([this](ActorContext& context) { return Save(context); });
    }
    void OnStop(const absl::Status& why) override { test_.stopped_[name_] = why; }

   private:
    static asio::awaitable<absl::StatusOr<int>> Work(Duration time) {
      const absl::Status slept = co_await Sleep(time);
      if (!slept.ok()) co_return slept;
      co_return 0;
    }
    asio::awaitable<absl::Status> Save(ActorContext& context) {
      ++test_.hooks_;
      test_.most_hooks_ = std::max(test_.most_hooks_, test_.hooks_);
      const absl::Status slept = co_await Sleep(test_.save_time_);
      --test_.hooks_;
      if (!slept.ok()) co_return slept;
      if (test_.disk_full_) throw std::runtime_error("the disk is full");
      if (test_.hook_calls_.contains(name_)) {
        const Recipients other = context.system().To(test_.hook_calls_[name_]);
        const absl::StatusOr<Answer<int>> answer = co_await other.Call(kIncrease, sum_);
        if (!answer.ok()) co_return answer.status();
      }
      test_.saved_[name_] = sum_;
      co_return absl::OkStatus();
    }

    LastingActorsTest& test_;
    const std::string name_;
    int sum_;
  };

  // The first `hosts` members host `kind_`.
  void StartCluster(int hosts) {
    testing::SimulationOptions options{.nodes = 4, .drift = 0};
    options.members = {0, 1, 2};
    options.clients = {kClient};
    options.node.actor_limits.max_stop_hooks = 4;
    options.node.lease = lease_;
    options.setup = [this](int node, Manager&) { starting_ = node; };
    options.kinds = [this, hosts] { return starting_ < hosts ? Kinds() : KindTable(); };
    simulation_.emplace(options);
    simulation_->Start(kClient);
    simulation_->RunFor(seconds(10));
  }
  KindTable Kinds() const {
    KindTable kinds;
    EXPECT_EQ(kinds.Add(kind_), absl::OkStatus());
    return kinds;
  }
  Kind::Factory Factory() {
    return [this](const StartArguments& start) -> std::unique_ptr<Actor> {
      return std::make_unique<Sum>(*this, start.name.text());
    };
  }
  template <typename Result>
  Result Await(testing::Probe<Result>& probe) {
    if (simulation_->RunUntil([&] { return probe.done(); }, seconds(70))) return probe.value();
    return absl::UnknownError("no outcome");
  }
  // Returns -1 after an error.
  int Increase(int key, int by) {
    testing::Probe<absl::StatusOr<Answer<int>>> probe;
    simulation_->actors(kClient)
        .To(absl::StrCat("t/sum/", key))
        .Call(kIncrease, by, probe.Handler());
    const absl::StatusOr<Answer<int>> answer = Await(probe);
    return answer.ok() ? answer->value : -1;
  }
  void AddBacklog(int key, int messages, int each_ms) {
    CallPolicy policy;
    policy.acknowledge = Acknowledgement::kDelivered;
    const Recipients to = simulation_->actors(kClient).To(absl::StrCat("t/sum/", key), policy);
    for (int i = 0; i < messages; ++i) to.Send(kWork, each_ms, [](const absl::Status&) {});
    simulation_->RunFor(milliseconds(100));
  }
  void CutOffFirstMember(bool cut) {
    for (const int other : {1, 2}) simulation_->SetCut(0, other, cut);
  }
  void StopActor(int key, StopMode mode) {
    internal::SystemCore::Of(simulation_->actors(0))
        .StopActor(*Name::Parse(absl::StrCat("t/sum/", key)), 0, mode,
                   Completion<internal::StopOutcome>([](const auto&) {}));
    simulation_->RunFor(milliseconds(10));
  }
  absl::Status StopMember(int node) {
    testing::Probe<absl::Status> probe;
    simulation_->BeginStop(
        node, [done = probe.Handler()](const absl::Status& status, Duration) { done(status); });
    return Await(probe);
  }
  void StartMember(int node) {
    simulation_->Start(node);
    simulation_->RunFor(seconds(10));
  }

  Kind kind_{
      .path = *Path::Parse("t/sum"), .factory = Factory(), .activation = Activation::OnCall()};
  Duration save_time_ = milliseconds(200);
  bool disk_full_ = false;
  milliseconds lease_ = NodeOptions().lease;
  int starting_ = 0, hooks_ = 0, most_hooks_ = 0;
  // By the actor's name.
  std::map<std::string, std::string> hook_calls_;
  std::map<std::string, int> saved_;
  std::map<std::string, std::vector<int>> received_;
  std::map<std::string, absl::Status> stopped_;
  std::optional<CheckedSimulation> simulation_;
};

TEST_F(LastingActorsTest, RollingRestartKeepsAllStateWithinTheLimitOnHooks) {
  StartCluster(3);
  for (int node = 0; node < 3; ++node) {
    for (int key = 0; key < 30; ++key) EXPECT_EQ(Increase(key, 1), node + 1);
    EXPECT_EQ(StopMember(node), absl::OkStatus());
    StartMember(node);
  }
  for (int key = 0; key < 30; ++key) EXPECT_EQ(Increase(key, 0), 3);
  EXPECT_EQ(most_hooks_, 4);
}

TEST_F(LastingActorsTest, CallWaitsForTheHookOfAnIdleActor) {
  kind_.activation = Activation::OnCall(seconds(1));
  save_time_ = seconds(5);
  StartCluster(3);
  EXPECT_EQ(Increase(0, 7), 7);
  ASSERT_TRUE(simulation_->RunUntil([&] { return hooks_ == 1; }, seconds(2)));
  EXPECT_EQ(Increase(0, 1), 8);
}

TEST_F(LastingActorsTest, HookOnTheLastHostCanActivateAnotherActor) {
  hook_calls_["t/sum/0"] = "t/sum/1";
  StartCluster(1);
  Increase(0, 7);
  EXPECT_EQ(StopMember(0), absl::OkStatus());
  EXPECT_EQ(saved_["t/sum/1"], 7);
}

TEST_F(LastingActorsTest, HooksThatCallEachOtherEndAtTheTimeLimit) {
  hook_calls_["t/sum/0"] = "t/sum/1";
  hook_calls_["t/sum/1"] = "t/sum/0";
  StartCluster(1);
  for (const int key : {0, 1}) Increase(key, 1);
  for (const int key : {0, 1}) StopActor(key, StopMode::kAfterQueue);
  ASSERT_TRUE(simulation_->RunUntil([&] { return stopped_.size() == 2; }, seconds(11)));
  EXPECT_THAT(stopped_["t/sum/0"].ToString(), HasSubstr("stop_timeout is 10000 ms"));
}

TEST_F(LastingActorsTest, StopReportsAFailedHook) {
  disk_full_ = true;
  StartCluster(1);
  Increase(0, 1);
  EXPECT_THAT(StopMember(0).ToString(), HasSubstr("DATA_LOSS: 1 stop hooks failed"));
  EXPECT_THAT(stopped_["t/sum/0"].ToString(), HasSubstr("the disk is full"));
}

TEST_F(LastingActorsTest, KillEndsRunningAndWaitingHooksAndReleasesTheirPermits) {
  save_time_ = seconds(5);
  StartCluster(1);
  for (int key = 0; key < 10; ++key) Increase(key, 1);
  for (int key = 0; key < 5; ++key) StopActor(key, StopMode::kAfterQueue);
  for (int key = 5; key >= 0; --key) {
    StopActor(key, StopMode::kKill);
    EXPECT_TRUE(stopped_.contains(absl::StrCat("t/sum/", key))) << key;
  }
  EXPECT_EQ(simulation_->actors(0).Stats().stop_hooks_failed, 6u);
  for (int key = 6; key < 10; ++key) StopActor(key, StopMode::kAfterCurrent);
  EXPECT_EQ(hooks_, 4);
  EXPECT_EQ(StopMember(0), absl::OkStatus());
}

TEST_F(LastingActorsTest, ExceptionAndLostLeaseSkipTheHook) {
  kind_.options.on_exception = OnException::kStop;
  StartCluster(1);
  Increase(0, -1);
  Increase(1, 1);
  for (const int other : {1, 2}) simulation_->SetCut(0, other, true);
  simulation_->RunFor(seconds(20));
  EXPECT_TRUE(absl::IsInternal(stopped_["t/sum/0"]));
  EXPECT_TRUE(absl::IsAborted(stopped_["t/sum/1"]));
  EXPECT_EQ(most_hooks_, 0);
}

TEST_F(LastingActorsTest, ActorServesWhileItWaitsForAPermit) {
  save_time_ = seconds(5);
  StartCluster(1);
  for (int key = 0; key < 10; ++key) Increase(key, 1);
  simulation_->BeginStop(0, [](const absl::Status&, Duration) {});
  ASSERT_TRUE(simulation_->RunUntil([&] { return hooks_ == 4; }, seconds(2)));
  EXPECT_EQ(Increase(9, 1), 2);
  EXPECT_TRUE(stopped_.empty());
  ASSERT_TRUE(simulation_->RunUntil([&] { return !simulation_->exists(0); }, seconds(20)));
  EXPECT_EQ(saved_["t/sum/9"], 2);
}

TEST_F(LastingActorsTest, CallWaitsWhileTheDirectoryIsSlowToReleaseTheName) {
  StartCluster(3);
  for (int key = 0; key < 10; ++key) Increase(key, 1);
  const int leader = *simulation_->Leaders().begin(), host = (leader + 1) % 3;
  const Name name = simulation_->actors(host).Residents().at(0).name;
  simulation_->SetCut(host, leader, true);
  internal::SystemCore::Of(simulation_->actors(host))
      .RetireActor(name, 0, Completion<absl::Status>([](const absl::Status&) {}));
  ASSERT_TRUE(simulation_->RunUntil([&] { return !stopped_.empty(); }, seconds(1)));
  testing::Probe<absl::Status> call;
  simulation_->actors(kClient).To(name.text()).Send(kIncrease, 1, call.Handler());
  simulation_->RunFor(seconds(2));
  simulation_->SetCut(host, leader, false);
  EXPECT_EQ(Await(call), absl::OkStatus());
}

TEST_F(LastingActorsTest, IdleActorStaysIfItIsUsedWhileItWaitsForAPermit) {
  kind_.activation = Activation::OnCall(seconds(8));
  save_time_ = seconds(5);
  StartCluster(1);
  for (int key = 0; key < 5; ++key) Increase(key, 1);
  simulation_->RunFor(seconds(9));
  EXPECT_EQ(Increase(4, 1), 2);
  simulation_->RunFor(seconds(6));
  EXPECT_EQ(stopped_.size(), 4u);
  EXPECT_EQ(hooks_, 0);
  EXPECT_TRUE(simulation_->RunUntil([&] { return saved_["t/sum/4"] == 2; }, seconds(8)));
}

TEST_F(LastingActorsTest, HooksThatHoldAllPermitsCanCallAnActorThatNeedsOne) {
  StartCluster(1);
  for (int key = 0; key <= 4; ++key) Increase(key, 1);
  for (int key = 0; key < 4; ++key) hook_calls_[absl::StrCat("t/sum/", key)] = "t/sum/4";
  for (int key = 0; key <= 4; ++key) StopActor(key, StopMode::kAfterQueue);
  ASSERT_TRUE(simulation_->RunUntil([&] { return stopped_.size() == 5; }, seconds(5)));
  EXPECT_EQ(Increase(4, 0), 5);
}

TEST_F(LastingActorsTest, BacklogsHoldNoPermitsAndAreCutForTheHook) {
  StartCluster(1);
  for (int key = 0; key < 30; ++key) Increase(key, 7);
  save_time_ = seconds(1);
  for (const int key : {0, 1, 10, 11}) AddBacklog(key, 80, 500);
  EXPECT_THAT(StopMember(0).ToString(), HasSubstr("acknowledged messages were not handled"));
  for (const auto& [name, sum] : saved_) EXPECT_EQ(sum, 7) << name;
  EXPECT_EQ(most_hooks_, 4);
}

TEST_F(LastingActorsTest, BacklogThatFitsIsNotCut) {
  StartCluster(1);
  Increase(0, 7);
  AddBacklog(0, 52, 500);
  EXPECT_EQ(StopMember(0), absl::OkStatus());
}

TEST_F(LastingActorsTest, HooksRunWhileTheProgramWaitsForASlowCallee) {
  save_time_ = seconds(5);
  StartCluster(1);
  for (const int node : {0, 1}) {
    const std::string name = absl::StrCat("t/manual/", node);
    const ActorFactory manual = [this, name] { return std::make_unique<Sum>(*this, name); };
    simulation_->actors(node).Start(*Name::Parse(name), manual, {},
                                    [](const absl::StatusOr<ActorHandle>&) {});
  }
  for (int key = 0; key < 8; ++key) Increase(key, 1);
  testing::Probe<absl::Status> call;
  simulation_->actors(0).To("t/manual/1").Send(kWork, 28'000, call.Handler());
  EXPECT_EQ(StopMember(0), absl::OkStatus());
  EXPECT_EQ(Await(call), absl::OkStatus());
}

TEST_F(LastingActorsTest, FencedHookRunsAfterALostLeaseUnlessAHandlerWasInterrupted) {
  kind_.options.fenced_stop_hook = true;
  StartCluster(1);
  for (const int key : {0, 1}) Increase(key, 7);
  AddBacklog(1, 1, 50'000);
  CutOffFirstMember(true);
  simulation_->RunFor(seconds(20));
  EXPECT_EQ(saved_["t/sum/0"], 7);
  EXPECT_EQ(saved_["t/sum/1"], 0);
  for (const char* name : {"t/sum/0", "t/sum/1"}) EXPECT_TRUE(absl::IsAborted(stopped_[name]));
}

TEST_F(LastingActorsTest, NameStartsAgainOnlyAfterItsFencedHook_WhichAKillStillEnds) {
  kind_.options.fenced_stop_hook = true;
  kind_.options.stop_timeout = seconds(60);
  save_time_ = seconds(30);
  StartCluster(1);
  for (const int key : {0, 1}) Increase(key, 7);
  CutOffFirstMember(true);
  ASSERT_TRUE(simulation_->RunUntil([&] { return hooks_ == 2; }, seconds(20)));
  StopActor(1, StopMode::kKill);
  EXPECT_EQ(hooks_, 1);
  CutOffFirstMember(false);
  EXPECT_EQ(Increase(0, 1), 8);
}

TEST_F(LastingActorsTest, GreaterVersionReplacesOnlyTheKindsOwnActorsAtItsRate) {
  StartCluster(1);
  for (int key = 0; key < 6; ++key) Increase(key, 1);
  const ActorFactory manual = [this] { return std::make_unique<Sum>(*this, "t/sum/manual"); };
  simulation_->actors(0).Start(*Name::Parse("t/sum/manual"), manual, {},
                               [](const absl::StatusOr<ActorHandle>&) {});
  EXPECT_TRUE(absl::IsAlreadyExists(simulation_->parts(0).AddKinds(Kinds())));
  kind_.replace_rate = 2;
  for (const uint64_t version : {2u, 1u}) {
    kind_.version = version;
    ASSERT_EQ(simulation_->parts(0).AddKinds(Kinds()), absl::OkStatus());
  }
  simulation_->RunFor(milliseconds(1'500));
  EXPECT_EQ(stopped_.size(), 4u);
  simulation_->RunFor(seconds(5));
  EXPECT_EQ(stopped_.size(), 6u);
  for (int key = 0; key < 6; ++key) EXPECT_EQ(Increase(key, 1), 2);
  simulation_->RunFor(seconds(5));
  EXPECT_EQ(simulation_->actors(0).Residents().size(), 7u);
  EXPECT_EQ(simulation_->parts(0).kinds().kinds()->Find(kind_.path)->version, 2u);
}

TEST_F(LastingActorsTest, ReplacedKindIsDestroyedAfterItsLastActor) {
  StartCluster(1);
  auto model = std::make_shared<int>();
  const std::weak_ptr<int> former = model;
  kind_.version = 1;
  kind_.factory = [make = Factory(), model = std::move(model)](const StartArguments& start) {
    return make(start);
  };
  ASSERT_EQ(simulation_->parts(0).AddKinds(Kinds()), absl::OkStatus());
  Increase(0, 1);
  kind_.version = 2;
  kind_.factory = Factory();
  ASSERT_EQ(simulation_->parts(0).AddKinds(Kinds()), absl::OkStatus());
  EXPECT_FALSE(former.expired());
  simulation_->RunFor(seconds(5));
  EXPECT_TRUE(former.expired());
}

TEST_F(LastingActorsTest, ReplacedSubscriberStartsAgainAndOtherActorsStayStopped) {
  StartCluster(1);
  Increase(0, 1);
  Publisher publisher(
      simulation_->actors(kClient).To(Selector::Under(*Path::Parse("t/sum")), Routing::All()));
  testing::Probe<absl::Status> published;
  publisher.Send(kIncrease, 2, published.Handler());
  ASSERT_EQ(Await(published), absl::OkStatus());
  Increase(1, 1);
  kind_.version = 1;
  ASSERT_EQ(simulation_->parts(0).AddKinds(Kinds()), absl::OkStatus());
  simulation_->RunFor(seconds(5));
  EXPECT_EQ(stopped_.size(), 2u);
  ASSERT_EQ(simulation_->actors(0).Residents().size(), 1u);
  EXPECT_EQ(simulation_->actors(0).Residents()[0].name.text(), "t/sum/0");
}

// The subscriber t/sum/0 is replaced by a version whose starts fail while `broken_` is set.
class FailedReloadTest : public LastingActorsTest {
 protected:
  void SetUp() override {
    StartCluster(1);
    Increase(0, 1);
    Publisher publisher(
        simulation_->actors(kClient).To(Selector::Under(*Path::Parse("t/sum")), Routing::All()));
    testing::Probe<absl::Status> published;
    publisher.Send(kIncrease, 2, published.Handler());
    ASSERT_EQ(Await(published), absl::OkStatus());
    kind_.factory = [this, make = Factory()](const StartArguments& start) {
      ++starts_;
      if (broken_) throw std::runtime_error("a slip");
      return make(start);
    };
    Reload();
    ASSERT_GT(starts_, 0);
  }
  void Reload() {
    ++kind_.version;
    ASSERT_EQ(simulation_->parts(0).AddKinds(Kinds()), absl::OkStatus());
    simulation_->RunFor(seconds(5));
  }
  bool Runs() { return !simulation_->actors(0).Residents().empty(); }

  bool broken_ = true;
  int starts_ = 0;
};

TEST_F(FailedReloadTest, SubscriberReturnsOnceItsStartSucceeds) {
  broken_ = false;
  simulation_->RunFor(seconds(10));
  EXPECT_TRUE(Runs());
}

TEST_F(FailedReloadTest, BrokenVersionIsTriedRarely_AndTheNextReloadStartsTheSubscriber) {
  EXPECT_EQ(Increase(0, 1), -1);
  simulation_->RunFor(seconds(600));
  EXPECT_LT(starts_, 40);
  EXPECT_EQ(simulation_->cluster().log(0).Count("publications now skip it"), 1u);
  broken_ = false;
  Reload();
  EXPECT_TRUE(Runs());
}

TEST_F(FailedReloadTest, SubscriberThatHasRunAndWasStoppedStaysDown) {
  broken_ = false;
  Increase(0, 1);
  StopActor(0, StopMode::kAfterQueue);
  simulation_->RunFor(seconds(600));
  Reload();
  EXPECT_FALSE(Runs());
}

TEST_F(LastingActorsTest, StopFailsIfItsHookIsCutShort) {
  StartCluster(1);
  const auto stop = [this](StopMode mode, milliseconds limit) {
    Increase(0, 1);
    testing::Probe<absl::StatusOr<StopResult>> probe;
    simulation_->parts(kClient).starter().Stop({.name = *Name::Parse("t/sum/0"),
                                                .member = simulation_->parts(0).members().self(),
                                                .mode = mode,
                                                .limit = limit},
                                               probe.Handler());
    return Await(probe).status().ToString();
  };
  EXPECT_EQ(stop(StopMode::kAfterQueue, seconds(30)), "OK");
  save_time_ = seconds(11);
  EXPECT_THAT(stop(StopMode::kAfterQueue, seconds(30)),
              ::testing::ContainsRegex("^DATA_LOSS.*t/sum/0.*stop_timeout is 10000 ms"));
  EXPECT_THAT(stop(StopMode::kAfterQueue, seconds(3)),
              ::testing::ContainsRegex("^DATA_LOSS.*t/sum/0.*limit of the stop is 3000 ms"));
  EXPECT_EQ(stop(StopMode::kKill, seconds(30)), "OK");
  EXPECT_EQ(saved_["t/sum/0"], 1);
}

TEST_F(LastingActorsTest, NewVersionChangesTheCountButNotTheSupervisor) {
  kind_.activation = Activation::Count(1);
  StartCluster(1);
  ASSERT_EQ(simulation_->parts(0).KeepRunning(), absl::OkStatus());
  EXPECT_EQ(Increase(0, 1), 1);
  kind_.version = 1;
  kind_.activation = Activation::OnCall();
  EXPECT_THAT(simulation_->parts(0).AddKinds(Kinds()).ToString(), HasSubstr("needs a restart"));
  kind_.activation = Activation::Count(2);
  ASSERT_EQ(simulation_->parts(0).AddKinds(Kinds()), absl::OkStatus());
  simulation_->RunFor(seconds(30));
  EXPECT_EQ(saved_["t/sum/0"], 1);
  EXPECT_EQ(simulation_->actors(0).Residents().size(), 2u);
}

class DeclaredSubscriptionTest : public LastingActorsTest {
 protected:
  void Subscribe(int hosts, const PublisherOptions& options = {}) {
    kind_.subscriptions = {{"t/news", "t/sum/0"}};
    StartCluster(hosts);
    publisher_.emplace(Under("t/news"), options);
  }
  Recipients Under(const char* path) {
    return simulation_->actors(kClient).To(Selector::Under(*Path::Parse(path)), Routing::All());
  }
  absl::Status Publish(int number) {
    testing::Probe<absl::Status> probe;
    publisher_->Send(kIncrease, number, probe.Handler());
    return Await(probe);
  }
  const std::vector<int>& received() { return received_["t/sum/0"]; }

  std::optional<Publisher> publisher_;
};

TEST_F(DeclaredSubscriptionTest, EachPublicationArrivesOnceAndInOrderWhileMembersRestart) {
  Subscribe(3);
  std::vector<int> sent;
  for (int node = 0; node < 3; ++node) {
    for (int i = 0; i < 50; ++i) {
      if (i == 10) simulation_->BeginStop(node, [](const absl::Status&, Duration) {});
      sent.push_back(50 * node + i);
      publisher_->Send(kIncrease, sent.back(),
                       [](const absl::Status& status) { EXPECT_EQ(status, absl::OkStatus()); });
      simulation_->RunFor(milliseconds(20));
    }
    ASSERT_TRUE(simulation_->RunUntil([&] { return !simulation_->exists(node); }, seconds(32)));
    StartMember(node);
  }
  EXPECT_EQ(received(), sent);
}

TEST_F(DeclaredSubscriptionTest, SubscriberOfACrashedMemberStartsElsewhere) {
  Subscribe(3);
  for (const int number : {1, 2}) EXPECT_EQ(Publish(number), absl::OkStatus());
  for (int node = 0; node < 3; ++node) {
    if (!simulation_->actors(node).Residents().empty()) simulation_->Crash(node);
  }
  simulation_->RunFor(seconds(6));
  Publish(3).IgnoreError();  // it may complete while the message is still queued
  simulation_->RunFor(seconds(40));
  EXPECT_EQ(received(), (std::vector<int>{1, 2, 3}));
}

TEST_F(DeclaredSubscriptionTest, PublicationWaitsForAHostThatHasOnlyLostItsLease) {
  lease_ = seconds(3);
  Subscribe(3);
  // Restart the members in turn, until the subscriber's host does not lead the directory.
  int host = 0;
  for (int node = 0; node < 9; ++node) {
    ASSERT_EQ(Publish(1), absl::OkStatus());
    for (host = 0; simulation_->actors(host).Residents().empty();) ++host;
    if (simulation_->Leaders().at(0) != host) break;
    simulation_->Stop(node % 3);
    simulation_->Start(node % 3);
    simulation_->RunFor(seconds(10));
  }
  simulation_->SetSuspended(host, true);
  testing::Probe<absl::Status> probe;
  publisher_->Send(kIncrease, 2, probe.Handler());
  simulation_->RunFor(milliseconds(3'500));
  simulation_->SetSuspended(host, false);
  EXPECT_EQ(Await(probe), absl::OkStatus());
}

TEST_F(DeclaredSubscriptionTest, BoundedQueueWaitsForTheOnlyHost) {
  Subscribe(1, {.max_behind = 2});
  for (const int number : {1, 2}) EXPECT_EQ(Publish(number), absl::OkStatus());
  EXPECT_EQ(StopMember(0), absl::OkStatus());
  simulation_->RunFor(seconds(5));
  for (int number = 3; number <= 7; ++number)
    EXPECT_EQ(DeliveryOf(Publish(number)),
              number <= 5 ? Delivery::kMaybeExecuted : Delivery::kNotSent);
  StartMember(0);
  EXPECT_EQ(received(), (std::vector<int>{1, 2, 3, 4, 5}));
  EXPECT_EQ(publisher_->Stats().missed, 2u);
}

TEST_F(DeclaredSubscriptionTest, RefusedStartIsReportedAndRepublishStartsTheSubscriber) {
  const auto verdict = std::make_shared<absl::Status>(absl::PermissionDeniedError("no client"));
  kind_.admit = [verdict](const StartArguments& start) {
    return start.caller.is_client ? *verdict : absl::OkStatus();
  };
  Subscribe(3);
  testing::Probe<absl::StatusOr<PublishReport>> first, second;
  publisher_->Publish(kIncrease, 1, first.Handler());
  const PublishReport report = Await(first).value();
  EXPECT_TRUE(absl::IsPermissionDenied(report.status())) << report.status();
  *verdict = absl::OkStatus();
  publisher_->Republish(kIncrease, 1, report, second.Handler());
  EXPECT_EQ(Await(second).value().reached.size(), 1u);
  EXPECT_EQ(received(), std::vector<int>{1});
}

TEST_F(DeclaredSubscriptionTest, CancellationEndsARepublishThatWaitsForAHost) {
  kind_.admit = [](const StartArguments& start) {
    return start.caller.is_client ? absl::PermissionDeniedError("no client") : absl::OkStatus();
  };
  Subscribe(1);
  testing::Probe<absl::StatusOr<PublishReport>> first, second;
  publisher_->Publish(kIncrease, 1, first.Handler());
  const PublishReport report = Await(first).value();
  ASSERT_EQ(report.failed.size(), 1u);
  EXPECT_EQ(StopMember(0), absl::OkStatus());

  asio::cancellation_signal signal;
  publisher_->Republish(kIncrease, 1, report,
                        asio::bind_cancellation_slot(signal.slot(), second.Handler()));
  simulation_->RunFor(seconds(1));
  signal.emit(asio::cancellation_type::terminal);
  const PublishReport cancelled = Await(second).value();
  ASSERT_EQ(cancelled.failed.size(), 1u);
  EXPECT_TRUE(absl::IsCancelled(cancelled.failed[0].status)) << cancelled.failed[0].status;
}

TEST_F(DeclaredSubscriptionTest, OtherSendersAndPathsAboveTheActorIgnoreTheMarkers) {
  Subscribe(3);
  Increase(0, 1);
  testing::Probe<absl::Status> sent;
  Under("t").Send(kIncrease, 2, sent.Handler());
  EXPECT_EQ(Await(sent), absl::OkStatus());
  publisher_.emplace(Under("t"));
  EXPECT_EQ(Publish(3), absl::OkStatus());
  EXPECT_EQ(received(), (std::vector<int>{1, 2, 3}));
}

TEST_F(DeclaredSubscriptionTest, InvalidSubscriptionsAreRefused) {
  const std::vector<Kind::Subscription> invalid = {
      {"t news", "t/sum/0"}, {"t/news", "t/other/0"}, {"t", "t/sum/0"}};
  for (const Kind::Subscription& subscription : invalid) {
    kind_.subscriptions.assign(1, subscription);
    EXPECT_THAT(kind_.Check().ToString(), HasSubstr("subscriptions: " + subscription.actor));
  }
  kind_.subscriptions.assign(1'001, Kind::Subscription{"t/news", "t/sum/0"});
  EXPECT_THAT(kind_.Check().ToString(), HasSubstr("at most 1000"));
}

TEST_F(DeclaredSubscriptionTest, NewVersionEndsAndBeginsSubscriptions) {
  Subscribe(1);
  EXPECT_EQ(Publish(1), absl::OkStatus());
  kind_.version = 1;
  kind_.subscriptions = {{"t/news", "t/sum/1"}};
  ASSERT_EQ(simulation_->parts(0).AddKinds(Kinds()), absl::OkStatus());
  simulation_->RunFor(seconds(1));
  EXPECT_EQ(Publish(2), absl::OkStatus());
  simulation_->RunFor(seconds(70));
  EXPECT_EQ(received(), std::vector<int>{1});
  EXPECT_EQ(received_["t/sum/1"], std::vector<int>{2});
}

}  // namespace
}  // namespace grid::lasting_actors
