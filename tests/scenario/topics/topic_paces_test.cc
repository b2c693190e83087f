// Subscribers of different paces: nobody waits for the slow one, and what becomes of it is as the
// publisher's options say. And subscribers that are no classes.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "grid/actor/subscriber.h"
#include "tests/scenario/topics/topics_mesh.h"

namespace grid::actors_test {
namespace {

using Slow = PublisherOptions::Slow;

// Keeps each message until the test lets it go on.
class SlowListener final : public Actor {
 public:
  struct State {
    std::vector<uint64_t> numbers = {};
    std::vector<Reply<NoPayload>> kept = {};
  };
  explicit SlowListener(std::shared_ptr<State> state) : state_(std::move(state)) {
    On(kDrop, [this](const Text&, Reply<NoPayload> reply, ActorContext& context) {
      state_->numbers.push_back(context.sender().publication->sequence);
      state_->kept.push_back(std::move(reply));
    });
  }

 private:
  const std::shared_ptr<State> state_;
};

class TopicPacesTest : public TopicsTest {
 protected:
  absl::StatusOr<ActorHandle> SubscribeSlowly() {
    testing::Probe<absl::StatusOr<ActorHandle>> started("Subscribe");
    At(3).Start(
        N("r/topic/slow"),
        [state = slow_]() -> absl::StatusOr<std::unique_ptr<Actor>> {
          return std::make_unique<SlowListener>(state);
        },
        {.holding = Holding::kShared}, started.Handler());
    return Await(started);
  }
  // Ten messages to two quick subscribers, which hear them all at once, and the slow one, for which
  // three may wait. Returns the numbers that it gets in the end.
  std::vector<uint64_t> PublishTen(const Publisher& publisher) {
    std::vector<std::shared_ptr<Heard>> quick;
    for (const int node : {1, 2}) {
      quick.push_back(std::make_shared<Heard>());
      EXPECT_TRUE(Subscribe(node, "r/topic/" + std::to_string(node), quick.back()).ok());
    }
    for (int i = 0; i < 10; ++i) {
      const absl::StatusOr<PublishReport> report = Publish(publisher, "x");
      EXPECT_TRUE(report.ok()) << report.status();
      cluster().RunFor(milliseconds(20));
    }
    for (const auto& one : quick) {
      EXPECT_EQ(one->numbers(), (std::vector<uint64_t>{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}));
    }
    EXPECT_EQ(slow_->numbers, (std::vector<uint64_t>{1}));
    LetGo();
    return slow_->numbers;
  }
  void LetGo() {
    for (int i = 0; i < 20; ++i) {
      for (Reply<NoPayload>& reply : std::exchange(slow_->kept, {})) reply(NoPayload());
      cluster().RunFor(milliseconds(20));
    }
  }

