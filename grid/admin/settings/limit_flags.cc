#include "grid/admin/settings/limit_flags.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/admin/settings/duration.h"
#include "grid/admin/settings/yaml_config.h"

namespace grid::admin {
namespace {

// Sums and multiples of such limits stay far from overflow.
constexpr uint64_t kLargestCountFlag = 1'000'000'000;
constexpr uint64_t kLargestSizeFlag = std::min<uint64_t>(uint64_t{1} << 40, SIZE_MAX / 4 + 1);

// How one type of value is written.
struct LimitSyntax {
  const char* type;
  const char* description;
  std::optional<uint64_t> (*parse)(absl::string_view text);
  std::string (*print)(uint64_t value);
};

constexpr LimitSyntax kCountSyntax = {"N", "a whole number",
                                      [](absl::string_view text) {
                                        uint64_t count = 0;
                                        return absl::SimpleAtoi(text, &count) ? std::optional(count)
                                                                              : std::nullopt;
                                      },
                                      [](uint64_t count) { return absl::StrCat(count); }};

constexpr std::pair<const char*, uint64_t> kSizeSuffixes[] = {
    {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}};

constexpr LimitSyntax kSizeSyntax = {
    "SIZE", "a whole number of bytes, KiB, MiB or GiB",
    [](absl::string_view text) {
      for (const auto& [suffix, unit] : kSizeSuffixes) {
        if (!absl::ConsumeSuffix(&text, suffix)) continue;
        uint32_t count = 0;
        return absl::SimpleAtoi(text, &count) ? std::optional(count * unit) : std::nullopt;
      }
      return kCountSyntax.parse(text);
    },
    [](uint64_t bytes) {
      for (const auto& [suffix, unit] : kSizeSuffixes) {
        if (bytes % unit == 0) return absl::StrCat(bytes / unit, suffix);
      }
      return absl::StrCat(bytes);
    }};

constexpr LimitSyntax kMillisecondSyntax = {
    "D", "a duration with its unit",
    [](absl::string_view text) -> std::optional<uint64_t> {
      const auto duration = ParseDuration({text.data(), text.size()});
      if (!duration.ok()) return std::nullopt;
      return std::chrono::ceil<std::chrono::milliseconds>(*duration).count();
    },
    [](uint64_t ms) {
      return ms % 1000 == 0 ? absl::StrCat(ms / 1000, "s") : absl::StrCat(ms, "ms");
    }};

class LimitFlags {
 public:
  LimitFlags(CLI::App& app, const std::vector<ProgramFlag>& own) : app_(app) {
    for (const ProgramFlag& flag : own) {
      // CLI11 takes a list of names, such as "-l, --lease{true}, !--no-lease".
      for (const absl::string_view name : absl::StrSplit(flag.name, absl::ByAnyChar(", !{"))) {
        taken_.insert(NormalKey(std::string(name)));
      }
    }
  }

  template <typename Number>
  void Count(const char* flag, Number* value, const char* help, uint64_t most = kLargestCountFlag) {
    Add(flag, help, kCountSyntax, 1, most, static_cast<int64_t>(*value), Setter(value));
  }
  template <typename Number>
  void Size(const char* flag, Number* value, const char* help, uint64_t most = kLargestSizeFlag) {
    Add(flag, help, kSizeSyntax, 1024, most, static_cast<int64_t>(*value), Setter(value));
  }
  void Time(const char* flag, std::chrono::milliseconds* value, const char* help,
            uint64_t least_ms) {
    constexpr uint64_t kDayMs = 86'400'000;
    Add(flag, help, kMillisecondSyntax, least_ms, kDayMs, value->count(), Setter(value));
  }

 private:
  template <typename Value>
  static std::function<void(uint64_t)> Setter(Value* value) {
    return [value](uint64_t number) { *value = static_cast<Value>(number); };
  }

  // A negative `initial` stands for a default that is no number.
  void Add(const char* flag, const char* help, LimitSyntax syntax, uint64_t least, uint64_t most,
           int64_t initial, const std::function<void(uint64_t)>& set) {
    if (taken_.contains(NormalKey(flag))) return;
    const auto check = [=](const std::string& text) {
      const std::optional<uint64_t> value = syntax.parse(text);
      if (value.has_value() && *value >= least && *value <= most) return std::string();
      return absl::StrCat("must be ", syntax.description, ", from ", syntax.print(least), " to ",
                          syntax.print(most));
    };
    const auto store = [=](const std::string& text) {
      if (const std::optional<uint64_t> value = syntax.parse(text)) set(*value);
    };
    app_.add_option_function<std::string>(flag, store, help)
        ->check(check)
        ->type_name(syntax.type)
        ->default_str(initial < 0 ? "" : syntax.print(static_cast<uint64_t>(initial)))
        ->group("Limits and timeouts");
  }

