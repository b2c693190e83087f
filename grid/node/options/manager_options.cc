#include "grid/node/options/manager_options.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/authenticator.h"
#include "grid/base/env_file.h"
#include "grid/base/host_url.h"
#include "grid/base/text_file.h"
#include "grid/directory/internal/election/election.h"
#include "grid/discovery/internal/seeds.h"
#include "grid/jwt_authenticator.h"
#include "grid/node_options.h"
#include "grid/runtime/access/access_rules.h"
#include "grid/runtime/link/manager_context.h"
#include "grid/runtime/manager/handshake.h"
#include "serialization/zstd_codec.h"

namespace grid::internal {
namespace {

absl::Status Invalid(const char* option, absl::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat("NodeOptions::", option, ": ", why));
}

enum class IfEmpty { kFail, kAdmitNone };

absl::Status ReadTokens(const char* option, const std::string& file, IfEmpty if_empty,
                        const ManagerOptions& manager, std::shared_ptr<Authenticator>* tokens) {
  if (file.empty()) return absl::OkStatus();
  auto made =
      MakeFileAuthenticator({file, manager.clock, manager.log, if_empty == IfEmpty::kAdmitNone});
  if (!made.ok()) return Invalid(option, made.status().message());
  *tokens = *std::move(made);
  return absl::OkStatus();
}

absl::Status SetJwt(const NodeOptions& options, ManagerOptions* manager) {
  if (options.jwt_secret_file.empty()) {
    if (options.jwt_audience.empty()) return absl::OkStatus();
    return Invalid("jwt_audience", "needs NodeOptions::jwt_secret_file");
  }
  if (!options.token_file.empty()) {
    return Invalid("jwt_secret_file", "can't be set together with NodeOptions::token_file");
  }
  auto made = MakeJwtAuthenticator({.secret_file = options.jwt_secret_file,
                                    .audience = options.jwt_audience,
                                    .clock = manager->clock,
                                    .log = manager->log});
  if (!made.ok()) {
    return Invalid("jwt_secret_file",
                   absl::StripPrefix(made.status().message(), "JwtOptions::secret_file: "));
  }
  manager->authenticator = *std::move(made);
  return absl::OkStatus();
}

absl::Status SetMinioTokens(const NodeOptions& options, ManagerOptions* manager) {
  const std::string& path = options.minio_credentials;
  if (path.empty()) return absl::OkStatus();
  if (!options.token_file.empty() || !options.jwt_secret_file.empty()) {
    return Invalid(
        "minio_credentials",
        "can't be set together with NodeOptions::token_file or NodeOptions::jwt_secret_file");
  }
  const absl::StatusOr<TextFile> file = ReadTextFile(path, 64 << 10);
  if (!file.ok()) return Invalid("minio_credentials", file.status().message());
  // MinIO's own environment file has other settings too, in any syntax that a shell takes.
  EnvFile::Settings found;
  for (const absl::string_view line : absl::StrSplit(file->text, absl::ByAnyChar("\r\n"))) {
    // The parser's errors are not shown, because they quote the line.
    const absl::StatusOr<EnvFile> parsed = EnvFile::Parse(path, std::string(line), "MINIO_ROOT_");
    if (!parsed.ok()) continue;
    for (const auto& [name, value] : parsed->settings())
      found[name] = value;  // the last one counts
  }
  for (const char* name : {"MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"}) {
    if (!found[name].empty()) continue;
    return Invalid("minio_credentials",
                   absl::StrCat(path, " has no line ", name, "=VALUE, or its quotes don't match"));
  }
  const std::string& user = found["MINIO_ROOT_USER"];
  auto made = MakeJwtAuthenticator({.secrets = {found["MINIO_ROOT_PASSWORD"]},
                                    .subject = user,
                                    .subjects = {user},
                                    .clock = manager->clock,
                                    .log = manager->log});
  if (!made.ok()) return Invalid("minio_credentials", made.status().message());
  manager->authenticator = *std::move(made);
  return absl::OkStatus();
}

absl::Status SetMutualTls(const NodeOptions& options, TlsFiles* tls) {
  // YAML has several words for each.
  const std::string mode = absl::AsciiStrToLower(options.mutual_tls);
  if (mode.empty() || mode == "off" || mode == "false" || mode == "no") return absl::OkStatus();
  if (mode != "on" && mode != "true" && mode != "yes" && mode != "proxy") {
    return Invalid("mutual_tls", "must be on, off or proxy");
  }
  if (tls->certificate_file.empty() || tls->ca_file.empty()) {
    return Invalid("mutual_tls",
                   "needs NodeOptions::tls_cert, NodeOptions::tls_key and NodeOptions::tls_ca");
  }
  tls->require_client_certificate = true;
  if (mode == "proxy") tls->allow_any_member_certificate = true;
  return absl::OkStatus();
}

absl::Status AddRules(const NodeOptions& options, ManagerOptions* manager) {
  if (options.access_rules.empty()) return absl::OkStatus();
  // The program's own authenticators and networks may prove anything.
  const ManagerOptions& own = options.manager;
  const AccessPolicy::Provable provable{
      .certificates = manager->tls.require_client_certificate || own.network != nullptr,
      .jwts = !options.jwt_secret_file.empty() || !options.minio_credentials.empty() ||
              own.authenticator != nullptr || own.client_authenticator != nullptr ||
              own.operator_authenticator != nullptr};
  auto rules = OpenRuleFile({options.access_rules, manager->clock, manager->log}, provable);
  if (!rules.ok()) return Invalid("access_rules", rules.status().message());
  if (!options.client && manager->authenticator == nullptr && manager->token.empty() &&
      !manager->tls.require_client_certificate) {
    rules->warnings.emplace_back(
        "there are access rules but neither a token nor mutual TLS, so any caller can get the "
        "rights of a member by using its name");
  }
  // Last, so that the program's interceptors can observe a denial.
  manager->server_interceptors.emplace_back(*std::move(rules));
  return absl::OkStatus();
}

// Converts the tokens, mutual TLS and access rules. `manager` has its certificates, clock and log.
// Reads files. kInvalidArgument names the option.
absl::Status SetAccessOptions(const NodeOptions& options, ManagerOptions* manager) {
  if (!options.allowed_origins.empty()) manager->allowed_origins = options.allowed_origins;
  absl::Status status = ReadTokens("token_file", options.token_file, IfEmpty::kFail, *manager,
                                   &manager->authenticator);
  status.Update(SetJwt(options, manager));
  status.Update(SetMinioTokens(options, manager));
  status.Update(ReadTokens("client_token_file", options.client_token_file, IfEmpty::kAdmitNone,
                           *manager, &manager->client_authenticator));
  status.Update(ReadTokens("operator_token_file", options.operator_token_file, IfEmpty::kAdmitNone,
                           *manager, &manager->operator_authenticator));
  status.Update(SetMutualTls(options, &manager->tls));
  status.Update(AddRules(options, manager));
  return status;
}

}  // namespace
}  // namespace grid::internal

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
  const bool tls =
      !options.tls_cert.empty() || !options.manager.tls.certificate_file.empty() ||
      (only_dials && !(options.tls_ca.empty() && options.manager.tls.ca_file.empty())) ||
      absl::StartsWithIgnoreCase(options.local, "https://");
  return tls ? "https" : "http";
}

