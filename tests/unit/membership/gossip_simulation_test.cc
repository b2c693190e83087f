// Many members for a long time, with all faults at once. Each test is the same in every run.
//
// The largest ones take minutes, so they are disabled here. `tools/check gossip` runs them, optimised.
#include <gtest/gtest.h>

#include <cstdio>

#include "tests/sanitized.h"
#include "tests/unit/membership/gossip_world.h"

namespace grid::internal {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;
using Link = GossipWorld::Link;

// Sanitizers take their time.
constexpr uint64_t kSeeds = kSanitized ? 2 : 10;

TEST(GossipSimulation, Members300_AgreeOnAJoinAndACrashWithin10Seconds) {
  GossipWorld world({.members = kSanitized ? 60 : 300, .loss = 0.05});
  ASSERT_TRUE(world.RunUntil([&] { return world.Agree(); }, seconds(20)));
  const auto expect_seen = [&](const char* what, int member, MemberState state) {
    const TimePoint since = world.now();
    EXPECT_TRUE(world.RunUntil([&] { return world.AllSee(member, state); }, seconds(10))) << what;
    std::printf("  %s: %.1f s\n", what, std::chrono::duration<double>(world.now() - since).count());
  };
  expect_seen("a join", world.Add(), MemberState::kUp);
  world.Crash(7);
  expect_seen("a crash", 7, MemberState::kDown);
  EXPECT_EQ(world.Sum(&MembershipStats::renounced), 0u);
}

// What each member sends and receives, while each tells its load every minute.
double KibibytesPerSecond(int members, Duration time) {
  GossipWorld world({.members = members, .loss = 0.01, .measure = true});
  EXPECT_TRUE(world.RunUntil([&] { return world.Agree(); }, seconds(30)));
  world.RunFor(seconds(5));
  for (int i = 0; i < members; ++i) world.node(i).bytes = 0;
  const TimePoint end = world.now() + time;
  for (int next = 0; world.now() < end; next = (next + 1) % members) {
    EXPECT_TRUE(world.roster(next).Set("load", "cpu=0.42 memory=0.31 requests=17").ok());
    world.RunFor(Duration(seconds(60)) / members);
  }
  uint64_t most = 0;
  for (int i = 0; i < members; ++i) most = std::max(most, world.node(i).bytes);
  const double rate =
      static_cast<double>(most) / 1024 / std::chrono::duration<double>(time).count();
  std::printf("  the busiest of %d members: %.1f KiB/s\n", members, rate);
  return rate;
}

TEST(GossipSimulation, TrafficIsSmall) {
  EXPECT_LT(KibibytesPerSecond(kSanitized ? 30 : 100, seconds(20)), 10);
}
TEST(GossipSimulation, DISABLED_Members1000_ExchangeLessThan20KibibytesPerSecond) {
  EXPECT_LT(KibibytesPerSecond(1000, seconds(20)), 20);
}

TEST(GossipSimulation, LostMessagesAreNotTakenForBrokenLinks) {
  GossipWorld world({.members = kSanitized ? 40 : 100, .loss = 0.01});
  for (int second = 0; second < 30; ++second) {
    world.RunFor(seconds(1));
    for (int i = 0; i < world.size(); ++i) {
      ASSERT_EQ(world.node(i).gossip->Unreachable(), std::vector<std::string>()) << second << " s";
    }
  }
}

void ExpectNobodyDown(int members) {
  GossipWorld world({.members = members, .loss = 0.01});
  world.RunFor(hours(1));
  EXPECT_EQ(world.Sum(&MembershipStats::renounced), 0u);
  EXPECT_EQ(world.Sum(&MembershipStats::tombstones), 0u);
  EXPECT_TRUE(world.RunUntil([&] { return world.Agree(); }, seconds(10)));
}

TEST(GossipSimulation, InAnHourWithLossesNobodyIsDown) { ExpectNobodyDown(6); }
TEST(GossipSimulation, DISABLED_Members100_InAnHourWithLossesNobodyIsDown) {
  ExpectNobodyDown(100);
}

// Links that fail one way, or come and go; processes that are suspended; clocks that run apart. None
// of this is a reason to declare a member down, as each fault passes.
void RunFaults(uint64_t seed, int members, Duration time) {
  SCOPED_TRACE(seed);
  GossipWorld world({.members = members, .seed = seed, .loss = 0.01, .clock_drift = 0.05});
  ASSERT_TRUE(world.RunUntil([&] { return world.Agree(); }, seconds(10)));
  const auto any = [&] { return static_cast<int>(world.random().Below(uint64_t(members))); };
  std::map<std::pair<int, int>, Link> links;
  world.link = [&](int from, int to) {
    const auto found = links.find({from, to});
    return found == links.end() ? Link::kWorks : found->second;
  };
  TimePoint rested = world.now();
  for (const TimePoint end = world.now() + time; world.now() < end;) {
    links.clear();
    for (int i = 0; i < members / 4; ++i) {
      links[{any(), any()}] = world.random().OneIn(2) ? Link::kLost : Link::kSilent;
    }
    // One at a time, and not again at once: together that might be long enough to be down.
    if (world.now() > rested && world.random().OneIn(4)) {
      const Duration suspended = world.random().Between(seconds(1), seconds(10));
      world.Freeze(any(), suspended);
      rested = world.now() + suspended + seconds(5);
    }
    world.RunFor(world.random().Between(milliseconds(100), seconds(8)));
    ASSERT_EQ(world.Sum(&MembershipStats::tombstones), 0u);
  }
  links.clear();
  EXPECT_TRUE(world.RunUntil([&] { return world.Agree(); }, seconds(15)));
  EXPECT_EQ(world.Sum(&MembershipStats::renounced), 0u);
}

TEST(GossipSimulation, FaultsThatPassExpelNobody) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) RunFaults(seed, 8, minutes(3));
}
TEST(GossipSimulation, DISABLED_FaultsThatPassExpelNobody_ForLong) {
  for (uint64_t seed = 100; seed < 130; ++seed) RunFaults(seed, 12, minutes(10));
}

