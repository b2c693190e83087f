// MeasureLinks: one run of `gridctl bench`: its warm-up, the measured time, and what was under way
// then.
#ifndef GRID_TOOLS_GRIDCTL_BENCH_BENCH_RUN_H_
#define GRID_TOOLS_GRIDCTL_BENCH_BENCH_RUN_H_

#include <chrono>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "tools/gridctl/bench/bench_link.h"
#include "tools/gridctl/bench/bench_result.h"

namespace grid::tools {

using BenchLinks = std::vector<std::unique_ptr<BenchLink>>;

struct BenchRun {
  std::chrono::milliseconds warm_up;
  std::chrono::milliseconds duration;
};

// Shows the progress where standard error is a terminal. SIGINT and SIGTERM end the measured time;
// the next one ends the program. The result has no `load`.
absl::StatusOr<BenchResult> MeasureLinks(
    const BenchLinks& links, const std::function<std::unique_ptr<BenchLoop>(BenchLink&)>& make_loop,
    const BenchRun& run);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_BENCH_BENCH_RUN_H_
