// What members conclude of each other: a few of them, whose links and processes fail.
#include "grid/membership/internal/gossip.h"

#include <gtest/gtest.h>

#include "tests/unit/membership/gossip_world.h"

namespace grid::internal {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;
using Link = GossipWorld::Link;

class GossipTest : public ::testing::Test {
 protected:
  void Make(GossipWorld::Options options) {
    world_.emplace(options);
    ASSERT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(5)));
  }
  // Nothing passes between these and the others.
  void CutOff(std::vector<int> apart, Link how) {
    world_->link = [apart = std::move(apart), how](int from, int to) {
      const auto is_apart = [&](int node) {
        return std::find(apart.begin(), apart.end(), node) != apart.end();
      };
      return is_apart(from) == is_apart(to) ? Link::kWorks : how;
    };
  }
  uint64_t Renounced() { return world_->Sum(&MembershipStats::renounced); }

  std::optional<GossipWorld> world_;
};

TEST_F(GossipTest, ACrashedMemberIsSuspect_ThenDown) {
  Make({.members = 3});
  world_->Crash(2);
  EXPECT_TRUE(
      world_->RunUntil([&] { return world_->StateAt(0, 2) == MemberState::kSuspect; }, seconds(1)));
  world_->RunFor(seconds(4));
  EXPECT_EQ(world_->StateAt(0, 2), MemberState::kSuspect);
  EXPECT_TRUE(world_->RunUntil([&] { return world_->AllSee(2, MemberState::kDown); }, seconds(2)));
  // It is back at once when its process is.
  world_->Start(2);
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(1)));
}

TEST_F(GossipTest, FanOutIsTheNumberOfExchangesInARound) {
  for (const size_t fan_out : {size_t{1}, size_t{5}}) {
    GossipOptions options{.self = "http://n0:1", .fan_out = fan_out};
    for (int i = 0; i < 9; ++i) options.seeds.push_back("http://n" + std::to_string(i) + ":1");
    Gossip gossip(options, TimePoint());
    std::mt19937_64 random(1);
    EXPECT_EQ(gossip.Tick(TimePoint() + Gossip::kRound, random).talks.size(), fan_out);
  }
}

TEST_F(GossipTest, OneBadLinkMakesNobodySuspect) {
  for (const Link how : {Link::kLost, Link::kSilent}) {
    Make({.members = 3});
    world_->link = [how](int from, int to) { return from + to == 1 ? how : Link::kWorks; };
    world_->RunFor(minutes(5));
    EXPECT_EQ(world_->Sum(&MembershipStats::suspected), 0u);
    EXPECT_GT(world_->Sum(&MembershipStats::bad_links), 0u);
    EXPECT_TRUE(world_->Agree());
  }
}

TEST_F(GossipTest, ASlowMemberStaysUp) {
  Make({.members = 5, .min_latency = milliseconds(700), .max_latency = milliseconds(900)});
  world_->RunFor(minutes(5));
  EXPECT_EQ(world_->Sum(&MembershipStats::suspected), 0u);
}

// Such as one whose disk or hypervisor hangs.
TEST_F(GossipTest, ASuspendedMemberIsSuspect_AndBackWhenItRunsAgain) {
  Make({.members = 5});
  world_->Freeze(4, seconds(12));
  world_->RunFor(seconds(8));
  EXPECT_EQ(world_->StateAt(0, 4), MemberState::kSuspect);
  world_->RunFor(seconds(5));
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(2)));
  EXPECT_EQ(Renounced(), 0u);
}

TEST_F(GossipTest, AMemberSuspendedForLongIsDown_JoinsAgain_AndHasExpelledNobody) {
  Make({.members = 5});
  const uint64_t before = world_->roster(4).incarnation();
  world_->Freeze(4, seconds(60));
  EXPECT_TRUE(world_->RunUntil([&] { return world_->AllSee(4, MemberState::kDown); }, seconds(25)));
  // Meanwhile the others have closed their connections to it.
  CutOff({4}, Link::kLost);
  world_->RunFor(seconds(37));
  world_->link = nullptr;
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(5)));
  EXPECT_GT(world_->roster(4).incarnation(), before);
  EXPECT_EQ(Renounced(), 1u);
}

TEST_F(GossipTest, TheSideWithoutHalfOfTheSeedsDeclaresNobodyDown) {
  Make({.members = 6, .seeds = 3});
  CutOff({0, 5}, Link::kLost);
  world_->RunFor(seconds(30));
  for (const int other : {1, 2, 3, 4}) {
    EXPECT_EQ(world_->StateAt(0, other), MemberState::kSuspect);
    EXPECT_EQ(world_->StateAt(5, other), MemberState::kSuspect);
    EXPECT_EQ(world_->StateAt(other, 0), MemberState::kDown);
    EXPECT_EQ(world_->StateAt(other, 5), MemberState::kDown);
  }
  EXPECT_EQ(world_->StateAt(0, 5), MemberState::kUp);
  EXPECT_EQ(world_->roster(0).SeedsUp(), 1u);
  EXPECT_EQ(world_->roster(1).SeedsUp(), 2u);
  world_->link = nullptr;
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(5)));
  EXPECT_EQ(Renounced(), 2u) << "only they";
}

