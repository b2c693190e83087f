#include "grid/runtime/manager/setting.h"

#include <type_traits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/mux/mux_table.h"

namespace grid::internal {

std::string Setting::NameOfFlag(const char* flag) {
  return absl::StrReplaceAll(flag + 2, {{"-", "_"}});
}

std::vector<Setting> SettingsOf(Limits& limits) {
  using enum Setting::Group;
  using enum Setting::Trait;
  return {
      Setting(kLimit, "--max-message-bytes", &limits.max_message_bytes, "one WebSocket message",
              {.traits = kBytes | kChecked, .most = UINT32_MAX}),
      Setting(kLimit, "--max-payload-bytes", &limits.max_payload_bytes, "one fragmented payload",
              {kBytes | kChecked}),
      Setting(kLimit, "--max-reassembly-bytes", &limits.max_reassembly_bytes,
              "the size of a connection's partial payloads", {kBytes}),
      Setting(kLimit, "--max-reassemblies", &limits.max_reassemblies,
              "the number of a connection's partial payloads", {kChecked}),
      Setting(kLimit, "--max-output-bytes", &limits.max_output_bytes, "a connection's output queue",
              {kBytes}),
      Setting(kLimit, "--max-window-bytes", &limits.max_window_bytes,
              "a connection's stream windows", {kBytes}),
      Setting(kLimit, "--max-buffered-bytes", &limits.max_buffered_bytes,
              "the buffers of all connections", {kBytes}),
      Setting(kLimit, "--max-inflight", &limits.max_inflight, "a connection's calls in flight",
              {.traits = kChecked, .most = (1u << MuxTable::kIndexBits) - 1}),
      Setting(kLimit, "--max-worker-queue", &limits.max_worker_queue, "calls that wait to start"),
      Setting(kLimit, "--max-worker-threads", &limits.max_worker_threads,
              "threads of the worker pool", {.traits = kChecked, .most = 32'768}),
      Setting(kLimit, "--max-pre-handshake", &limits.max_pre_handshake, "unfinished handshakes"),
      Setting(kLimit, "--max-waiting", &limits.max_waiting,
              "requests that wait for a peer's connection"),
      Setting(kLimit, "--max-clients", &limits.max_clients, "connected clients"),
      Setting(kLimit, "--max-resets", &limits.max_resets,
              "a peer's cancelled calls that a handler still runs",
              {.traits = kChecked, .most = 1'000'000'000}),
  };
}

absl::Status CheckRanges(const std::vector<Setting>& settings, const char* prefix) {
  for (const Setting& setting : settings) {
    const auto [traits, least, most, inner] = setting.rules;
    const auto is_outside = [&]<typename Value>(const Value* value) {
      if constexpr (std::is_integral_v<Value> && !std::is_same_v<Value, bool>)
        return std::cmp_less(*value, least) || (most != 0 && std::cmp_greater(*value, most));
      return false;
    };
    if (!setting.Has(Setting::kChecked) || !std::visit(is_outside, setting.field)) continue;
    return absl::InvalidArgumentError(absl::StrCat(prefix, setting.name, ": must be ",
                                                   most == 0 ? "at least " : "", least,
                                                   most == 0 ? "" : absl::StrCat(" to ", most)));
  }
  return absl::OkStatus();
}

}  // namespace grid::internal
