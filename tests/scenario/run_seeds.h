// The loop of the tests that run one simulation for each seed.
#ifndef GRID_TESTS_SCENARIO_RUN_SEEDS_H_
#define GRID_TESTS_SCENARIO_RUN_SEEDS_H_

#include <gtest/gtest.h>

#include <cstdint>

#include "grid/testing/seeds.h"

namespace grid {

// Calls `Run(seed).Go()` for each of `testing::Seeds(count)`. The first failure ends the loop, and
// prints the run's `story()` and how to repeat it.
template <typename Run>
void RunSeeds(uint64_t count) {
  for (const uint64_t seed : testing::Seeds(count)) {
    Run run(seed);
    EXPECT_NO_THROW(run.Go());
    ASSERT_FALSE(::testing::Test::HasFailure())
        << "again: GRID_SEEDS=" << seed << "-" << seed << "\n"
        << run.story();
  }
}

}  // namespace grid

#endif  // GRID_TESTS_SCENARIO_RUN_SEEDS_H_
