// Calls and publications with the default options, while members restart, crash or lose a link; and
// where actors run afterwards.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/kind_factory.h"
#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/loop/loop_timer.h"
#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"
#include "tests/directory/parsed_name.h"
#include "tests/scenario/checked_simulation.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr MessageType<int, int> kTwice{"routing.twice"};
constexpr MessageType<int> kNews{"routing.news"};

class Doubler final : public Actor {
 public:
  Doubler() {
    On(kTwice, [](int number, ActorContext&) { return 2 * number; });
  }
};

class RoutingTest : public ::testing::Test {
 protected:
  using Called = absl::StatusOr<Answer<int>>;

  // Every member hosts r/cart and r/db, whose actors calls start.
  void Make(int nodes, uint64_t seed = 1) {
    const auto kinds = [this] {
      const Kind::Factory factory = KindFactory([] { return std::make_unique<Doubler>(); });
      KindTable table;
      Kind cart{.path = *Path::Parse("r/cart"), .factory = factory};
      if (broken_)
        cart.factory = [this, factory](const StartArguments& start) {
          failed_starts_ += broken_;
          return broken_ ? absl::InternalError("no database") : factory(start);
        };
      cart.activation = Activation::OnCall();
      cart.placement = placement_;
      cart.rebalance = rebalance_;
      if (hosts_carts_) table.Add(cart).IgnoreError();
      table.Add({.path = *Path::Parse("r/db"), .factory = factory}).IgnoreError();
      return table;
    };
    cluster_.emplace(testing::SimulationOptions{.nodes = nodes, .seed = seed, .kinds = kinds});
    cluster_->RunFor(seconds(10));
  }
  template <typename Result>
  Result Await(testing::Probe<Result>& probe) {
    EXPECT_TRUE(cluster_->RunUntil([&] { return probe.done(); }, seconds(120)));
    return std::move(probe.value());
  }
  static std::string Cart(int number) { return absl::StrCat("r/cart/", number); }
  Called Call(int node, const std::string& name, const CallPolicy& policy = {}) {
    testing::Probe<Called> called("Call");
    cluster_->actors(node).To(name, policy).Call(kTwice, 1, called.Handler());
    return Await(called);
  }
  ActorHandle Subscribe(int node, const std::string& name, std::vector<int>* heard,
                        const ActorOptions& options = {.holding = Holding::kShared}) {
    testing::Probe<absl::StatusOr<ActorHandle>> started("Subscribe");
    cluster_->actors(node).Start(N(name),
                                 Hears(kNews, [heard](int number) { heard->push_back(number); }),
                                 options, started.Handler());
    return Await(started).value();
  }
  int Other(int a, int b = -1) const {
    int node = 0;
    while (node == a || node == b) ++node;
    return node;
  }
  uint64_t Actors(int node) { return cluster_->actors(node).Stats().residents; }

  Placement placement_ = Placement::Spread();
  size_t rebalance_ = 0;
  int failed_starts_ = 0;
  bool hosts_carts_ = true;  // for members that start from now on
  bool broken_ = false;      // the same, and for as long as it stays set
  std::optional<CheckedSimulation> cluster_;
};

TEST_F(RoutingTest, CallsToKnownNames_AskTheDirectoryNothing) {
  Make(3);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(Call(1, Cart(i)).ok());
  const uint64_t resolved = cluster_->actors(1).Stats().resolved;
  cluster_->RunFor(seconds(90));
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(Call(1, Cart(i)).ok());
  EXPECT_EQ(cluster_->actors(1).Stats().resolved, resolved);
  EXPECT_EQ(cluster_->actors(1).Stats().watches, 0u);
}

