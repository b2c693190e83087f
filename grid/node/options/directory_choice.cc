#include "grid/node/options/directory_choice.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/base/host_url.h"
#include "grid/base/text_file.h"
#include "grid/directory/internal/client/directory_client.h"
#include "grid/node/options/manager_options.h"

namespace grid::internal {
namespace {

constexpr char kPlainEtcd[] = "etcd://";
constexpr char kTlsEtcd[] = "etcds://";

// The options that only a directory in etcd uses have this before their names; these only over TLS.
constexpr char kEtcdOption[] = "etcd_";
constexpr std::string NodeOptions::*kTlsOptions[] = {&NodeOptions::etcd_ca, &NodeOptions::etcd_cert,
                                                     &NodeOptions::etcd_key,
                                                     &NodeOptions::etcd_key_passphrase_file};

absl::Status Wrong(const std::string& why) { return absl::InvalidArgumentError(why); }
absl::Status WrongDirectory(const NodeOptions& options, absl::string_view why) {
  return Wrong(
      absl::StrCat("NodeOptions::directory ", WithoutUserInfo(options.directory), ": ", why));
}

// What nothing would look at was meant for another directory.
absl::Status CheckEtcdOptions(const NodeOptions& options) {
  const bool tls = absl::StartsWith(options.directory, kTlsEtcd);
  for (const NodeOption& option : NodeOptionTable()) {
    if (!absl::StartsWith(option.name, kEtcdOption)) continue;
    const auto field = std::get<std::string NodeOptions::*>(option.field);
    const bool needs_tls = std::ranges::contains(kTlsOptions, field);
    const bool used = needs_tls ? tls : IsEtcd(options);
    if (used || (options.*field).empty()) continue;
    return Wrong(absl::StrCat("NodeOptions::", option.name, ": needs NodeOptions::directory ",
                              needs_tls ? "" : "etcd://HOST:PORT,... or ",
                              "etcds://HOST:PORT,..."));
  }
  return absl::OkStatus();
}

// Where etcd is.
absl::StatusOr<std::vector<std::string>> EtcdEndpoints(const NodeOptions& options) {
  if (options.directory.contains('@')) {
    return WrongDirectory(
        options, "a login belongs in NodeOptions::etcd_user and NodeOptions::etcd_password_file");
  }
  std::vector<std::string> endpoints;
  absl::string_view addresses = options.directory;
  const bool tls = absl::ConsumePrefix(&addresses, kTlsEtcd);
  if (!tls) absl::ConsumePrefix(&addresses, kPlainEtcd);
  for (const absl::string_view typed : absl::StrSplit(addresses, ',')) {
    const absl::string_view address = absl::StripSuffix(absl::StripAsciiWhitespace(typed), "/");
    std::string endpoint = absl::StrCat(tls ? "https://" : "http://", address);
    const absl::StatusOr<HostUrl> url = ParseHostUrl(endpoint);
    if (!url.ok() || !absl::EndsWith(address, absl::StrCat(":", url->port))) {
      return WrongDirectory(options, absl::StrCat("\"", address, "\" is not HOST:PORT"));
    }
    endpoints.push_back(std::move(endpoint));
  }
  return endpoints;
}

// How it is used.
absl::Status ReadEtcdOptions(const NodeOptions& options, EtcdOptions* etcd) {
  if (options.etcd_user.empty() != options.etcd_password_file.empty()) {
    return Wrong("NodeOptions::etcd_user and NodeOptions::etcd_password_file go together");
  }
  if (options.etcd_cert.empty() != options.etcd_key.empty()) {
    return Wrong("NodeOptions::etcd_cert and NodeOptions::etcd_key go together");
  }
  if (!options.etcd_user.empty()) {
    absl::StatusOr<std::string> password =
        ReadSecret("NodeOptions::etcd_password_file", options.etcd_password_file);
    if (!password.ok()) return password.status();
    etcd->user = options.etcd_user;
    etcd->password = *std::move(password);
  }
  if (!options.etcd_prefix.empty()) etcd->prefix = options.etcd_prefix;
  etcd->cluster = options.cluster.empty() ? options.manager.cluster : options.cluster;
  etcd->max_answer_bytes = options.max_answer_bytes;
  etcd->ca_file = options.etcd_ca;
  etcd->certificate_file = options.etcd_cert;
  etcd->key_file = options.etcd_key;
  if (!options.etcd_key_passphrase_file.empty()) {
    absl::StatusOr<std::string> passphrase =
        ReadSecret("NodeOptions::etcd_key_passphrase_file", options.etcd_key_passphrase_file);
    if (!passphrase.ok()) return passphrase.status();
    etcd->key_passphrase = *std::move(passphrase);
  }
  return absl::OkStatus();
}

// What NodeOptions::directory alone says.
absl::StatusOr<DirectoryChoice> ReadDirectory(const NodeOptions& options) {
  using Kind = DirectoryChoice::Kind;
  absl::string_view text = options.directory;
  if (text.empty() || text == "none") return DirectoryChoice{.kind = Kind::kNone};
  if (text == "local") return DirectoryChoice{.kind = Kind::kLocal};
  if (text == "hosted") return DirectoryChoice{.kind = Kind::kHosted};
  if (absl::ConsumePrefix(&text, "hosted:")) {
    absl::StatusOr<std::string> host = HostName({text.data(), text.size()}, DefaultScheme(options));
    if (!host.ok()) return WrongDirectory(options, host.status().message());
    return DirectoryChoice{.kind = Kind::kHosted, .host = *std::move(host)};
  }
  if (IsEtcd(options)) {
    absl::StatusOr<std::vector<std::string>> endpoints = EtcdEndpoints(options);
    if (!endpoints.ok()) return endpoints.status();
    return DirectoryChoice{.kind = Kind::kEtcd, .etcd = {.endpoints = *std::move(endpoints)}};
  }
  return WrongDirectory(options,
                        "not local, hosted, hosted:URL, etcd://HOST:PORT[,HOST:PORT]..., "
                        "etcds://HOST:PORT[,HOST:PORT]... or none");
}

}  // namespace

bool IsEtcd(const NodeOptions& options) {
  return absl::StartsWith(options.directory, kPlainEtcd) ||
         absl::StartsWith(options.directory, kTlsEtcd);
}

absl::StatusOr<DirectoryChoice> ChooseDirectory(const NodeOptions& options) {
  absl::StatusOr<DirectoryChoice> choice = ReadDirectory(options);
  if (!choice.ok()) return choice;
  absl::Status status = CheckEtcdOptions(options);
  if (status.ok()) status = ReadEtcdOptions(options, &choice->etcd);
  if (!status.ok()) return status;
  return choice;
}

absl::StatusOr<HostedDirectory> OpenDirectory(Manager& manager, DirectoryChoice choice,
                                              ElectedDirectoryOptions options) {
  if (choice.kind == DirectoryChoice::Kind::kHosted)
    return MakeElectedDirectory(manager, std::move(options));
  DirectoryOptions& common = options.directory;
  HostedDirectory opened;
  absl::StatusOr<std::unique_ptr<Directory>> directory;
  if (choice.kind == DirectoryChoice::Kind::kEtcd) {
    directory = MakeEtcdDirectory(std::move(choice.etcd), std::move(common));
  } else {
    // Served all the same, so that gridctl finds what is here.
    auto server = DirectoryServer::Serve(manager, {.io = common.io,
                                                   .lease = common.lease,
                                                   .members = {common.member},
                                                   .one_member = true,
                                                   .limits = options.limits,
                                                   .clock = common.clock});
    if (!server.ok()) return server.status();
    opened.server = *std::move(server);
    auto backend = opened.server->Backend(*common.io, common.member);
    directory = MakeDirectory(std::move(common), std::move(backend));
  }
  if (!directory.ok()) return directory.status();
  opened.directory = *std::move(directory);
  return opened;
}

}  // namespace grid::internal
