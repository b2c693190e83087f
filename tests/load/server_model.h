// Serve: runs a workload through the real Scheduler, in a model of the worker pool and of what the
// handler waits for. The time is virtual.
#ifndef GRID_TESTS_LOAD_SERVER_MODEL_H_
#define GRID_TESTS_LOAD_SERVER_MODEL_H_

#include "handlers/registrar.h"
#include "tests/load/handler_workload.h"
#include "tests/load/outcomes.h"

namespace grid::load_test {

// With max_concurrent, that fixed limit takes the place of the adaptive limit and the CPU limit.
// Leaves out the calls that arrive before `from`.
Outcomes Serve(const HandlerWorkload& workload, const HandlerLimits& limits,
               TimePoint from = TimePoint::min());

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_SERVER_MODEL_H_