// The links come back one by one, so the minority has a majority again while it still can't reach
// some members that it has suspected for long.
TEST_F(GossipTest, AMinorityThatIsBack_DropsItsSuspicions) {
  Make({.members = 5, .seeds = 5});
  CutOff({3, 4}, Link::kLost);
  world_->RunFor(seconds(30));
  for (const int member : {3, 4}) {
    Known& healthy = *world_->roster(member).Find(world_->roster(0).options().self);
    EXPECT_TRUE(healthy.suspect());
  }
  world_->link = [](int from, int to) {
    const bool late = std::min(from, to) < 2 && std::max(from, to) > 2;
    return late ? Link::kLost : Link::kWorks;
  };
  world_->RunFor(seconds(2));
  world_->link = nullptr;
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(5)));
  for (const int member : {0, 1, 2}) EXPECT_EQ(world_->roster(member).stats().renounced, 0u);
}

TEST_F(GossipTest, AMemberThatNobodyAnswersSuspectsAll_AndTellsNobody) {
  Make({.members = 5});
  CutOff({4}, Link::kSilent);
  world_->RunFor(seconds(8));
  for (int other = 0; other < 4; ++other) {
    EXPECT_EQ(world_->StateAt(4, other), MemberState::kSuspect);
    EXPECT_EQ(world_->StateAt(other, 4), MemberState::kSuspect);
  }
  EXPECT_EQ(world_->roster(4).SeedsUp(), 0u);
  world_->link = nullptr;
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(4)));
  EXPECT_EQ(world_->Sum(&MembershipStats::refuted), 1u) << "of 4 itself";
  EXPECT_EQ(Renounced(), 0u);
}

// Nobody can tell who of the two is at fault: each goes on, and both join again.
TEST_F(GossipTest, OfTwoMembersEachDeclaresTheOtherDown) {
  Make({.members = 2, .seeds = 2});
  CutOff({1}, Link::kLost);
  EXPECT_TRUE(world_->RunUntil(
      [&] {
        return world_->StateAt(0, 1) == MemberState::kDown &&
               world_->StateAt(1, 0) == MemberState::kDown;
      },
      seconds(12)));
  world_->RunFor(minutes(10));
  world_->link = nullptr;
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(5)));
}

TEST_F(GossipTest, ADeclaredMemberIsDownForAll_AndJoinsAgain) {
  Make({.members = 10});
  const uint64_t blocked = world_->roster(9).incarnation();
  ASSERT_TRUE(world_->roster(0).DeclareDown(world_->node(9).name, blocked).ok());
  EXPECT_EQ(world_->StateAt(0, 9), MemberState::kDown);
  EXPECT_TRUE(world_->RunUntil(
      [&] { return world_->roster(9).incarnation() > blocked && world_->Agree(); }, seconds(3)));
}

TEST_F(GossipTest, AStartWithAnEarlierClockJoinsNevertheless) {
  Make({.members = 3});
  // The others have heard of a later incarnation than the one that will start.
  const uint64_t now = world_->roster(2).incarnation();
  world_->roster(2).Hear({{.member = world_->node(2).name,
                           .kind = Fact::kStanding,
                           .incarnation = now + (uint64_t{1} << 40),
                           .version = kDownStanding}},
                         1);
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(2)));
  world_->Crash(2);
  world_->Start(2);
  EXPECT_TRUE(world_->RunUntil([&] { return world_->Agree(); }, seconds(3)));
  EXPECT_GT(world_->roster(2).incarnation(), now + (uint64_t{1} << 40));
}

TEST_F(GossipTest, ANodeWithoutGossipIsNeitherAMemberNorAsked) {
  Gossip gossip({.self = "me", .seeds = {"me", "old"}}, TimePoint(seconds(1)));
  std::mt19937_64 random(1);
  Gossip::Round round = gossip.Tick(TimePoint(seconds(1)), random);
  ASSERT_EQ(round.talks.size(), 1u);
  EXPECT_FALSE(gossip.joined());
  gossip.OnNoAnswer("old", Contact::End::kNotSpoken);
  EXPECT_TRUE(gossip.joined()) << "it is there";
  gossip.SetOthers({{.name = "old", .incarnation = 3}});
  for (int i = 0; i < 100; ++i) {
    round = gossip.Tick(TimePoint(seconds(2)) + i * Gossip::kRound, random);
    EXPECT_TRUE(round.talks.empty() && round.questions.empty());
  }
  EXPECT_FALSE(gossip.alone());
  EXPECT_EQ(gossip.roster().SeedsUp(), 1u);
  EXPECT_EQ(gossip.roster().View().size(), 1u);
  // After a restart with a directory it talks to us.
  GossipMessage message{.incarnation = 9};
  message.facts.push_back(
      {.member = "old", .incarnation = 9, .version = 1, .value = std::string("\x80")});
  gossip.OnMessage("old", false, std::move(message), TimePoint(seconds(40)));
  EXPECT_EQ(gossip.roster().View().back().incarnation, 9u);
  EXPECT_EQ(gossip.Tick(TimePoint(seconds(40)), random).talks.size(), 1u);
}

}  // namespace
}  // namespace grid::internal
