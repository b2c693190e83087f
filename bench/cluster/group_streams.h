// The streams of one client on a group of replicas, on the virtual clock.
#ifndef GRID_BENCH_CLUSTER_GROUP_STREAMS_H_
#define GRID_BENCH_CLUSTER_GROUP_STREAMS_H_

#include <cstdint>
#include <istream>
#include <ostream>

namespace grid::bench {

// Runs a plan of tools/dev/soak_compare/placement.py, prints the results as JSON, and exits.
// `seed` is the simulation's. The plan has these lines, with times in seconds:
//
//   download|poll|watch ROUTING REPLICAS PLACES TIMEOUT IS_DEADLINE ATTEMPTS END PERIODS
//   fault KIND REPLICA BEGIN END AMOUNT STATUS_CODE
//   caller BEGIN PAUSE               runs the following jobs in turn, until the plan's END
//   job WORK EXISTS READS VIEW       VIEW has a bit for each replica; 0: the whole group
[[noreturn]] void RunGroupStreams(uint64_t seed, std::istream& plan, std::ostream& out);

}  // namespace grid::bench

#endif  // GRID_BENCH_CLUSTER_GROUP_STREAMS_H_
