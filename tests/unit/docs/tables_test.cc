// The tables of grid/docs/reference/limits.md and grid/docs/reference/metrics.md against the library: the defaults, and
// the names of the metrics.
#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "grid/actor/actor_limits.h"
#include "grid/actor/actor_options.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/directory_options.h"
#include "grid/membership/gossip_membership.h"
#include "grid/metrics.h"
#include "grid/mux/counters.h"
#include "grid/node_options.h"
#include "grid/options.h"
#include "handlers/compression.h"
#include "handlers/stream_window.h"
#include "serialization/codec.h"
#include "tests/unit/docs/markdown.h"

namespace grid::docs {
namespace {

// The cells of each row, of all tables of a document.
std::vector<std::vector<std::string>> Rows(const std::string& document) {
  std::vector<std::vector<std::string>> rows;
  for (const std::string& line : Lines(ReadSource(document))) {
    if (!line.starts_with("| `")) continue;
    std::vector<std::string>& cells = rows.emplace_back();
    for (size_t at = 2; at < line.size();) {
      const size_t bar = std::min(line.find(" |", at), line.size());
      cells.push_back(line.substr(at, bar - at));
      at = bar + 3;
    }
  }
  return rows;
}

// The second cell of the row of that name; empty: there is none.
std::string Shown(const std::string& document, const std::string& name) {
  for (const std::vector<std::string>& row : Rows(document)) {
    if (row[0].find("`" + name + "`") != std::string::npos) return row.at(1);
  }
  return {};
}

std::string Bytes(size_t bytes) {
  if (bytes < (size_t{1} << 20)) return std::to_string(bytes >> 10) + " KiB";
  return bytes % (size_t{1} << 30) == 0 ? std::to_string(bytes >> 30) + " GiB"
                                        : std::to_string(bytes >> 20) + " MiB";
}
std::string Time(std::chrono::milliseconds time) {
  const auto ms = time.count();
  const std::string tenths = ms % 1000 == 0 ? "" : "." + std::to_string(ms % 1000 / 100);
  return std::to_string(ms / 1000) + tenths + " s";
}
std::string Switch(bool on) { return on ? "on" : "off"; }

TEST(LimitsPage, ShowsTheDefaults) {
  const Limits limits;
  const Timeouts timeouts;
  const ExtensionOptions offered;
  const std::map<std::string, std::string> defaults = {
      {"max_message_bytes", Bytes(limits.max_message_bytes)},
      {"max_payload_bytes", Bytes(limits.max_payload_bytes)},
      {"max_reassembly_bytes", Bytes(limits.max_reassembly_bytes)},
      {"max_reassemblies", std::to_string(limits.max_reassemblies)},
      {"max_output_bytes", Bytes(limits.max_output_bytes)},
      {"max_inflight", std::to_string(limits.max_inflight)},
      {"max_worker_queue", std::to_string(limits.max_worker_queue)},
      {"max_worker_threads", std::to_string(limits.max_worker_threads)},
      {"max_pre_handshake", std::to_string(limits.max_pre_handshake)},
      {"max_buffered_bytes", Bytes(limits.max_buffered_bytes)},
      {"max_window_bytes", Bytes(limits.max_window_bytes)},
      {"max_waiting", std::to_string(limits.max_waiting)},
      {"max_clients", std::to_string(limits.max_clients)},
      {"max_resets", std::to_string(limits.max_resets)},
      {"resets_per_second", std::to_string(limits.resets_per_second)},
      {"request", Time(timeouts.request)},
      {"dial", Time(timeouts.dial)},
      {"redial_min", Time(timeouts.redial_min)},
      {"redial_max", Time(timeouts.redial_max)},
      {"handshake", Time(timeouts.handshake)},
      {"ping", Time(timeouts.ping)},
      {"stream_ping", Time(timeouts.stream_ping)},
      {"write_stall", Time(timeouts.write_stall)},
      {"close", Time(timeouts.close)},
      {"clock_skew", std::to_string(timeouts.clock_skew.count()) + " min"},
      {"credits", Switch(offered.credits)},
      {"status", Switch(offered.status)},
      {"fragment_bytes", Bytes(offered.fragment_bytes)},
      {"zstd_level", std::to_string(offered.zstd_level)},
      {"meta", Switch(offered.meta)},
      {"handlers16", Switch(offered.handlers16)},
      {"goaway", Switch(offered.goaway)},
      {"client", Switch(offered.client)}};
  for (const auto& [name, value] : defaults)
    EXPECT_EQ(Shown("grid/docs/reference/limits.md", name), value) << name;
}

// Rows that name an option with its struct.
TEST(LimitsPage, ShowsTheDefaultsOfStreamsClustersAndActors) {
#define GRID_DEFAULT(format, Options, field) \
  { #Options "::" #field, format(::grid::Options{}.field) }
  const std::map<std::string, std::string> defaults = {
      GRID_DEFAULT(std::to_string, StreamWindow, messages),
      GRID_DEFAULT(Bytes, StreamWindow, bytes),
      GRID_DEFAULT(Bytes, StreamWindow, max_bytes),
      GRID_DEFAULT(std::to_string, DecodeLimits, max_depth),
      GRID_DEFAULT(Bytes, DecodeLimits, max_length),
      GRID_DEFAULT(std::to_string, DecodeLimits, max_elements),
      GRID_DEFAULT(Bytes, DecodeLimits, max_total),
      GRID_DEFAULT(Time, NodeOptions, lease),
      GRID_DEFAULT(std::to_string, NodeOptions, max_watches),
      GRID_DEFAULT(std::to_string, NodeOptions, max_operations),
      GRID_DEFAULT(std::to_string, NodeOptions, max_sessions),
      GRID_DEFAULT(Time, NodeOptions, start_timeout),
      GRID_DEFAULT(Time, NodeOptions, drain_timeout),
      GRID_DEFAULT(Time, NodeOptions, drain_delay),
      GRID_DEFAULT(std::to_string, NodeOptions, max_names),
      GRID_DEFAULT(std::to_string, NodeOptions, gossip_fan_out),
      GRID_DEFAULT(Time, NodeOptions, gossip_lost),
      GRID_DEFAULT(Time, NodeOptions, gossip_silent),
      GRID_DEFAULT(Bytes, NodeOptions, max_answer_bytes),
      GRID_DEFAULT(std::to_string, NodeOptions, max_processes),
      GRID_DEFAULT(std::to_string, ActorLimits, max_actors),
      GRID_DEFAULT(std::to_string, ActorLimits, max_deliveries),
      GRID_DEFAULT(std::to_string, ActorLimits, max_calls),
      GRID_DEFAULT(std::to_string, ActorLimits, max_waiting_calls),
      GRID_DEFAULT(std::to_string, ActorLimits, max_targets),
      GRID_DEFAULT(std::to_string, ActorLimits, max_fan_out),
      GRID_DEFAULT(std::to_string, ActorLimits, max_handles),
      GRID_DEFAULT(std::to_string, ActorLimits, max_remembered),
      GRID_DEFAULT(Bytes, ActorLimits, max_remembered_bytes),
      GRID_DEFAULT(std::to_string, MailboxOptions, capacity),
      GRID_DEFAULT(Bytes, MailboxOptions, max_bytes),
      GRID_DEFAULT(std::to_string, MailboxOptions, max_waiting),
      GRID_DEFAULT(std::to_string, ActorOptions, concurrency),
      GRID_DEFAULT(std::to_string, ActorOptions, max_restarts),
      GRID_DEFAULT(Time, ActorOptions, restart_window),
      GRID_DEFAULT(std::to_string, ActorOptions, max_timers),
      GRID_DEFAULT(Time, ActorOptions, warn_after),
      GRID_DEFAULT(Time, CallPolicy, deadline),
      GRID_DEFAULT(std::to_string, CallPolicy, attempts),
      GRID_DEFAULT(Time, CallPolicy, hand_over),
  };
#undef GRID_DEFAULT
  for (const auto& [name, value] : defaults)
    EXPECT_EQ(Shown("grid/docs/reference/limits.md", name), value) << name;
}

TEST(LimitsPage, ShowsTheFixedLimitsOfANode) {
  const GossipMembershipOptions gossip;
  const DirectoryOptions directory;
  const std::string page = ReadSource("grid/docs/reference/limits.md");
  for (const std::string& text :
       {"operation | " + Time(directory.timeout) + ", and " + Time(directory.attempt),
        "events of a watch | " + std::to_string(directory.limits.max_watch_events) + ".",
        "Members in the view | " + std::to_string(gossip.max_members) + ".",
        "is down stays for " + Time(gossip.forget),
        "Watches of the view | " + std::to_string(gossip.max_watches) + ",",
        "| " + std::to_string(gossip.max_keys) + " keys, including `load`, with values of " +
            Bytes(gossip.max_value_bytes)})
    EXPECT_NE(page.find(text), std::string::npos) << text;
}

TEST(MetricsPage, ExplainsEveryReason) {
  constexpr char kPage[] = "grid/docs/reference/metrics.md";
  for (size_t i = 0; i < static_cast<size_t>(Drop::kCount); ++i) {
    const std::string name(DropName(static_cast<Drop>(i)));
    EXPECT_NE(Shown(kPage, name), "") << name;
  }
  for (size_t i = 0; i < static_cast<size_t>(SessionEnd::kCount); ++i) {
    const std::string name = "close-" + std::string(SessionEndName(static_cast<SessionEnd>(i)));
    EXPECT_NE(Shown(kPage, name), "") << name;
  }
}

TEST(MetricsPage, ExplainsEveryField) {
  for (const auto& metric : ConnectionMetrics()) {
    const std::string name(metric.family.name);
    EXPECT_NE(Shown("grid/docs/reference/metrics.md", name), "") << name;
  }
  for (const auto& metric : ManagerMetrics()) {
    const std::string name(metric.family.name);
    EXPECT_NE(Shown("grid/docs/reference/metrics.md", name), "") << name;
  }
}

}  // namespace
}  // namespace grid::docs
