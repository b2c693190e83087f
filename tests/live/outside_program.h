// Skips a test that needs a program which is not installed, such as etcd.
#ifndef GRID_TESTS_LIVE_OUTSIDE_PROGRAM_H_
#define GRID_TESTS_LIVE_OUTSIDE_PROGRAM_H_

#include <unistd.h>

#include <cstdlib>
#include <sstream>
#include <string>

#include "tests/skipping.h"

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

// Ends the current test as SkipForLackOf does, if `program` is missing.
inline void NeedProgram(const std::string& program) {
  if (!IsProgramInstalled(program)) SkipForLackOf(program);
}

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_OUTSIDE_PROGRAM_H_