  CLI::App& app_;
  std::set<std::string> taken_;
};

}  // namespace

void AddLimitFlags(CLI::App& app, const std::vector<ProgramFlag>& own, NodeOptions* options) {
  LimitFlags add(app, own);
  add.Time("--lease", &options->lease, "how long a dead member keeps its names", /*least_ms=*/1000);
  add.Time("--start-timeout", &options->start_timeout,
           "wait this long to join, then fail; with 0s, join in the background", /*least_ms=*/0);
  add.Time("--gossip-lost", &options->gossip_lost,
           "mark a suspect down after this time if it has lost its connections", /*least_ms=*/1000);
  add.Time("--gossip-silent", &options->gossip_silent,
           "mark a suspect down after this time if it is only silent", /*least_ms=*/1000);

  Limits& rpc = options->manager.limits;
  add.Size("--max-message-bytes", &rpc.max_message_bytes, "one WebSocket message", UINT32_MAX);
  add.Size("--max-payload-bytes", &rpc.max_payload_bytes, "one fragmented payload");
  add.Size("--max-reassembly-bytes", &rpc.max_reassembly_bytes, "a connection's partial payloads");
  add.Count("--max-reassemblies", &rpc.max_reassemblies, "a connection's partial payloads");
  add.Size("--max-output-bytes", &rpc.max_output_bytes, "a connection's output queue");
  add.Size("--max-window-bytes", &rpc.max_window_bytes, "a connection's stream windows");
  add.Size("--max-buffered-bytes", &rpc.max_buffered_bytes, "the buffers of all connections");
  add.Count("--max-inflight", &rpc.max_inflight, "a connection's calls in flight", 1'048'575);
  add.Count("--max-worker-queue", &rpc.max_worker_queue, "calls that wait to start");
  add.Count("--max-worker-threads", &rpc.max_worker_threads, "threads of the worker pool", 32'768);
  add.Count("--max-pre-handshake", &rpc.max_pre_handshake, "unfinished handshakes");
  add.Count("--max-waiting", &rpc.max_waiting, "requests that wait for a peer's connection");
  add.Count("--max-clients", &rpc.max_clients, "connected clients");
  add.Count("--max-resets", &rpc.max_resets, "a peer's cancelled calls that a handler still runs");

  add.Count("--max-watches", &options->max_watches,
            "directory watches; a leader serves ten times as many", kLargestCountFlag / 10);
  add.Count("--max-operations", &options->max_operations, "directory operations in flight");
  add.Count("--max-sessions", &options->max_sessions, "members of a hosted directory");
  add.Size("--max-answer-bytes", &options->max_answer_bytes, "one response or list from etcd");

  ActorLimits& actors = options->actor_limits;
  add.Count("--actor-threads", &options->actor_threads, "threads that run actors", 1024);
  add.Count("--max-actors", &actors.max_actors, "actors and mailboxes");
  add.Count("--max-processes", &options->max_processes, "isolated actors");
  add.Count("--max-deliveries", &actors.max_deliveries, "incoming actor messages in flight");
  add.Count("--max-calls", &actors.max_calls, "outgoing actor messages in flight");
  add.Count("--max-waiting-calls", &actors.max_waiting_calls, "messages that wait for an actor");
  add.Count("--max-targets", &actors.max_targets, "targets of one actor message");
  add.Count("--max-fan-out", &actors.max_fan_out, "members that one message is in flight to");
  add.Count("--max-handles", &actors.max_handles, "watched selectors and shared names");
  add.Count("--max-locations", &actors.max_locations, "cached locations of actors");
  add.Count("--max-remembered", &actors.max_remembered, "outcomes kept for deduplication");
  add.Size("--max-remembered-bytes", &actors.max_remembered_bytes, "the size of these outcomes");
  add.Count("--max-stop-hooks", &actors.max_stop_hooks, "stop hooks that run at a time");
}

}  // namespace grid::admin
