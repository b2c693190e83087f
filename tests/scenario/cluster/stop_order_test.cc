// The single steps of a member's stop, with default options. orderly_stops_test.cc combines them with
// faults. Node 0 stops.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "grid/actor/publisher.h"
#include "grid/sleep.h"
#include "grid/testing/probe.h"
#include "grid/testing/simulation.h"
#include "handlers/delivery.h"
#include "handlers/single_handler.h"
#include "tests/scenario/checked_simulation.h"

namespace grid::stop_order {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Both work for so many milliseconds.
constexpr MessageType<int, int> kWork{"stop.work"};
constexpr SingleHandler<int, int> kFront{HandlerId{100}};

class StopOrderTest : public ::testing::Test {
 protected:
  struct Stop {
    absl::Status status;
    Duration took;
  };
  // Passes each message on to `next`, and sends one more from OnStop.
  class Stage final : public Actor {
   public:
    Stage(StopOrderTest& test, int node, std::string next)
        : test_(test), node_(node), next_(std::move(next)) {
      On(kWork, [this](int time, ActorContext& context) { return Work(time, context); });
    }
    void OnStop(const absl::Status& why) override {
      if (why.ok()) PassOn(0);
    }

   private:
    asio::awaitable<absl::StatusOr<int>> Work(int time, ActorContext& context) {
      const absl::Status slept = co_await Sleep(milliseconds(time));
      if (!slept.ok()) co_return slept;
      PassOn(2 * time);
      co_return ++test_.handled_[context.name().text()];
    }
    void PassOn(int time) {
      if (next_.empty() || !test_.simulation_->exists(node_)) return;
      test_.simulation_->actors(node_).To(next_).Send(kWork, time, [](const absl::Status&) {});
    }

    StopOrderTest& test_;
    const int node_;
    const std::string next_;
  };

  // Only node 0 hosts the kind t/cart, which kFront calls after its work.
  void SetUp() override {
    testing::SimulationOptions options{.drift = 0};
    options.setup = [this](int node, Manager& manager) {
      starting_ = node;
      EXPECT_TRUE(
          kFront.Register(manager, [this, node](int time) { return Front(node, time); }).ok());
    };
    options.kinds = [this] {
      KindTable kinds;
      const Kind cart{.path = *Path::Parse("t/cart"),
                      .factory = [this](const StartArguments&) { return NewStage(0, ""); },
                      .activation = Activation::OnCall()};
      EXPECT_TRUE(starting_ != 0 || kinds.Add(cart).ok());
      return kinds;
    };
    simulation_.emplace(options);
    simulation_->RunFor(seconds(10));
  }

  asio::awaitable<absl::StatusOr<int>> Front(int node, int time) {
    const absl::Status slept = co_await Sleep(milliseconds(time));
    if (!slept.ok()) co_return slept;
    const Recipients cart = simulation_->actors(node).To("t/cart/1");
    const absl::StatusOr<Answer<int>> answer = co_await cart.Call(kWork, 0);
    if (!answer.ok()) co_return answer.status();
    co_return answer->value;
  }
  std::unique_ptr<Actor> NewStage(int node, const std::string& next) {
    return std::make_unique<Stage>(*this, node, next);
  }
  void StartStage(int node, const char* name, const std::string& next = "") {
    simulation_->actors(node).Start(
        *Name::Parse(name), [this, node, next] { return NewStage(node, next); }, {},
        [](const absl::StatusOr<ActorHandle>& started) {
          EXPECT_EQ(started.status(), absl::OkStatus());
        });
    simulation_->RunFor(milliseconds(100));
  }
  void FillMailbox(const char* name, int messages, int time) {
    const Recipients to =
        simulation_->actors(2).To(name, {.acknowledge = Acknowledgement::kDelivered});
    for (int i = 0; i < messages; ++i) {
      to.Send(kWork, time, [](const absl::Status& sent) { EXPECT_EQ(sent, absl::OkStatus()); });
    }
    simulation_->RunFor(milliseconds(50));
  }
  testing::Probe<absl::StatusOr<int>> CallFront(int time, const RequestOptions& options = {}) {
    testing::Probe<absl::StatusOr<int>> response;
    kFront.Call(simulation_->cluster().Peer(2, 0), time, options, response.Handler());
    simulation_->RunFor(milliseconds(50));
    return response;
  }
  void BeginStop(int node, Duration then = milliseconds(100)) {
    simulation_->BeginStop(node, [this, node](const absl::Status& status, Duration took) {
      stops_[node] = {status, took};
    });
    simulation_->RunFor(then);
  }
  Stop AwaitStop(int node) {
    EXPECT_TRUE(simulation_->RunUntil([&] { return stops_.contains(node); }, seconds(32)));
    return stops_[node];
  }

