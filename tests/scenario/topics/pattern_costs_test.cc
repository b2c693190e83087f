// Patterns harm no other publication: neither through their list, nor after their subscriber has gone.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

using ::testing::ElementsAre;

class PatternCostsTest : public ::testing::Test {
 protected:
  using Slow = PublisherOptions::Slow;
  static constexpr char kAllDevices[] = "devices/*/temp";
  // Each topic's queue takes its ten messages, but one such limit takes only 19 of all topics.
  static constexpr size_t kBytes = 10'000, kQueueBytes = 20 * kBytes, kMessages = 100;

  // Makes `node` follow the path, by plain sends.
  static void SendTo(Fleet& fleet, int node, const char* path,
                     const Routing& routing = Routing::All()) {
    const Recipients to =
        fleet.simulation.actors(node).To(Selector::Under(*Path::Parse(path)), routing);
    for (int i = 0; i < 3; ++i) {
      to.Send(kLeave, std::vector<std::string>(), [](const absl::Status&) {});
      fleet.simulation.RunFor(milliseconds(300));
    }
  }

  // Gives each topic a publisher that has sent to the subscribers.
  void MakePublishers(Fleet& fleet, Slow slow) {
    fleet.Finish();
    for (const std::string& topic : topics_) {
      const Recipients to = fleet.simulation.actors(kOtherHost)
                                .To(Selector::Under(*Path::Parse(topic)), Routing::All());
      publishers_.emplace_back(to, PublisherOptions{.max_queue_bytes = kQueueBytes, .slow = slow});
      fleet.PublishBy(publishers_.back(), topic, kOtherHost);
    }
    fleet.simulation.RunFor(seconds(1));
  }
  // Publishes kMessages, and returns how many are queued afterwards.
  size_t Flood(Fleet& fleet, Duration pause = milliseconds(5)) {
    const size_t each = kMessages / topics_.size();
    for (size_t i = 0; i < kMessages; ++i) {
      fleet.PublishBy(publishers_[i / each], topics_[i / each], kOtherHost, kBytes);
      fleet.simulation.RunFor(pause);
    }
    fleet.simulation.RunFor(seconds(3));
    size_t queued = 0;
    for (const Publisher& publisher : publishers_) {
      queued += each - publisher.Stats().missed;
      EXPECT_EQ(publisher.Stats().given_up, 0u);
    }
    publishers_.clear();
    return queued;
  }
  // It expires when no topic of the publishing node expects the subscriber any more.
  std::weak_ptr<internal::Candidate> SubscriptionOfTheActor(Fleet& fleet) {
    auto& system = internal::SystemCore::Of(fleet.simulation.actors(kOtherHost));
    for (const auto& one : system.context()->locations().Patterns()->Match(topics_[0]).selected) {
      if (one->follows_actor) return one;
    }
    return {};
  }
  static void CrashAndRestart(Fleet& fleet) {
    fleet.simulation.Crash(kHost);
    fleet.Settle(seconds(20));
  }

  const std::vector<std::string> topics_ = DeviceTopics(10);
  const std::vector<Slow> all_rules_ = {Slow::kWaitFor, Slow::kDropOldest, Slow::kDropNewest,
                                        Slow::kGiveUp};
  std::vector<Publisher> publishers_;
};

