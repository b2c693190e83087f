// The automatic limits of handlers under generated workloads. Each workload is run with them and
// without them, and is checked against three rules: no harm, goodput under overload, and recovery.
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "tests/load/known_misses.h"
#include "tests/load/server_model.h"

namespace grid::load_test {
namespace {

constexpr HandlerLimits kAutomatic = {}, kUnprotected = {.automatic = false};
// For a change of the load to take effect, in timeouts.
constexpr int kSettling = 5;

// Goodput is at least 0.9 of that under the best fixed limit. No automatic limit falls below
// worker_threads, so the fixed ones do not either.
std::string LostGoodput(const HandlerWorkload& workload, const Outcomes& outcomes) {
  const auto tally = [&](const Outcomes& of) {
    return Tally(of, workload.settled, workload.load_ends);
  };
  const Tally ours = tally(outcomes);
  if (ours.goodput() >= 0.9 * ours.offered()) return "";
  // The best limit is near the bottleneck's size, or above it if calls also wait for other things.
  std::set<uint32_t> limits;
  for (const double factor : {1.0, 1.5, 2.5, 4.0, 32.0}) {
    limits.insert(static_cast<uint32_t>(std::clamp(factor * static_cast<double>(workload.slots),
                                                   double{kWorkerThreads},
                                                   static_cast<double>(workload.max_threads))));
  }
  for (const uint32_t limit : limits) {
    const Tally fixed = tally(Serve(workload, {.max_concurrent = limit}));
    if (ours.goodput() >= 0.9 * fixed.goodput()) continue;
    return absl::StrCat("the goodput is ", ours.goodput(), ", but ", fixed.goodput(),
                        " with max_concurrent ", limit);
  }
  return "";
}

// Soon after the overload, calls fare as on an unprotected server that has never been overloaded.
std::string LastingHarm(const HandlerWorkload& workload, const Outcomes& outcomes) {
  const Outcomes fresh = Serve(workload, kUnprotected, workload.load_ends);
  const TimePoint from = workload.load_ends + kSettling * workload.timeout;
  if (!Tally(fresh, from, workload.end).healthy()) return "";
  return HarmOf(outcomes, fresh, from, workload.callers.size());
}

TEST(GeneratedLoad, Handlers) {
  constexpr uint64_t kSeeds = 300;
  KnownMisses harm("no harm", kSeeds, {});
  KnownMisses goodput(
      "overload", kSeeds,
      {3, 24, 48, 51, 53, 74, 96, 101, 121, 130, 152, 158, 176, 179, 188, 214, 216, 241, 258});
  KnownMisses recovery("recovery", kSeeds, {});
  for (const uint64_t seed : WorkloadSeeds(kSeeds)) {
    const HandlerWorkload workload(seed);
    const std::string name = workload.Describe();
    const Outcomes with = Serve(workload, kAutomatic), without = Serve(workload, kUnprotected);
    if (Tally(without, workload.start, workload.end).healthy()) {
      harm.Add(seed, name, HarmOf(with, without, workload.start, workload.callers.size()));
    } else {
      goodput.Add(seed, name, LostGoodput(workload, with));
      recovery.Add(seed, name, LastingHarm(workload, with));
    }
  }
}

}  // namespace
}  // namespace grid::load_test