// Crashes and restarts, partitions in two and more, for so long that members are down. Whatever
// happens, no incarnation comes back; and after the last fault all see each other again.
void RunPartitions(uint64_t seed, int members, Duration time) {
  SCOPED_TRACE(seed);
  GossipWorld world({.members = members, .seed = seed, .loss = 0.01, .clock_drift = 0.05});
  std::vector<int> side(static_cast<size_t>(members));
  Link how = Link::kLost;
  world.link = [&](int from, int to) {
    return side[size_t(from)] == side[size_t(to)] ? Link::kWorks : how;
  };
  // By observer and member.
  std::map<std::pair<int, int>, uint64_t> down;
  for (const TimePoint end = world.now() + time; world.now() < end;) {
    how = world.random().OneIn(2) ? Link::kLost : Link::kSilent;
    for (int& of : side) of = world.random().OneIn(3) ? 1 : 0;
    const int victim = static_cast<int>(world.random().Below(uint64_t(members)));
    if (world.node(victim).gossip) {
      world.Crash(victim);
      for (int i = 0; i < members; ++i) down.erase({victim, i});
    } else {
      world.Start(victim);
    }
    for (Duration left = world.random().Between(seconds(1), seconds(40)); left > Duration(0);
         left -= seconds(1)) {
      world.RunFor(seconds(1));
      for (int i = 0; i < members; ++i) {
        if (!world.node(i).gossip) continue;
        for (int j = 0; j < members; ++j) {
          const Known* const known = world.roster(i).Find(world.node(j).name);
          if (known == nullptr || known->member.incarnation == 0) continue;
          uint64_t& last = down[{i, j}];
          if (known->alive()) {
            ASSERT_GT(known->member.incarnation, last);
          } else {
            last = known->member.incarnation;
          }
        }
      }
    }
  }
  for (int& of : side) of = 0;
  for (int i = 0; i < members; ++i) {
    if (!world.node(i).gossip) world.Start(i);
  }
  EXPECT_TRUE(world.RunUntil([&] { return world.Agree(); }, seconds(15)));
}

TEST(GossipSimulation, AfterPartitionsAndCrashesAllAgree) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) RunPartitions(seed, 7, minutes(5));
}
TEST(GossipSimulation, DISABLED_AfterPartitionsAndCrashesAllAgree_ForLong) {
  for (uint64_t seed = 100; seed < 150; ++seed) RunPartitions(seed, 10, minutes(10));
}

}  // namespace
}  // namespace grid::internal
