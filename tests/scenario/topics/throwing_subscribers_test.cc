// A function of Node::Subscribe outlives its exceptions, unlike other actors.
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
    EXPECT_EQ(PublishBurst(), 10);
    EXPECT_EQ(handled_, 50);
    EXPECT_EQ(host().Stats().exceptions, 50u);
    EXPECT_EQ(host().Stats().restarts, 10u);
    EXPECT_EQ(fleet_.simulation.cluster().log(kHost).Count("skips the messages"), 10u) << "of 40";
    fleet_.simulation.RunFor(seconds(61));
    EXPECT_EQ(PublishBurst(), 10) << "in the next restart_window";
    EXPECT_EQ(handled_, 100);
  }
  Publisher ToGroups() {
    return Publisher(fleet_.simulation.actors(kClient).To(Selector::Under(*Path::Parse("room/1")),
                                                          Routing::OnePerNextSegment()));
  }
  ActorSystem& host() { return fleet_.simulation.actors(kHost); }

  int handled_ = 0;
  Fleet fleet_{Fleet::Options()};
};

TEST_F(ThrowingSubscriberTest, FunctionSkipsMessagesBeyondTheRestartLimit) {
  Subscribe(Hears(kLine, [this](const std::string& line) { Handle(line); }));
  ExpectToOutliveItsExceptions();
}

TEST_F(ThrowingSubscriberTest, CoroutineSkipsMessagesBeyondTheRestartLimit) {
  Subscribe(Hears(kLine, [this](const std::string& line) { return HandleLater(line); }));
  ExpectToOutliveItsExceptions();
}

TEST_F(ThrowingSubscriberTest, WorkerSkipsBadJobsAmongGoodOnes) {
  Subscribe(Hears(kLine, [this](const std::string& line) { Handle(line); }), "room/1/workers");
  EXPECT_EQ(PublishBurst(ToGroups()), 10);
  EXPECT_EQ(handled_, 50);
}

TEST_F(ThrowingSubscriberTest, CoroutineWorkerSkipsBadJobsAmongGoodOnes) {
  Subscribe(Hears(kLine, [this](const std::string& line) { return HandleLater(line); }),
            "room/1/workers");
  EXPECT_EQ(PublishBurst(ToGroups()), 10);
  EXPECT_EQ(handled_, 50);
}

TEST_F(ThrowingSubscriberTest, WorkerThatFailsEveryJobLeavesItsShareToTheOthers) {
  Subscribe(Hears(kLine, kThrow), "room/1/workers");
  Subscribe(Hears(kLine, [this](const std::string&) { ++handled_; }), "room/1/workers");
  EXPECT_EQ(PublishBurst(ToGroups()), 11);
  EXPECT_EQ(handled_, 89);
  EXPECT_EQ(host().Stats().restart_limit, 1u);
}

TEST_F(ThrowingSubscriberTest, ReturnedErrorsDoNotSaveAWorker) {
  Subscribe(Hears(kLine,
                  [this](const std::string& line) {
                    Handle(line);
                    return absl::InvalidArgumentError("an odd line");
                  }),
            "room/1/workers");
  EXPECT_EQ(PublishBurst(ToGroups()), 11);
  EXPECT_EQ(host().Stats().restart_limit, 1u);
}

TEST_F(ThrowingSubscriberTest, ReturnedErrorsDoNotSaveACoroutineWorker) {
  Subscribe(Hears(kLine,
                  [this](const std::string& line) -> asio::awaitable<absl::Status> {
                    co_await HandleLater(line);
                    co_return absl::InvalidArgumentError("an odd line");
                  }),
            "room/1/workers");
  EXPECT_EQ(PublishBurst(ToGroups()), 11);
  EXPECT_EQ(host().Stats().restart_limit, 1u);
}

TEST_F(ThrowingSubscriberTest, UnreadableJobsDoNotSaveAWorker) {
  Subscribe(Hears(kLine, kThrow), "room/1/workers");
  const Publisher jobs = ToGroups();
  const auto ignore = [](const absl::Status&) {};
  for (int i = 0; i < 11; ++i) {
    jobs.Send(MessageType<int>{kLine.name()}, i, ignore);
    jobs.Send(kLine, std::string("0"), ignore);
    fleet_.simulation.RunFor(seconds(1));
  }
  EXPECT_GE(host().Stats().unread, 11u);
  EXPECT_EQ(host().Stats().restart_limit, 1u);
}

TEST_F(ThrowingSubscriberTest, MessagesForAllDoNotSaveAWorkerThatFailsEveryJob) {
  Subscribe(Hears(kLine, [this](const std::string& line) { Handle(line); }), "room/1/workers");
  const Publisher jobs = ToGroups(), news = fleet_.simulation.actors(kClient).Topic("room/1");
  for (int i = 0; i < 11; ++i) {
    EXPECT_EQ(host().Stats().restart_limit, 0u);
    for (const bool is_job : {true, false}) {
      (is_job ? jobs : news).Send(kLine, std::string(is_job ? "0" : "1"), [](const absl::Status&) {
      });
      fleet_.simulation.RunFor(seconds(1));
    }
  }
  EXPECT_EQ(handled_, 10);
  EXPECT_EQ(host().Stats().restart_limit, 1u);
}

TEST_F(ThrowingSubscriberTest, WorkerThatHasFailedForAllMessagesEndsAtItsFirstJob) {
  Subscribe(Hears(kLine, kThrow), "room/1/workers");
  Subscribe(Hears(kLine, [this](const std::string&) { ++handled_; }), "room/1/workers");
  ASSERT_EQ(PublishBurst(), 10);
  EXPECT_EQ(PublishBurst(ToGroups()), 1);
  EXPECT_EQ(handled_, 100 + 99);
}

TEST_F(ThrowingSubscriberTest, FunctionOutsideAGroupOutlivesExceptionsInARow) {
  Subscribe(Hears(kLine, kThrow));
  EXPECT_EQ(PublishBurst(), 10);
  EXPECT_EQ(host().Stats().exceptions, 100u);
}

TEST_F(ThrowingSubscriberTest, PatternSkipsItsCopiesOfJobs) {
  Subscribe(Hears(kLine, kThrow), "room/*");
  EXPECT_EQ(PublishBurst(ToGroups()), 10);
  EXPECT_EQ(host().Stats().exceptions, 100u);
}

TEST_F(ThrowingSubscriberTest, ActorThatTheProgramStartsKeepsItsRestartLimit) {
  host().Start(
      *Name::Parse("room/1/own"), Hears(kLine, [this](const std::string& line) { Handle(line); }),
      {.holding = Holding::kShared, .attributes = {{kSingleUseName, "true"}}}, asio::detached);
  fleet_.simulation.RunFor(seconds(2));
  EXPECT_EQ(PublishBurst(), 11);
  EXPECT_EQ(handled_, 10);
  EXPECT_EQ(host().Stats().restart_limit, 1u);
}

}  // namespace
}  // namespace grid::fleet