TEST_F(PatternCostsTest, FirstPublicationReachesPatternsWithoutALeader) {
  // Without handles, the node follows the path with a feed.
  for (const size_t max_handles : {size_t{1'000}, size_t{0}}) {
    Fleet fleet({.node = {.actor_limits = {.max_handles = max_handles}}});
    const Listener& literal = fleet.Subscribe({.filters = {"shop/orders"}});
    const Listener& pattern = fleet.Subscribe({.filters = {"shop/**"}});
    fleet.Finish();
    SendTo(fleet, kOtherHost, "shop/orders");
    fleet.simulation.Crash(fleet.simulation.Leaders().at(0));
    fleet.simulation.RunFor(seconds(1));
    fleet.Publish("shop/orders", kOtherHost);
    EXPECT_LT(fleet.Finish(), seconds(4)) << max_handles;
    EXPECT_THAT(literal.lines, ElementsAre(0));
    EXPECT_THAT(pattern.lines, ElementsAre(0));
  }
}

TEST_F(PatternCostsTest, NodeThatOnlyCallsAPoolGetsNoPatterns) {
  Fleet fleet({});
  fleet.Subscribe({.filters = {"shop/workers"}});
  for (int i = 0; i < 300; ++i) fleet.Subscribe({.filters = {absl::StrCat("users/", i, "/*")}});
  fleet.Finish();
  const auto bytes_with = [&](const Routing& routing) {
    const uint64_t before = fleet.simulation.cluster().network().stats().bytes;
    SendTo(fleet, kOtherHost, "shop/workers", routing);
    return fleet.simulation.cluster().network().stats().bytes - before;
  };
  const uint64_t to_one = bytes_with(Routing::RoundRobin());
  EXPECT_GT(bytes_with(Routing::All()), to_one + 300 * 30);
}

TEST_F(PatternCostsTest, NewPatternsCauseNoRetriesToACrashedSubscriber) {
  Fleet fleet({});
  fleet.Subscribe({.filters = {kAllDevices}, .form = Form::kActor});
  fleet.WarmUp(topics_, kOtherHost);
  fleet.simulation.Crash(kHost);
  fleet.simulation.RunFor(seconds(1));
  for (const std::string& topic : topics_) fleet.Publish(topic, kOtherHost);
  fleet.simulation.RunFor(seconds(2));
  const auto retries_beside = [&](const char* suffix) {
    const uint64_t before = fleet.simulation.actors(kOtherHost).Stats().retries;
    for (int i = 0; i < 20; ++i) {
      fleet.Subscribe({.filters = {absl::StrCat("session/", i, suffix)}, .node = kOtherHost});
      fleet.simulation.RunFor(milliseconds(100));
    }
    return fleet.simulation.actors(kOtherHost).Stats().retries - before;
  };
  const uint64_t polls = retries_beside("/literal");
  EXPECT_GT(polls, 0u);
  EXPECT_LE(retries_beside("/**"), polls + topics_.size());
}

TEST_F(PatternCostsTest, CrashedSubscriberGetsOneLimitAcrossTopicsAndIsNotEvicted) {
  for (const Slow slow : all_rules_) {
    Fleet fleet({});
    fleet.Subscribe({.filters = {kAllDevices}, .form = Form::kActor});
    MakePublishers(fleet, slow);
    CrashAndRestart(fleet);
    EXPECT_EQ(Flood(fleet), 19u) << static_cast<int>(slow);
  }
}

TEST_F(PatternCostsTest, KilledActorHasUnsubscribed_SoABurstIsNotQueuedForIt) {
  Fleet fleet({});
  const Listener& listener = fleet.Subscribe({.filters = {kAllDevices}, .form = Form::kActor});
  MakePublishers(fleet, Slow::kWaitFor);
  listener.handle->Stop(StopMode::kKill, asio::detached);
  fleet.simulation.RunFor(seconds(1));
  EXPECT_EQ(Flood(fleet, /*pause=*/{}), kMessages);  // none is counted as missed
  EXPECT_EQ(fleet.pending, 0);
  EXPECT_EQ(fleet.FirstError(), absl::OkStatus());
  EXPECT_EQ(listener.lines.size(), topics_.size());
}

TEST_F(PatternCostsTest, SubscriberOfASilentMemberGetsAllTopicsBacklogsAtItsReturn) {
  for (const Form form : {Form::kActor, Form::kToken}) {
    for (const bool frozen : {true, false}) {
      SCOPED_TRACE(absl::StrCat("form ", static_cast<int>(form), frozen ? ", frozen" : ", cut"));
      Fleet fleet({});
      const Listener& listener = fleet.Subscribe({.filters = {kAllDevices}, .form = form});
      MakePublishers(fleet, Slow::kWaitFor);
      if (frozen) fleet.simulation.SetSuspended(kHost, true);
      for (int node = 0; !frozen && node < fleet.simulation.size(); ++node) {
        if (node != kHost) fleet.simulation.SetCut(kHost, node, true);
      }
      fleet.simulation.RunFor(seconds(40));
      EXPECT_EQ(Flood(fleet), kMessages);
      fleet.Settle(seconds(30));
      EXPECT_EQ(listener.lines.size(), fleet.lines.size());
    }
  }
}

TEST_F(PatternCostsTest, LiteralMovingAndSlowSubscribersKeepALimitForEachTopic) {
  enum { kLiteral, kMoving, kSlow };
  for (const int kind : {kLiteral, kMoving, kSlow}) {
    Fleet fleet({});
    fleet.Subscribe({.filters = kind == kLiteral ? topics_ : std::vector<std::string>{kAllDevices},
                     .form = Form::kActor,
                     .work = milliseconds(kind == kSlow ? 50 : 0)});
    MakePublishers(fleet, Slow::kDropNewest);
    if (kind == kLiteral) CrashAndRestart(fleet);
    if (kind == kMoving) fleet.simulation.Stop(kHost);
    EXPECT_EQ(Flood(fleet), kMessages) << kind;
  }
}

TEST_F(PatternCostsTest, OneTopicLearnsForAllThatASubscriberHasLeft) {
  Fleet fleet({});
  Listener& listener = fleet.Subscribe({.filters = {kAllDevices}, .form = Form::kActor});
  fleet.WarmUp(topics_, kOtherHost);
  fleet.Unsubscribe(listener);
  fleet.simulation.RunFor(seconds(1));
  fleet.WarmUp({topics_[0]}, kOtherHost);
  const uint64_t before = fleet.simulation.actors(kHost).Stats().missing;
  fleet.WarmUp(topics_, kOtherHost);
  EXPECT_EQ(fleet.simulation.actors(kHost).Stats().missing, before);
}

TEST_F(PatternCostsTest, QuietTopicsGoOnExpectingASubscriberWhoseMemberHasStopped) {
  Fleet fleet({});
  fleet.Subscribe({.filters = {kAllDevices}, .form = Form::kActor});
  fleet.WarmUp(topics_, kOtherHost);
  const std::weak_ptr<internal::Candidate> known = SubscriptionOfTheActor(fleet);
  fleet.simulation.Stop(kHost);
  fleet.simulation.RunFor(seconds(130));
  EXPECT_FALSE(known.expired());
}

TEST_F(PatternCostsTest, QuietTopicsGoOnExpectingASubscriberWhoseMemberHasCrashed) {
  Fleet fleet({});
  fleet.Subscribe({.filters = {kAllDevices}, .form = Form::kActor});
  MakePublishers(fleet, Slow::kWaitFor);
  const std::weak_ptr<internal::Candidate> known = SubscriptionOfTheActor(fleet);
  fleet.simulation.Crash(kHost);
  fleet.simulation.RunFor(seconds(130));
  EXPECT_FALSE(known.expired());
  fleet.Settle(seconds(20));
  EXPECT_EQ(Flood(fleet), 19u);
}

TEST_F(PatternCostsTest, SubscriberWithoutALeaseGoesOnReceiving) {
  for (const int publisher : {kOtherHost, kClient}) {
    Fleet fleet({});
    const Listener& listener = fleet.Subscribe({.filters = {kAllDevices}, .form = Form::kToken});
    fleet.WarmUp(topics_, publisher);
    for (int voter = 0; voter < 3; ++voter) fleet.simulation.SetCut(kHost, voter, true);
    fleet.simulation.RunFor(seconds(130));
    fleet.WarmUp(topics_, publisher);
    EXPECT_EQ(listener.lines.size(), fleet.lines.size()) << publisher;
  }
}

TEST_F(PatternCostsTest, QuietTopicsReleaseAnEndedSubscriberAndKeepTheOthers) {
  Fleet fleet({});
  Listener& leaves = fleet.Subscribe({.filters = {kAllDevices}, .form = Form::kActor});
  const Listener& stays = fleet.Subscribe({.filters = {"devices/**"}});
  fleet.WarmUp(topics_, kOtherHost);
  const std::weak_ptr<internal::Candidate> known = SubscriptionOfTheActor(fleet);
  fleet.Unsubscribe(leaves);
  fleet.simulation.RunFor(seconds(35));  // the next sweep
  EXPECT_TRUE(known.expired());
  fleet.WarmUp(topics_, kOtherHost);
  EXPECT_EQ(fleet.simulation.actors(kHost).Stats().missing, 0u);
  EXPECT_EQ(stays.lines.size(), fleet.lines.size());
}

}  // namespace
}  // namespace grid::fleet
