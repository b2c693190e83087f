// The CMake targets, options and presets that the manual names. tools/dev/check_docs.py checks its
// links, paths and examples.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <regex>
#include <string>
#include <vector>

#include "tests/unit/docs/markdown.h"

namespace grid::docs {
namespace {

// Everything that `pattern`'s first group matches.
std::vector<std::string> AllMatches(const std::string& text, const std::string& pattern) {
  const std::regex regex(pattern);
  std::vector<std::string> found;
  for (std::sregex_iterator it(text.begin(), text.end(), regex), end; it != end; ++it) {
    found.push_back((*it)[1]);
  }
  return found;
}

TEST(Readme, TargetsExist) {
  const std::string readme = ReadSource("grid/docs/embedding.md");
  // In the tree by these names, and installed: tests/consumer links them.
  const std::vector<std::string> aliases =
      AllMatches(ReadSource("grid/CMakeLists.txt"), "add_library\\(([a-z_:]+) ALIAS");
  const std::string consumer = ReadSource("tests/consumer/CMakeLists.txt");
  const std::vector<std::string> named = AllMatches(readme, "(grid::[a-z_]+)[`)]");
  ASSERT_GE(named.size(), 3u);
  for (const std::string& name : named) {
    EXPECT_THAT(aliases, ::testing::Contains(name));
    EXPECT_NE(consumer.find(name), std::string::npos) << name;
  }
  const std::string found =
      AllMatches(BlockText(readme, "cmake"), "(find_package.*) REQUIRED").at(0);
  EXPECT_NE(consumer.find(found), std::string::npos) << found;
  const std::string options = ReadSource("CMakeLists.txt");
  const std::string subproject = BlockText(readme, "cmake subproject");
  for (const std::string& name : AllMatches(subproject, "set\\((GRID_[A-Z_]+) OFF\\)")) {
    EXPECT_NE(options.find("option(" + name + " "), std::string::npos) << name;
  }
}

TEST(Readme, PresetsExist) {
  const std::string presets = ReadSource("CMakePresets.json");
  for (const char* name : {"asan", "tsan", "clang", "debug", "fuzz", "release"}) {
    EXPECT_NE(presets.find("\"name\": \"" + std::string(name) + "\""), std::string::npos) << name;
  }
}

}  // namespace
}  // namespace grid::docs