  const std::shared_ptr<SlowListener::State> slow_ = std::make_shared<SlowListener::State>();
};

TEST_F(TopicPacesTest, TheSlowMissTheOldest) {
  Make();
  ASSERT_TRUE(SubscribeSlowly().ok());
  const Publisher publisher = Topic(0, Once(), {.slow = Slow::kDropOldest, .max_behind = 3});
  EXPECT_EQ(PublishTen(publisher), (std::vector<uint64_t>{1, 8, 9, 10}));
  const PublisherStats stats = publisher.Stats();
  EXPECT_EQ(stats.published, 10u);
  EXPECT_EQ(stats.missed, 6u);
  EXPECT_EQ(stats.reached, 24u);
  EXPECT_EQ(stats.waiting + stats.under_way, 0u);
}

TEST_F(TopicPacesTest, TheSlowMissTheNewest_AndTheReportSaysSo) {
  Make();
  ASSERT_TRUE(SubscribeSlowly().ok());
  const Publisher publisher = Topic(0, Once(), {.slow = Slow::kDropNewest, .max_behind = 3});
  EXPECT_EQ(PublishTen(publisher), (std::vector<uint64_t>{1, 2, 3, 4}));
  EXPECT_EQ(publisher.Stats().missed, 6u);
  for (int i = 0; i < 4; ++i) {
    ASSERT_TRUE(Publish(publisher, "x")->failed.empty());
    cluster().RunFor(milliseconds(20));
  }
  const absl::StatusOr<PublishReport> report = Publish(publisher, "x");
  ASSERT_EQ(report->failed.size(), 1u);
  EXPECT_EQ(report->failed[0].target.name, N("r/topic/slow"));
  EXPECT_EQ(report->failed[0].status.code(), absl::StatusCode::kResourceExhausted);
  LetGo();
  EXPECT_TRUE(Publish(publisher, "x")->failed.empty());
}

TEST_F(TopicPacesTest, TheSlowAreGivenUp_UntilTheySubscribeAgain) {
  Make();
  const absl::StatusOr<ActorHandle> slow = SubscribeSlowly();
  ASSERT_TRUE(slow.ok());
  const Publisher publisher = Topic(0, Once(), {.slow = Slow::kGiveUp, .max_behind = 3});
  EXPECT_EQ(PublishTen(publisher), (std::vector<uint64_t>{1}));
  EXPECT_EQ(publisher.Stats().given_up, 1u);
  EXPECT_EQ(publisher.Stats().missed, 9u);
  ASSERT_TRUE(Stop(*slow).ok());
  ASSERT_TRUE(SubscribeSlowly().ok());
  EXPECT_TRUE(cluster().RunUntil(
      [&] {
        EXPECT_TRUE(Publish(publisher, "x").ok());
        return slow_->numbers.size() > 1;
      },
      seconds(5)));
}

TEST_F(TopicPacesTest, WithTheSystemGoneEachPublicationStillEnds) {
  Make();
  const Publisher publisher = Topic(1, Once(), {.slow = Slow::kDropOldest});
  cluster().Partition(0, 1);  // the directory is asked, and does not answer
  testing::Probe<absl::StatusOr<PublishReport>> published("Publish"), late("Publish");
  publisher.Publish(kDrop, Text{.text = "x"}, published.Handler());
  nodes_[1].reset();
  publisher.Publish(kDrop, Text{.text = "x"}, late.Handler());
  EXPECT_FALSE(Await(published).ok());
  EXPECT_FALSE(Await(late).ok());
}

TEST_F(TopicPacesTest, AFunctionHears_AndAnActorIsBroughtToLife) {
  Make();
  cluster().RunFor(seconds(1));  // the members have met
  std::vector<std::string> heard;
  const ActorOptions shared{.holding = Holding::kShared};
  testing::Probe<absl::StatusOr<ActorHandle>> function("Hears"), passing("PassesOn");
  At(1).Start(N("r/topic/log"),
              Hears(kDrop, [&heard](const Text& text) { heard.push_back(text.text); }), shared,
              function.Handler());
  CallPolicy policy;
  policy.acknowledge = Acknowledgement::kDelivered;
  At(2).Start(N("r/topic/audit"), PassesOn(kDrop, At(2).To("r/virtual/audit", policy)), shared,
              passing.Handler());
  ASSERT_TRUE(Await(function).ok());
  ASSERT_TRUE(Await(passing).ok());
  const absl::StatusOr<PublishReport> report = Publish(Topic(0), "hello");
  ASSERT_TRUE(report.ok());
  EXPECT_EQ(report->reached.size(), 2u) << report->status();
  EXPECT_EQ(heard, (std::vector<std::string>{"hello"}));
  size_t alive = 0;
  for (const int node : {1, 2, 3}) {
    for (const Entry& entry : At(node).Residents()) alive += entry.name == N("r/virtual/audit");
  }
  EXPECT_EQ(alive, 1u);
}

}  // namespace
}  // namespace grid::actors_test
