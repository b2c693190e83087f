#include "grid/node/members/discovery_sources.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/base/host_url.h"
#include "grid/base/read_file.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/discovery/internal/consul_discovery.h"
#include "grid/discovery/internal/dns_discovery.h"
#include "grid/discovery/internal/kubernetes_discovery.h"

namespace grid::internal {
namespace {

// Where Kubernetes tells each container to find the API server.
absl::StatusOr<std::string> KubernetesOrigin(const NodeOptions& options) {
  std::string server = options.kubernetes_server;
  const char* const host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* const port = std::getenv("KUBERNETES_SERVICE_PORT");
  if (server.empty() && host != nullptr && port != nullptr) {
    server = absl::StrContains(host, ':') ? absl::StrCat("[", host, "]:", port)
                                          : absl::StrCat(host, ":", port);
  }
  if (server.empty()) {
    return absl::InvalidArgumentError(
        "NodeOptions::kubernetes_server: is needed outside a pod, where "
        "KUBERNETES_SERVICE_HOST is not set");
  }
  absl::StatusOr<std::string> origin = HostName(server, "https");
  if (origin.ok() && origin->starts_with("https://")) return origin;
  return absl::InvalidArgumentError(absl::StrCat(
      "NodeOptions::kubernetes_server ", WithoutUserInfo(server), ": not https://HOST:PORT"));
}

}  // namespace

absl::StatusOr<std::shared_ptr<Discovery>> MakeDiscovery(const std::string& seed,
                                                         const NodeOptions& options,
                                                         const Manager& manager,
                                                         boost::asio::io_context& io) {
  absl::StatusOr<DiscoverySeed> parsed = ParseDiscoverySeed(seed);
  if (!parsed.ok()) return parsed.status();
  const bool kubernetes = parsed->kind == DiscoverySeed::Kind::kKubernetes;
  if (!kubernetes && parsed->kind != DiscoverySeed::Kind::kConsul) {
    return MakeDnsDiscovery(*std::move(parsed), manager);
  }
  ApiServer server{.origin = parsed->place, .token_file = options.consul_token_file};
  TlsOptions tls{options.consul_cert, options.consul_key, options.consul_ca};
  const char* const account = "NodeOptions::kubernetes_account";
  if (kubernetes) {
    const absl::StatusOr<std::string> origin = KubernetesOrigin(options);
    if (!origin.ok()) return origin.status();
    const std::string folder = options.kubernetes_account.empty()
                                   ? "/var/run/secrets/kubernetes.io/serviceaccount"
                                   : options.kubernetes_account;
    server = {.origin = *origin, .token_file = folder + "/token"};
    tls = {"", "", folder + "/ca.crt"};
  } else if (!server.origin.starts_with("https://") &&
             !(tls.ca_file + tls.certificate_file).empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "NodeOptions::consul_ca and NodeOptions::consul_cert need consuls://, not ", seed));
  }
  if (!server.token_file.empty()) {
    const auto token =
        ReadSecret(kubernetes ? account : "NodeOptions::consul_token_file", server.token_file);
    if (!token.ok()) return token.status();
  } else if (const char* const token = std::getenv("CONSUL_HTTP_TOKEN")) {
    server.token = std::string(absl::StripAsciiWhitespace(token));
    if (!std::all_of(server.token.begin(), server.token.end(), absl::ascii_isgraph)) {
      return absl::InvalidArgumentError("CONSUL_HTTP_TOKEN must hold the token and nothing else");
    }
  }
  auto http = MakeHttpClient(io, PeerAccess(manager).clock(), tls, {}, options.manager.log);
  if (!http.ok()) {
    return absl::InvalidArgumentError(absl::StrReplaceAll(
        http.status().message(),
        {{"TlsOptions::ca_file", kubernetes ? account : "NodeOptions::consul_ca"},
         {"TlsOptions::certificate_file", "NodeOptions::consul_cert"},
         {"TlsOptions::key_file", "NodeOptions::consul_key"}}));
  }
  server.http = *std::move(http);
  return kubernetes ? MakeKubernetesDiscovery(*std::move(parsed), std::move(server))
                    : MakeConsulDiscovery(parsed->name, std::move(server));
}

Endpoint OwnEndpoint(const NodeOptions& options) {
  const absl::StatusOr<HostUrl> url = ParseHostUrl(options.local);
  if (options.client || !url.ok()) return {};
  Endpoint self{.host = url->host, .port = url->port, .member = url->name, .zone = options.zone};
  // A node that listens on one address of its machine knows where its name leads.
  const absl::StatusOr<ListenAddress> listen = ParseListenAddress(options.listen);
  if (listen.ok() && listen->port == self.port && !IsIpAddress(self.host) &&
      IsIpAddress(listen->host) && listen->host != "0.0.0.0" && listen->host != "::" &&
      listen->host != "127.0.0.1" && listen->host != "::1") {
    self.address = listen->host;
  }
  return self;
}

}  // namespace grid::internal