// Node 3 calls and publishes all the time. The others restart one after the other, so the directory
// leader does too, and their subscribers subscribe again.
TEST_F(RoutingTest, ARollingRestart_FailsNoCall_AndLosesNoMessage) {
  for (const uint64_t seed : {1, 2, 3}) {
    SCOPED_TRACE(seed);
    Make(4, seed);
    std::map<int, std::vector<int>> heard;  // by subscription
    for (int node = 0; node < 4; ++node) {
      Subscribe(node, absl::StrCat("r/news/", node), &heard[node]);
    }
    const Publisher news(
        cluster_->actors(3).To(Selector::Under(*Path::Parse("r/news")), Routing::All()));
    int begun = 0, ended = 0;
    std::vector<absl::Status> failures;
    const auto end = [&](const absl::Status& status) {
      ++ended;
      if (!status.ok()) failures.push_back(status);
    };
    std::optional<LoopTimer> timer;
    timer.emplace(cluster_->cluster().io(), cluster_->cluster().clock(), [&] {
      const Recipients cart = cluster_->actors(3).To(Cart(begun % 40));
      cart.Call(kTwice, begun, [&](const Called& called) { end(called.status()); });
      news.Send(kNews, begun++, end);
      timer->Set(cluster_->cluster().Now() + milliseconds(5 + seed));
    });
    timer->Set(cluster_->cluster().Now());
    std::map<int, int> stopped_at, subscribed_at;
    for (int node = 0; node < 3; ++node) {
      cluster_->RunFor(seconds(3));
      stopped_at[node] = begun;
      cluster_->Stop(node);
      cluster_->Start(node);
      Subscribe(node, absl::StrCat("r/news/", node), &heard[10 + node]);
      subscribed_at[10 + node] = begun;
    }
    cluster_->RunFor(seconds(3));
    timer.reset();
    ASSERT_TRUE(cluster_->RunUntil([&] { return ended == 2 * begun; }, seconds(70)));
    EXPECT_THAT(failures, IsEmpty());
    for (const auto& [subscription, numbers] : heard) {
      SCOPED_TRACE(subscription);
      ASSERT_FALSE(numbers.empty());
      const auto gap = [](int a, int b) { return b != a + 1; };
      EXPECT_EQ(std::adjacent_find(numbers.begin(), numbers.end(), gap), numbers.end());
      // The publisher learns of a subscription one network trip later, also after a failover.
      EXPECT_LE(numbers.front(), subscribed_at[subscription] + 1);
      EXPECT_GE(numbers.back(), (subscription < 3 ? stopped_at[subscription] - 1 : begun) - 1);
    }
    cluster_.reset();
  }
}

TEST_F(RoutingTest, DuringAFailover_NewHandlesReachAllTargets) {
  for (const bool crash : {false, true}) {
    Make(3);
    const int leader = cluster_->Leaders().at(0), caller = Other(leader);
    std::vector<int> heard;
    Subscribe(caller, "r/news/near", &heard);
    Subscribe(Other(leader, caller), "r/news/far", &heard);
    std::vector<size_t> reached;
    size_t begun = 0;
    std::optional<LoopTimer> timer;
    timer.emplace(cluster_->cluster().io(), cluster_->cluster().clock(), [&] {
      // A selector of its own each time, so that no watch knows the subscribers.
      const Selector both = Selector::Of(
          {N("r/news/near"), N("r/news/far"), N(absl::StrCat("r/news/absent-", ++begun))});
      const Recipients all = cluster_->actors(caller).To(both, Routing::All());
      Publisher(all).Publish(kNews, 0, [&](const absl::StatusOr<PublishReport>& report) {
        reached.push_back(report.ok() ? report->reached.size() : 0);
      });
      all.GatherAll(kNews, 0, [&](const auto& results) { reached.push_back(results.size()); });
      if (begun < 100) timer->Set(cluster_->cluster().Now() + milliseconds(crash ? 100 : 2));
    });
    timer->Set(cluster_->cluster().Now());
    crash ? cluster_->Crash(leader) : cluster_->Stop(leader);
    ASSERT_TRUE(cluster_->RunUntil([&] { return reached.size() == 200; }, seconds(70)));
    EXPECT_THAT(reached, ::testing::Each(2u)) << crash;
    EXPECT_EQ(heard.size(), 400u);
    timer.reset();
    cluster_.reset();
  }
}

