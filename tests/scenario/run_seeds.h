// The loop of the tests that run one simulation for each seed.
#ifndef GRID_TESTS_SCENARIO_RUN_SEEDS_H_
#define GRID_TESTS_SCENARIO_RUN_SEEDS_H_

#include <gtest/gtest.h>

#include <cstdint>
#include <exception>
#include <iostream>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "grid/testing/seeds.h"

namespace grid {

// Calls `Run(seed).Go()` for each of `testing::Seeds(count)`. The first failure ends the loop, and
// prints the run's `story()` and how to repeat it.
template <typename Run>
void RunSeeds(uint64_t count) {
  for (const uint64_t seed : testing::Seeds(count)) {
    // The check for leftovers fails only when its run is destroyed.
    if (::testing::Test::HasFailure()) return;
    SCOPED_TRACE("seed " + std::to_string(seed));
    Run run(seed);
    EXPECT_NO_THROW(run.Go());
    ASSERT_FALSE(::testing::Test::HasFailure())
        << "again: GRID_SEEDS=" << seed << "-" << seed << "\n"
        << run.story();
  }
}

// The same for a `Go()` that returns its violations, but the loop continues after a failure. Each
// failed seed has one line that begins with "seed", and the last line counts them.
template <typename Run>
void RunAllSeeds(uint64_t count) {
  const std::vector<uint64_t> seeds = testing::Seeds(count);
  int failed = 0;
  for (const uint64_t seed : seeds) {
    Run run(seed);
    std::vector<std::string> violations;
    try {
      violations = run.Go();
    } catch (const std::exception& error) {
      violations.emplace_back(error.what());
    }
    if (violations.empty()) continue;
    ++failed;
    ADD_FAILURE() << "\nseed " << seed << " fails: " << absl::StrJoin(violations, " | ")
                  << "\nagain: GRID_SEEDS=" << seed << "-" << seed << "\n"
                  << run.story();
  }
  std::cout << "seeds that fail: " << failed << " of " << seeds.size() << "\n";
}

}  // namespace grid

#endif  // GRID_TESTS_SCENARIO_RUN_SEEDS_H_
