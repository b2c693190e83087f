// Whole elections: who leads and how soon, under faults and while the lists change.
// election_rules_test.cc has the safety rules one by one.
#include "grid/directory/internal/election/election.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "grid/testing/seeds.h"
#include "tests/sanitized.h"
#include "tests/unit/directory/election_world.h"

namespace grid::internal {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using Members = ElectionWorld::Members;

TEST(ElectionTest, FirstStart_TheFirstVoterLeadsAtOnce) {
  for (const size_t members : {1, 2, 3, 10}) {
    ElectionWorld world(members, 1);
    world.RunFor(milliseconds(100));
    EXPECT_EQ(world.Leader(), 0u) << members;
    world.RunFor(seconds(60));
    EXPECT_EQ(world.At(0).term().number, 1u);
    EXPECT_EQ(world.At(members - 1).Leader(world.ClockOf(members - 1)), "0");
  }
}

TEST(ElectionTest, FirstStart_MembersThatReachEachOtherLater_DoNotWaitForARound) {
  ElectionWorld world(3, 1);
  world.Isolate(0);
  world.RunFor(milliseconds(1500));
  EXPECT_EQ(world.Leader(), std::nullopt);
  world.Heal();
  world.RunFor(milliseconds(300));
  EXPECT_TRUE(world.Leader().has_value());
}

TEST(ElectionTest, FirstStart_WithoutTheFirstVoter_TakesTheLengthOfAVote) {
  ElectionWorld world(3, 1);
  world.Crash(0);
  world.RunFor(seconds(4));
  EXPECT_EQ(world.Leader(), std::nullopt);
  world.RunFor(seconds(2));
  EXPECT_TRUE(world.Leader().has_value());
}

TEST(ElectionTest, LeaderDies_TheNextTakesOver_AndStaysWhenItIsBack) {
  ElectionWorld world(5, 1);
  world.RunFor(seconds(10));
  world.Crash(0);
  world.RunFor(seconds(6));
  EXPECT_EQ(world.Leader(), 1u);
  world.Start(0);
  world.RunFor(seconds(30));
  EXPECT_EQ(world.Leader(), 1u);
}

TEST(ElectionTest, TheNextInLineDiesJustBeforeTheElection_WhichIsHardlyDelayed) {
  ElectionWorld world(5, 1);
  world.RunFor(seconds(10));
  world.Crash(0);
  world.RunFor(milliseconds(3500));
  world.Crash(1);
  world.RunFor(milliseconds(2500));
  EXPECT_EQ(world.Leader(), 2u);
}

TEST(ElectionTest, AVoterDiesRightAfterTheFirstStart_TheLeaderGoesOn) {
  ElectionWorld world(3, 1);
  world.RunFor(seconds(1));
  world.Crash(1);
  world.RunFor(seconds(10));
  EXPECT_EQ(world.Leader(), 0u);
  EXPECT_EQ(world.At(0).term().number, 1u);
}

TEST(ElectionTest, Minority_HasNoLeader) {
  ElectionWorld world(3, 1);
  world.RunFor(seconds(10));
  world.Crash(1);
  world.RunFor(seconds(10));
  EXPECT_EQ(world.Leader(), 0u);
  world.Crash(2);
  world.RunFor(seconds(10));
  EXPECT_EQ(world.Leader(), std::nullopt);
  world.Start(1);
  world.RunFor(seconds(10));
  EXPECT_EQ(world.Leader(), 0u);
}

TEST(ElectionTest, Leaving_HandsOverAtOnce_EvenInTheFirstSeconds) {
  ElectionWorld world(3, 1);
  world.RunFor(milliseconds(1500));
  world.Leave(0, {"2"});
  world.RunFor(milliseconds(20));
  world.Crash(0);
  world.RunFor(milliseconds(200));
  ASSERT_EQ(world.Leader(), 1u);
  EXPECT_EQ(world.At(1).term().holders, std::vector<std::string>{"2"});
}

struct ListChange {
  Members before, after;
};
// Each change of one member, with the new or removed one first and last in the order.
const ListChange kListChanges[] = {
    {{0}, {0, 1}},
    {{1}, {0, 1}},
    {{1}, {0, 1, 2}},
    {{0, 1}, {0, 1, 2}},
    {{1, 2}, {0, 1, 2}},
    {{0, 1, 2}, {0, 1}},
    {{0, 1, 2}, {1, 2}},
    {{0, 1}, {1}},
    {{1, 2, 3}, {0, 1, 2, 3}},
    {{1, 2, 3, 4, 5, 6, 7, 8, 9}, {0, 1, 2, 3, 4, 5, 6, 7, 8, 9}},
};

void ChangeList(const ListChange& change, uint64_t seed) {
  ElectionWorld world(0, seed);
  testing::Random& random = world.random();
  for (const size_t member : change.before) world.Start(member, change.before);
  world.RunFor(random.Between(Duration(0), Duration(seconds(8))));
  Members order = change.after;
  const auto stop_removed = [&] {
    for (const size_t member : change.before) {
      if (std::count(order.begin(), order.end(), member) == 0) world.Crash(member);
    }
  };
  for (size_t i = 0; i < order.size(); ++i) std::swap(order[i], order[random.Below(i + 1)]);
  for (const size_t member : order) {
    if (world.running(member) && random.OneIn(2)) {
      world.SetMembers(member, change.after);
    } else {
      // As the manual says: a restarted member can't ask one that its list lacks.
      stop_removed();
      world.Crash(member);
      world.Start(member, change.after);
    }
    world.RunFor(random.Between(Duration(0), Duration(seconds(random.OneIn(2) ? 1 : 12))));
  }
  stop_removed();
  world.RunFor(seconds(12));
  EXPECT_TRUE(world.Leader().has_value());
}

TEST(ElectionTest, ListsChangeInAnyOrder_ByReloadOrRestart_OneLeaderAtATime) {
  for (const uint64_t seed : testing::Seeds(kSanitized ? 2 : 20)) {
    for (const ListChange& change : kListChanges) {
      ChangeList(change, seed);
      ASSERT_FALSE(HasFailure()) << "seed " << seed << ", change " << &change - kListChanges;
    }
  }
}

TEST(ElectionTest, AReloadOnEveryMember_DoesNotEndTheTerm) {
  ElectionWorld world(3, 1);
  world.RunFor(seconds(10));
  for (const size_t member : {0, 1, 2}) {
    world.SetMembers(member, {0, 1, 2, 3});
    world.RunFor(seconds(10));
  }
  EXPECT_EQ(world.Leader(), 0u);
  EXPECT_EQ(world.At(0).term().number, 1u);
}

TEST(ElectionTest, AMemberThatIsBlocked_SaysWhoHasWhichList) {
  ElectionWorld world(0, 1);
  world.Start(2, {1, 2});
  world.Start(0, {0, 2});
  world.RunFor(seconds(20));
  EXPECT_EQ(world.Leader(), std::nullopt);
  EXPECT_EQ(world.At(0).Problem(world.ClockOf(0)),
            "a directory leader needs a majority of every list of voters: 0 has 0; 2 has 1");
}

// Crashes, restarts, pauses and cut links.
void Disturb(ElectionWorld& world, size_t size, bool restarts) {
  testing::Random& random = world.random();
  const size_t host = random.Below(size), other = random.Below(size);
  switch (random.Below(8)) {
    case 0:
      if (restarts && world.running(host)) return world.Crash(host);
      [[fallthrough]];
    case 1:
    case 2:
      if (!world.running(host)) world.Start(host);
      return;
    case 3:
      return world.Pause(host, random.OneIn(2));
    case 4:
      return world.Cut(host, other, true);
    case 5:
      world.Cut(host, other, true);
      return world.Cut(other, host, true);
    case 6:
      for (size_t to = 0; to < size; ++to) {
        if (to % 2 != host % 2) world.Cut(host, to, true);
      }
      return;
    default:
      world.Cut(host, other, false);
      return world.Cut(other, host, false);
  }
}

// With `restarts`, the last member is also added and removed. That changes one voter.
void TestFaults(uint64_t seed, Duration wall_error, bool restarts) {
  SCOPED_TRACE("seed " + std::to_string(seed));
  const size_t size = 3 + seed % 7;
  ElectionWorld world(size, seed, wall_error);
  testing::Random& random = world.random();
  world.AddDelays();
  Members all;
  for (size_t member = 0; member < size; ++member) all.push_back(member);
  for (int fault = 0; fault < 60; ++fault) {
    world.RunFor(random.Between(Duration(milliseconds(10)), Duration(seconds(4))));
    Disturb(world, size, restarts);
    if (!restarts || size == 3 || !random.OneIn(4)) continue;
    world.SetMembers(random.Below(size - 1), Members(all.begin(), all.end() - random.OneIn(2)));
  }
  world.Heal();
  for (const size_t member : all) {
    if (!world.running(member)) world.Start(member);
  }
  world.RunFor(seconds(10));
  ASSERT_TRUE(world.Leader().has_value());
}

TEST(ElectionTest, Faults_OneLeaderAtATime_AndOneAgainWithinTenSeconds) {
  for (const uint64_t seed : testing::Seeds(kSanitized ? 4 : 40)) {
    TestFaults(seed, seconds(1), true);
    ASSERT_FALSE(HasFailure());
  }
}

// Voters that remember need no clocks.
TEST(ElectionTest, FaultsWithoutRestarts_EpochsGrowWhateverTheWallClocksSay) {
  for (const uint64_t seed : testing::Seeds(kSanitized ? 4 : 40)) {
    TestFaults(seed, std::chrono::hours(5'000), false);
    ASSERT_FALSE(HasFailure());
  }
}

}  // namespace
}  // namespace grid::internal