TEST_F(RoutingTest, AfterACrash_CallsWaitForTheActorToStartElsewhere) {
  Make(3);
  std::map<std::string, std::string> cart_on;
  for (int i = 0; i < 30; ++i) cart_on[Call(0, Cart(i))->from.member] = Cart(i);
  const std::string crashed = cluster_->cluster().name(2);
  cluster_->Crash(2);
  cluster_->RunFor(milliseconds(100));
  const TimePoint began = cluster_->cluster().Now();
  EXPECT_FALSE(Call(0, cart_on.at(crashed), {.hand_over = seconds(0)}).ok());
  EXPECT_LT(cluster_->cluster().Now() - began, seconds(1));
  const Called called = Call(0, cart_on.at(crashed));
  ASSERT_TRUE(called.ok()) << called.status();
  EXPECT_NE(called->from.member, crashed);
}

TEST_F(RoutingTest, AfterTheLastHostOfAKindHasLeft_CallsWaitForTheHandOver) {
  hosts_carts_ = false;
  Make(3);
  const auto fails_at_once = [&](const std::string& name) {
    const TimePoint began = cluster_->cluster().Now();
    return !Call(0, name).ok() && cluster_->cluster().Now() - began < seconds(1);
  };
  EXPECT_TRUE(fails_at_once(Cart(1)));
  hosts_carts_ = true;
  cluster_->Stop(2);
  cluster_->Start(2);
  cluster_->RunFor(seconds(10));
  ASSERT_TRUE(Call(0, Cart(1)).ok());

  cluster_->Stop(2);
  testing::Probe<Called> known("known"), fresh("fresh");
  cluster_->actors(0).To(Cart(1)).Call(kTwice, 1, known.Handler());
  cluster_->actors(0).To(Cart(2)).Call(kTwice, 1, fresh.Handler());
  cluster_->RunFor(seconds(5));
  EXPECT_FALSE(known.done() || fresh.done());
  cluster_->Start(2);
  EXPECT_EQ(Await(known).status(), absl::OkStatus());
  EXPECT_EQ(Await(fresh).status(), absl::OkStatus());

  cluster_->Stop(2);
  cluster_->RunFor(seconds(12));
  EXPECT_TRUE(fails_at_once(Cart(3)));
  EXPECT_TRUE(fails_at_once("r/never/1"));
}

TEST_F(RoutingTest, BothEndsOfABrokenLinkReportIt_ButNobodyReportsACrash) {
  Make(4);
  const auto unreachable = [&](int node) {
    return cluster_->parts(node).members().gossip().Unreachable();
  };
  cluster_->SetCut(2, 3, true);
  cluster_->RunFor(seconds(15));
  EXPECT_THAT(unreachable(2), ElementsAre(cluster_->cluster().name(3)));
  EXPECT_THAT(unreachable(3), ElementsAre(cluster_->cluster().name(2)));
  EXPECT_THAT(unreachable(1), IsEmpty());
  cluster_->SetCut(2, 3, false);
  const auto healed = [&] { return unreachable(2).empty() && unreachable(3).empty(); };
  ASSERT_TRUE(cluster_->RunUntil(healed, seconds(30)));
  cluster_->Crash(3);
  EXPECT_FALSE(cluster_->RunUntil([&] { return !unreachable(2).empty(); }, seconds(40)));
}

