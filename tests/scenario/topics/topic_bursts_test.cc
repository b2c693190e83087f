// A burst opens a topic's stream. That stream must cost neither the topic nor other streams anything later.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "grid/runtime/manager/peer.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

constexpr StreamHandler<std::string, std::string, NoPayload> kFleetUpload{HandlerId{2}};

class TopicBurstsTest : public ::testing::Test {
 protected:
  // A hundred default windows exceed this limit on windows, as 2,000 exceed the default one.
  static Fleet::Options FarApart() {
    Fleet::Options options{.network = Fleet::WithRoundTrip(milliseconds(100))};
    options.network.window_bytes = size_t{64} << 20;
    options.node.manager.limits.max_window_bytes = size_t{4} << 20;
    return options;
  }

  // Leaves an idle stream from kOtherHost to kHost for each of a hundred topics.
  static void BurstToManyTopics(Fleet& fleet) {
    const std::vector<std::string> topics = DeviceTopics(100);
    fleet.Subscribe({.filters = {"devices/**"}});
    fleet.WarmUp(topics, kOtherHost);
    for (const std::string& topic : topics) {
      for (int i = 0; i < 3; ++i) fleet.Publish(topic, kOtherHost);
    }
    fleet.Finish();
    fleet.simulation.RunFor(seconds(1));
  }

