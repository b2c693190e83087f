// A supervisor (Patrol) keeps the desired number of actors of a kind running. It starts missing actors
// and drains surplus ones. Each member that hosts the kind has one, and one of them is active:
//
//   node.KeepRunning("shop/worker", 4, MakeWorker);
//
// A lost actor starts again within NodeOptions::lease and a second. Failed starts and stops are retried
// indefinitely, with a backoff. See also Kind::activation, and `gridctl patrol`.
//
// An actor that ends is started again at once. If it keeps ending right after its start, the supervisor
// logs a warning and pauses for up to 1 s.
//
// When a cluster starts, the first placement of a count above one waits up to 3 s for the configured or
// discovered members. A member that joins later gets none of the running actors. A failover never waits.
#ifndef GRID_GRID_ACTOR_PATROL_H_
#define GRID_GRID_ACTOR_PATROL_H_

#include <cstdint>

namespace grid {

// Totals, except the fields marked as gauges.
struct PatrolStats {
  uint64_t acting = 0;                // gauge: 1 while this supervisor is active
  uint64_t desired = 0, running = 0;  // gauges; valid while this supervisor is active
  uint64_t started = 0, stopped = 0;
  uint64_t killed = 0;  // actors that had not stopped in time
  uint64_t start_failures = 0, stop_failures = 0;
  uint64_t count_errors = 0;  // counts that threw, or were too great
  uint64_t terms = 0;         // how often this supervisor became active
  uint64_t lost = 0;          // how often it lost its lease while active
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_PATROL_H_
