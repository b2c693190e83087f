// A publisher learns from a member that a subscriber is missing, before the directory has reported it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/actor/actor_options.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/topic_filter.h"
#include "tests/unit/actor/publisher_fixture.h"

namespace grid::missing_subscribers_test {
namespace {

using internal::TargetFate;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::IsSupersetOf;
using ::testing::UnorderedElementsAre;

// The subscriber on the member "stays" never changes. The one under test begins on the member "former".
class MissingSubscribersTest : public PublisherTest {
 protected:
  using GatherProbe = testing::Probe<GatherResults<int64_t>>;

  void TearDown() override {
    held_.clear();
    PublisherTest::TearDown();
  }

  void Subscribe(const std::string& member, const char* name, const Attributes& attributes = {}) {
    held_.emplace(member, Register(member, name, Holding::kShared, attributes));
  }
  // Returns a publisher that watches both subscribers. Its first two publications have the body 0.
  Publisher Begin(const Selector& selector, const Attributes& attributes = {},
                  const char* name = "r/k/moves") {
    Subscribe("stays", "r/k/stays", attributes);
    Subscribe("former", name, attributes);
    post_->script = [this](const FakeCarrier::Sent& sent) { return Respond(sent); };
    Publisher publisher(To(selector, Routing::All()));
    for (int i = 0; i < 2; ++i) {
      EXPECT_TRUE(Publish(publisher, 0).ok());
      RunFor(seconds(1));
    }
    EXPECT_THAT(SentTo("former"), ElementsAre(0, 0));
    post_->sent.clear();
    return publisher;
  }
  LetterOutcome Respond(const FakeCarrier::Sent& sent) const {
    if (sent.target.member != "former" || held_.contains("former")) return Number(1);
    const absl::Status missing = NoSuchTargetError(sent.target.name.text(), sent.target.epoch, 0);
    return fate_ == TargetFate::kUnknown ? missing : internal::WithFate(missing, fate_);
  }

  void CutDirectory() { table_.SetReachable("self", false); }
  void RestoreDirectory() {
    table_.SetReachable("self", true);
    RunFor(seconds(5));
  }
  void MoveUnnoticed(const Attributes& attributes = {}) {
    CutDirectory();
    held_.erase("former");
    Subscribe("later", "r/k/moves", attributes);
  }
  void PublishWithoutWaiting(const Publisher& publisher, int64_t body,
                             absl::StatusCode expected = absl::StatusCode::kOk) {
    publisher.Send(kNote, body, [expected](const absl::Status& status) {
      EXPECT_EQ(status.code(), expected) << status;
    });
    RunFor(milliseconds(1));
  }

  std::vector<int64_t> SentTo(const std::string& member) const {
    std::vector<int64_t> bodies;
    for (const FakeCarrier::Sent& sent : post_->sent) {
      if (sent.target.member == member) bodies.push_back(sent.body);
    }
    return bodies;
  }
  static std::vector<std::string> Responders(const GatherResults<int64_t>& gathered) {
    std::vector<std::string> members;
    for (const auto& [target, result] : gathered.results()) {
      if (result.ok()) members.push_back(target.member);
    }
    return members;
  }

