// CountMeter: thread switches, allocations and system calls of both sides inside the window. The
// kernel and the processes keep the counts, and a thread of the meter reads them at both ends of
// the window.
#ifndef GRID_BENCH_COMMON_COUNT_METER_H_
#define GRID_BENCH_COMMON_COUNT_METER_H_

#include <sys/types.h>

#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <vector>

#include "bench/common/workload.h"

namespace grid::bench {

// A program that links bench/e2e/allocation_counter.cc keeps its number of allocations in a memfd
// of this name, where another process can read it.
inline constexpr char kAllocationsFile[] = "bench_allocations";

// The counts of one process.
class ProcessCounters {
 public:
  // A count is missing if the process or the kernel does not provide it.
  struct Counts {
    std::optional<uint64_t> switches, allocations, system_calls;
  };

  // Counting system calls makes each a little slower. It needs the right to use the tracepoint
  // raw_syscalls:sys_enter, and a mounted tracefs.
  ProcessCounters(pid_t pid, bool system_calls);
  ~ProcessCounters();
  ProcessCounters(const ProcessCounters&) = delete;
  ProcessCounters& operator=(const ProcessCounters&) = delete;

  Counts Read() const;

 private:
  const pid_t pid_;
  std::vector<int> allocations_, system_calls_;  // descriptors, whose values add up to the count
};

class CountMeter {
 public:
  CountMeter(std::optional<pid_t> server, bool system_calls);

  void Start(const Window& window);
  // Waits for the end of the window. Returns fields for the report, as ",\"client_switches\":12".
  std::string Finish() { return fields_.get(); }

 private:
  std::string Measure(const Window& window) const;

  ProcessCounters client_;
  std::optional<ProcessCounters> server_;
  std::future<std::string> fields_;
};

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_COUNT_METER_H_
