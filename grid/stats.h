// Statistics: plain values, copied out of the running counters.
#ifndef GRID_GRID_STATS_H_
#define GRID_GRID_STATS_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "grid/base/durations.h"

namespace grid {

// The states of a connection (grid/docs/internals/architecture.md, "State machines", describes them).
enum class ConnectionState { kUnconnected, kConnecting, kConnected, kConnectionError, kShutdown };
// "unconnected", "connecting", …
std::string_view ConnectionStateName(ConnectionState state);

// Totals since the manager was made, over all connections to one host. Gauges describe the current one.
struct ConnectionStats {
  std::string host = {};
  ConnectionState state = ConnectionState::kUnconnected;  // gauge
  uint64_t bytes_in = 0, bytes_out = 0;  // with attachments, without WebSocket and TLS framing
  uint64_t messages_in = 0,
           messages_out = 0;               // grid messages, with those in a Merged, but without it
  uint64_t merged_in = 0, merged_out = 0;  // messages that travelled inside a Merged
  uint64_t writes = 0;                     // each of one or more WebSocket messages
  uint64_t outgoing_requests = 0, incoming_requests = 0;  // gauges: in flight
  uint64_t outgoing_streams = 0, incoming_streams = 0;    // gauges: open
  uint64_t compressed_in = 0, compressed_out = 0;         // payloads that came or went compressed
  uint64_t saved_bytes_in = 0, saved_bytes_out = 0;       // bytes that compression saved
  uint64_t compression_skipped = 0;  // payloads sent as they are, as compression saved too little
  uint64_t resets = 0;               // requests and streams that the host gave up while they ran
  uint64_t drained = 0;              // requests and streams of the host that ended while we drained
  uint64_t peer_draining = 0;        // gauge: 1 while the host drains and takes no new calls
  uint64_t same_name = 0;     // gauge: 1 while the host refuses us: another process has our name
  uint64_t output_bytes = 0;  // gauge: encoded and not yet written
  uint64_t connects = 0;      // connections established
  uint64_t reconnects = 0;    // of these, after the first
  std::chrono::nanoseconds round_trip{0};  // of the last answered connection ping; 0: none yet
  std::chrono::milliseconds since_last_pong{-1};  // -1: none yet
  // What was dropped, refused or ignored, by reason ("late-response", "unknown-op", …), and how
  // connections ended ("close-bad-checksum", "close-ping-timeout", …). Reasons that never happened
  // are missing.
  std::map<std::string, uint64_t> drops = {};
  std::string error = {};  // why there is no connection at the moment; empty if that is not known
};

// What the calls of one handler have come to, requests and streams, since the manager was made.
struct HandlerStats {
  uint16_t handler = 0;  // HandlerId::value()
  std::string subroute = {};
  uint64_t calls = 0;                              // with those under way
  uint64_t running = 0;                            // gauge: a request until its handler responds
  uint64_t request_bytes = 0, response_bytes = 0;  // payloads and attachments, as transmitted
  // Calls that failed, by status: "UNAVAILABLE". A call counts once, as soon as it has missed its
  // deadline or was cancelled, even if its handler still runs. A cancellation just before the deadline
  // counts as DEADLINE_EXCEEDED: within 50 ms, and within a tenth of the call's age.
  std::map<std::string, uint64_t> errors = {};
  // From its arrival, or its sending, to its end; without calls that were refused or never left.
  // A served request gets it when its handler responds. Handlers that take less than 2 µs on the I/O
  // thread are sampled: every 16th call is timed, and represents the calls before it.
  Durations duration = {};
  // How long requests and streams waited for a worker, of those that need one.
  Durations queued = {};
  // Only in ActorStats::handlers, in place of `handler` and `subroute`.
  std::string kind = {}, message_type = {};
  // Of served calls that the handler completed: the duration without the wait for a worker.
  Durations in_handler = {};
  // Calls that were dropped or rejected before their handler started, by reason ("expired",
  // "cannot-meet-deadline", …); of calls that we make, retries that the budget has prevented
  // ("retry-budget").
  std::map<std::string, uint64_t> shed = {};
  // Gauges, of calls that we serve: those that wait in the scheduler, and how many may run at a time
  // by HandlerLimits or an automatic limit (0: neither applies).
  uint64_t waiting = 0, concurrency_limit = 0;
  std::string name = {};  // of the handler (HandlerId::Named); empty: none
  bool stream = false;    // the calls are streams, so `duration` says how long they were open
};

// Totals of one PeerGroup.
struct PeerGroupStats {
  uint64_t hedges = 0;            // second attempts that began beside the first
  uint64_t hedges_prevented = 0;  // by the budget; once for each call, although it asks again
  uint64_t skipped = 0;           // times that calls, or streams, began to avoid a peer
  uint64_t dropped = 0;           // targets that uploads have dropped because they were too slow
  // Targets that have failed beside a successful quorum, including the dropped ones. As for the warning
  // of PeerGroup::Quorum, cancelled ones do not count.
  uint64_t missed = 0;
};

struct IoThreadStats {
  double cpu_seconds = 0;  // including the handlers that have run on it
  double busy = 0;  // gauge: its share of one core without polls, over the last second or more
};

struct ManagerStats {
  // Sums over all peers, and clients that have gone; host is ours, state meaningless.
  // round_trip and since_last_pong are the maximum.
  ConnectionStats total = {};
  std::map<std::string, ConnectionStats> peers =
      {};                                        // by host; with the clients that are connected
  uint64_t accepted = 0;                         // upgraded incoming connections
  std::map<std::string, uint64_t> refused = {};  // incoming connections turned down, by reason
  uint64_t handshakes_pending = 0;               // gauge
  uint64_t clients = 0;                          // gauge: connected
  uint64_t draining = 0;                         // gauge: 1 since Manager::Drain
  uint64_t worker_queue = 0;                     // gauge
  uint64_t worker_threads = 0;                   // gauge: of our own
  // Times that handlers began to wait because long ones kept all the threads that they may use.
  uint64_t workers_exhausted = 0;
  // The Manager's own pool of buffers. Bytes that the program keeps are neither in use nor retained.
  uint64_t buffer_bytes_in_use = 0;    // gauge
  uint64_t buffer_bytes_retained = 0;  // gauge: free, kept for reuse
  uint64_t buffers_taken = 0;
  uint64_t buffers_allocated = 0;  // of these, allocated; the others were reused
  uint64_t buffers_refused = 0;    // max_buffered_bytes
  // Gauge: days until our certificate expires, below 0 afterwards. Empty without a certificate.
  std::optional<double> certificate_days = {};
  // By handler and subroute: those of ours that were called, and those that we have called. Empty
  // without ManagerOptions::count_calls. `called` has separate rows for the first 1,000 subroutes.
  std::vector<HandlerStats> served = {}, called = {};
  // The sums of all clients and unlisted members that have gone: the part of `total` that is not in
  // `peers`. The metrics former_clients_* leave HTTP clients out.
  ConnectionStats former_clients = {};
  // Exceptions of completions and callbacks that were caught on the manager's own I/O threads.
  uint64_t callback_exceptions = 0;
  // Gauges: files of settings whose content is not in force, and warnings about those that are.
  uint64_t settings_not_applied = 0, setting_warnings = 0;
  // A sentence for each of these, and for saturated I/O threads.
  std::vector<std::string> setting_problems = {};
  // Calls of worker handlers that ran on the thread that had read them, and how often another thread
  // had to take over the I/O meanwhile (ManagerOptions::inline_short_handlers).
  uint64_t inline_calls = 0, io_thread_takeovers = 0;
  // The certificate's renewal is overdue once certificate_days is below this.
  std::optional<double> certificate_warning_days = {};
  std::vector<IoThreadStats> io_threads = {};  // the manager's own
  // The sums of all HTTP connections, open or closed. The state is kConnected while one is open.
  ConnectionStats http_clients = {};
  // Lines of the default log that standard error did not accept, in the whole process.
  uint64_t log_lines_dropped = 0;
  // The rows that Manager::Unregister has removed from `served`, summed by handler id.
  std::vector<HandlerStats> unregistered = {};
  uint64_t stuck_handlers = 0;  // gauge: the calls of Manager::Stuck
  // Gauge: I/O threads that have finished no event for 10 s. A Node or an Admin checks them every
  // second. Otherwise only Manager::Stats does, and needs three calls to find one.
  // The watchdog ignores pauses of the process. It also logs a node's blocked control thread, which does
  // not affect readiness. A manager with both io_contexts and worker_executor has a watchdog only with a
  // Node or an Admin. On the program's own io_context, only the library's events count as progress.
  uint64_t blocked_io_threads = 0;
  // Gauge: those of io_threads that use at least 90 % of a core, without their polls.
  uint64_t saturated_io_threads = 0;
  // Gauge: the backlogs of all uploads that await their quorum. They stop growing above half of
  // max_buffered_bytes.
  uint64_t upload_backlog_bytes = 0;
};

}  // namespace grid

#endif  // GRID_GRID_STATS_H_
