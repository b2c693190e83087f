#include "grid/node/manager_options.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/base/host_url.h"
#include "grid/base/read_file.h"
#include "grid/directory/internal/election/election.h"
#include "grid/discovery/internal/seeds.h"
#include "grid/node/access_options.h"
#include "grid/runtime/manager/absolute_name.h"
#include "grid/runtime/manager/handshake.h"
#include "serialization/zstd_codec.h"

namespace grid {
namespace {

struct ExtensionSwitch {
  const char* name;
  void (*off)(ExtensionOptions& offered);
};
constexpr ExtensionSwitch kSwitches[] = {
    {"credits", [](ExtensionOptions& offered) { offered.credits = false; }},
    {"fragments", [](ExtensionOptions& offered) { offered.fragment_bytes = 0; }},
    {"zstd", [](ExtensionOptions& offered) { offered.zstd_level = 0; }},
    {"meta", [](ExtensionOptions& offered) { offered.meta = false; }},
    {"status", [](ExtensionOptions& offered) { offered.status = false; }},
    {"handlers16", [](ExtensionOptions& offered) { offered.handlers16 = false; }},
    {"goaway", [](ExtensionOptions& offered) { offered.goaway = false; }},
    {"client", [](ExtensionOptions& offered) { offered.client = false; }},
    {"bulk", [](ExtensionOptions& offered) { offered.bulk = false; }},
    {"batches", [](ExtensionOptions& offered) { offered.batches = false; }},
    {"unmasked", [](ExtensionOptions& offered) { offered.unmasked = false; }},
    {"tls", [](ExtensionOptions& offered) { offered.tls = false; }},
    {"unchecked", [](ExtensionOptions& offered) { offered.unchecked = false; }},
    {"identity", [](ExtensionOptions& offered) { offered.identity = false; }},
};
constexpr char kAll[] = "all";

absl::Status SwitchOff(const std::vector<std::string>& names, ExtensionOptions* offered) {
  for (const std::string& name : names) {
    bool known = false;
    for (const ExtensionSwitch& one : kSwitches) {
      if (name != kAll && name != one.name) continue;
      one.off(*offered);
      known = true;
    }
    if (!known) {
      return absl::InvalidArgumentError(
          absl::StrCat("NodeOptions::without: there is no extension ", name));
    }
  }
  return absl::OkStatus();
}

absl::Status In(const char* option, const absl::Status& status) {
  return absl::InvalidArgumentError(absl::StrCat(option, ": ", status.message()));
}

absl::Status ReadDictionaries(const NodeOptions& options, std::vector<std::string>* dictionaries) {
  constexpr char kOption[] = "NodeOptions::dictionaries";
  for (const std::string& path : options.dictionaries) {
    absl::StatusOr<std::string> dictionary =
        internal::ReadFile(path, ZstdCodec::kMaxDictionaryBytes);
    if (!dictionary.ok()) return In(kOption, dictionary.status());
    dictionaries->push_back(*std::move(dictionary));
    if (const absl::Status known = ZstdCodec::Create(*dictionaries).status(); !known.ok()) {
      return In(kOption, known);
    }
  }
  return absl::OkStatus();
}

absl::Status SetCertificates(const NodeOptions& options, TlsFiles* tls) {
  if (options.tls_cert.empty() != options.tls_key.empty()) {
    return absl::InvalidArgumentError("NodeOptions::tls_cert and NodeOptions::tls_key go together");
  }
  if (!options.tls_cert.empty()) {
    tls->certificate_file = options.tls_cert;
    tls->key_file = options.tls_key;
  }
  if (!options.tls_ca.empty()) tls->ca_file = options.tls_ca;
  if (options.tls_key_passphrase_file.empty()) return absl::OkStatus();
  absl::StatusOr<std::string> passphrase =
      internal::ReadSecret("NodeOptions::tls_key_passphrase_file", options.tls_key_passphrase_file);
  if (!passphrase.ok()) return passphrase.status();
  tls->key_passphrase = *std::move(passphrase);
  return absl::OkStatus();
}

}  // namespace

std::vector<std::string> ExtensionNames() {
  std::vector<std::string> names;
  for (const ExtensionSwitch& one : kSwitches) names.emplace_back(one.name);
  return names;
}

namespace internal {

const char* DefaultScheme(const NodeOptions& options) {
  const bool only_dials = options.client || options.local.empty();
  const bool tls = !options.tls_cert.empty() || !options.manager.tls.certificate_file.empty() ||
                   (only_dials && !options.tls_ca.empty()) ||
                   absl::StartsWithIgnoreCase(options.local, "https://");
  return tls ? "https" : "http";
}

absl::StatusOr<std::string> TypedHost(const char* option, const std::string& text,
                                      const NodeOptions& options) {
  absl::StatusOr<std::string> name = HostName(text, DefaultScheme(options));
  if (!name.ok()) return In(option, name.status());
  // As it was written: members of earlier releases know it so.
  if (text.find("://") != std::string::npos) return text;
  // The dialer needs a final dot, to leave out the resolver's search list.
  const bool keeps_dot = text != options.local && AbsoluteNameOf(text).has_value();
  return keeps_dot ? absl::StrCat(DefaultScheme(options), "://", text) : *name;
}

namespace {

absl::Status TidyClusterOptions(NodeOptions* options) {
  std::map<std::string, std::string> voters;  // by normal name
  for (const std::string& voter : options->voters) {
    absl::StatusOr<std::string> host = TypedHost("NodeOptions::voters", voter, *options);
    if (!host.ok()) return host.status();
    voters.emplace(NormalName(*host), *host);
  }
  if (voters.size() > kMaxVoters) {
    return absl::InvalidArgumentError(
        absl::StrCat("NodeOptions::voters: there may be at most ", kMaxVoters));
  }
  options->voters.clear();
  for (auto& [name, written] : voters) options->voters.push_back(std::move(written));
  if (options->max_names < 1) {
    return absl::InvalidArgumentError("NodeOptions::max_names: must be at least 1");
  }
  if (options->join.empty()) return absl::OkStatus();
  if (options->client || !options->members.empty() || !options->voters.empty() ||
      !options->discovery.empty()) {
    return absl::InvalidArgumentError(
        "NodeOptions::join: is for a member without NodeOptions::members and NodeOptions::voters");
  }
  absl::StatusOr<std::string> join = TypedHost("NodeOptions::join", options->join, *options);
  if (!join.ok()) return join.status();
  options->join = NormalName(*join);
  if (options->join != NormalName(options->local)) return absl::OkStatus();
  return absl::InvalidArgumentError("NodeOptions::join: is this node's own name");
}

}  // namespace

absl::Status Tidy(NodeOptions* options) {
  if (!options->client) {
    absl::StatusOr<std::string> local = TypedHost("NodeOptions::local", options->local, *options);
    if (!local.ok()) return local.status();
    options->local = *std::move(local);
  } else if (options->local.empty()) {
    options->local = UniqueClientName();
  }
  if (absl::Status status = TidyClusterOptions(options); !status.ok()) return status;
  std::vector<std::string> members;
  options->members.insert(options->members.end(), options->voters.begin(), options->voters.end());
  for (const std::string& member : std::exchange(options->members, {})) {
    if (IsDiscoverySeed(member)) {
      const absl::Status seed = ParseDiscoverySeed(member).status();
      if (!seed.ok()) return In("NodeOptions::members", seed);
      members.push_back(member);
      continue;
    }
    absl::StatusOr<std::string> host = TypedHost("NodeOptions::members", member, *options);
    if (!host.ok()) return host.status();
    const auto is_same = [name = NormalName(*host)](const std::string& other) {
      return NormalName(other) == name;
    };
    if (is_same(options->local) || std::any_of(members.begin(), members.end(), is_same)) continue;
    members.push_back(*std::move(host));
  }
  options->members = std::move(members);
  if (options->client) return absl::OkStatus();
  if (!options->listen.empty()) {
    const absl::Status address = UnixPathOf(options->listen).has_value()
                                     ? ParseHostUrl(options->listen).status()
                                     : ParseListenAddress(options->listen).status();
    return address.ok() ? address : In("NodeOptions::listen", address);
  }
  absl::StatusOr<std::string> own = ListenAddressOf(options->local);
  if (!own.ok()) return own.status();
  options->listen = *std::move(own);
  return absl::OkStatus();
}

absl::StatusOr<ManagerOptions> MakeManagerOptions(const NodeOptions& options) {
  ManagerOptions made = options.manager;
  made.local = options.local;
  if (!options.client) {
    absl::StatusOr<std::string> local = TypedHost("NodeOptions::local", options.local, options);
    if (!local.ok()) return local.status();
    made.local = *std::move(local);
  }
  made.client = options.client;
  if (options.route.empty() || options.route[0] != '/') {
    return absl::InvalidArgumentError("NodeOptions::route: must begin with /");
  }
  if (options.route != NodeOptions().route) made.route = options.route;
  if (!options.cluster.empty()) made.cluster = options.cluster;
  if (options.io_threads != NodeOptions::kAsManager) made.io_threads = options.io_threads;
  if (options.workers != NodeOptions::kAsManager) made.worker_threads = options.workers;
  absl::Status status = ReadDictionaries(options, &made.dictionaries);
  status.Update(SetCertificates(options, &made.tls));
  status.Update(SetAccessOptions(options, &made));
  status.Update(SwitchOff(options.without, &made.extensions));
  if (!status.ok()) return status;
  if (options.client && !made.extensions.client) {
    return absl::InvalidArgumentError("NodeOptions::without client: allowed only for a member");
  }
  return made;
}

absl::Status InNodeOptions(const absl::Status& status) {
  return {
      status.code(),
      absl::StrReplaceAll(status.message(),
                          {{"TlsOptions::certificate_file", "NodeOptions::tls_cert"},
                           {"TlsOptions::key_file", "NodeOptions::tls_key"},
                           {"TlsOptions::ca_file", "NodeOptions::tls_ca"},
                           {"key_passphrase", "NodeOptions::tls_key_passphrase_file"},
                           {"EtcdOptions::certificate_file", "NodeOptions::etcd_cert"},
                           {"EtcdOptions::key_file", "NodeOptions::etcd_key"},
                           {"EtcdOptions::ca_file", "NodeOptions::etcd_ca"},
                           {"EtcdOptions::key_passphrase", "NodeOptions::etcd_key_passphrase_file"},
                           {"ManagerOptions::allowed_origins", "NodeOptions::allowed_origins"},
                           {"ManagerOptions::client_authenticator and operator_authenticator",
                            "NodeOptions::client_token_file and NodeOptions::operator_token_file"},
                           {"ManagerOptions::local", "NodeOptions::local"},
                           {"ManagerOptions::cluster", "NodeOptions::cluster"},
                           {"ManagerOptions::route", "NodeOptions::route"},
                           {"ManagerOptions::io_threads", "NodeOptions::io_threads"},
                           {"ManagerOptions::worker_threads", "NodeOptions::workers"},
                           {"ManagerOptions::dictionaries", "NodeOptions::dictionaries"}})};
}

}  // namespace internal
}  // namespace grid