TEST_F(RoutingTest, Beside_StartsActorsWhereTheOtherKindRuns) {
  placement_ = Placement::Beside("r/db");
  Make(3);
  EXPECT_THAT(std::string(Call(0, Cart(0)).status().message()), ::testing::HasSubstr("r/db"));
  testing::Probe<absl::StatusOr<StartResult>> started("Start");
  const std::string db = cluster_->cluster().name(2);
  cluster_->parts(0).starter().Start({.name = N("r/db/1"), .placement = Placement::On(db)},
                                     started.Handler());
  ASSERT_TRUE(Await(started).ok());
  for (int i = 0; i < 10; ++i) EXPECT_EQ(Call(0, Cart(i)).value().from.member, db);
}

TEST_F(RoutingTest, AfterARestart_IdleActorsMoveUntilTheMembersAreEven_AtTheirRate) {
  rebalance_ = 5;
  Make(3);
  cluster_->Stop(2);
  for (int i = 0; i < 150; ++i) ASSERT_TRUE(Call(0, Cart(i)).ok());
  cluster_->Start(2);
  // Calls go on meanwhile, and none notices.
  uint64_t before = 0;
  for (int second = 0; second < 40; ++second) {
    cluster_->RunFor(seconds(1));
    for (int i = 0; i < 150; i += 10)
      ASSERT_EQ(Call(1, Cart(i + second % 10)).status(), absl::OkStatus());
    EXPECT_LE(Actors(2), before + 2 * 2 * rebalance_);
    before = Actors(2);
  }
  NodeStats stats[3];
  for (const int node : {0, 1, 2}) {
    EXPECT_NEAR(Actors(node), 50, 2) << node;
    cluster_->parts(node).AddStats(&stats[node]);
  }
  EXPECT_NEAR(stats[0].actors->rebalanced + stats[1].actors->rebalanced, 50, 4);
  EXPECT_EQ(stats[2].actors->rebalanced, 0u);
}

TEST_F(RoutingTest, AMemberAtWhichStartsFailCostsNoActor_AndGetsItsShareOnceItWorks) {
  rebalance_ = 20;
  Make(3);
  cluster_->Stop(2);
  for (int i = 0; i < 150; ++i) ASSERT_TRUE(Call(0, Cart(i)).ok());
  broken_ = true;
  cluster_->Start(2);
  cluster_->RunFor(seconds(60));
  EXPECT_EQ(Actors(0) + Actors(1), 150u);
  EXPECT_GE(failed_starts_, 2);
  EXPECT_LE(failed_starts_, 2 * 3) << "each has tried after 0, 10 and 30 s";
  broken_ = false;
  cluster_->RunFor(seconds(60));
  EXPECT_NEAR(Actors(2), 50, 2);
}

TEST_F(RoutingTest, ANodeWithoutTheKindHeedsItsPlacement) {
  placement_ = Placement::On("http://node1:9000");
  Make(3);
  cluster_->Stop(2);
  hosts_carts_ = false;
  cluster_->Start(2);
  cluster_->RunFor(seconds(10));
  for (int i = 0; i < 20; ++i) EXPECT_EQ(Call(2, Cart(i)).value().from.member, "http://node1:9000");
}

