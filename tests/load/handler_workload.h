// HandlerWorkload: the calls that one handler gets, and what they wait for. A seed draws it.
//
// A run has three phases: a light load, the load under test, and the light load again.
#ifndef GRID_TESTS_LOAD_HANDLER_WORKLOAD_H_
#define GRID_TESTS_LOAD_HANDLER_WORKLOAD_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "grid/base/clock.h"
#include "handlers/priority.h"

namespace grid::load_test {

inline constexpr size_t kWorkerThreads = 8;  // the default

enum class Service {
  kConstant,
  kTwoModes,       // some calls take ten times as long
  kCacheHits,      // some calls are quick, and do not touch the bottleneck
  kHeavyTail,      // log-normal
  kStepUp,         // in the middle of the run, calls become slower
  kStepDown,       // or faster
  kSlowFirstCall,  // the first call takes several timeouts
  kLongPolls,      // some calls first wait for a large part of their timeout
  kNestedCalls,    // some calls wait for another call to the same handler
  kCount,
};

enum class Bottleneck { kNone, kSlots, kLock, kCpu, kCount };

struct CallerSpec {
  double share;  // of all calls
  double size;   // a factor of its calls' service time
  Duration timeout;
  Priority priority;
  bool hopeless;  // no call can meet this timeout
};

struct PlannedCall {
  TimePoint arrives;
  Duration wait;        // outside the bottleneck, first
  Duration work;        // at the bottleneck
  Duration child_work;  // if not 0: after `wait`, it waits for a nested call with this work
  uint8_t caller;
};

struct HandlerWorkload {
  explicit HandlerWorkload(uint64_t seed);

  std::string Describe() const;

  Service service;
  Bottleneck bottleneck;
  size_t slots = 1;          // calls that the bottleneck serves at a time; for the CPU, the cores
  Duration usual;            // the service time of a usual call
  double step = 1;           // the factor of kStepUp and kStepDown
  double load = 0;           // of the second phase, as a multiple of the capacity
  Duration burst_period{0};  // 0: the arrivals are steady
  double burst_share = 1;    // the part of a period in which its calls arrive
  bool gives_up = false;     // a call stops waiting for a slot at its deadline
  size_t max_threads = 512;
  size_t idle_threads = 0;  // that the pool has from earlier work
  std::vector<CallerSpec> callers;

  Duration timeout;  // the longest of the callers'
  TimePoint start, load_begins, settled, load_ends, end;
  std::vector<PlannedCall> calls;  // in the order of their arrival
};

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_HANDLER_WORKLOAD_H_
