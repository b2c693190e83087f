// A publisher that has never met a subscriber learns from the directory that it is away.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <ranges>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/publisher.h"
#include "grid/actor/subscriber.h"
#include "grid/testing/simulation.h"

namespace grid::away_subscribers {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr MessageType<int> kNote{"away.note"};
constexpr int kMostMembers = 4, kClient = kMostMembers;

class AwaySubscribersTest : public ::testing::Test {
 protected:
  explicit AwaySubscribersTest(int members = kMostMembers) : members_(members) {
    simulation_.RunFor(seconds(20));
    simulation_.Start(kClient);
    simulation_.RunFor(seconds(2));
  }

  ActorFactory Counts() {
    return Hears(kNote, [this](const int&) { ++handled_; });
  }
  KindTable Kinds() {
    KindTable kinds;
    Kind kind{.path = *Path::Parse("room/session"),
              .factory = [this](const StartArguments&) { return Counts()(); },
              .activation = Activation::OnCall(milliseconds(0))};
    EXPECT_TRUE(kinds.Add(kind).ok());
    kind.path = *Path::Parse("hall/session");
    kind.options.attributes[kDurable] = "true";
    EXPECT_TRUE(kinds.Add(kind).ok());
    return kinds;
  }
  ActorHandle Start(int node, const std::string& name, const ActorOptions& options = {}) {
    std::optional<ActorHandle> handle;
    simulation_.actors(node).Start(
        *Name::Parse(name), Counts(), options,
        [&](const absl::StatusOr<ActorHandle>& started) { handle = started.value(); });
    simulation_.RunUntil([&] { return handle.has_value(); }, seconds(60));
    simulation_.RunFor(seconds(1));
    return handle.value();
  }
  void Stop(int node) {
    simulation_.BeginStop(node, [](const absl::Status&, Duration) {});
    ASSERT_TRUE(simulation_.RunUntil([&] { return !simulation_.exists(node); }, seconds(60)));
    simulation_.RunFor(seconds(1));
  }
  // Publishes with a new Publisher, and runs for two seconds.
  void Publish(const Routing& routing = Routing::All(), const char* tier = nullptr) {
    Selector room = Selector::Under(*Path::Parse("room"));
    if (tier != nullptr) room.Where("tier", tier);
    result_.reset();
    Publisher(simulation_.actors(kClient).To(room, routing))
        .Send(kNote, 0, [this](const absl::Status& status) { result_ = status; });
    simulation_.RunFor(seconds(2));
  }
  bool IsOk() const { return result_.has_value() && result_->ok(); }
  int Leader() { return simulation_.Leaders().at(0); }
  int Follower(int offset = 1) { return (Leader() + offset) % members_; }

