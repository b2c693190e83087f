// BenchResult: what a run of `gridctl bench` has measured, and the forms in which it is shown.
#ifndef GRID_TOOLS_GRIDCTL_BENCH_BENCH_RESULT_H_
#define GRID_TOOLS_GRIDCTL_BENCH_BENCH_RESULT_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "tools/common/histogram.h"

namespace grid::tools {

// What happened in the measured time.
struct BenchCounts {
  uint64_t requests = 0;  // answered, or stream messages received
  uint64_t errors = 0;
  uint64_t bytes = 0;  // of payload, both directions
  LatencyHistogram latency;
  absl::Status first_error;

  void Add(const BenchCounts& other);
};

struct BenchResult {
  std::string load{};  // in words: "echo, 64 in flight, 512 B"
  BenchCounts counts{};
  double seconds = 0;
  double client_cpu_s = 0;
  std::optional<double> server_cpu_s = std::nullopt;
};

// One line: the documented keys.
std::string ResultJson(const BenchResult& result);
// The same with `load` and the whole distribution, which `gridctl compare` reads.
std::string ResultFile(const BenchResult& result);
// A line of names and one of values.
std::string ResultCsv(const BenchResult& result);
// For a terminal, with a histogram.
std::string ResultText(const BenchResult& result);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_BENCH_BENCH_RESULT_H_