absl::StatusOr<std::string> TypedHost(const char* option, const std::string& text,
                                      const NodeOptions& options) {
  absl::StatusOr<std::string> name = HostName(text, DefaultScheme(options));
  if (!name.ok()) return In(option, name.status());
  // Keep the spelling, because version 1 peers, such as MinIO, compare names byte by byte.
  if (text.contains("://")) return text;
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
  if (absl::Status ranges = CheckRanges(SettingsOf(*options), "NodeOptions::"); !ranges.ok())
    return ranges;
  for (const std::string& key : options->may_differ) {
    if (key == "directory" || key == "token" || key == "certificate" || key == "rules" ||
        key == "state" || key.starts_with('/'))
      continue;
    return absl::InvalidArgumentError(
        absl::StrCat("NodeOptions::may_differ ", key,
                     ": not directory, token, certificate, rules, state or an absolute path"));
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

absl::Status TidyWithFreePort(NodeOptions* options) {
  // In these cases the node announces itself, and no list can make it a voter.
  const auto is_consul = [](const std::string& member) {
    return member.starts_with("consul://") || member.starts_with("consuls://");
  };
  if (options->join.empty() && !options->directory.starts_with("etcd") &&
      std::none_of(options->members.begin(), options->members.end(), is_consul)) {
    return absl::InvalidArgumentError(
        "NodeOptions::local: the port is not in 1..65535; port 0 needs NodeOptions::join, Consul "
        "or etcd");
  }
  if (!options->listen.empty() && !options->listen.ends_with(":0")) {
    return absl::InvalidArgumentError(
        "NodeOptions::listen: needs port 0 if NodeOptions::local has it");
  }
  SetOwnPort(options, 1);  // a name can't have port 0
  absl::Status status = Tidy(options);
  SetOwnPort(options, 0);
  return status;
}

}  // namespace

bool WantsFreePort(const NodeOptions& options) {
  return !options.client && options.local.ends_with(":0") && !UnixPathOf(options.local).has_value();
}

void SetOwnPort(NodeOptions* options, uint16_t port) {
  for (std::string* const address : {&options->local, &options->listen}) {
    if (!address->empty())
      *address = absl::StrCat(address->substr(0, address->rfind(':')), ":", port);
  }
}

absl::Status Tidy(NodeOptions* options) {
  if (WantsFreePort(*options)) return TidyWithFreePort(options);
  if (!options->client) {
    absl::StatusOr<std::string> local = TypedHost("NodeOptions::local", options->local, *options);
    if (!local.ok()) return local.status();
    options->local = *std::move(local);
  } else if (options->local.empty()) {
    options->local = internal::UniqueClientName();
  }
  if (absl::Status status = TidyClusterOptions(options); !status.ok()) return status;
  std::vector<std::string> members;
  std::set<std::string> known = {NormalName(options->local)};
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
    if (known.insert(NormalName(*host)).second) members.push_back(*std::move(host));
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

}  // namespace internal
}  // namespace grid