  const int members_;
  int handled_ = 0;
  std::optional<absl::Status> result_;
  testing::Simulation simulation_{
      {.nodes = kMostMembers + 1,
       .kinds = [this] { return Kinds(); },
       .members = std::views::iota(0, members_) | std::ranges::to<std::vector>(),
       .clients = {kClient}}};
};

TEST_F(AwaySubscribersTest, MessageWaitsForASubscriberWhoseMemberHasStopped) {
  const int host = Follower(), other = Follower(2);
  Start(host, "room/user/1", {.attributes = {{"tier", "gold"}}});
  Stop(host);
  Publish(Routing::All(), "silver");
  EXPECT_TRUE(IsOk());
  Publish(Routing::All(), "gold");
  EXPECT_EQ(result_, std::nullopt);
  Start(other, "room/user/1", {.attributes = {{"tier", "gold"}}});
  EXPECT_TRUE(IsOk());
  EXPECT_EQ(handled_, 1);
}

TEST_F(AwaySubscribersTest, SubscriberIsExpectedForAMinuteAfterItsLease) {
  const int host = Follower();
  Start(host, "room/user/1");
  simulation_.Crash(host);
  simulation_.RunFor(seconds(65));
  Publish();
  EXPECT_FALSE(IsOk());
  simulation_.RunFor(seconds(80));
  Publish();
  EXPECT_TRUE(IsOk());
}

TEST_F(AwaySubscribersTest, NewLeaderKnowsTheSubscribersOfACrashedOne) {
  const int leader = Leader(), other = Follower();
  Start(leader, "room/user/1");
  const ActorHandle leaves = Start(other, "room/user/2");
  simulation_.Crash(leader);
  leaves.Stop(StopMode::kAfterQueue, [](const absl::Status&) {});
  simulation_.RunFor(seconds(30));
  Publish();
  EXPECT_FALSE(IsOk());
  Start(other, "room/user/1");
  EXPECT_EQ(handled_, 1);
  Publish();
  EXPECT_TRUE(IsOk());
}

TEST_F(AwaySubscribersTest, AwayEntriesOutlastAHandover) {
  const int leader = Leader(), host = Follower();
  Start(host, "room/user/1");
  Stop(host);
  simulation_.Start(host);
  simulation_.RunFor(seconds(5));
  Stop(leader);
  Publish();
  EXPECT_EQ(result_, std::nullopt);
  Start(host, "room/user/1");
  EXPECT_TRUE(IsOk());
  EXPECT_EQ(handled_, 1);
}

TEST_F(AwaySubscribersTest, OneHolderOfASharedNameIsAwayBesideAnother) {
  const int host = Follower(), other = Follower(2);
  for (const int node : {host, other}) Start(node, "room/cache/all", {.holding = Holding::kShared});
  Stop(host);
  Publish();
  EXPECT_EQ(result_, std::nullopt);
  simulation_.Start(host);
  simulation_.RunFor(seconds(2));
  Start(host, "room/cache/all", {.holding = Holding::kShared});
  EXPECT_TRUE(IsOk());
  EXPECT_EQ(handled_, 2);
}

TEST_F(AwaySubscribersTest, OnlyADurableWorkerHoldsItsGroup) {
  const int host = Follower(), other = Follower(2);
  const ActorOptions function{.holding = Holding::kShared,
                              .attributes = {{kSingleUseName, "true"}}};
  Start(host, "room/audit/1", function);
  Start(host, "room/mail/1", {.attributes = {{kDurable, "false"}}});
  Start(host, "room/packing/1");
  Start(other, "room/billing/1", function);
  Stop(host);
  Publish(Routing::OnePerNextSegment());
  EXPECT_EQ(result_, std::nullopt);
  Start(other, "room/packing/2", function);
  EXPECT_TRUE(IsOk());
  EXPECT_EQ(handled_, 2);
}

TEST_F(AwaySubscribersTest, KindDeclaresItsOnCallActorsDurable) {
  const int host = Follower();
  for (int i = 0; i < 20; ++i) {
    for (const char* kind : {"room/session/", "hall/session/"})
      simulation_.actors(kClient).To(absl::StrCat(kind, i)).Send(kNote, 0, [](const auto&) {});
  }
  simulation_.RunFor(seconds(2));
  simulation_.Crash(host);
  simulation_.RunFor(seconds(25));
  std::vector<Entry> away;
  simulation_.directory(kClient).Resolve(Selector::Under(Path::Root()).WithAway(), seconds(1),
                                         [&](const auto& found) { away = found.value().entries; });
  simulation_.RunFor(seconds(1));
  std::erase_if(away, std::not_fn(&Entry::away));
  EXPECT_FALSE(away.empty());
  for (const Entry& entry : away) EXPECT_EQ(entry.name.realm(), "hall");
}

TEST_F(AwaySubscribersTest, StopMovesDurableOnCallActorsThatHaveHadNoPublication) {
  for (int i = 0; i < 20; ++i)
    simulation_.actors(kClient)
        .To(absl::StrCat("hall/session/", i))
        .Send(kNote, 0, [](const auto&) {});
  simulation_.RunFor(seconds(2));
  Stop(Follower());
  handled_ = 0;
  simulation_.actors(kClient).Topic("hall").Send(
      kNote, 0, [this](const absl::Status& sent) { result_ = sent; });
  simulation_.RunFor(seconds(2));
  EXPECT_TRUE(IsOk());
  EXPECT_EQ(handled_, 20);
}

TEST_F(AwaySubscribersTest, NewLeaderThatWasCutOffLearnsOfASubscriberFromAnotherVoter) {
  // Cut each follower in turn, because any of them may be elected.
  for (int offset = 1; offset < members_; ++offset) {
    const int leader = Leader(), cut_off = Follower(offset);
    simulation_.SetCut(leader, cut_off, true);
    Start(leader, "room/user/1");
    simulation_.Crash(leader);
    simulation_.RunFor(seconds(30));
    Publish();
    EXPECT_FALSE(IsOk()) << "offset " << offset;
    simulation_.Heal();
    simulation_.RunFor(seconds(20));
    Start(leader, "room/user/1").Stop(StopMode::kAfterQueue, [](const absl::Status&) {});
    simulation_.RunFor(seconds(1));
  }
}

class ClusterOfTwoTest : public AwaySubscribersTest {
 protected:
  ClusterOfTwoTest() : AwaySubscribersTest(2) {}

