#include "grid/node/options/folder_agreement.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "grid/testing/seeds.h"

namespace grid::internal::folder_agreement_test {
namespace {

TEST(JudgeFolder, FollowsItsTable) {
  constexpr size_t kStates = 8, kNone = 0;
  const struct {
    const char* situation;
    FolderReport own;
    std::vector<FolderReport> others;
    const char* expected;
  } rows[] = {
      {"the only member", {5, "a", kNone}, {}, "a"},
      {"a bare mount point", {5, "bare", kNone}, {{1, "a", kStates}}, "a"},
      {"one that has started first", {5, "bare", kNone}, {{9, "a", kStates}}, "a"},
      {"stale states", {5, "stale", kStates}, {{1, "a", kStates}}, "a"},
      {"a later member with stale states", {5, "a", kStates}, {{9, "stale", kStates}}, "a"},
      {"an older bare mount point", {5, "a", kStates}, {{1, "bare", kNone}}, "a"},
      {"an older one that has served a call", {5, "a", kStates}, {{1, "bare", 1}}, "a"},
      {"a first start", {5, "b", kNone}, {{3, "c", kNone}, {1, "a", kNone}}, "a"},
      {"the holder has stopped", {5, "stale", kStates, "a"}, {}, "a"},
      {"only a refused member is left", {5, "b", kNone}, {{1, "b", kNone, "a"}}, "a"},
      {"the holder is back", {5, "a", kStates}, {{1, "bare", kNone, "a"}}, "a"},
      {"the wrong holder was corrected", {5, "a", kStates, "stale"}, {{9, "a", kStates}}, "a"},
      {"the states were deleted", {5, "new", kNone, "a"}, {{1, "new", kNone}}, "new"}};
  for (const auto& row : rows)
    EXPECT_EQ(JudgeFolder(row.own, row.others), row.expected) << row.situation;
}

// Members stop, and start with their volume, or with a folder that is empty or has fewer states.
// One of them always runs.
TEST(JudgeFolder, OnlyTheSharedFolderServesThroughRandomRestarts) {
  for (const uint64_t seed : testing::Seeds(200)) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    std::map<uint64_t, FolderReport> running = {{0, {1, "shared", 20}}};
    for (uint64_t time = 2; time < 60; ++time) {
      const uint64_t member = random() % 4;
      if (running.contains(member)) {
        if (running.size() > 1) running.erase(member);
      } else if (random() % 2 == 0) {
        running[member] = {time, "shared", 20};
      } else {
        // Only a member with the shared folder can show that stale states are fewer.
        const bool has_holder =
            std::ranges::any_of(running, [](const auto& one) { return one.second.id == "shared"; });
        running[member] = {time, "bare" + std::to_string(member % 2),
                           has_holder ? random() % 3 * 9 : 0};
      }
      for (auto& [number, own] : running) {
        std::vector<FolderReport> others;
        for (const auto& [other, report] : running) {
          if (other != number) others.push_back(report);
        }
        const std::string expected = JudgeFolder(own, others);
        ASSERT_EQ(expected, "shared") << "at " << time;
        own.awaited = expected != own.id ? expected : "";
      }
    }
  }
}

}  // namespace
}  // namespace grid::internal::folder_agreement_test
