// Actors that stop their children in their hooks, and supervised actors that keep ending.
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/kind_factory.h"
#include "grid/actor/kind_starter.h"
#include "grid/sleep.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/checked_simulation.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class ActorTreesTest : public ::testing::Test {
 protected:
  // Its hook stops its children one after the other, and then saves. Its key has one "-" for each
  // ancestor.
  class Parent final : public Actor {
   public:
    explicit Parent(ActorTreesTest& test) : test_(test) {
      BeforeStop([this](ActorContext&) { return Save(); });
    }
    asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
      const std::string name = context.name().text();
      if (std::count(name.begin(), name.end(), '-') == test_.depth_) co_return absl::OkStatus();
      node_ = context.system().self() == test_.cluster_->actors(0).self() ? 0 : 1;
      for (int i = 0; i < test_.children_; ++i) {
        children_.push_back(
            test_.Launch(absl::StrCat(name, "-", i), test_.remote_ ? 1 - node_ : node_));
      }
      co_return absl::OkStatus();
    }

   private:
    asio::awaitable<absl::Status> Save() {
      ++test_.begun_;
      absl::Status status;
      for (const StopRequest& child : children_) {
        const auto stopped = co_await test_.cluster_->parts(node_).starter().Stop(child);
        status.Update(stopped.status());
      }
      const absl::Status slept = co_await Sleep(test_.save_time_);
      status.Update(slept);
      if (status.ok()) ++test_.saved_;
      co_return status;
    }

    ActorTreesTest& test_;
    int node_ = 0;
    std::vector<StopRequest> children_;
  };

  StopRequest Launch(const std::string& text, int node) {
    const Name name = *Name::Parse(text);
    const ActorFactory factory = [this] { return std::make_unique<Parent>(*this); };
    cluster_->actors(node).Start(name, factory, {},
                                 [this](const absl::StatusOr<ActorHandle>& handle) {
                                   ASSERT_TRUE(handle.ok()) << handle.status();
                                   if (handle->target().name.text().find('-') == std::string::npos)
                                     roots_.push_back(*handle);
                                 });
    return {.name = name, .member = cluster_->actors(node).self(), .limit = milliseconds(0)};
  }
  void Plant(int roots, size_t limit) {
    testing::SimulationOptions options{.nodes = 2, .drift = 0};
    options.node.actor_limits.max_stop_hooks = limit;
    cluster_.emplace(options);
    cluster_->RunFor(seconds(10));
    for (int i = 0; i < roots; ++i) Launch(absl::StrCat("r/tree/", i), remote_ ? i % 2 : 0);
    cluster_->RunFor(seconds(1));
  }
  void StopRoots() {
    for (const ActorHandle& root : roots_)
      root.Stop(StopMode::kAfterQueue, [](const absl::Status&) {});
  }
  void ExpectSaved(int count) {
    cluster_->RunUntil([&] { return saved_ == count; }, seconds(30));
    EXPECT_EQ(saved_, count);
  }

  int depth_ = 0, children_ = 1;
  bool remote_ = false;
  Duration save_time_ = milliseconds(20);
  int begun_ = 0, saved_ = 0;
  std::optional<CheckedSimulation> cluster_;
  std::vector<ActorHandle> roots_;
};

TEST_F(ActorTreesTest, GrandchildrenPassWaitingParentsWithOnePermit) {
  depth_ = 2;
  Plant(/*roots=*/30, /*limit=*/1);
  StopRoots();
  ExpectSaved(90);
}

TEST_F(ActorTreesTest, ParentsOnTwoMembersStopChildrenOnEachOther) {
  depth_ = 2;
  remote_ = true;
  Plant(/*roots=*/20, /*limit=*/1);
  StopRoots();
  ExpectSaved(60);
}

TEST_F(ActorTreesTest, ManyChildrenOfOneParentStallItOnlyOnce) {
  depth_ = 1;
  children_ = 20;
  Plant(/*roots=*/1, /*limit=*/1);
  StopRoots();
  ExpectSaved(21);
}

TEST_F(ActorTreesTest, ParentSavesAtAStopWithoutTheDirectory) {
  depth_ = 1;
  Plant(/*roots=*/0, /*limit=*/2);
  Launch("r/tree/0", 1);
  cluster_->RunFor(seconds(1));
  cluster_->SetCut(0, 1, true);  // the first member leads the directory
  cluster_->BeginStop(1, [](const absl::Status&, Duration) {});
  ExpectSaved(2);
}

