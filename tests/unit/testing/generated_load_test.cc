// The parts of tests/load that decide its verdicts: the rules, the scores and the model of a disk.
#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>

#include <boost/asio/co_spawn.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <vector>

#include "grid/base/clock.h"
#include "grid/testing/cluster.h"
#include "handlers/context.h"
#include "tests/load/disk_model.h"
#include "tests/load/outcomes.h"
#include "tests/load/rule.h"

namespace grid::load_test {
namespace {

// The first `misses` workloads have this score, and the others are as good as their references.
void JudgeWorkloads(int workloads, int misses, const Score& score) {
  Rule rule("sample", {.goal = kNoHarm, .floor = {.goodput = 0.5, .p99 = 3}, .miss_share = 0.1});
  for (int i = 0; i < workloads; ++i) rule.Add(5000 + i, "", i < misses ? score : Score());
}

TEST(LoadRule, OneWorkloadBelowTheFloorFails) {
  JudgeWorkloads(1, 1, {.goodput = 0.5, .p99 = 3});
  EXPECT_NONFATAL_FAILURE(JudgeWorkloads(1, 1, {.goodput = 0.49}), "GRID_SEEDS=5000-5000");
  EXPECT_NONFATAL_FAILURE(JudgeWorkloads(100, 1, {.p99 = 3.1}), "below the floor");
}

TEST(LoadRule, TooManyMissesFailInSmallAndLargeSamples) {
  JudgeWorkloads(10, 4, {.goodput = 0.9});
  EXPECT_NONFATAL_FAILURE(JudgeWorkloads(10, 5, {.goodput = 0.9}), "too many");
  JudgeWorkloads(200, 33, {.p99 = 2});
  EXPECT_NONFATAL_FAILURE(JudgeWorkloads(200, 34, {.p99 = 2}), "too many");
}

TEST(LoadRule, HarmIsThatOfTheWorstCallers) {
  const auto call = [](uint8_t caller, Duration took) {
    return Outcome{.begun = {}, .took = took, .caller = caller};
  };
  const Duration quick(10), slow(30);
  const Outcomes without = {call(0, quick), call(0, quick), call(1, quick), call(2, slow)};
  const Outcomes with = {call(0, quick), call(0, kFailed), call(1, slow), call(2, quick)};
  const Score score = HarmOf(with, without, TimePoint(), 4);
  EXPECT_DOUBLE_EQ(score.goodput, 0.5);
  EXPECT_DOUBLE_EQ(score.p99, 3);
}

// Five calls of 10 s arrive at two slots. Returns the second at which each has ended.
std::vector<double> EndsWithOneCancelled(bool stops_cancelled, size_t cancelled) {
  testing::Cluster cluster;
  DiskModel disk(2, stops_cancelled);
  const Caller caller;
  std::deque<RequestContext> contexts;
  std::vector<double> ends(5);
  const TimePoint start = cluster.Now();
  for (double& end : ends) {
    contexts.emplace_back(caller, HandlerId{9}, "", RequestContext::kNoDeadline);
    boost::asio::co_spawn(cluster.io(),
                          disk.Serve(cluster, std::chrono::seconds(10), contexts.back()),
                          [&](const std::exception_ptr&) { end = Seconds(cluster.Now() - start); });
  }
  cluster.RunFor(std::chrono::seconds(4));
  contexts[cancelled].Cancel(absl::CancelledError("a hedge has won"));
  cluster.RunFor(std::chrono::minutes(1));
  return ends;
}

TEST(LoadDiskModel, FinishesCancelledWorkUnlessItStops) {
  EXPECT_EQ(EndsWithOneCancelled(false, 0), (std::vector<double>{10, 10, 20, 20, 30}));
  EXPECT_EQ(EndsWithOneCancelled(true, 0), (std::vector<double>{4, 10, 14, 20, 24}));
  EXPECT_EQ(EndsWithOneCancelled(true, 2), (std::vector<double>{10, 10, 4, 20, 20}));
}

}  // namespace
}  // namespace grid::load_test
