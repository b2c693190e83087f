// A function of Node::Subscribe outlives its exceptions, unlike other actors. Each fails its publication.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <utility>

#include "tests/scenario/topics/fleet.h"

namespace grid::fleet {
namespace {

constexpr auto kThrow = [](const std::string&) -> void { throw std::runtime_error("any line"); };

class ThrowingSubscriberTest : public ::testing::Test {
 protected:
  // Throws for every second line.
  void Handle(const std::string& line) {
    if (std::stoi(line) % 2 == 0) throw std::runtime_error("an even line");
    ++handled_;
  }
  asio::awaitable<void> HandleLater(const std::string& line) {
    co_await fleet_.simulation.cluster().Sleep(milliseconds(1));
    Handle(line);
  }
  void Subscribe(ActorFactory factory, const char* filter = "room/1") {
    internal::SystemCore::Of(host()).StartSubscriber(
        filter, std::move(factory), /*spends_credit=*/false,
        Completion<absl::StatusOr<ActorHandle>>(
            [](const absl::StatusOr<ActorHandle>& started) { EXPECT_TRUE(started.ok()); }));
    fleet_.simulation.RunFor(seconds(2));
  }
  // Returns how many of a burst of 100 lines have failed with kInternal.
  int PublishBurst() { return PublishBurst(fleet_.simulation.actors(kClient).Topic("room/1")); }
  int PublishBurst(const Publisher& publisher) {
    const size_t first = fleet_.lines.size();
    for (int i = 0; i < 100; ++i) fleet_.PublishBy(publisher, "room/1");
    fleet_.Finish();
    return static_cast<int>(
        std::count_if(fleet_.lines.begin() + static_cast<ptrdiff_t>(first), fleet_.lines.end(),
                      [](const Line& line) { return absl::IsInternal(line.status); }));
  }
  void ExpectToOutliveItsExceptions() {
    EXPECT_EQ(PublishBurst(), 50);
    EXPECT_EQ(handled_, 50);
    EXPECT_EQ(host().Stats().exceptions, 50u);
    EXPECT_EQ(host().Stats().restarts, 10u);
    fleet_.simulation.RunFor(seconds(61));
    EXPECT_EQ(PublishBurst(), 50);
    EXPECT_EQ(handled_, 100);
    EXPECT_EQ(host().Stats().restarts, 20u) << "in the next restart_window";
  }
  Publisher ToGroups() {
    return Publisher(fleet_.simulation.actors(kClient).To(Selector::Under(*Path::Parse("room/1")),
                                                          Routing::OnePerNextSegment()));
  }
  ActorSystem& host() { return fleet_.simulation.actors(kHost); }

  int handled_ = 0;
  Fleet fleet_{Fleet::Options()};
};

TEST_F(ThrowingSubscriberTest, FunctionOutlivesTheRestartLimit) {
  Subscribe(Hears(kLine, [this](const std::string& line) { Handle(line); }));
  ExpectToOutliveItsExceptions();
}

TEST_F(ThrowingSubscriberTest, CoroutineOutlivesTheRestartLimit) {
  Subscribe(Hears(kLine, [this](const std::string& line) { return HandleLater(line); }));
  ExpectToOutliveItsExceptions();
}

TEST_F(ThrowingSubscriberTest, WorkerThatFailsEveryJobStaysAndEachJobIsReported) {
  Subscribe(Hears(kLine, kThrow), "room/1/workers");
  Subscribe(Hears(kLine, [this](const std::string&) { ++handled_; }), "room/1/workers");
  EXPECT_EQ(PublishBurst(ToGroups()), 50);
  EXPECT_EQ(handled_, 50);
  EXPECT_EQ(host().Stats().restart_limit, 0u);
}

TEST_F(ThrowingSubscriberTest, ReturnedErrorsFailTheirPublications) {
  Subscribe(Hears(kLine, [](const std::string& line) {
    return std::stoi(line) % 10 == 0 ? absl::InternalError("no disk") : absl::OkStatus();
  }));
  Subscribe(Hears(kLine, [](const std::string& line) -> asio::awaitable<absl::Status> {
    co_return std::stoi(line) % 10 == 1 ? absl::InternalError("no disk") : absl::OkStatus();
  }));
  EXPECT_EQ(PublishBurst(), 20);
  EXPECT_EQ(DeliveryOf(fleet_.lines.at(90).status), Delivery::kExecuted);
  EXPECT_EQ(host().Stats().restarts, 0u);
}

TEST_F(ThrowingSubscriberTest, ActorThatTheProgramStartsKeepsItsRestartLimit) {
  host().Start(*Name::Parse("room/1/own"),
               Hears(kLine, [this](const std::string& line) { Handle(line); }),
               {.holding = Holding::kShared}, asio::detached);
  fleet_.simulation.RunFor(seconds(2));
  EXPECT_EQ(PublishBurst(), 11);
  EXPECT_EQ(handled_, 10);
  EXPECT_EQ(host().Stats().restart_limit, 1u);
  EXPECT_EQ(fleet_.lines.back().status.code(), absl::StatusCode::kUnavailable);
}

}  // namespace
}  // namespace grid::fleet
