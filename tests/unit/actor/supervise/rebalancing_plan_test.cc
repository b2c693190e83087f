// PlanRebalancing: members that decide each by itself get even, and then leave the actors alone.
#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <string>

#include "grid/actor/internal/supervise/rebalancer.h"

namespace grid::internal {
namespace {

using Counts = std::map<std::string, size_t>;

TEST(RebalancingPlanTest, OnlyASurplusMoves_WithinTheRate) {
  const Counts counts = {{"a", 900}, {"b", 0}, {"c", 0}};
  EXPECT_EQ(PlanRebalancing("a", counts, 10), (Counts{{"b", 5}, {"c", 5}}));
  EXPECT_EQ(PlanRebalancing("b", counts, 10), Counts());
  EXPECT_EQ(PlanRebalancing("a", {{"a", 3}, {"b", 2}}, 10), Counts());
  EXPECT_EQ(PlanRebalancing("a", {{"a", 1010}, {"b", 990}}, 10), Counts());
  EXPECT_EQ(PlanRebalancing("a", {{"a", 7}}, 10), Counts());
}

TEST(RebalancingPlanTest, WithNumbersThatAreTwoRoundsOld_FewActorsMoveTwice) {
  Counts counts = {{"a", 34'762}, {"b", 0}, {"c", 32'061}};
  std::deque<Counts> known(2, counts);
  size_t moved = 0;
  for (int round = 0; round < 60; ++round) {
    const Counts before = counts;
    for (const auto& [self, own] : before) {
      Counts seen = known.front();
      seen[self] = own;
      for (const auto& [to, count] : PlanRebalancing(self, seen, 1'000)) {
        counts[self] -= count;
        counts[to] += count;
        moved += count;
      }
    }
    known.pop_front();
    known.push_back(before);
  }
  constexpr double kShare = (34'762 + 32'061) / 3.0;
  for (const auto& [member, count] : counts) EXPECT_NEAR(count, kShare, kShare / 20) << member;
  EXPECT_LT(moved, kShare * 1.1);
}

}  // namespace
}  // namespace grid::internal
