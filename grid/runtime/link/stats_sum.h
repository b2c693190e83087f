// AddCounters, AddGauges, AddStats: sum the counters of sessions up to the public statistics.
#ifndef GRID_GRID_RUNTIME_LINK_STATS_SUM_H_
#define GRID_GRID_RUNTIME_LINK_STATS_SUM_H_

#include "grid/base/clock.h"
#include "grid/mux/call_counters.h"
#include "grid/mux/counters.h"
#include "grid/stats.h"

namespace grid::internal {

// Adds one connection's totals.
void AddCounters(const SessionCounters& counters, ConnectionStats* stats);
// Adds the present values of a connection that is up.
void AddGauges(const SessionCounters& counters, TimePoint now, ConnectionStats* stats);
// Adds one host's statistics to the sum over all hosts.
void AddStats(const ConnectionStats& host, ConnectionStats* sum);

// Turns CallCounters into the HandlerStats that users read, for handlers and for actors.
void AddCallStats(const CallCounters& counters, HandlerStats* sum);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LINK_STATS_SUM_H_
