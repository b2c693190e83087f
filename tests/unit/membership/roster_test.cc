#include "grid/membership/internal/roster.h"

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "serialization/messagepack.h"

namespace grid::internal {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr TimePoint kStart{seconds(1000)};

std::string Packed(const Attributes& attributes) {
  Buffer bytes;
  EXPECT_TRUE(Encode(attributes, bytes).ok());
  return std::string(AsText(bytes.view()));
}
Fact Up(const std::string& name, uint64_t incarnation, const Attributes& attributes = {}) {
  return {.member = name,
          .kind = Fact::kMember,
          .incarnation = incarnation,
          .version = 1,
          .value = Packed(attributes)};
}
Fact Standing(const std::string& name, uint64_t incarnation, uint64_t standing) {
  return {.member = name, .kind = Fact::kStanding, .incarnation = incarnation, .version = standing};
}
Fact Value(const std::string& name, uint64_t incarnation, const std::string& key,
           const std::string& value) {
  return {.member = name,
          .kind = Fact::kValue,
          .key = key,
          .incarnation = incarnation,
          .version = 1,
          .value = value};
}

class RosterTest : public ::testing::Test {
 protected:
  explicit RosterTest(GossipOptions options = {.self = "me",
                                               .incarnation = 100,
                                               .attributes = {{"zone", "east"}},
                                               .seeds = {"me", "a", "b"},
                                               .max_members = 4,
                                               .max_keys = 2,
                                               .max_value_bytes = 10})
      : roster_(std::move(options), kStart) {}

  void Hear(std::vector<Fact> facts) { roster_.Hear(std::move(facts), ++message_); }
  // "a5 up, me100 up".
  std::string Text() const {
    std::string text;
    for (const Member& member : roster_.View()) {
      text += (text.empty() ? "" : ", ") + member.name + std::to_string(member.incarnation) + " " +
              std::string(MemberStateName(member.state));
    }
    return text;
  }
  // What we would tell `name` about itself.
  std::vector<Fact> Correction(const std::string& name, uint64_t incarnation) {
    Parcel parcel{.number = ++message_};
    roster_.AddCorrection(name, incarnation, parcel);
    return parcel.facts;
  }