  static asio::awaitable<absl::Status> ReadAll(const std::string&,
                                               TypedStream<NoPayload, std::string>& stream,
                                               RequestContext&) {
    for (;;) {
      const auto read = co_await stream.Read();
      if (!read.ok() || !read->has_value()) co_return read.status();
    }
  }
  static asio::awaitable<void> WriteAll(Connection to, int& pending) {
    auto stream = kFleetUpload.Open(to, std::string()).value();
    const std::string piece(size_t{64} << 10, 'u');
    absl::Status status;
    for (int i = 0; i < 64; ++i) status.Update(co_await stream.Write(piece));
    stream.CloseSend();
    const auto end = co_await stream.Read();
    status.Update(end.status());
    EXPECT_EQ(status, absl::OkStatus());
    --pending;
  }
  static Duration TimeOfUpload(Fleet& fleet, int from, int to) {
    ++fleet.pending;
    fleet.simulation.cluster().Spawn(
        WriteAll(fleet.simulation.cluster().Peer(from, to), fleet.pending));
    return fleet.Finish();
  }
  static Duration TimeOfLargeBurst(Fleet& fleet, const std::string& topic) {
    fleet.Subscribe({.filters = {topic}});
    fleet.WarmUp({topic}, kOtherHost);
    for (int i = 0; i < 100; ++i) fleet.Publish(topic, kOtherHost, 50'000);
    return fleet.Finish();
  }
};

TEST_F(TopicBurstsTest, FrozenSubscriberOfAQuietTopicLosesOneMessage) {
  Fleet fleet({});
  const Listener& listener = fleet.Subscribe({.filters = {"room/1"}});
  fleet.WarmUp({"room/1"}, kOtherHost);
  for (int i = 0; i < 4; ++i) fleet.Publish("room/1", kOtherHost);
  fleet.simulation.RunFor(seconds(2));
  fleet.simulation.SetSuspended(kHost, true);
  for (int i = 0; i < 220; ++i) {
    fleet.Publish("room/1", kOtherHost);
    fleet.simulation.RunFor(milliseconds(100));
  }
  fleet.Settle(seconds(15));
  EXPECT_GE(listener.lines.size(), fleet.lines.size() - 1);
}

TEST_F(TopicBurstsTest, SteadyTopicDoesNotWaitForAcknowledgementsOnALongLink) {
  Fleet fleet(FarApart());
  fleet.Subscribe({.filters = {"room/1"}});
  fleet.WarmUp({"room/1"}, kOtherHost);
  for (int i = 0; i < 4; ++i) fleet.Publish("room/1", kOtherHost);
  fleet.Finish();
  const size_t first = fleet.lines.size();
  for (int i = 0; i < 20; ++i) {
    fleet.Publish("room/1", kOtherHost);
    fleet.simulation.RunFor(milliseconds(70));
  }
  fleet.Finish();
  for (size_t i = first; i < fleet.lines.size(); ++i)
    EXPECT_LT(fleet.lines[i].took, milliseconds(110)) << i;
}

TEST_F(TopicBurstsTest, SteadyTopicDoesNotWaitForAcknowledgementsBehindBulkTraffic) {
  Fleet::Options options{.network = Fleet::WithRoundTrip(milliseconds(2))};
  options.network.bytes_per_second = 2'500'000;
  options.network.window_bytes = size_t{4} << 20;
  Fleet fleet(options);
  ASSERT_EQ(kFleetUpload.Register(fleet.simulation.cluster().manager(kOtherHost), &ReadAll),
            absl::OkStatus());
  const Listener& listener = fleet.Subscribe({.filters = {"room/1"}});
  fleet.WarmUp({"room/1"}, kOtherHost);
  for (int i = 0; i < 4; ++i) fleet.Publish("room/1", kOtherHost);
  fleet.Finish();
  for (int i = 0; i < 8; ++i) {
    ++fleet.pending;
    fleet.simulation.cluster().Spawn(
        WriteAll(fleet.simulation.cluster().Peer(kHost, kOtherHost), fleet.pending));
  }
  fleet.simulation.RunFor(milliseconds(500));
  for (int i = 0; i < 50; ++i) {
    fleet.Publish("room/1", kOtherHost);
    fleet.simulation.RunFor(milliseconds(20));
    ASSERT_EQ(listener.lines.size(), fleet.lines.size());
  }
  fleet.Finish();
  EXPECT_GT(fleet.lines.back().took, milliseconds(100)) << "its acknowledgement was late";
}

TEST_F(TopicBurstsTest, PingsAndSmallMessagesAreNoBulkInput) {
  Fleet fleet({});
  fleet.Subscribe({.filters = {"room/1"}});
  fleet.WarmUp({"room/1"}, kOtherHost);
  const Connection from = fleet.simulation.cluster().Peer(kHost, kOtherHost);
  const TimePoint begin = fleet.Now();
  fleet.Publish("room/1", kOtherHost, 100);
  fleet.simulation.RunFor(seconds(30));
  EXPECT_LT(from.peer()->LastBulkInput(), begin);
  fleet.Publish("room/1", kOtherHost, 2'000);
  fleet.Finish();
  EXPECT_GT(from.peer()->LastBulkInput(), begin);
}

TEST_F(TopicBurstsTest, SlowHandlersOfOneMemberShareFrames) {
  constexpr size_t kLines = 20, kLineBytes = 30'000;
  Fleet fleet({.network = Fleet::WithRoundTrip(milliseconds(2))});
  for (int i = 0; i < 20; ++i)
    fleet.Subscribe({.filters = {"room/1"}, .work = milliseconds(100 + 5 * i)});
  fleet.WarmUp({"room/1"}, kOtherHost);
  for (int i = 0; i < 4; ++i) fleet.Publish("room/1", kOtherHost);
  fleet.Finish();
  const uint64_t before = fleet.simulation.cluster().network().stats().bytes;
  for (size_t i = 0; i < kLines; ++i) {
    fleet.Publish("room/1", kOtherHost, kLineBytes);
    fleet.simulation.RunFor(milliseconds(20));
  }
  fleet.Finish();
  EXPECT_LT(fleet.simulation.cluster().network().stats().bytes - before, 2 * kLines * kLineBytes);
  EXPECT_EQ(fleet.FirstError(), absl::OkStatus());
}

TEST_F(TopicBurstsTest, PauseOfAHandlerCostsTheNextMessageNoRoundTrip) {
  Fleet fleet(FarApart());
  Listener& listener = fleet.Subscribe({.filters = {"room/1"}});
  fleet.WarmUp({"room/1"}, kOtherHost);
  for (int i = 0; i < 4; ++i) fleet.Publish("room/1", kOtherHost);
  fleet.Finish();
  listener.work = milliseconds(600);
  fleet.Publish("room/1", kOtherHost);
  fleet.simulation.RunFor(milliseconds(400));
  listener.work = Duration(0);
  fleet.Publish("room/1", kOtherHost);
  EXPECT_LT(fleet.Finish(), milliseconds(350)) << "the rest of the pause, and one round trip";
}

TEST_F(TopicBurstsTest, IdleTopicStreamsSlowNoUploadInEitherDirection) {
  Fleet fleet(FarApart());
  for (const int node : {kHost, kOtherHost})
    ASSERT_EQ(kFleetUpload.Register(fleet.simulation.cluster().manager(node), &ReadAll),
              absl::OkStatus());
  const Duration alone = TimeOfUpload(fleet, kOtherHost, kHost);
  BurstToManyTopics(fleet);
  EXPECT_LE(TimeOfUpload(fleet, kOtherHost, kHost), alone * 11 / 10);
  EXPECT_LE(TimeOfUpload(fleet, kHost, kOtherHost), alone * 11 / 10);
}

TEST_F(TopicBurstsTest, BurstOfLargeMessagesIsFastAloneAndBesideIdleTopicStreams) {
  Fleet fleet(FarApart());
  const Duration alone = TimeOfLargeBurst(fleet, "pictures/1");
  EXPECT_LT(alone, seconds(1));
  BurstToManyTopics(fleet);
  EXPECT_LE(TimeOfLargeBurst(fleet, "pictures/2"), alone);
  EXPECT_EQ(fleet.FirstError(), absl::OkStatus());
}

}  // namespace
}  // namespace grid::fleet
