// Subscriptions to patterns: who may reach them, and what they cost other topics.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "grid/actor/internal/topic_filter.h"
#include "grid/node/reports/cluster_service.h"
#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

using ::testing::ElementsAre;

constexpr char kTemp[] = "devices/7/temp";

TEST(WildcardsTest, InvalidPatternsAreRefused) {
  for (const char* bad :
       {"*", "**", "*/temp", "a/t*", "a/**/b", "a/***", "a/*/", "a//*", "a/*/b c", "a/#"})
    EXPECT_TRUE(absl::IsInvalidArgument(internal::SubscriberName(bad, "1").status())) << bad;
}

TEST(WildcardsTest, IndexFindsTheSamePatternsAsAScan) {
  testing::Random random(1);
  const auto draw = [&](uint64_t choices) {
    std::string path = "a";
    for (uint64_t i = random.Below(4); i > 0; --i)
      path += std::vector{"/a", "/ab", "/a-", "/*"}[random.Below(choices)];
    return path;
  };
  std::multimap<std::string, int> patterns;
  for (int i = 0; i < 100; ++i) patterns.emplace(draw(4) + (random.OneIn(3) ? "/**" : ""), i);
  for (int i = 0; i < 200; ++i) {
    const std::string topic = draw(3);
    std::multiset<int> found, scanned;
    internal::ForEachMatch(patterns, topic, [&](int id) { found.insert(id); });
    for (const auto& [pattern, id] : patterns) {
      if (internal::PatternMatches(pattern, topic)) scanned.insert(id);
    }
    EXPECT_EQ(found, scanned) << topic;
  }
}

TEST(WildcardsTest, PatternTakesOnlyMatchingPublicationsAndSurvivesAnUpdate) {
  Fleet fleet({});
  const Listener& listener = fleet.Subscribe({.filters = {"devices/**"}});
  fleet.Finish();
  listener.handle->Update({{"owner", "me"}}, {}, asio::detached);
  std::optional<absl::Status> direct;
  fleet.simulation.actors(kClient)
      .To(listener.handle->target().name.text())
      .Send(kLine, "0", [&](const absl::Status& status) { direct = status; });
  const Line& by_path = fleet.Publish(internal::kPatternsPath);
  fleet.simulation.RunFor(seconds(2));
  EXPECT_TRUE(absl::IsPermissionDenied(direct.value()));
  EXPECT_EQ(by_path.status, absl::OkStatus());
  fleet.WarmUp({kTemp}, kOtherHost);
  EXPECT_THAT(listener.lines, ElementsAre(1));
}

TEST(WildcardsTest, EachPatternIsItsOwnGroupAndSkipsOtherTypes) {
  Fleet fleet({});
  for (const Form form : {Form::kToken, Form::kActor})
    fleet.Subscribe({.filters = {"devices/*/temp"}, .form = form});
  fleet.Finish();
  const Publisher groups(fleet.simulation.actors(kClient).To(Selector::Under(*Path::Parse(kTemp)),
                                                             Routing::OnePerNextSegment()));
  std::optional<absl::Status> other;
  groups.Send(MessageType<int>{"fleet.other"}, 1,
              [&](const absl::Status& status) { other = status; });
  fleet.PublishBy(groups, kTemp);
  fleet.Finish();
  EXPECT_EQ(other, absl::OkStatus());
  for (const Listener& listener : fleet.listeners) EXPECT_THAT(listener.lines, ElementsAre(0));
}

TEST(WildcardsTest, NodePaysOneWatchForAllTopics) {
  Fleet fleet({});
  const uint64_t before = fleet.simulation.directory(kClient).Stats().watches;
  fleet.WarmUp(DeviceTopics(10));
  EXPECT_EQ(fleet.simulation.directory(kClient).Stats().watches, before + 11);
}

TEST(WildcardsTest, StreamSubscriberGetsOnlyAllowedTopicsAndDelaysNoPublisher) {
  Fleet::Options options;
  options.rules =
      "allow member *\nallow client discover\nallow client subscribe "
      "devices\ndeny client subscribe devices/vault\n";
  Fleet fleet(options);
  auto stream = internal::kHearTopic
                    .Open(fleet.simulation.cluster().Peer(kClient, kHost), {"devices/**"},
                          {.wait_for_ready = true})
                    .value();
  fleet.simulation.RunFor(seconds(2));
  fleet.WarmUp({"devices/vault/temp"}, kOtherHost);
  for (int i = 0; i < 2'000; ++i) fleet.Publish(kTemp, kOtherHost);
  EXPECT_LT(fleet.Finish(), seconds(1));
  std::string first;
  stream.Read([&](const auto& heard) { first = heard.value().value().topic; });
  fleet.simulation.RunFor(seconds(1));
  EXPECT_EQ(first, kTemp);
  stream.Cancel();
}

TEST(WildcardsTest, StreamSubscriberGetsThePublicationRightAfterItsConfirmation) {
  for (const char* filter : {kTemp, "devices/*/temp"}) {
    Fleet fleet({.network = Fleet::WithRoundTrip(milliseconds(20))});
    fleet.WarmUp({kTemp}, kOtherHost);
    auto stream = internal::kHearTopic
                      .Open(fleet.simulation.cluster().Peer(kClient, kHost),
                            {.path = filter, .confirm = true}, {.wait_for_ready = true})
                      .value();
    std::vector<std::string> types;
    const auto read = [&](size_t count) {
      stream.Read([&](const auto& heard) { types.push_back(heard.value().value().type); });
      return fleet.simulation.RunUntil([&] { return types.size() == count; }, seconds(10));
    };
    ASSERT_TRUE(read(1)) << filter;
    fleet.Publish(kTemp, kOtherHost);
    ASSERT_TRUE(read(2)) << filter;
    EXPECT_THAT(types, ElementsAre("", kLine.name()));
    stream.Cancel();
    fleet.Finish();
  }
}

}  // namespace
}  // namespace grid::fleet
