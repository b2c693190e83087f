// KnownMisses: a rule, and the seeds of the generated workloads that still miss it. Any other miss
// fails the test, and so does a listed seed that meets the rule.
#ifndef GRID_TESTS_LOAD_KNOWN_MISSES_H_
#define GRID_TESTS_LOAD_KNOWN_MISSES_H_

#include <gtest/gtest.h>

#include <cstdint>
#include <iostream>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "grid/testing/seeds.h"
#include "tests/sanitized.h"

namespace grid::load_test {

// A sanitizer would need hours for all workloads, so it gets a sample.
inline std::vector<uint64_t> WorkloadSeeds(uint64_t count) {
  return testing::Seeds(kSanitized ? count / 30 : count);
}

class KnownMisses {
 public:
  // `known` is complete up to `last_listed`. Misses of later seeds, which tools/soak runs, are only printed.
  KnownMisses(std::string rule, uint64_t last_listed, std::set<uint64_t> known)
      : rule_(std::move(rule)), last_listed_(last_listed), known_(std::move(known)) {}
  ~KnownMisses() {
    std::cout << rule_ << ": " << misses_ << " of " << workloads_ << " workloads miss it\n";
  }
  KnownMisses(const KnownMisses&) = delete;
  KnownMisses& operator=(const KnownMisses&) = delete;

  // `miss`: empty if the workload meets the rule.
  void Add(uint64_t seed, const std::string& workload, const std::string& miss) {
    ++workloads_;
    if (!miss.empty()) {
      ++misses_;
      std::cout << rule_ << ": seed " << seed << ": " << workload << ": " << miss << "\n";
    }
    if (seed > last_listed_ || known_.contains(seed) != miss.empty()) return;
    ADD_FAILURE() << "seed " << seed << (miss.empty() ? " is listed, but meets" : " newly misses")
                  << " the rule '" << rule_ << "'";
  }

 private:
  const std::string rule_;
  const uint64_t last_listed_;
  const std::set<uint64_t> known_;
  int workloads_ = 0, misses_ = 0;
};

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_KNOWN_MISSES_H_
