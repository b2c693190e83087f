// Members compare the settings that must agree, and log a difference without being asked.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "grid/authorization.h"
#include "grid/base/text_cursor.h"
#include "grid/node/options/compared_settings.h"
#include "grid/testing/simulation.h"

namespace grid::compared_settings_test {
namespace {

// The fewest and the most warnings with this text that a member has logged within `time`.
std::pair<size_t, size_t> Warnings(std::function<void(int, NodeOptions&)> adjust,
                                   const std::string& text,
                                   std::chrono::seconds time = std::chrono::minutes(10)) {
  testing::Simulation simulation({.nodes = 5, .adjust = std::move(adjust)});
  simulation.RunFor(time);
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

TEST(ComparedSettings, EachMemberNamesTheOneWithoutAccessRules_UnlessThatIsIntended) {
  for (const bool intended : {false, true}) {
    const auto adjust = [&](int node, NodeOptions& options) {
      if (node != 4) {
        options.manager.server_interceptors = {*MakeAuthorizer({{.caller = "*"}})};
      } else if (intended) {
        options.may_differ = {"rules"};
      }
    };
    EXPECT_EQ(Warnings(adjust, "access rules (no at http://node4:9000, ", std::chrono::seconds(20)),
              intended ? kNever : kOnceEach);
  }
}

TEST(ComparedSettings, AGaugeCountsTheDifferencesWhileTheyLast) {
  testing::Simulation simulation({.nodes = 3, .adjust = [](int node, NodeOptions& options) {
                                    if (node == 2) options.directory = "local";
                                  }});
  const auto differing = [&] {
    simulation.RunFor(std::chrono::seconds(30));
    NodeStats stats;
    simulation.parts(0).AddStats(&stats);
    return stats.settings_differing;
  };
  EXPECT_EQ(differing(), 1u);
  simulation.Stop(2);
  EXPECT_EQ(differing(), 0u);
}

TEST(ComparedSettings, AreReadAsThisAndTheLastReleaseWriteThem) {
  using Settings = internal::ComparedSettings;
  const auto read = [](const std::string& text) {
    return internal::PublishedSettingsOf({.attributes = {{internal::kSettingsAttribute, text}}});
  };
  for (const Settings& others : {Settings(), Settings{{"/a) b", "1"}, {"token", "no"}}}) {
    Settings all = others;
    all["rules"] = "yes";
    EXPECT_EQ(read(internal::SettingsText(all)), all);
    EXPECT_EQ(read(internal::AttributesText(others) + ") rules=yes"), all);
  }
}

}  // namespace
}  // namespace grid::compared_settings_test
