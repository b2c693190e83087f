// ActorStats: totals of an ActorSystem since it was made, except the fields marked as gauges.
#ifndef GRID_GRID_ACTOR_ACTOR_STATS_H_
#define GRID_GRID_ACTOR_ACTOR_STATS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "grid/stats.h"

namespace grid {

struct ActorStats {
  // Actors and mailboxes.
  uint64_t residents = 0;  // gauge
  // residents by kind (a name without its last segment), of the 100 kinds with most.
  std::map<std::string, uint64_t> residents_by_kind = {};
  uint64_t started = 0, start_failed = 0;
  uint64_t mailbox_letters = 0;  // gauge: letters that wait for their turn
  // mailbox_letters by kind, of the 100 kinds with most.
  std::map<std::string, uint64_t> waiting_by_kind = {};
  uint64_t handled = 0;      // letters whose handlers have ended
  uint64_t failed = 0;       // answers that were errors
  uint64_t unheard = 0;      // of these, errors that no sender waited for: logged
  uint64_t unread = 0;       // letters that handlers refused, mostly as undecodable
  uint64_t unencodable = 0;  // answers that could not be encoded: logged
  uint64_t no_reply = 0;     // letters dropped without an answer while their sender waited
  uint64_t exceptions = 0;   // thrown by handlers, timers and starts
  uint64_t restarts = 0;
  uint64_t restart_limit = 0;     // actors stopped by max_restarts
  uint64_t rejected_full = 0;     // letters refused by a full mailbox
  uint64_t dropped_oldest = 0;    // letters dropped for a newer one
  uint64_t waited = 0;            // letters that waited for room
  uint64_t waiting_rejected = 0;  // letters refused as too many others waited
  uint64_t closed = 0;            // letters answered "closed, not executed"
  uint64_t expired = 0;           // letters whose deadline passed in the mailbox
  uint64_t cancelled = 0;         // letters whose sender gave up before their turn
  uint64_t unknown_type = 0;
  uint64_t starved = 0;  // seconds in which handlers blocked all threads: logged
  uint64_t leases_lost = 0;
  uint64_t reclaimed = 0;  // shared names registered again after a lost lease
  uint64_t timers_run = 0;
  uint64_t idle_ended = 0;   // actors that have ended because of ActorOptions::idle
  uint64_t timer_limit = 0;  // timers refused by max_timers
  uint64_t actor_limit = 0;  // actors and mailboxes refused by max_actors

  // Letters from other processes.
  // For max_deliveries, a frame of a topic stream counts once for each subscriber. With server
  // interceptors or metadata from client interceptors, each of its messages does. That limit also bounds
  // the subscribers of all incoming topic streams.
  uint64_t deliveries = 0;      // gauge: not answered yet
  uint64_t delivery_limit = 0;  // refused by max_deliveries
  uint64_t malformed = 0;
  uint64_t missing = 0;           // for a target that is not here; our own letters count, too
  uint64_t untrusted = 0;         // refused by ActorOptions::trusted_callers
  uint64_t remembered = 0;        // gauge: outcomes kept to answer repeated calls
  uint64_t repeated = 0;          // repeated calls that did not run again
  uint64_t remembered_limit = 0;  // calls refused as their outcome could not be kept

  // Verbs: Call, Send and Gather.
  uint64_t calls = 0, sends = 0, gathers = 0;
  uint64_t under_way = 0;        // gauge
  uint64_t watches = 0;          // gauge: selectors that are watched
  uint64_t retries = 0;          // attempts after the first
  uint64_t refreshed = 0;        // times "no such target" made a verb ask the directory again
  uint64_t resolved = 0;         // times the directory was asked
  uint64_t stale = 0;            // of these, answers from the directory's cache
  uint64_t targets_failed = 0;   // targets that left the rotation
  uint64_t verbs_expired = 0;    // ended by their deadline
  uint64_t verbs_cancelled = 0;  // cancelled by their caller
  uint64_t waiting_calls = 0;    // gauge: verbs that wait for a target
  uint64_t call_limit = 0;       // refused by max_calls
  uint64_t waiting_limit = 0;    // refused by max_waiting_calls
  uint64_t target_limit = 0;     // refused by max_targets
  uint64_t fan_out_limit = 0;    // members that waited because of max_fan_out
  uint64_t handle_limit = 0;     // verbs that asked the directory because of max_handles

  // The messages that actors have begun, or that have failed here before that, by kind and message
  // type. `queued` is the time in the mailbox, `duration` that in the handler.
  // Pairs beyond the first 1,000 are summed as "*", "*". Messages that no actor has begun add pairs only
  // up to 500. Once a kind has no actor here, its rows stay until 100 further kinds have ended. If it
  // returns later, they restart at zero.
  std::vector<HandlerStats> handlers = {};
  // mailbox_letters by name, of the 100 names with most. Not a metric: names come and go.
  std::map<std::string, uint64_t> waiting_by_name = {};
  uint64_t retry_budget = 0;       // retries after overload that the retry budget has prevented
  uint64_t locations = 0;          // gauge: names in the location table
  uint64_t location_limit = 0;     // names evicted from it because of max_locations
  uint64_t rebalanced = 0;         // actors that Kind::rebalance has moved to other members
  uint64_t stop_hooks_failed = 0;  // including those that were skipped or cancelled
  // Gauge: actors whose handler still runs 5 s after the deadline of a call, or of a send that waits for
  // the handler. Timers, publications, sends that were acknowledged already and kept replies never count.
  // Nor do mailbox loops and actors in processes of their own. Manager::Stuck lists no actors.
  uint64_t stuck = 0;
  // The milliseconds past that deadline, of the 100 names with most. Not a metric.
  std::map<std::string, uint64_t> stuck_by_name = {};
  uint64_t revivals_waiting = 0;  // gauge: actors that Kind::revive has yet to start again
  uint64_t skipped_type = 0;      // publications that a subscriber of another type has skipped
  // Queued messages that were reported as OK and never arrived, once for each subscriber.
  uint64_t publications_lost = 0;
  // Gauge: kinds whose last four starts here have failed, the last one within a minute. A successful
  // start removes a kind. kInvalidArgument and kNotFound do not count as failures.
  uint64_t kinds_failing = 0;
};

// The starts and stops of the kinds that a member hosts.
struct KindHostStats {
  uint64_t started = 0, already_running = 0;
  uint64_t refused = 0;  // starts refused by an admission filter
  uint64_t no_kind = 0;  // starts without a Kind here for the name
  uint64_t failed = 0;   // starts that failed otherwise, or were refused by Refuse or a limit
  uint64_t stopped = 0;
  uint64_t killed = 0;     // actors that had not stopped in time
  uint64_t under_way = 0;  // gauge: starts and stops
  uint64_t limit = 0;      // refused because of max_under_way
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_ACTOR_STATS_H_
