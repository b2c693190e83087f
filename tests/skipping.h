// Skips a test that needs something which this system lacks.
#ifndef GRID_TESTS_SKIPPING_H_
#define GRID_TESTS_SKIPPING_H_

#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <string>

namespace grid {

// Ends the current test, which needs `missing`. The test is skipped, and named in the file
// GRID_SKIPPED_LOG. With GRID_REQUIRE_PROGRAMS it fails instead. Call this on the test's thread. It
// throws, so it also works in helpers and in a fixture's constructor.
inline void SkipForLackOf(const std::string& missing) {
  const char* const required = std::getenv("GRID_REQUIRE_PROGRAMS");
  if (required != nullptr && *required != '\0') {
    [&] { FAIL() << "needs " << missing << ", which tools/setup --tests installs on Debian"; }();
  } else {
    [&] { GTEST_SKIP() << "needs " << missing; }();
    if (const char* const log = std::getenv("GRID_SKIPPED_LOG")) {
      const ::testing::TestInfo& test = *::testing::UnitTest::GetInstance()->current_test_info();
      std::ofstream(log, std::ios::app)
          << test.test_suite_name() << "." << test.name() << " needs " << missing << "\n";
    }
  }
  // GoogleTest takes this exception for a result that it has already recorded.
  throw ::testing::AssertionException({::testing::TestPartResult::kSkip, __FILE__, __LINE__, ""});
}

}  // namespace grid

#endif  // GRID_TESTS_SKIPPING_H_