  Roster roster_;
  uint64_t message_ = 0;
};

TEST_F(RosterTest, MembersAreThereOnceTheyAreHeardOf) {
  EXPECT_EQ(Text(), "me100 up") << "a seed is no member before it has come";
  // A message may have them in any order.
  Hear({Value("a", 5, "load", "1"), Up("a", 5, {{"draining", "true"}}), Standing("c", 1, 1)});
  EXPECT_EQ(Text(), "a5 leaving, me100 up");
  EXPECT_EQ(roster_.View()[0].Attribute(Member::kUrl), "a");
  ASSERT_EQ(roster_.Values("load").size(), 1u);
  EXPECT_EQ(roster_.Peers(), (std::set<std::string>{"a", "b"}));
}

TEST_F(RosterTest, DownIsFinalForAnIncarnation_AndTheNextOneIsWelcome) {
  Hear({Up("a", 5), Value("a", 5, "load", "1"), Standing("a", 5, 1)});
  EXPECT_EQ(Text(), "a5 suspect, me100 up");
  Hear({Standing("a", 5, 2)});
  EXPECT_EQ(Text(), "a5 up, me100 up");
  Hear({Standing("a", 5, kDownStanding)});
  Hear({Up("a", 5), Standing("a", 5, 4), Up("a", 4), Value("a", 5, "load", "2")});
  EXPECT_EQ(Text(), "a5 down, me100 up");
  EXPECT_TRUE(roster_.Values("load").empty()) << "values go with their member";
  Hear({Up("a", 6)});
  EXPECT_EQ(Text(), "a6 up, me100 up");
  EXPECT_TRUE(Correction("a", 6).empty());
  ASSERT_EQ(Correction("a", 5).size(), 1u);
  EXPECT_EQ(Correction("a", 5)[0].version, kDownStanding) << "it was replaced";
}

TEST_F(RosterTest, WhatIsDownIsForgotten_ButSeedsAreStillTried) {
  Hear({Up("a", 5), Up("c", 5)});
  Hear({Standing("a", 5, kDownStanding), Standing("c", 5, kDownStanding)});
  roster_.SetTime(kStart, seconds(59));
  EXPECT_EQ(Text(), "a5 down, c5 down, me100 up");
  EXPECT_EQ(roster_.stats().tombstones, 2u);
  roster_.SetTime(kStart, seconds(60));
  EXPECT_EQ(Text(), "me100 up");
  EXPECT_EQ(roster_.Peers(), (std::set<std::string>{"a", "b"}));
  EXPECT_EQ(Correction("a", 5).size(), 1u) << "if it was only cut off, it must join again";
}

TEST_F(RosterTest, ASuspicionOfOurselvesIsRefuted) {
  Hear({Standing("me", 100, 1)});
  EXPECT_EQ(Text(), "me100 up");
  Parcel parcel{.number = 50};
  roster_.AddUnheard(parcel);
  ASSERT_EQ(parcel.facts.size(), 2u);
  EXPECT_EQ(parcel.facts[1].kind, Fact::kStanding);
  EXPECT_EQ(parcel.facts[1].version, 2u);
  EXPECT_EQ(roster_.stats().refuted, 1u);
}

TEST_F(RosterTest, WeWereDown_SoWeJoinAgain_WithAllThatWeHadSaid) {
  ASSERT_TRUE(roster_.Set("load", "7").ok());
  Hear({Standing("me", 99, kDownStanding)});
  EXPECT_EQ(Text(), "me100 up") << "that was an earlier one";
  Hear({Standing("me", 100, kDownStanding)});
  EXPECT_EQ(Text(), "me101 up");
  EXPECT_EQ(roster_.View()[0].Attribute(Member::kZone), "east");
  ASSERT_EQ(roster_.Values("load").size(), 1u);
  EXPECT_EQ(roster_.Values("load")[0].incarnation, 101u);
  // The clock was set back between two starts.
  Hear({Up("me", 500)});
  EXPECT_EQ(roster_.incarnation(), 500u + (1 << 20));
  EXPECT_EQ(roster_.stats().renounced, 2u);
}

TEST_F(RosterTest, ANewerProcessOfOurName_IsOutbidOnlyOnceItHasGone) {
  roster_.SetDisplaced(true);
  Hear({Up("me", 500), Standing("me", 500, kDownStanding)});
  EXPECT_EQ(roster_.incarnation(), 100u);
  roster_.SetDisplaced(false);
  Hear({Standing("me", 500, kDownStanding)});
  EXPECT_EQ(roster_.incarnation(), 500u + (1 << 20));
}

TEST_F(RosterTest, AChangeIsHeardOnceAMessageThatHadItIsAnswered) {
  EXPECT_EQ(roster_.heard(), 1u) << "nobody is there";
  Hear({Up("a", 5)});
  EXPECT_EQ(roster_.heard(), 0u);
  Parcel early{.number = 10};
  roster_.AddUnheard(early);
  const uint64_t change = *roster_.Change({{"load", "1"}});
  roster_.OnHeard(10);
  EXPECT_LT(roster_.heard(), change) << "that message was sent before";
  Parcel later{.number = 11};
  roster_.AddUnheard(later);
  roster_.OnHeard(11);
  EXPECT_GE(roster_.heard(), change);
}

TEST_F(RosterTest, WhoLeavesDoesNotWaitForThoseThatAreGone) {
  Hear({Up("a", 5), Up("b", 6)});
  const uint64_t change = roster_.Leave();
  roster_.Find("a")->contact.last = Contact::End::kLost;
  EXPECT_LT(roster_.heard(), change) << "b is there";
  roster_.Find("b")->contact.last = Contact::End::kLost;
  EXPECT_GE(roster_.heard(), change);
}

TEST_F(RosterTest, MembersAreTakenInAndRemoved) {
  EXPECT_EQ(*roster_.List("a", true), 0u) << "configured";
  ASSERT_TRUE(roster_.List("c", true).ok());
  EXPECT_TRUE(roster_.Peers().contains("c"));
  Hear({Up("c", 5)});
  ASSERT_TRUE(roster_.List("c", false).ok());
  EXPECT_EQ(Text(), "c5 down, me100 up");
  Hear({Up("c", 6)});
  EXPECT_EQ(Text(), "c5 down, me100 up") << "it does not come back by itself";
  const std::vector<Fact> told = Correction("c", 6);
  ASSERT_FALSE(told.empty());
  EXPECT_EQ(told[0].kind, Fact::kListed);
  roster_.SetTime(kStart, seconds(60));
  EXPECT_FALSE(roster_.Peers().contains("c"));
  ASSERT_TRUE(roster_.List("c", true).ok());
  Hear({Up("c", 6)});
  EXPECT_EQ(Text(), "c6 up, me100 up");

  EXPECT_EQ(roster_.List("a", false).status().code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(roster_.List("x", false).status().code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(roster_.List("me", false).status().code(), absl::StatusCode::kInvalidArgument);
}

class RemovedTest : public RosterTest {
 protected:
  RemovedTest() : RosterTest({.self = "me", .incarnation = 100, .seeds = {"a", "b"}}) {}
};

TEST_F(RemovedTest, WhoHearsThatItWasRemovedLeaves) {
  Hear({Up("a", 5),
        Standing("me", 100, kDownStanding),
        {.member = "me", .kind = Fact::kListed, .version = 2}});
  EXPECT_TRUE(roster_.left());
  EXPECT_EQ(Text(), "a5 up, me100 down");
  EXPECT_EQ(roster_.Change({{"x", "y"}}).status().code(), absl::StatusCode::kCancelled);
}

TEST_F(RosterTest, LimitsAreNamedAndCounted) {
  EXPECT_TRUE(roster_.Set("one", "1").ok());
  EXPECT_TRUE(roster_.Set("two", "2").ok());
  EXPECT_TRUE(roster_.Set("two", "3").ok());
  EXPECT_NE(roster_.Set("three", "3").status().message().find("max_keys is 2"),
            absl::string_view::npos);
  EXPECT_NE(roster_.Set("two", std::string(11, 'v')).status().message().find("max_value_bytes, 10"),
            absl::string_view::npos);
  EXPECT_EQ(roster_.Set("", "x").status().code(), absl::StatusCode::kInvalidArgument);
  // What others have, too.
  Hear({Up("a", 5), Value("a", 5, "1", "x"), Value("a", 5, "2", "x"), Value("a", 5, "3", "x"),
        Value("a", 5, "1", std::string(11, 'v'))});
  EXPECT_EQ(roster_.stats().key_limit, 2u);
  EXPECT_EQ(roster_.stats().value_limit, 2u);

  Hear({Up("c", 5), Up("d", 5), Up("e", 5)});
  EXPECT_EQ(roster_.stats().member_limit, 1u);
  EXPECT_EQ(Text(), "a5 up, c5 up, d5 up, me100 up");
  EXPECT_EQ(roster_.List("e", true).status().code(), absl::StatusCode::kResourceExhausted);
  Hear({Standing("c", 5, kDownStanding)});
  Hear({Up("e", 5)});
  EXPECT_EQ(Text(), "a5 up, d5 up, e5 up, me100 up") << "what is down makes room";
}

TEST_F(RosterTest, WhatCantBeRightIsIgnored) {
  Fact bad = Up("a", 5);
  bad.value = "\xc1";
  Hear({bad, Up("b", 5, {{"", "no key"}}), {.member = "b", .kind = 200, .incarnation = 5}});
  // After these nothing could be newer.
  Hear({Up("a", UINT64_MAX), Standing("me", UINT64_MAX, 0), Standing("me", 100, UINT64_MAX)});
  EXPECT_EQ(Text(), "me100 up");
  EXPECT_EQ(roster_.stats().ignored, 6u);
}

TEST_F(RosterTest, AMemberThatGossipHasNotMetIsSeenAsTheDirectoryListsIt) {
  roster_.SetOthers({{.name = "a", .incarnation = 3}, {.name = "me", .incarnation = 3}});
  EXPECT_EQ(Text(), "a3 up, me100 up");
  EXPECT_EQ(roster_.SeedsUp(), 2u);
  Hear({Up("a", 5)});
  EXPECT_EQ(Text(), "a5 up, me100 up");
}

TEST_F(RosterTest, AMemberThatIsDeclaredDownBeforeItsFirstGossipJoinsAgain) {
  roster_.SetOthers({{.name = "a", .incarnation = 3}, {.name = "me", .incarnation = 100}});
  EXPECT_EQ(roster_.DeclareDown("a", 4).status().code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(roster_.DeclareDown("a", 2).value_or(1), 0u);
  EXPECT_EQ(Text(), "a3 up, me100 up");
  ASSERT_TRUE(roster_.DeclareDown("a", 3).ok());
  Hear({Up("a", 3)});
  EXPECT_EQ(Text(), "a3 down, me100 up");
  Parcel correction{.number = 2};
  roster_.AddCorrection("a", 3, correction);
  Roster declared({.self = "a", .incarnation = 3}, kStart);
  declared.Hear(correction.facts, 1);
  EXPECT_EQ(declared.incarnation(), 4u) << "the step at which a node gives up its names";
}

TEST_F(RosterTest, Client_IsNoMember) {
  Roster client({.self = "cli", .client = true, .seeds = {"a"}}, kStart);
  client.Hear({Up("a", 5)}, 1);
  ASSERT_EQ(client.View().size(), 1u);
  EXPECT_EQ(client.Change({{"x", "y"}}).status().code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(client.incarnation(), 0u);
}

TEST(RosterDepartures, ExcludeAMemberKilledInItsStop_AlsoWithoutASuspicion) {
  Roster judge({.self = "judge"}, kStart), other({.self = "other"}, kStart);
  const Attributes stopping = {{Member::kStopping, "true"}};
  judge.Hear({Up("killed", 1, stopping)}, 1);
  other.Hear({Up("killed", 1, stopping)}, 1);
  ASSERT_TRUE(judge.DeclareDown("killed", 1).ok());
  Parcel verdict{.number = 2};
  judge.AddUnheard(verdict);
  other.Hear(verdict.facts, 2);
  EXPECT_FALSE(other.Find("killed")->alive());
  EXPECT_TRUE(judge.Departed().empty());
  EXPECT_TRUE(other.Departed().empty());
}

TEST(RosterDepartures, AreOrderlyStopsAndRemovals_ButNoCrashesAndNoListedMembers) {
  Roster roster({.self = "me", .seeds = {"me", "seed"}}, kStart);
  const Attributes stopping = {{Member::kStopping, "true"}};
  roster.Hear({Up("seed", 1, stopping), Up("added", 1, stopping), Up("stopped", 1, stopping),
               Up("crashed-in-its-stop", 1, stopping), Up("crashed", 1), Up("removed", 1),
               Standing("crashed-in-its-stop", 1, 1)},
              1);
  ASSERT_TRUE(roster.List("added", true).ok());
  roster.SetTime(kStart + seconds(5), seconds(5));
  ASSERT_TRUE(roster.List("removed", false).ok());
  for (const char* name : {"crashed-in-its-stop", "crashed"})
    roster.Hear({Standing(name, 1, kDownStanding)}, 2);
  for (const char* name : {"seed", "added", "stopped"}) {
    Fact left = Standing(name, 1, kDownStanding);
    left.value = "left";
    roster.Hear({left}, 2);
  }
  // The others may miss the attributes of a member that leaves right after it has changed them.
  Roster leaver({.self = "left"}, kStart);
  leaver.Leave();
  Parcel farewell{.number = 1};
  leaver.AddUnheard(farewell);
  roster.Hear({Up("left", 1)}, 3);
  roster.Hear(farewell.facts, 4);
  roster.SetTime(kStart + seconds(8), seconds(8));
  const std::map<std::string, Duration> departed = {
      {"left", seconds(3)}, {"removed", seconds(3)}, {"stopped", seconds(3)}};
  EXPECT_EQ(roster.Departed(), departed);
}

// Publishers wait for the subscribers of a member that has stopped in order, and not of one that has crashed.
TEST(RosterViewTest, MarksTheStopOfAMember_IfOnlyItsLeaveHasArrived) {
  Roster client({.self = "client", .client = true}, kStart);
  client.Hear({Up("crashed", 1), Up("left", 1)}, 1);
  Roster leaver({.self = "left"}, kStart);
  leaver.Leave();
  Parcel farewell{.number = 1};
  leaver.AddUnheard(farewell);
  client.Hear(farewell.facts, 2);
  client.Hear({Standing("crashed", 1, kDownStanding)}, 3);
  const std::vector<Member> members = client.View();
  ASSERT_EQ(members.size(), 2u);
  for (const Member& member : members) {
    EXPECT_EQ(member.state, MemberState::kDown);
    EXPECT_EQ(member.Attribute(Member::kStopping), member.name == "left" ? "done" : "");
  }
  client.Hear({Up("left", 2)}, 4);
  EXPECT_EQ(client.View().back().Attribute(Member::kStopping), "") << "after its restart";
}

}  // namespace
}  // namespace grid::internal
