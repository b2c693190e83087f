// The statistics of a node for people and programs: as JSON, and in Prometheus' text format.
//
// Pure functions, any thread.
#ifndef GRID_GRID_ADMIN_REPORT_STATS_FORMAT_H_
#define GRID_GRID_ADMIN_REPORT_STATS_FORMAT_H_

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/metrics.h"
#include "grid/node_stats.h"

namespace grid::admin {

// Every field under its own name, those of the directory and so on with their prefix; durations in
// microseconds ("round_trip_us") and milliseconds ("since_last_pong_ms", null before the first).
boost::json::object StatsToJson(const NodeStats& node);

boost::json::object CountsToJson(const std::map<std::string, uint64_t>& counts);
// {"count", "mean", "p50", "p90", "p99"}, in µs.
boost::json::object DurationsToJson(const Durations& durations);

// What one of the library's own handlers is for. Both texts are empty for a program's handler.
struct HandlerUse {
  std::string purpose = {};  // "names", "actors", "gossip" or "operators"
  std::string label = {};    // shown beside the id; distinguishes handlers that share a purpose
};
HandlerUse UseOf(int handler);

// Each handler's fields, "purpose" and "label", with "errors" by status, and "duration_us",
// "queued_us" and "in_handler_us" as count, mean, p50, p90 and p99.
boost::json::array HandlersToJson(const std::vector<HandlerStats>& handlers);

// Prometheus text format 0.0.4: each counter and gauge as grid_<name>, with the label `peer` where
// it belongs to one; dropped, ignored and refused things with the label `reason`. What handlers do is
// rpc_<name>, with the labels `rpc_method` and `subroute`.
std::string StatsToPrometheus(const NodeStats& stats);
// What `metrics` exports, without a prefix; it may be null. Fails if it throws, or uses a name that
// Prometheus would refuse.
absl::StatusOr<std::string> ProgramMetricsToPrometheus(
    const std::function<void(MetricsSink&)>& metrics);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_REPORT_STATS_FORMAT_H_
