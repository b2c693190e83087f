#include "grid/runtime/manager/check_options.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/setting.h"
#include "handlers/internal/build_flags.h"
#include "serialization/extensions.h"
#include "serialization/zstd_codec.h"

namespace grid::internal {
namespace {

absl::Status OutOfRange(std::string_view field, std::string_view range) {
  return absl::InvalidArgumentError(
      absl::StrCat("ManagerOptions::", std::string(field), " must be ", std::string(range)));
}

}  // namespace

absl::Status CheckOptions(const ManagerOptions& options) {
  if (absl::Status flags = CheckBuildFlags(); !flags.ok()) return flags;
  const auto url = ParseHostUrl(options.local);
  if (options.client && !options.extensions.client) {
    return absl::InvalidArgumentError(
        "ManagerOptions::client: extensions.client must be offered, too");
  }
  if (options.client && !IsClientName(options.local)) {
    return OutOfRange("local", "1 to 255 printable characters without spaces");
  }
  if (!options.client && !url.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("ManagerOptions::local: ", std::string(url.status().message()),
                     "; only a client (client = true) may have another name"));
  }
  if (!options.cluster.empty() && !IsClientName(options.cluster)) {
    return OutOfRange("cluster", "up to 255 printable characters without spaces");
  }
  if (!options.cluster.empty() && !options.extensions.identity) {
    return absl::InvalidArgumentError(
        "ManagerOptions::cluster: can't be checked without the extension identity");
  }
  if (options.route.empty() || options.route[0] != '/') {
    return OutOfRange("route", "a path that begins with /");
  }
  if (options.authenticator != nullptr && !options.token.empty()) {
    return absl::InvalidArgumentError(
        "ManagerOptions::token and authenticator: only one of them may be set");
  }
  const bool has_token = options.authenticator != nullptr || !options.token.empty();
  if (!options.allow_join.empty()) {
    if (options.cluster.empty() || !(has_token || options.tls.require_client_certificate)) {
      return absl::InvalidArgumentError(
          "ManagerOptions::allow_join: needs a cluster name, and an auth token or mutual TLS");
    }
    if (options.client || !options.extensions.identity) {
      return absl::InvalidArgumentError(
          "ManagerOptions::allow_join: is for a member with the extension identity");
    }
  }
  if (!has_token && !options.client &&
      (options.client_authenticator != nullptr || options.operator_authenticator != nullptr)) {
    return absl::InvalidArgumentError(
        "ManagerOptions::client_authenticator and operator_authenticator: members need a token "
        "too, or every caller is accepted without one");
  }
  for (const auto* const list : {&options.server_interceptors, &options.client_interceptors}) {
    if (std::find(list->begin(), list->end(), nullptr) != list->end()) {
      return absl::InvalidArgumentError("ManagerOptions: one of the interceptors is empty");
    }
  }
  for (const std::string& origin : options.allowed_origins) {
    if (origin != "*" && origin != "null" && !origin.contains("://")) {
      return OutOfRange("allowed_origins", "sites such as https://example.com, or *");
    }
  }
  if (const std::string& source = options.sockets.source_address;
      !source.empty() && !IsIpAddress(source)) {
    return OutOfRange("sockets.source_address", "an IP address");
  }
  if (options.io_threads < 0 || options.io_threads > 256) {
    return OutOfRange("io_threads", "1 to 256, or 0 for one per core");
  }
  const auto& hosts = options.io_contexts;
  if (std::ranges::contains(hosts, nullptr)) {
    return absl::InvalidArgumentError("ManagerOptions::io_contexts: one of them is null");
  }
  if (options.worker_threads < 1 || options.worker_threads > 4096) {
    return OutOfRange("worker_threads", "1 to 4096");
  }
  if (options.poll_budget.count() < 0 || options.poll_budget > std::chrono::milliseconds(1)) {
    return OutOfRange("poll_budget", "0 to 1 ms");
  }
  Limits limits = options.limits;
  if (absl::Status ranges = CheckRanges(SettingsOf(limits), "ManagerOptions::limits.");
      !ranges.ok())
    return ranges;
  if (limits.resets_per_second < 1 || limits.resets_per_second > 1'000'000'000)
    return OutOfRange("limits.resets_per_second", "1 to 1000000000");
  const uint32_t fragment = options.extensions.fragment_bytes;
  if (fragment != 0 && (fragment < kMinFragmentBytes || fragment > 16u << 20)) {
    return OutOfRange("extensions.fragment_bytes", "0, or 1 KiB to 16 MiB");
  }
  if (options.extensions.zstd_level > static_cast<uint32_t>(ZstdCodec::kMaxLevel)) {
    return OutOfRange("extensions.zstd_level", "0 to 12");
  }
  const Timeouts& timeouts = options.timeouts;
  for (const auto& [name, value] :
       {std::pair("request", timeouts.request), std::pair("dial", timeouts.dial),
        std::pair("redial_min", timeouts.redial_min), std::pair("handshake", timeouts.handshake),
        std::pair("ping", timeouts.ping), std::pair("stream_ping", timeouts.stream_ping),
        std::pair("write_stall", timeouts.write_stall), std::pair("close", timeouts.close)}) {
    if (value.count() < 1) return OutOfRange(absl::StrCat("timeouts.", name), "at least 1 ms");
  }
  if (timeouts.redial_max < timeouts.redial_min) {
    return OutOfRange("timeouts.redial_max", "at least redial_min");
  }
  return absl::OkStatus();
}

}  // namespace grid::internal