// The publisher waits for each publication, as in the manual.
TEST_F(RoutingTest, ASubscriberThatDoesNotRespondHoldsUpNoOther_AndCatchesUpWithinItsBound) {
  for (const size_t max_behind : {1'000, 20}) {
    Make(5);
    std::vector<int> healthy, absent;
    Subscribe(3, "r/news/healthy", &healthy);
    Subscribe(4, "r/news/absent", &absent);
    const Publisher news(
        cluster_->actors(0).To(Selector::Under(*Path::Parse("r/news")), Routing::All()),
        {.max_behind = max_behind});
    std::vector<int> missed;
    const auto publish = [&](int number) {
      testing::Probe<absl::StatusOr<PublishReport>> published("Publish");
      news.Publish(kNews, number, published.Handler());
      const PublishReport report = Await(published).value();
      for (const PublishReport::Failure& failure : report.failed) {
        EXPECT_EQ(failure.target.name, N("r/news/absent"));
        if (DeliveryOf(failure.status) == Delivery::kNotSent) missed.push_back(number);
      }
    };
    for (int i = 0; i < 10; ++i) publish(i);
    cluster_->SetSuspended(4, true);
    const TimePoint suspended = cluster_->cluster().Now();
    for (int i = 10; i < 100; ++i) publish(i);
    EXPECT_LT(cluster_->cluster().Now() - suspended, seconds(6));
    cluster_->SetSuspended(4, false);
    cluster_->RunFor(seconds(5));
    publish(100);
    EXPECT_EQ(healthy.size(), 101u);
    EXPECT_EQ(missed.size(), max_behind == 20 ? 90u - 21 : 0u);
    EXPECT_EQ(absent.size() + missed.size(), 101u);
    EXPECT_TRUE(std::is_sorted(absent.begin(), absent.end()));
    EXPECT_EQ(news.Stats().missed, missed.size());
  }
}

TEST_F(RoutingTest, APlacementThatDoesNotFitIntoTheAttributeHoldsForCallersWithoutTheKind) {
  const std::string zone(kMaxAttributeValueBytes, 'z');
  placement_ = Placement::Spread().With("zone", zone);
  Make(3);
  hosts_carts_ = false;
  cluster_->Stop(2);
  cluster_->Start(2);
  cluster_->members(1).Change({{"zone", zone}}, [](const absl::Status&) {});
  cluster_->RunFor(seconds(10));
  for (int i = 0; i < 20; ++i) EXPECT_EQ(Call(2, Cart(i)).status(), absl::OkStatus());
  EXPECT_EQ(Actors(0), 0u);
  EXPECT_EQ(Actors(1), 20u);
}

// The member 0 publishes. A second subscriber, on the member 1, must never be delayed.
class VanishingSubscriberTest : public RoutingTest {
 protected:
  ActorHandle Begin(const ActorOptions& options, const Routing& routing = Routing::All()) {
    Make(5);
    Subscribe(1, "r/news/steady", &steady_);
    ActorHandle subscriber = Subscribe(4, "r/news/audit", &heard_, options);
    news_.emplace(cluster_->actors(0).To(Selector::Under(*Path::Parse("r/news")), routing),
                  PublisherOptions{.max_behind = 3});
    Publish(3);
    return subscriber;
  }
  void Publish(int count) {
    for (int i = 0; i < count; ++i) {
      news_->Send(kNews, ++number_, [this](const absl::Status& sent) { ++results_[sent.code()]; });
      cluster_->RunFor(milliseconds(100));
      EXPECT_EQ(steady_.size(), static_cast<size_t>(number_));
    }
  }
  void StopMember() {
    cluster_->Stop(4);
    cluster_->RunFor(seconds(1));
  }
  uint64_t MissedInTheEnd() {
    cluster_->RunFor(seconds(70));
    Publish(1);
    const uint64_t missed = news_->Stats().missed;
    EXPECT_EQ(results_[absl::StatusCode::kUnavailable], missed);
    EXPECT_EQ(results_[absl::StatusCode::kOk] + missed, static_cast<uint64_t>(number_));
    return missed;
  }

  std::vector<int> steady_, heard_;
  std::map<absl::StatusCode, uint64_t> results_;
  std::optional<Publisher> news_;
  int number_ = 0;
};

TEST_F(VanishingSubscriberTest, TheNextHolderGetsTheMessagesWithinMaxBehind) {
  Begin({});
  StopMember();
  Publish(6);
  Subscribe(3, "r/news/audit", &heard_, {});
  EXPECT_EQ(MissedInTheEnd(), 2u);
  EXPECT_THAT(heard_, ElementsAre(1, 2, 3, 4, 5, 6, 7, 10));
}

TEST_F(VanishingSubscriberTest, TheNextSubscriberOfAnEmptyGroupGetsItsMessages) {
  Begin({.holding = Holding::kShared}, Routing::OnePerNextSegment());
  StopMember();
  Publish(2);
  Subscribe(3, "r/news/audit/2", &heard_);
  EXPECT_EQ(MissedInTheEnd(), 0u);
  EXPECT_THAT(heard_, ElementsAre(1, 2, 3, 4, 5, 6));
}

TEST_F(VanishingSubscriberTest, MessagesCountAsMissedIfTheNameDoesNotReturn) {
  Begin({.holding = Holding::kShared});
  StopMember();
  cluster_->Start(4);
  cluster_->RunFor(seconds(10));
  Publish(2);
  EXPECT_EQ(news_->Stats().missed, 0u);
  EXPECT_EQ(MissedInTheEnd(), 2u);
}

TEST_F(VanishingSubscriberTest, AnUnsubscribeIsSilent) {
  Begin({.holding = Holding::kShared}).Stop(StopMode::kAfterQueue, [](const absl::Status&) {});
  Publish(6);
  EXPECT_EQ(MissedInTheEnd(), 0u);
  EXPECT_THAT(heard_, ElementsAre(1, 2, 3));
}

TEST_F(VanishingSubscriberTest, AnOrderlyStopUnsubscribesASingleUseName) {
  Begin({.holding = Holding::kShared, .attributes = {{kSingleUseName, "true"}}});
  StopMember();
  Publish(6);
  EXPECT_EQ(MissedInTheEnd(), 0u);
}

TEST_F(RoutingTest, OnlyAProducerThatContinuesAfterFailuresPassesAnAbsentSubscriber) {
  static constexpr MessageType<std::vector<int>> kNewsBatch{"routing.batch"};
  for (const bool continues : {true, false}) {
    SCOPED_TRACE(continues);
    Make(5);
    std::map<int, std::vector<int>> heard;  // by member
    for (const int node : {3, 4}) {
      const auto hear = [&heard, node](const std::vector<int>& batch) {
        heard[node].push_back(batch.at(0));
      };
      cluster_->actors(node).Start(N(absl::StrCat("r/news/", node)), Hears(kNewsBatch, hear),
                                   {.holding = Holding::kShared},
                                   [](const absl::StatusOr<ActorHandle>&) {});
    }
    cluster_->RunFor(seconds(1));
    const Publisher news(
        cluster_->actors(0).To(Selector::Under(*Path::Parse("r/news")), Routing::All()),
        {.max_behind = 2});
    int asked = 0;
    const auto decide = [&](const BatchFailure&) {
      ++asked;
      return continues ? ProducerDecision::FailAndContinue() : ProducerDecision::FailAndStop();
    };
    const auto producer = Producer<int>::Make(news, kNewsBatch,
                                              {.io = &cluster_->cluster().io(),
                                               .max_batch = 1,
                                               .on_failure = decide,
                                               .clock = cluster_->cluster().shared_clock(),
                                               .log = NullLog()})
                              .value();
    cluster_->SetSuspended(4, true);
    for (int item = 1; item <= 5; ++item) producer->Produce(item, [](const absl::Status&) {});
    ASSERT_TRUE(cluster_->RunUntil([&] { return asked > 0; }, seconds(6)));
    cluster_->RunFor(milliseconds(100));
    EXPECT_EQ(heard[3].size(), continues ? 5u : 1u);
    cluster_->SetSuspended(4, false);
    cluster_->RunFor(seconds(5));
    EXPECT_THAT(heard[3], ElementsAre(1, 2, 3, 4, 5));
    EXPECT_EQ(heard[4].size(), continues ? 3u : 5u);
    EXPECT_EQ(news.Stats().missed, continues ? 2u : 0u);
    EXPECT_EQ(asked, continues ? 5 : 1);
    EXPECT_EQ(producer->status(), absl::OkStatus());
  }
}

}  // namespace
}  // namespace grid
