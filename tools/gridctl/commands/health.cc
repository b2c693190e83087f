// gridctl health: a container's health check, for an image without curl.
#include <CLI/CLI.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "grid/admin/settings/command_line.h"
#include "grid/admin/settings/flag_values.h"
#include "grid/base/clock.h"
#include "grid/base/escape.h"
#include "grid/base/host_url.h"
#include "grid/loop/io_strand.h"
#include "grid/transport/http_client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

struct HealthFlags {
  std::string admin;
  bool ready = false;
  std::chrono::milliseconds timeout{3'000};
};

// Where to reach a port that listens on `admin`. A port on every address is tried on both loopback
// addresses, because a machine may lack IPv6, or keep IPv4 away from IPv6 sockets.
std::vector<std::string> AddressesOfAdmin(const std::string& admin) {
  const absl::StatusOr<ListenAddress> listen = ParseListenAddress(admin);
  if (!listen.ok() || !(listen->host.empty() || listen->host == "::")) return {admin};
  return {absl::StrCat("127.0.0.1:", listen->port), absl::StrCat("[::1]:", listen->port)};
}

struct HealthResponse {
  int code = 0;
  std::string body;
};

absl::StatusOr<HealthResponse> GetHealth(const std::string& address, const HealthFlags& flags) {
  constexpr size_t kMaxShownBytes = 1'000;
  const absl::StatusOr<std::string> origin = HostName(address);
  if (!origin.ok()) return origin.status();
  boost::asio::io_context io;
  const auto client = MakeHttpClient(io, RealClock(), {});
  if (!client.ok()) return client.status();
  std::unique_ptr<HttpExchange> exchange;
  absl::StatusOr<int> code;
  std::string body;
  PostTo(io, [&] {
    exchange = (*client)->Post(
        {.origin = *origin,
         .target = flags.ready ? "/readyz" : "/healthz",
         .limit = flags.timeout,
         .method = "GET"},
        [&](std::string_view part) { body.append(part.substr(0, kMaxShownBytes - body.size())); },
        [&](absl::StatusOr<int> result) {
          code = std::move(result);
          exchange = nullptr;
        });
  });
  io.run();
  if (!code.ok()) return code.status();
  absl::StripTrailingAsciiWhitespace(&body);
  return HealthResponse{*code, internal::Escaped(body)};
}

int RunHealth(const HealthFlags& flags) {
  absl::Status error;  // the first one
  for (const std::string& address : AddressesOfAdmin(flags.admin)) {
    const absl::StatusOr<HealthResponse> response = GetHealth(address, flags);
    error.Update(response.status());
    if (absl::IsUnavailable(response.status())) continue;
    if (!response.ok()) return Fail(response.status());
    const auto& [code, body] = *response;
    if (code != 200) return Fail(absl::UnavailableError(absl::StrCat("HTTP ", code, ": ", body)));
    return PrintLine(body) ? 0 : CantWrite();
  }
  return Fail(error);
}

}  // namespace

void AddHealth(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("health", "check one node through its admin port");
  command->footer(
      "Exits with 0 if /healthz responds with 200, and otherwise with 1. It needs no credentials.");
  auto flags = std::make_shared<HealthFlags>();
  command->add_option("address", flags->admin, "[HOST]:PORT, as in the node's --admin")->required();
  command->add_flag("--ready", flags->ready, "check /readyz instead");
  admin::AddDurationOption(*command, "--timeout", &flags->timeout,
                           "how long to wait for the response; 3s by default");
  command->callback([=] { *chosen = [flags] { return RunHealth(*flags); }; });
}

}  // namespace grid::tools
