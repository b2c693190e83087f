// The automatic limits of handlers under generated workloads. Each workload is run with them and
// without them, and is checked for harm, goodput under overload, and recovery.
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>

#include "tests/load/outcomes.h"
#include "tests/load/rule.h"
#include "tests/load/server_model.h"

namespace grid::load_test {
namespace {

constexpr HandlerLimits kAutomatic = {}, kUnprotected = {.automatic = false};
// For a change of the load to take effect, in timeouts.
constexpr int kSettling = 5;

constexpr double kGoodputGoal = 0.9;

// Compares the goodput with that under the best fixed limit. No automatic limit falls below
// worker_threads, so the fixed ones do not either.
Score OverloadScore(const HandlerWorkload& workload, const Outcomes& outcomes) {
  const auto tally = [&](const Outcomes& of) {
    return Tally(of, workload.settled, workload.load_ends);
  };
  const Tally ours = tally(outcomes);
  // Skip the reference runs if none of them could cause a miss.
  if (ours.goodput() >= kGoodputGoal * ours.offered()) return {};
  // The best limit is near the bottleneck's size, or above it if calls also wait for other things.
  std::set<uint32_t> limits;
  for (const double factor : {1.0, 1.5, 2.5, 4.0, 32.0}) {
    limits.insert(static_cast<uint32_t>(std::clamp(factor * static_cast<double>(workload.slots),
                                                   double{kWorkerThreads},
                                                   static_cast<double>(workload.max_threads))));
  }
  double best = 0;
  for (const uint32_t limit : limits) {
    best = std::max(best, tally(Serve(workload, {.max_concurrent = limit})).goodput());
  }
  return {.goodput = Ratio(ours.goodput(), best)};
}

TEST(GeneratedLoad, Handlers) {
  Rule harm("no harm", kHarmless), recovery("recovery", kHarmless);
  Rule overload("overload",
                {.goal = {.goodput = kGoodputGoal}, .floor = {.goodput = 0.4}, .miss_share = 0.11});
  // Some workloads have timeouts so short that calls fail even under a light load.
  Rule light("light load",
             {.goal = {.goodput = 0.9}, .floor = {.goodput = 0.5}, .miss_share = 0.02});
  for (const uint64_t seed : WorkloadSeeds(300)) {
    const HandlerWorkload workload(seed);
    const std::string name = workload.Describe();
    const size_t callers = workload.callers.size();
    const TimePoint recovered = workload.load_ends + kSettling * workload.timeout;
    const Outcomes with = Serve(workload, kAutomatic), without = Serve(workload, kUnprotected);
    light.Add(seed, name, SuccessesFrom(with, recovered));
    if (Tally(without, workload.start, workload.end).healthy()) {
      harm.Add(seed, name, HarmOf(with, without, workload.start, callers));
      continue;
    }
    overload.Add(seed, name, OverloadScore(workload, with));
    // Soon afterwards, calls fare as on an unprotected server that has never been overloaded.
    const Outcomes fresh = Serve(workload, kUnprotected, workload.load_ends);
    if (Tally(fresh, recovered, workload.end).healthy()) {
      recovery.Add(seed, name, HarmOf(with, fresh, recovered, callers));
    }
  }
}

}  // namespace
}  // namespace grid::load_test