  void Restart(int node, bool crashes) {
    crashes ? simulation_.Crash(node) : Stop(node);
    simulation_.Start(node);
    simulation_.RunFor(seconds(3));
  }
};

TEST_F(ClusterOfTwoTest, SubscribersOfBothMembersOutlastARollingRestart) {
  for (const bool crashes : {false, true}) {
    for (const int first : {0, 1}) {
      SCOPED_TRACE(absl::StrCat("crashes ", crashes, ", first ", first));
      for (const int node : {0, 1}) Start(node, absl::StrCat("room/user/", node));
      Restart(first, crashes);
      if (crashes) simulation_.RunFor(seconds(20));
      Restart(1 - first, crashes);
      simulation_.RunFor(seconds(crashes ? 15 : 0));
      handled_ = 0;
      Publish();
      EXPECT_FALSE(IsOk());
      for (const int node : {0, 1}) {
        Start(node, absl::StrCat("room/user/", node))
            .Stop(StopMode::kAfterQueue, [](const absl::Status&) {});
      }
      EXPECT_EQ(handled_, 2);
      simulation_.RunFor(seconds(1));
    }
  }
}

TEST_F(ClusterOfTwoTest, SubscriberThatLeavesDuringALongOutageOfTheVoterIsNotExpected) {
  const ActorHandle leaves = Start(1, "room/user/1");
  Start(1, "hall/user/2");
  Stop(0);
  leaves.Stop(StopMode::kAfterQueue, [](const absl::Status&) {});
  simulation_.RunFor(seconds(25));
  simulation_.Start(0);
  simulation_.RunFor(seconds(20));
  Publish();
  EXPECT_TRUE(IsOk());
}

TEST_F(ClusterOfTwoTest, CopyOfManyBatchesArrivesWhole) {
  constexpr int kUsers = 700;
  const auto start_all = [&] {
    for (int i = 0; i < kUsers; ++i)
      simulation_.actors(0).Start(*Name::Parse(absl::StrCat("room/user/", i)), Counts(), {},
                                  [](const auto&) {});
    simulation_.RunFor(seconds(3));
  };
  start_all();
  Restart(0, /*crashes=*/false);
  Publish();
  start_all();
  EXPECT_TRUE(IsOk());
  EXPECT_EQ(handled_, kUsers);
}

TEST_F(AwaySubscribersTest, DrainedSubscriberAndActorsThatWaitForACallAreNotExpected) {
  const int host = Follower();
  for (int i = 0; i < 20; ++i)
    simulation_.actors(kClient)
        .To(absl::StrCat("room/session/", i))
        .Send(kNote, 0, [](const auto&) {});
  simulation_.RunFor(seconds(2));
  Stop(Follower(2));
  Start(host, "room/user/1");
  simulation_.actors(host).MarkDraining();
  simulation_.RunFor(seconds(1));
  Stop(host);
  Publish();
  EXPECT_TRUE(IsOk());
}

}  // namespace
}  // namespace grid::away_subscribers