  std::map<std::string, Registration> held_;  // by member
  TargetFate fate_ = TargetFate::kEnded;
};

TEST_F(MissingSubscribersTest, GatherWaitsForTheLaterHolderOfAMissingSubscriber) {
  const Publisher publisher = Begin(Under("r/k"));
  const Recipients all = To(Under("r/k"), Routing::All());
  ASSERT_TRUE(GatherAll(all).status().ok());
  MoveUnnoticed();
  PublishWithoutWaiting(publisher, 1);

  GatherProbe gathered;
  all.GatherAll(kAddNumber, 2, gathered.Handler());
  RunFor(seconds(1));
  RestoreDirectory();
  EXPECT_THAT(Responders(gathered.value()), UnorderedElementsAre("stays", "later"));
}

TEST_F(MissingSubscribersTest, WaitingGatherIncludesASubscriberThatAnotherGatherFindsMissing) {
  const Publisher publisher = Begin(Under("r/k"));
  const FakeCarrier::Script responds =
      std::exchange(post_->script, [](const FakeCarrier::Sent&) { return std::nullopt; });
  GatherProbe first, second;
  To(Under("r/k"), Routing::All()).GatherAll(kAddNumber, 1, first.Handler());
  ASSERT_TRUE(Run([&] { return post_->open() == 2; }, seconds(1)));
  post_->script = responds;
  MoveUnnoticed();

  // A new handle waits for a lookup.
  To(Under("r/k"), Routing::All()).GatherAll(kAddNumber, 2, second.Handler());
  for (const size_t i : {0, 1}) post_->sent[i].complete(Respond(post_->sent[i]));
  RunFor(seconds(10));
  RestoreDirectory();
  EXPECT_THAT(Responders(second.value()), UnorderedElementsAre("stays", "later"));
}

TEST_F(MissingSubscribersTest, GatherNeedsNoLookupOnceTheWatchHasReportedTheLaterHolder) {
  const Publisher publisher = Begin(Under("r/k"));
  const Recipients all = To(Under("r/k"), Routing::All());
  ASSERT_TRUE(GatherAll(all).status().ok());
  // The member has ended the subscriber, and has not released its name yet.
  const auto unreleased = held_.extract("former");
  CutDirectory();
  PublishWithoutWaiting(publisher, 1);
  // Restore the directory too briefly for the failed lookup of the missing name to be repeated.
  table_.SetReachable("self", true);
  Subscribe("later", "r/k/moves");
  CutDirectory();

  const TimePoint begin = clock_->Now();
  EXPECT_THAT(Responders(GatherAll(all)), UnorderedElementsAre("stays", "later"));
  EXPECT_EQ(clock_->Now(), begin);
}

TEST_F(MissingSubscribersTest, GatherNeedsNoLookupOnceAnEarlierOneHasFoundTheLaterHolder) {
  const Publisher publisher = Begin(Under("r/k"));
  const Recipients all = To(Under("r/k"), Routing::All());
  MoveUnnoticed();
  PublishWithoutWaiting(publisher, 1);
  const TimePoint begin = clock_->Now();
  for (const bool reachable : {true, false}) {
    table_.SetReachable("self", reachable);
    EXPECT_THAT(Responders(GatherAll(all)), UnorderedElementsAre("stays", "later"));
  }
  EXPECT_EQ(clock_->Now(), begin);
}

TEST_F(MissingSubscribersTest, PublisherWithAFilterWaitsForTheDirectoryAfterASubscriberIsMissing) {
  const Attributes east = {{"zone", "east"}};
  const Publisher publisher = Begin(Under("r/k").Where("zone", "east"), east);
  MoveUnnoticed(east);
  for (const int64_t body : {1, 2, 3}) PublishWithoutWaiting(publisher, body);
  RestoreDirectory();
  EXPECT_THAT(SentTo("later"), IsSupersetOf({2, 3}));
  EXPECT_THAT(SentTo("stays"), ElementsAre(1, 2, 3));
}

// The publisher selects the attribute zone=east.
class FilteredPublisherTest : public MissingSubscribersTest {
 protected:
  Publisher BeginInEast() { return Begin(Under("r/k").Where("zone", "east"), In("east")); }
  static Attributes In(const char* zone) { return {{"zone", zone}}; }
  void Mark(const char* zone, std::initializer_list<const char*> marks = {}) {
    Attributes attributes = In(zone);
    for (const char* mark : marks) attributes[mark] = "true";
    held_.at("former").Update(attributes, milliseconds(0),
                              [](const absl::Status& status) { EXPECT_TRUE(status.ok()); });
    RunFor(milliseconds(100));
  }
  // The name is expected back.
  void Release() {
    held_.at("former").SetReturn(internal::Return::kExpected);
    held_.erase("former");
    RunFor(milliseconds(100));
  }
  void FailMember() {
    MembershipView view;
    view.members.emplace_back().name = "former";
    view.members.back().state = MemberState::kDown;
    context_->locations().SetMembers(view);
    post_->script = [this](const FakeCarrier::Sent& sent) {
      return sent.target.member == "former" ? Unreachable() : Respond(sent);
    };
  }
};

TEST_F(FilteredPublisherTest, SubscriberOfAStoppingMemberGetsEachMessageOnce) {
  const Publisher publisher = BeginInEast();
  Mark("east", {kDraining, kMemberStops});
  PublishWithoutWaiting(publisher, 1);
  Release();
  for (const int64_t body : {2, 3}) PublishWithoutWaiting(publisher, body);
  RunFor(seconds(9));
  Subscribe("later", "r/k/moves", In("east"));
  RunFor(seconds(1));
  EXPECT_THAT(SentTo("former"), ElementsAre(1, 2)) << "it has rejected the second";
  EXPECT_THAT(SentTo("later"), ElementsAre(2, 3));
  EXPECT_EQ(publisher.Stats().missed, 0u);
}

TEST_F(FilteredPublisherTest, NextHolderGetsTheMessagesOfAFailedMembersSubscriber) {
  const Publisher publisher = BeginInEast();
  FailMember();
  Release();
  PublishWithoutWaiting(publisher, 1);
  Subscribe("later", "r/k/moves", In("east"));
  PublishWithoutWaiting(publisher, 2);
  RunFor(seconds(1));
  EXPECT_THAT(SentTo("later"), ElementsAre(1, 2));
}

TEST_F(FilteredPublisherTest, NextHolderThatDoesNotMatchIsNoReceiver) {
  const Publisher publisher = BeginInEast();
  Mark("east", {kDraining, kMemberStops});
  Release();
  Subscribe("later", "r/k/moves", In("west"));
  PublishWithoutWaiting(publisher, 1);
  RunFor(seconds(100));
  PublishWithoutWaiting(publisher, 2);
  RunFor(seconds(100));
  EXPECT_THAT(SentTo("later"), IsEmpty());
  EXPECT_EQ(publisher.Stats().missed, 0u);
}

TEST_F(FilteredPublisherTest, NothingIsKeptForASubscriberThatChangesItsAttributes) {
  const Publisher publisher = BeginInEast();
  Mark("east", {kDraining});
  PublishWithoutWaiting(publisher, 1);
  Mark("west");
  PublishWithoutWaiting(publisher, 2);
  Mark("east");
  PublishWithoutWaiting(publisher, 3);
  RunFor(seconds(100));
  EXPECT_THAT(SentTo("former"), ElementsAre(3));
  EXPECT_EQ(publisher.Stats().missed, 0u);
}

TEST_F(FilteredPublisherTest, SubscriberThatNoLongerMatchesGetsNothingThoughItsMemberSeemsDown) {
  const Publisher publisher = BeginInEast();
  Mark("west");
  FailMember();
  PublishWithoutWaiting(publisher, 1);
  RunFor(seconds(100));
  EXPECT_THAT(SentTo("former"), IsEmpty());
}

// A member of release 0.8 does not say whether the subscription has ended or has registered again.
TEST_F(MissingSubscribersTest, ReportListsASubscriptionThatAnOlderMemberLacks) {
  fate_ = TargetFate::kUnknown;
  const Attributes subscription = {{internal::kFollowsActor, "true"}};
  const Publisher publisher = Begin(Under("r/k"), subscription);
  MoveUnnoticed(subscription);
  PublishedProbe published;
  publisher.Publish(kNote, 1, published.Handler());
  RunFor(seconds(1));
  RestoreDirectory();
  EXPECT_THAT(Names(published.value().value().reached), ElementsAre("r/k/moves", "r/k/stays"));
  EXPECT_THAT(SentTo("later"), ElementsAre(1));
}

TEST_F(MissingSubscribersTest, ReportDoesNotWaitForASubscriptionThatHasEnded) {
  const Publisher publisher = Begin(Under("r/k"), {{internal::kFollowsActor, "1"}});
  CutDirectory();
  held_.erase("former");
  const TimePoint begin = clock_->Now();
  EXPECT_THAT(Names(Publish(publisher).value().reached), ElementsAre("r/k/stays"));
  EXPECT_EQ(clock_->Now(), begin);
}

TEST_F(MissingSubscribersTest, EndedPatternGetsNoMessageAfterTheDirectoryHasConfirmedItsEnd) {
  const Publisher publisher =
      Begin(Under("r/k"), {{internal::kFollowsActor, "1"}, {internal::kPattern, "r/*"}},
            "grid-patterns/r/ends");
  CutDirectory();
  held_.erase("former");
  for (const int64_t body : {1, 2}) PublishWithoutWaiting(publisher, body);
  RestoreDirectory();
  post_->sent.clear();

  // A new subscriber makes the publisher rebuild its list.
  Subscribe("new", "r/k/new");
  PublishWithoutWaiting(publisher, 3);
  EXPECT_THAT(SentTo("new"), ElementsAre(3));
  EXPECT_THAT(SentTo("former"), IsEmpty());
}

// The access rules reject a message before its member looks for the subscriber.
TEST_F(MissingSubscribersTest, DepartedSubscriberIsForgottenWhenItsMemberDeniesAMessage) {
  const Publisher publisher = Begin(Under("r/k"));
  post_->script = [](const FakeCarrier::Sent& sent) -> LetterOutcome {
    if (sent.target.member != "former") return Number(1);
    return Failure(Delivery::kRejected, absl::StatusCode::kPermissionDenied);
  };
  held_.at("former").SetReturn(internal::Return::kExpected);
  held_.erase("former");
  RunFor(seconds(1));
  for (const int64_t body : {1, 2, 3}) {
    PublishWithoutWaiting(publisher, body,
                          body == 1 ? absl::StatusCode::kPermissionDenied : absl::StatusCode::kOk);
    RunFor(seconds(1));
  }
  EXPECT_THAT(SentTo("former"), ElementsAre(1));
  EXPECT_THAT(SentTo("stays"), ElementsAre(1, 2, 3));
}

}  // namespace
}  // namespace grid::missing_subscribers_test
