// A member stops while its own subscriber still lacks some of the member's publications.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "grid/actor/kind_factory.h"
#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/sleep.h"
#include "grid/testing/probe.h"
#include "tests/directory/parsed_name.h"
#include "tests/scenario/checked_simulation.h"

namespace grid::own_publications_test {
namespace {

using std::chrono::seconds;

constexpr MessageType<int> kOrder{"own.order"};
constexpr int kVoter = 0, kStops = 1, kStays = 2;

struct Orders {
  int received = 0;
  std::optional<int> saved = {};  // by the stop hook
};

class SavingSubscriber final : public Actor {
 public:
  explicit SavingSubscriber(Orders& orders) {
    On(kOrder, [&orders](const int&, ActorContext&) {
      ++orders.received;
      return absl::OkStatus();
    });
    BeforeStop([&orders](ActorContext&) -> asio::awaitable<absl::Status> {
      orders.saved = orders.received;
      co_return absl::OkStatus();
    });
  }
};

// Needs `delay` for the order 0.
class DelayingSubscriber final : public Actor {
 public:
  explicit DelayingSubscriber(Duration delay) {
    On(kOrder, [delay](const int& order, ActorContext&) -> asio::awaitable<absl::Status> {
      if (order > 0) co_return absl::OkStatus();
      co_return co_await grid::Sleep(delay);
    });
  }
};

class OwnPublicationsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    for (const int node : {kVoter, kStops, kStays}) {
      ASSERT_TRUE(
          simulation_.RunUntil([&] { return simulation_.parts(node).Ready().ok(); }, seconds(60)));
    }
  }

  KindTable Kinds() {
    KindTable kinds;
    EXPECT_TRUE(kinds
                    .Add({.path = *Path::Parse("shop/orders/on-call"),
                          .factory = KindFactory([this] { return MakeSaving(); }),
                          .activation = Activation::OnCall()})
                    .ok());
    return kinds;
  }
  std::unique_ptr<Actor> MakeSaving() { return std::make_unique<SavingSubscriber>(orders_); }
  template <typename Result>
  Result Await(testing::Probe<Result>& probe) {
    simulation_.RunUntil([&] { return probe.done(); }, seconds(60));
    return probe.value();
  }
  void Subscribe(int node, const char* name, const ActorFactory& make) {
    testing::Probe<absl::StatusOr<ActorHandle>> started;
    simulation_.actors(node).Start(N(name), make, {.holding = Holding::kShared}, started.Handler());
    ASSERT_EQ(Await(started).status(), absl::OkStatus());
  }
  void Publish(int count) {
    const Publisher topic = simulation_.actors(kStops).Topic("shop/orders");
    for (int order = 0; order < count; ++order)
      topic.Send(kOrder, order, [](const absl::Status&) {});
  }
  absl::Status Stop() {
    std::optional<absl::Status> stopped;
    simulation_.BeginStop(kStops, [&](const absl::Status& status, Duration took) {
      stopped = status;
      stop_took_ = took;
    });
    simulation_.RunUntil([&] { return stopped.has_value(); }, seconds(60));
    return stopped.value();
  }

  // A remote subscriber fills the publisher's window, so the own one is idle for most of the stop.
  void ExpectHookAfterAllPublications() {
    Subscribe(kStays, "shop/orders/remote",
              [] { return std::make_unique<DelayingSubscriber>(seconds(20)); });
    const int count = static_cast<int>(PublisherOptions().max_under_way) + 10;
    Publish(count);
    EXPECT_EQ(Stop(), absl::OkStatus());
    EXPECT_EQ(orders_.saved, count);
  }

  Orders orders_;
  Duration stop_took_{};
  CheckedSimulation simulation_{
      {.nodes = 3, .node = {.voters = {"node0:9000"}}, .kinds = [this] { return Kinds(); }}};
};

TEST_F(OwnPublicationsTest, StopHookOfAnIdleSubscriberWaitsForThePublications) {
  Subscribe(kStops, "shop/orders/own", [this] { return MakeSaving(); });
  ExpectHookAfterAllPublications();
}

TEST_F(OwnPublicationsTest, StopHookOfAnIdleOnCallSubscriberWaitsForThePublications) {
  testing::Probe<absl::StatusOr<StartResult>> started;
  simulation_.parts(kStops).starter().Start(
      {.name = N("shop/orders/on-call/1"),
       .placement = Placement::On(simulation_.cluster().name(kStops))},
      started.Handler());
  ASSERT_EQ(Await(started).status(), absl::OkStatus());
  ExpectHookAfterAllPublications();
}

TEST_F(OwnPublicationsTest, StopReportsTheLossInsteadOfWaitingForALostDirectory) {
  Subscribe(kStops, "shop/orders/own", Hears(kOrder, [](const int&) {}));
  simulation_.Crash(kVoter);
  ASSERT_TRUE(simulation_.RunUntil([&] { return simulation_.directory(kStops).Stats().ready == 0; },
                                   seconds(60)));
  Publish(3);
  const absl::Status stopped = Stop();
  EXPECT_LT(stop_took_, seconds(10));
  EXPECT_THAT(std::string(stopped.message()), ::testing::HasSubstr("3 published messages"))
      << stopped;
}

}  // namespace
}  // namespace grid::own_publications_test
