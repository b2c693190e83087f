// Rule: judges the generated workloads of any range of seeds. The test fails if one workload is
// below the rule's floor, or if too many miss its goal.
#ifndef GRID_TESTS_LOAD_RULE_H_
#define GRID_TESTS_LOAD_RULE_H_

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <iostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "grid/testing/seeds.h"
#include "tests/load/outcomes.h"
#include "tests/sanitized.h"

namespace grid::load_test {

// A sanitizer would need hours for all workloads, so it gets a sample.
inline std::vector<uint64_t> WorkloadSeeds(uint64_t count) {
  std::vector<uint64_t> seeds = testing::Seeds(kSanitized ? count / 30 : count);
  EXPECT_FALSE(seeds.empty()) << "GRID_SEEDS selects no seed";
  return seeds;
}

class Rule {
 public:
  struct Bounds {
    Score goal;
    Score floor;
    double miss_share;  // as measured over many seeds
  };

  Rule(std::string name, const Bounds& bounds) : name_(std::move(name)), bounds_(bounds) {}
  // Judges the number of misses.
  ~Rule() {
    std::cout << absl::StrFormat("%s: %d of %d workloads miss the goal, %d may; at worst %s\n",
                                 name_, misses_, workloads_, AllowedMisses(), Text(worst_));
    EXPECT_LE(misses_, AllowedMisses()) << name_ << ": too many workloads miss the goal";
  }
  Rule(const Rule&) = delete;
  Rule& operator=(const Rule&) = delete;

  void Add(uint64_t seed, const std::string& workload, const Score& score) {
    ++workloads_;
    worst_ = {std::min(worst_.goodput, score.goodput), std::max(worst_.p99, score.p99)};
    if (Meets(score, bounds_.goal)) return;
    ++misses_;
    std::cout << name_ << ": seed " << seed << ": " << Text(score) << ": " << workload << "\n";
    EXPECT_TRUE(Meets(score, bounds_.floor))
        << name_ << ": below the floor, which is " << Text(bounds_.floor)
        << "; again: GRID_SEEDS=" << seed << "-" << seed;
  }

 private:
  static bool Meets(const Score& score, const Score& bound) {
    return score.goodput >= bound.goodput && score.p99 <= bound.p99;
  }
  static std::string Text(const Score& score) {
    return absl::StrFormat("goodput x%.3f, p99 x%.2f", score.goodput, score.p99);
  }
  // Adds three standard deviations, because a range of seeds is a sample of the workloads.
  int AllowedMisses() const {
    const double expected = workloads_ * bounds_.miss_share;
    const double deviation = std::sqrt(expected * (1 - bounds_.miss_share));
    return static_cast<int>(std::ceil(expected + 3 * deviation));
  }

  const std::string name_;
  const Bounds bounds_;
  int workloads_ = 0, misses_ = 0;
  Score worst_;
};

// For the comparisons with a run without the protection.
inline constexpr Score kNoHarm = {.goodput = 0.99, .p99 = 1.5};
inline constexpr Rule::Bounds kHarmless = {
    .goal = kNoHarm, .floor = {.goodput = 0.95, .p99 = 2}, .miss_share = 0.005};

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_RULE_H_
