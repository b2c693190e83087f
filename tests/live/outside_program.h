// Skips a test that needs a program which is not installed, such as etcd.
#ifndef GRID_TESTS_LIVE_OUTSIDE_PROGRAM_H_
#define GRID_TESTS_LIVE_OUTSIDE_PROGRAM_H_

#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>

namespace grid::live {

// `program` is a path, or a name to look up in PATH.
inline bool IsProgramInstalled(const std::string& program) {
  if (program.find('/') != std::string::npos) return access(program.c_str(), X_OK) == 0;
  const char* const path = std::getenv("PATH");
  std::istringstream folders(path != nullptr ? path : "/bin:/usr/bin");
  for (std::string file; std::getline(folders, file, ':');) {
    if (access(file.append("/").append(program).c_str(), X_OK) == 0) return true;
  }
  return false;
}

// Ends the current test if `program` is missing. The test is skipped, and named in the file
// GRID_SKIPPED_LOG. With GRID_REQUIRE_PROGRAMS it fails instead. Call this on the test's thread. It
// throws, so it also works in helpers and in a fixture's constructor.
inline void NeedProgram(const std::string& program) {
  if (IsProgramInstalled(program)) return;
  const char* const required = std::getenv("GRID_REQUIRE_PROGRAMS");
  if (required != nullptr && *required != '\0') {
    [&] { FAIL() << "needs " << program << ", which tools/setup --tests installs on Debian"; }();
  } else {
    [&] { GTEST_SKIP() << "needs " << program; }();
    if (const char* const log = std::getenv("GRID_SKIPPED_LOG")) {
      const ::testing::TestInfo& test = *::testing::UnitTest::GetInstance()->current_test_info();
      std::ofstream(log, std::ios::app)
          << test.test_suite_name() << "." << test.name() << " needs " << program << "\n";
    }
  }
  // GoogleTest takes this exception for a result that it has already recorded.
  throw ::testing::AssertionException({::testing::TestPartResult::kSkip, __FILE__, __LINE__, ""});
}

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_OUTSIDE_PROGRAM_H_