  int starting_ = 0;
  std::map<std::string, int> handled_;
  std::map<int, Stop> stops_;
  std::optional<CheckedSimulation> simulation_;
};

TEST_F(StopOrderTest, RunningCallActivatesALocalActorWhileNewCallsAreRefusedOrWait) {
  auto running = CallFront(3'000);
  BeginStop(0);
  auto refused = CallFront(0), waiting = CallFront(0, {.wait_for_ready = true});
  ASSERT_TRUE(refused.done());
  EXPECT_EQ(DeliveryOf(refused.value().status()), Delivery::kRejected);
  EXPECT_EQ(AwaitStop(0).status, absl::OkStatus());
  simulation_->Start(0);
  ASSERT_TRUE(simulation_->RunUntil([&] { return waiting.done(); }, seconds(30)));
  EXPECT_EQ(running.value(), absl::StatusOr<int>(1));
  EXPECT_EQ(waiting.value(), absl::StatusOr<int>(2));
}

TEST_F(StopOrderTest, MessagesPassThroughLocalActorsToAnotherMember) {
  StartStage(1, "t/stage/c");
  StartStage(0, "t/stage/b", "t/stage/c");
  StartStage(0, "t/stage/a", "t/stage/b");
  FillMailbox("t/stage/a", 100, 10);
  BeginStop(0);
  EXPECT_EQ(AwaitStop(0).status, absl::OkStatus());
  EXPECT_EQ(handled_["t/stage/c"], 101);
}

TEST_F(StopOrderTest, MessageFromOnStopActivatesALocalActor) {
  StartStage(0, "t/stage/a", "t/cart/1");
  BeginStop(0);
  EXPECT_LT(AwaitStop(0).took, milliseconds(500));
  EXPECT_EQ(handled_["t/cart/1"], 1);
}

TEST_F(StopOrderTest, OnlyTheVoterThatTheMajorityNeedsWaitsForABusyMember) {
  FillMailbox("t/cart/1", 80, 200);
  for (const int node : {0, 1, 2}) BeginStop(node);
  EXPECT_EQ(AwaitStop(0).status, absl::OkStatus());
  EXPECT_EQ(handled_["t/cart/1"], 80);
  EXPECT_LT(AwaitStop(1).took, seconds(1));
  EXPECT_GT(AwaitStop(2).took, seconds(15));
  EXPECT_LT(AwaitStop(2).took, seconds(19));
}

TEST_F(StopOrderTest, VotersDoNotWaitForAMemberThatOnlyDrains) {
  FillMailbox("t/cart/1", 80, 200);
  simulation_->parts(0).drain().Drain([](const absl::StatusOr<uint64_t>&) {});
  for (const int node : {1, 2}) BeginStop(node);
  EXPECT_LT(AwaitStop(2).took, seconds(2));
}

TEST_F(StopOrderTest, LostLeaseEndsAnActorAndStopReportsItsMessages) {
  FillMailbox("t/cart/1", 3, 27'000);
  BeginStop(0);
  for (const int other : {1, 2}) simulation_->SetCut(0, other, true);
  const Stop stop = AwaitStop(0);
  EXPECT_EQ(stop.status.code(), absl::StatusCode::kDataLoss);
  EXPECT_EQ(stop.status.message().substr(0, 14), "3 acknowledged");
  EXPECT_EQ(handled_["t/cart/1"], 0);
}

TEST_F(StopOrderTest, CallThatNeverEndsCostsNoMessageAndEndsAtTheTimeLimit) {
  StartStage(1, "t/stage/b");
  StartStage(0, "t/stage/a", "t/stage/b");
  auto endless = CallFront(3'600'000);
  BeginStop(0);
  EXPECT_EQ(AwaitStop(0).status, absl::OkStatus());
  EXPECT_LT(AwaitStop(0).took, milliseconds(30'750));
  EXPECT_EQ(handled_["t/stage/b"], 1);
  EXPECT_TRUE(simulation_->RunUntil([&] { return endless.done(); }, seconds(1)));
}

TEST_F(StopOrderTest, IdleVotersThatStopAtTheSameMomentKeepTheMajority) {
  FillMailbox("t/cart/1", 80, 200);
  BeginStop(0);
  for (const int node : {1, 2}) BeginStop(node, Duration(0));
  EXPECT_EQ(AwaitStop(0).status, absl::OkStatus());
  EXPECT_EQ(handled_["t/cart/1"], 80);
}

TEST_F(StopOrderTest, PublicationsThatCompletedInTheQueueAreDelivered) {
  StartStage(1, "t/stage/a");
  Publisher topic(
      simulation_->actors(0).To(Selector::Under(*Path::Parse("t/stage")), Routing::All()),
      {.slow = PublisherOptions::Slow::kDropOldest, .max_behind = 500});
  for (int i = 0; i < 500; ++i)
    topic.Publish(kWork, 5, [](const absl::StatusOr<PublishReport>&) {});
  BeginStop(0);
  EXPECT_EQ(AwaitStop(0).status, absl::OkStatus());
  EXPECT_EQ(handled_["t/stage/a"], 500);
}

TEST_F(StopOrderTest, MailboxStaysOpenWhileItsReaderMakesProgress) {
  testing::Probe<absl::StatusOr<Mailbox>> opened;
  simulation_->actors(0).OpenMailbox(*Name::Parse("t/box/1"), {}, opened.Handler());
  simulation_->RunFor(milliseconds(100));
  FillMailbox("t/box/1", 25, 0);
  for (int i = 0; i < 20; ++i) {
    opened.value()->Receive(
        [this](const absl::StatusOr<Letter>& letter) { handled_["box"] += letter.ok(); });
    i == 0 ? BeginStop(0) : simulation_->RunFor(milliseconds(200));
  }
  EXPECT_EQ(AwaitStop(0).status.message().substr(0, 14), "5 acknowledged");
  EXPECT_EQ(handled_["box"], 20);
}

}  // namespace
}  // namespace grid::stop_order
