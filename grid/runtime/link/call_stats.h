// Turns CallCounters into the HandlerStats that users read, for handlers and for actors.
#ifndef GRID_GRID_RUNTIME_LINK_CALL_STATS_H_
#define GRID_GRID_RUNTIME_LINK_CALL_STATS_H_

#include "grid/mux/call_counters.h"
#include "grid/stats.h"

namespace grid::internal {

void AddCallStats(const CallCounters& counters, HandlerStats* sum);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LINK_CALL_STATS_H_
