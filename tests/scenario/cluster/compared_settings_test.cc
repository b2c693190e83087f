// Members compare the settings that must agree, and log a difference without being asked.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "grid/testing/simulation.h"

namespace grid::compared_settings_test {
namespace {

// The fewest and the most warnings with this text that a member has logged in ten minutes.
std::pair<size_t, size_t> Warnings(std::function<void(int, NodeOptions&)> adjust,
                                   const std::string& text) {
  testing::Simulation simulation({.nodes = 5, .adjust = std::move(adjust)});
  simulation.RunFor(std::chrono::minutes(10));
  std::pair<size_t, size_t> range(SIZE_MAX, 0);
  for (int node = 0; node < simulation.size(); ++node) {
    const size_t count = simulation.cluster().log(node).Count(text, LogLevel::kWarning);
    range = {std::min(range.first, count), std::max(range.second, count)};
  }
  return range;
}

constexpr std::pair<size_t, size_t> kNever(0, 0), kOnceEach(1, 1);

TEST(ComparedSettings, EqualSettingsCauseNoWarning) {
  EXPECT_EQ(Warnings(nullptr, "members differ"), kNever);
}

TEST(ComparedSettings, EachMemberNamesTheOneWithAnotherDirectory) {
  const auto adjust = [](int node, NodeOptions& options) {
    if (node == 4) options.directory = "local";
  };
  EXPECT_EQ(Warnings(adjust, "and 1 more, local at http://node4:9000)"), kOnceEach);
}

TEST(ComparedSettings, OneMemberCanDeclareItsDifferenceAsIntended) {
  const auto adjust = [](int node, NodeOptions& options) {
    if (node != 4) return;
    options.directory = "local";
    options.may_differ = {"directory"};
  };
  EXPECT_EQ(Warnings(adjust, "members differ"), kNever);
}

}  // namespace
}  // namespace grid::compared_settings_test
