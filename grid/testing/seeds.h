// Seeds: the seeds of a random test. Few by default, so that the suite is quick; GRID_SEEDS in the
// environment asks for others:
//
//   for (const uint64_t seed : grid::testing::Seeds(50)) {
//     SCOPED_TRACE(seed);
//     EXPECT_LT(grid::testing::Random(seed).Below(6), 6u);
//   }
//
//   GRID_SEEDS=20000 unit_tests --gtest_filter='SuccessionTest.*'      seeds 1 to 20000
//   GRID_SEEDS=56-56 ...                                                seed 56 again
#ifndef GRID_GRID_TESTING_SEEDS_H_
#define GRID_GRID_TESTING_SEEDS_H_

#include <cstdint>
#include <cstdlib>
#include <numeric>
#include <vector>

namespace grid::testing {

// 1 to `count`, unless the environment says otherwise.
inline std::vector<uint64_t> Seeds(uint64_t count) {
  uint64_t first = 1, last = count;
  if (const char* const text = std::getenv("GRID_SEEDS"); text != nullptr) {
    char* end = nullptr;
    last = std::strtoull(text, &end, 10);
    if (*end == '-') {
      first = last;
      last = std::strtoull(end + 1, nullptr, 10);
    }
  }
  std::vector<uint64_t> seeds(last < first ? 0 : last - first + 1);
  std::iota(seeds.begin(), seeds.end(), first);
  return seeds;
}

}  // namespace grid::testing

#endif  // GRID_GRID_TESTING_SEEDS_H_