TEST_F(ActorTreesTest, StopOfAnActorAwaitsTheReleaseWhileItsMemberServes) {
  Plant(/*roots=*/0, /*limit=*/2);
  Launch("r/tree/0", 1);
  cluster_->RunFor(seconds(1));
  cluster_->SetSuspended(0, true);
  const auto stopped = std::make_shared<bool>(false);
  roots_.at(0).Stop(StopMode::kAfterQueue, [stopped](const absl::Status&) { *stopped = true; });
  EXPECT_FALSE(cluster_->RunUntil([&] { return *stopped; }, milliseconds(1'500)));
  cluster_->SetSuspended(0, false);
  EXPECT_TRUE(cluster_->RunUntil([&] { return *stopped; }, seconds(20)));
}

TEST_F(ActorTreesTest, EachStalledSecondAdmitsAtMostTheLimit) {
  save_time_ = seconds(5);
  Plant(/*roots=*/40, /*limit=*/3);
  StopRoots();
  cluster_->RunFor(milliseconds(500));
  for (const int expected : {3, 6, 9, 12}) {
    EXPECT_EQ(begun_, expected);
    cluster_->RunFor(seconds(1));
  }
  ExpectSaved(40);

  // The extra permits end with the queue.
  for (int i = 40; i < 50; ++i) Launch(absl::StrCat("r/tree/", i), 0);
  cluster_->RunFor(seconds(2));
  StopRoots();
  cluster_->RunFor(milliseconds(500));
  EXPECT_EQ(begun_, 43);
  ExpectSaved(50);
}

TEST_F(ActorTreesTest, SlowHooksThatAreNotAwaitedKeepTheLimit) {
  save_time_ = seconds(5);
  Plant(/*roots=*/9, /*limit=*/3);
  cluster_->BeginStop(0, [](const absl::Status&, Duration) {});
  cluster_->RunFor(seconds(4));
  EXPECT_EQ(begun_, 3);
  ExpectSaved(9);
}

class RestartPausesTest : public ::testing::Test {
 protected:
  static constexpr MessageType<int> kPoke{"poke"};
  static constexpr char kReader[] = "r/reader/0";

  class Quitter final : public Actor {
   public:
    explicit Quitter(RestartPausesTest& test) : test_(test) {
      On(kPoke, [](int, ActorContext&) { return absl::OkStatus(); });
    }
    asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
      ++test_.starts_;
      test_.member_ = context.system().self();
      test_.pause_ = test_.clock_->Now() - test_.ended_;
      co_return context.Once(test_.life_, [](ActorContext& later) { later.Stop(); }).status();
    }
    void OnStop(const absl::Status&) override { test_.ended_ = test_.clock_->Now(); }

   private:
    RestartPausesTest& test_;
  };

  void SetUp() override {
    const auto kinds = [this] {
      KindTable table;
      table
          .Add({.path = *Path::Parse("r/reader"),
                .factory = KindFactory([this] { return std::make_unique<Quitter>(*this); }),
                .activation = Activation::Count(1)})
          .IgnoreError();
      return table;
    };
    testing::SimulationOptions options{.drift = 0, .kinds = kinds};
    options.network.min_latency = options.network.max_latency = std::chrono::microseconds(100);
    cluster_.emplace(options);
    clock_ = cluster_->cluster().shared_clock();
    cluster_->RunFor(seconds(10));
    for (int node = 0; node < 3; ++node) ASSERT_TRUE(cluster_->parts(node).KeepRunning().ok());
    NextPause();
    ExpectBackOff();
  }
  // Runs until the next start. Returns the milliseconds since the last end, rounded down to tens.
  int64_t NextPause() {
    const int before = starts_;
    EXPECT_TRUE(cluster_->RunUntil([&] { return starts_ > before; }, seconds(5)));
    return pause_ / milliseconds(10) * 10;
  }
  void ExpectBackOff() {
    for (const int expected : {0, 10, 20, 40, 80, 160, 320, 640, 1000, 1000})
      EXPECT_EQ(NextPause(), expected);
  }

  milliseconds life_{50};
  int starts_ = 0;
  std::string member_;
  TimePoint ended_;
  Duration pause_{0};
  std::shared_ptr<Clock> clock_;
  std::optional<CheckedSimulation> cluster_;
};

TEST_F(RestartPausesTest, RunOfOneSecondResetsThePause) {
  life_ = seconds(1);
  EXPECT_EQ(NextPause(), 1000);
  life_ = milliseconds(50);
  EXPECT_EQ(NextPause(), 0);
  ExpectBackOff();
}

TEST_F(RestartPausesTest, HandledMessageResetsThePause) {
  cluster_->actors(0).To(kReader).Send(kPoke, 1, [](const absl::Status&) {});
  EXPECT_EQ(NextPause(), 0);
  ExpectBackOff();
}

TEST_F(RestartPausesTest, StopFromOutsideResetsThePause) {
  cluster_->parts(0).starter().Stop({.name = *Name::Parse(kReader), .member = member_},
                                    [](const absl::StatusOr<StopResult>&) {});
  EXPECT_EQ(NextPause(), 0);
  ExpectBackOff();
}

TEST_F(RestartPausesTest, FailoverDoesNotWaitForThePause) {
  const std::string first = member_;
  life_ = seconds(60);
  for (int node = 0; node < 3; ++node) {
    if (cluster_->actors(node).self() == first)
      cluster_->BeginStop(node, [](const absl::Status&, Duration) {});
  }
  EXPECT_LT(NextPause(), 500);
  EXPECT_NE(member_, first);
}

}  // namespace
}  // namespace grid
