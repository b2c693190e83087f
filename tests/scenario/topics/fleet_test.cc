// The bounds on what subscribing, bursts, full mailboxes, departures and stops cost a topic.
#include "tests/scenario/topics/fleet.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "handlers/delivery.h"

namespace grid::fleet {
namespace {

constexpr milliseconds kRoundTrip{100};
constexpr char kRoom[] = "chat/room7";

Duration SubscribeInARow(Fleet& fleet, int count, Form form = Form::kBlocking, int node = kHost) {
  Duration took{};
  for (; count > 0; --count) {
    fleet.Subscribe({.filters = {kRoom}, .node = node, .form = form});
    took += fleet.Finish();
  }
  return took;
}

Publisher WithPolicy(Fleet& fleet, const std::string& topic, const char* policy) {
  return Publisher(fleet.simulation.actors(kClient).To(Selector::Under(*Path::Parse(topic)),
                                                       Routing::All(), *CallPolicy::Parse(policy)));
}

absl::Status StopHost(Fleet& fleet, Duration limit) {
  std::optional<absl::Status> stopped;
  fleet.simulation.BeginStop(kHost, [&](const absl::Status& status, Duration took) {
    stopped = status;
    EXPECT_LT(took, limit);
  });
  fleet.simulation.RunUntil([&] { return stopped.has_value(); }, seconds(120));
  return stopped.value();
}

TEST(FleetTest, UnusedTopicBelowAFeedNeedsNoConfirmation) {
  Fleet fleet(
      {.network = Fleet::WithRoundTrip(kRoundTrip), .node = {.actor_limits = {.max_handles = 0}}});
  fleet.WarmUp({"chat/a", "chat/b"});
  EXPECT_LT(SubscribeInARow(fleet, 10), 11 * kRoundTrip);
  fleet.WarmUp({kRoom});
  EXPECT_THAT(SubscribeInARow(fleet, 10) / kRoundTrip, 30);
}

TEST(FleetTest, FrozenPublisherDelaysOneSubscriptionAndIsAwaitedAgainAfterwards) {
  Fleet fleet({});
  fleet.WarmUp({kRoom});
  fleet.simulation.SetSuspended(kClient, true);
  EXPECT_LT(SubscribeInARow(fleet, 100), milliseconds(1'300));
  EXPECT_EQ(fleet.Unconfirmed(), 100u);
  EXPECT_EQ(fleet.simulation.cluster().log(kHost).Count("subscription is unconfirmed"), 1u);
  fleet.Settle(seconds(2));
  SubscribeInARow(fleet, 1);
  EXPECT_EQ(fleet.Unconfirmed(), 100u);
}

TEST(FleetTest, LeaderChangeEndsAWaitingSubscriptionUnconfirmed) {
  Fleet fleet({});
  fleet.WarmUp({kRoom});
  fleet.simulation.SetSuspended(kClient, true);
  const Listener& listener = fleet.Subscribe({.filters = {kRoom}});
  fleet.simulation.RunFor(milliseconds(50));
  ASSERT_EQ(listener.confirmed, kNever);
  fleet.simulation.Stop(fleet.simulation.Leaders().at(0));
  fleet.Finish();
  EXPECT_NE(listener.confirmed, kNever);
  EXPECT_EQ(fleet.Unconfirmed(), 1u);
  EXPECT_EQ(fleet.simulation.cluster().log(kHost).Count("the directory leader has changed"), 1u);
  fleet.Settle(seconds(2));
}

TEST(FleetTest, DistantPublisherUsesUpTheCreditExceptInTheTokenForm) {
  Fleet fleet({.network = Fleet::WithRoundTrip(kRoundTrip)});
  fleet.WarmUp({kRoom});
  const int leader = fleet.simulation.Leaders().at(0);
  EXPECT_LT(SubscribeInARow(fleet, 400, Form::kBlocking, leader), seconds(14));
  const uint64_t unconfirmed = fleet.Unconfirmed(leader);
  EXPECT_GT(unconfirmed, 250u);
  EXPECT_GE(SubscribeInARow(fleet, 10, Form::kToken, leader), 10 * kRoundTrip);
  EXPECT_EQ(fleet.Unconfirmed(leader), unconfirmed);
}

TEST(FleetTest, FirstBurstTakesThreeRoundTripsAndLaterOnesOne) {
  Fleet fleet({.network = Fleet::WithRoundTrip(kRoundTrip)});
  for (const int size : {2, 3, 4, 10}) {
    const std::string topic = absl::StrCat("chat/", size);
    fleet.Subscribe({.filters = {topic}});
    for (int burst = 0; burst < (size < 4 ? 1 : 3); ++burst) {
      fleet.simulation.RunFor(seconds(2));
      for (int i = 0; i < size; ++i) fleet.Publish(topic, kOtherHost);
      EXPECT_EQ(fleet.Finish() / kRoundTrip, burst == 0 ? 3 : 1) << size;
    }
  }
}

TEST(FleetTest, FullMailboxDelaysOnlyItsOwnTopics) {
  for (const int publisher : {kHost, kClient}) {
    Fleet fleet({});
    const std::vector<std::string> topics = DeviceTopics(300);
    const Listener& backend = fleet.Subscribe({.filters = topics,
                                               .form = Form::kActor,
                                               .work = milliseconds(10),
                                               .mailbox = {.capacity = 30}});
    fleet.Subscribe({.filters = {kRoom}});
    fleet.WarmUp({kRoom}, publisher);
    for (const std::string& topic : topics) fleet.Publish(topic, publisher);
    fleet.simulation.RunFor(seconds(1));
    const Line& other = fleet.Publish(kRoom, publisher);
    EXPECT_LT(fleet.Finish(), milliseconds(2'300));
    EXPECT_LT(other.took, milliseconds(5));
    EXPECT_EQ(fleet.FirstError(), absl::OkStatus());
    EXPECT_EQ(backend.lines.size(), topics.size());
    EXPECT_LT(fleet.simulation.actors(kHost).Stats().rejected_full, 3 * topics.size());
  }
}

TEST(FleetTest, BusyTopicsDoNotStarveOthersAtAFullMailbox) {
  Fleet fleet({});
  const std::vector<std::string> topics = DeviceTopics(12);
  fleet.Subscribe({.filters = topics,
                   .form = Form::kActor,
                   .work = milliseconds(200),
                   .mailbox = {.capacity = 4}});
  fleet.WarmUp(topics);
  for (int i = 0; i < 100; ++i) {
    for (const std::string& topic : topics) fleet.Publish(topic);
  }
  fleet.Finish();
  EXPECT_EQ(fleet.FirstError(), absl::OkStatus());
}

TEST(FleetTest, WaitForAMailboxEndsWithItsRejection) {
  Fleet fleet({});
  const std::vector<std::string> topics = DeviceTopics(3);
  fleet.Subscribe(
      {.filters = topics, .form = Form::kActor, .work = seconds(10), .mailbox = {.capacity = 1}});
  fleet.Finish();
  for (const int i : {0, 1}) {
    fleet.Publish(topics[i]);
    fleet.simulation.RunFor(seconds(1));
  }
  const Line& expires = fleet.PublishBy(WithPolicy(fleet, topics[2], "deadline=3s"), topics[2]);
  const Line& once = fleet.PublishBy(WithPolicy(fleet, topics[2], "attempts=1"), topics[2]);
  const Line& deduplicated = fleet.PublishBy(WithPolicy(fleet, topics[2], "dedup=60s"), topics[2]);
  fleet.Finish();
  for (const Line* line : {&expires, &once, &deduplicated}) {
    EXPECT_TRUE(IsOverload(line->status)) << line->status;
    EXPECT_THAT(std::string(line->status.message()), ::testing::HasSubstr("the mailbox is full"));
    EXPECT_EQ(std::chrono::round<seconds>(line->took), seconds(line == &expires ? 3 : 0));
  }
}

TEST(FleetTest, LargePublicationsWaitForAFullConnection) {
  Fleet fleet({.network = {.bytes_per_second = 25'000'000}});
  const std::vector<std::string> topics = DeviceTopics(100);
  for (const std::string& topic : topics) fleet.Subscribe({.filters = {topic}});
  fleet.WarmUp(topics);
  for (const std::string& topic : topics) fleet.Publish(topic, kClient, 1'000'000);
  EXPECT_LT(fleet.Finish(), seconds(5));
  EXPECT_EQ(fleet.FirstError(), absl::OkStatus());
  EXPECT_GT(fleet.simulation.actors(kClient).Stats().retries, 0u);
}

TEST(FleetTest, DepartureNeitherDelaysItsTopicNorRefetchesTheList) {
  for (const bool outage : {false, true}) {
    Fleet fleet({});
    const Listener& stays = fleet.Subscribe({.filters = {kRoom}});
    std::vector<Listener*> leavers;
    for (const Form form : {Form::kBlocking, Form::kActor})
      leavers.push_back(&fleet.Subscribe({.filters = {kRoom}, .form = form}));
    fleet.WarmUp({kRoom});
    const uint64_t lookups = fleet.simulation.actors(kClient).Stats().resolved;
    if (outage) fleet.simulation.Crash(fleet.simulation.Leaders().at(0));
    for (Listener* leaver : leavers) fleet.Unsubscribe(*leaver);
    for (int i = 0; i < 30; ++i) {
      fleet.simulation.RunFor(seconds(1));
      fleet.Publish(kRoom);
      EXPECT_LT(fleet.Finish(), milliseconds(10)) << i;
    }
    EXPECT_EQ(stays.lines.size(), fleet.lines.size());
    if (outage) continue;
    EXPECT_EQ(fleet.simulation.actors(kClient).Stats().resolved, lookups);
  }
}

TEST(FleetTest, KeptQueuesDoNotPoll) {
  const auto steps_at_rest = [](size_t count) {
    Fleet fleet({});
    const std::vector<std::string> topics = DeviceTopics(count);
    fleet.Subscribe({.filters = topics, .form = Form::kActor});
    fleet.WarmUp(topics, kOtherHost);
    fleet.simulation.Stop(kHost);
    for (const std::string& topic : topics) {
      fleet.Publish(topic, kOtherHost);
      fleet.simulation.RunFor(milliseconds(1));
    }
    fleet.simulation.RunFor(seconds(5));
    size_t steps = 0;
    fleet.simulation.RunUntil([&] { return ++steps == 0; }, seconds(20));
    return steps;
  };
  EXPECT_LT(steps_at_rest(200), steps_at_rest(1) * 5 / 4);
}

TEST(FleetTest, StopDeliversOwnPublicationsAndRefusesRemoteOnes) {
  Fleet fleet({});
  const Listener& listener = fleet.Subscribe({.filters = {kRoom}, .work = milliseconds(5)});
  fleet.WarmUp({kRoom});
  for (int i = 0; i < 2'000; ++i) fleet.Publish(kRoom);
  fleet.simulation.RunFor(milliseconds(100));
  for (int i = 0; i < 600; ++i) fleet.Publish(kRoom, kHost);
  EXPECT_EQ(StopHost(fleet, seconds(4)), absl::OkStatus());
  EXPECT_EQ(
      std::ranges::count_if(listener.lines, [&](size_t i) { return fleet.lines[i].node == kHost; }),
      600);
  fleet.Finish();
  EXPECT_EQ(fleet.FirstError(), absl::OkStatus());
}

TEST(FleetTest, StopCountsTheOwnPublicationsThatItCannotDeliver) {
  Fleet fleet({});
  const Listener& listener = fleet.Subscribe({.filters = {kRoom}, .work = milliseconds(500)});
  fleet.Finish();
  for (int i = 0; i < 600; ++i) fleet.Publish(kRoom, kHost);
  const absl::Status stopped = StopHost(fleet, seconds(31));
  EXPECT_TRUE(absl::IsDataLoss(stopped)) << stopped;
  EXPECT_THAT(std::string(stopped.message()),
              ::testing::StartsWith(absl::StrCat(600 - listener.lines.size(), " published")));
}

}  // namespace
}  // namespace grid::fleet
