// KnownMisses: a rule that some generated workloads still miss (grid/docs/overload.md names them).
// It prints each of these, and fails the test if their share grows.
#ifndef GRID_TESTS_LOAD_KNOWN_MISSES_H_
#define GRID_TESTS_LOAD_KNOWN_MISSES_H_

#include <gtest/gtest.h>

#include <cstdint>
#include <iostream>
#include <string>
#include <utility>
#include <vector>

#include "grid/testing/seeds.h"
#include "tests/sanitized.h"

namespace grid::load_test {

// A sanitizer would need hours for all workloads, so it gets a sample. That is too small for a share,
// which only the other builds check.
inline std::vector<uint64_t> WorkloadSeeds(uint64_t count) {
  return testing::Seeds(kSanitized ? count / 30 : count);
}

class KnownMisses {
 public:
  KnownMisses(std::string rule, double most_share)
      : rule_(std::move(rule)), most_share_(most_share) {}
  ~KnownMisses() {
    std::cout << rule_ << ": " << misses_ << " of " << workloads_ << " workloads miss it\n";
    if (kSanitized) return;
    EXPECT_LE(misses_, most_share_ * workloads_) << rule_;
  }
  KnownMisses(const KnownMisses&) = delete;
  KnownMisses& operator=(const KnownMisses&) = delete;

  // `miss`: empty if the workload meets the rule.
  void Add(const std::string& workload, const std::string& miss) {
    ++workloads_;
    if (miss.empty()) return;
    ++misses_;
    std::cout << rule_ << ": " << workload << ": " << miss << "\n";
  }

 private:
  const std::string rule_;
  const double most_share_;
  int workloads_ = 0, misses_ = 0;
};

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_KNOWN_MISSES_H_
