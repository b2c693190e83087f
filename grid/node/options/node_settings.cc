#include "grid/node/options/node_settings.h"

#include <iterator>
#include <string>
#include <utility>

#include "absl/strings/str_replace.h"

namespace grid {
namespace {

using internal::Setting;
using enum Setting::Group;
using enum Setting::Trait;
constexpr unsigned kSecretFile = kSecurity | kFile;
constexpr unsigned kGuardFile = kSecretFile | kNotEmpty;

struct PublicRow {
  Setting::Group group;
  const char *flag, *name;
  NodeOption::Field field;
  const char* help;
  Setting::Rules rules = {};
};

// The rows of NodeOptionTable. Add none, because a program may feed that table to its own parser, where
// a further flag could collide with one of the program's.
constexpr PublicRow kPublicRows[] = {
    PublicRow(kConnections, "--local", "local", &NodeOptions::local,
              "this node's name; for a member, http(s)://HOST:PORT",
              {.traits = kOnce, .inner = "ManagerOptions::local"}),
    PublicRow(kConnections, "--cluster", "cluster", &NodeOptions::cluster,
              "name of the cluster; nodes with different names refuse each other",
              {.traits = kOnce, .inner = "ManagerOptions::cluster"}),
    PublicRow(kConnections, "--route", "route", &NodeOptions::route, "path of the WebSocket",
              {.inner = "ManagerOptions::route"}),
    PublicRow(kConnections, "--token-file", "token_file", &NodeOptions::token_file,
              "file with the auth token that peers share; reloaded when it changes", {kGuardFile}),
    PublicRow(
        kConnections, "--jwt-secret-file", "jwt_secret_file", &NodeOptions::jwt_secret_file,
        "file with the secret that signs JWTs, in place of --token-file; reloaded when it changes",
        {kGuardFile}),
    PublicRow(kConnections, "--jwt-audience", "jwt_audience", &NodeOptions::jwt_audience,
              "audience that JWTs must name", {kSecurity | kNotEmpty}),
    PublicRow(
        kConnections, "--minio-credentials", "minio_credentials", &NodeOptions::minio_credentials,
        "file with MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, in place of --token-file, for MinIO "
        "servers as peers",
        {kGuardFile}),
    PublicRow(kConnections, "--dictionary", "dictionaries", &NodeOptions::dictionaries,
              "file with a compression dictionary; repeatable",
              {.traits = kFile, .inner = "ManagerOptions::dictionaries"}),
    PublicRow(kConnections, "--tls-cert", "tls_cert", &NodeOptions::tls_cert,
              "this node's certificate (PEM), to listen under an https name",
              {.traits = kGuardFile, .inner = "TlsOptions::certificate_file"}),
    PublicRow(kConnections, "--tls-key", "tls_key", &NodeOptions::tls_key,
              "the certificate's private key (PEM)",
              {.traits = kGuardFile, .inner = "TlsOptions::key_file"}),
    PublicRow(kConnections, "--tls-key-passphrase-file", "tls_key_passphrase_file",
              &NodeOptions::tls_key_passphrase_file,
              "file with the passphrase of an encrypted --tls-key",
              {.traits = kSecretFile, .inner = "key_passphrase"}),
    PublicRow(kConnections, "--tls-ca", "tls_ca", &NodeOptions::tls_ca,
              "CA certificates for verifying peers (PEM); default: the system's",
              {.traits = kGuardFile, .inner = "TlsOptions::ca_file"}),
    PublicRow(kConnections, "--without", "without", &NodeOptions::without,
              "protocol extensions to disable, comma-separated, or all"),

    PublicRow(kMember, "--peer", "members", &NodeOptions::members,
              "name of another member, or for all of them dns://NAME:PORT, srv://NAME, "
              "kubernetes://NAMESPACE/SERVICE or consul[s]://HOST:PORT/SERVICE; repeatable"),
    PublicRow(kMember, "--kubernetes-server", "kubernetes_server", &NodeOptions::kubernetes_server,
              "HOST:PORT of the Kubernetes API server; default: that of the pod"),
    PublicRow(kMember, "--kubernetes-account", "kubernetes_account",
              &NodeOptions::kubernetes_account,
              "folder with the files token and ca.crt; default: the pod's service account",
              {kSecretFile}),
    PublicRow(kMember, "--consul-token-file", "consul_token_file", &NodeOptions::consul_token_file,
              "file with Consul's ACL token; read for each request", {kSecretFile}),
    PublicRow(kMember, "--consul-ca", "consul_ca", &NodeOptions::consul_ca,
              "CA certificates for verifying Consul (PEM); default: the system's", {kGuardFile}),
    PublicRow(kMember, "--consul-cert", "consul_cert", &NodeOptions::consul_cert,
              "this node's client certificate for Consul (PEM)", {kSecretFile}),
    PublicRow(kMember, "--consul-key", "consul_key", &NodeOptions::consul_key,
              "the certificate's private key (PEM)", {kSecretFile}),
    PublicRow(
        kMember, "--voter", "voters", &NodeOptions::voters,
        "name of a member that elects the directory leader; repeatable; default: the first nine"),
    PublicRow(kMember, "--join", "join", &NodeOptions::join,
              "name of a member to learn the cluster from, in place of --peer"),
    PublicRow(kMember, "--allow-join", "allow_join", &NodeOptions::allow_join,
              "names that may --join through this node, with the wildcard *; repeatable",
              {kSecurity}),
    PublicRow(kMember, "--mutual-tls", "mutual_tls", &NodeOptions::mutual_tls,
              "on: require a certificate of --tls-ca from every caller, for members one that is "
              "valid for "
              "their host; proxy: accept any such certificate for members; default: off",
              {kSecurity | kNotEmpty}),
    PublicRow(kMember, "--client-token-file", "client_token_file", &NodeOptions::client_token_file,
              "file with the auth token for clients, which members can't use", {kGuardFile}),
    PublicRow(kMember, "--operator-token-file", "operator_token_file",
              &NodeOptions::operator_token_file,
              "file with the auth token that makes a client an operator", {kGuardFile}),
    PublicRow(kMember, "--access-rules", "access_rules", &NodeOptions::access_rules,
              "file with rules on which callers may do what; reloaded when it changes",
              {kGuardFile}),
    PublicRow(kMember, "--allow-origin", "allowed_origins", &NodeOptions::allowed_origins,
              "site whose web pages may connect, such as https://example.com; repeatable",
              {.traits = kSecurity, .inner = "ManagerOptions::allowed_origins"}),
    PublicRow(kMember, "--max-names", "max_names", &NodeOptions::max_names,
              "limit on the names in the directory", {kChecked}),
    PublicRow(kMember, "--gossip-fan-out", "gossip_fan_out", &NodeOptions::gossip_fan_out,
              "members to gossip with in each round, 1 to 32", {.traits = kChecked, .most = 32}),
    PublicRow(kMember, "--listen", "listen", &NodeOptions::listen,
              "HOST:PORT to accept connections on; default: that of --local", {kSecurity}),
    PublicRow(kMember, "--io-threads", "io_threads", &NodeOptions::io_threads,
              "threads that own connections, or 0 for one per core; default: 1",
              {.least = 0, .most = 256, .inner = "ManagerOptions::io_threads"}),
    PublicRow(kMember, "--workers", "workers", &NodeOptions::workers,
              "threads for handlers that may block; default: 8",
              {.most = 4096, .inner = "ManagerOptions::worker_threads"}),
    PublicRow(kMember, "--drain-timeout", "drain_timeout", &NodeOptions::drain_timeout,
              "how long running work may continue after the first SIGTERM or SIGINT; default: 30s"),
    PublicRow(kMember, "--drain-delay", "drain_delay", &NodeOptions::drain_delay,
              "how long to serve on with a failing /readyz before that, so that a load balancer "
              "can remove "
              "this node; default: none"),
    PublicRow(kMember, "--register", "names", &NodeOptions::names,
              "[shared:]NAME[=KEY:VALUE,...] to hold while the node runs; repeatable"),
    PublicRow(kMember, "--may-differ", "may_differ", &NodeOptions::may_differ,
              "setting that deliberately differs from other members': directory, token, "
              "certificate, rules, "
              "state (Python's), or the absolute path of a state folder; repeatable"),
    PublicRow(kMember, "--zone", "zone", &NodeOptions::zone,
              "this member's zone; members of one zone count as near each other"),

    PublicRow(
        kNames, "--directory", "directory", &NodeOptions::directory,
        "where names are stored: local (this node only); hosted (by an elected leader among the "
        "members); hosted:URL (always by that member); etcd://HOST:PORT[,HOST:PORT]..., or "
        "etcds:// "
        "for TLS; or none",
        {kOnce}),
    PublicRow(kNames, "--etcd-user", "etcd_user", &NodeOptions::etcd_user, "etcd user name",
              {kSecurity}),
    PublicRow(kNames, "--etcd-password-file", "etcd_password_file",
              &NodeOptions::etcd_password_file, "file with the etcd password", {kSecretFile}),
    PublicRow(kNames, "--etcd-prefix", "etcd_prefix", &NodeOptions::etcd_prefix,
              "prefix of all keys in etcd, different for each cluster; default: grid/", {kOnce}),
    PublicRow(kNames, "--etcd-ca", "etcd_ca", &NodeOptions::etcd_ca,
              "CA certificates for verifying etcd (PEM); default: the system's",
              {.traits = kGuardFile, .inner = "EtcdOptions::ca_file"}),
    PublicRow(kNames, "--etcd-cert", "etcd_cert", &NodeOptions::etcd_cert,
              "this node's client certificate for etcd (PEM)",
              {.traits = kSecretFile, .inner = "EtcdOptions::certificate_file"}),
    PublicRow(kNames, "--etcd-key", "etcd_key", &NodeOptions::etcd_key,
              "the certificate's private key (PEM)",
              {.traits = kSecretFile, .inner = "EtcdOptions::key_file"}),
    PublicRow(kNames, "--etcd-key-passphrase-file", "etcd_key_passphrase_file",
              &NodeOptions::etcd_key_passphrase_file,
              "file with the passphrase of an encrypted --etcd-key",
              {.traits = kSecretFile, .inner = "EtcdOptions::key_passphrase"}),
};

}  // namespace

std::span<const NodeOption> NodeOptionTable() {
  static constexpr auto kTable = [] {
    std::array<NodeOption, std::size(kPublicRows)> table{};
    std::ranges::transform(kPublicRows, table.begin(), [](const PublicRow& row) {
      return NodeOption{static_cast<NodeOption::Subject>(row.group), row.flag, row.name, row.field,
                        row.help};
    });
    return table;
  }();
  return kTable;
}

std::vector<Setting> internal::SettingsOf(NodeOptions& options) {
  using enum Setting::Group;
  std::vector<Setting> settings;
  for (const PublicRow& row : kPublicRows) {
    const auto bind = [&](auto field) -> Setting::Field { return &(options.*field); };
    settings.push_back(
        {row.group, row.flag, std::visit(bind, row.field), row.help, row.rules, row.name});
  }
  ActorLimits& actors = options.actor_limits;
  const Setting others[] = {
      Setting(
          kConnections, "--insecure", &options.manager.insecure,
          "allow serving other machines without credentials, and dialing in plaintext despite TLS",
          {kSecurity}),
      Setting(kLimit, "--lease", &options.lease, "how long a dead member keeps its names",
              {.least = 1000}),
      Setting(kLimit, "--start-timeout", &options.start_timeout,
              "wait this long to join, then fail; with 0s, join in the background", {.least = 0}),
      Setting(kLimit, "--gossip-lost", &options.gossip_lost,
              "mark a suspect down after this time if it has lost its connections",
              {.least = 1000, .inner = "GossipMembershipOptions::lost"}),
      Setting(kLimit, "--gossip-silent", &options.gossip_silent,
              "mark a suspect down after this time if it is only silent; up to the default, the "
              "timeout of its connections can do so after about 11s",
              {.least = 1000, .inner = "GossipMembershipOptions::silent"}),
      Setting(kLimit, "--max-watches", &options.max_watches,
              "directory watches; a leader serves ten times as many watches and lookups, at least "
              "10000",
              {kChecked}),
      Setting(kLimit, "--max-operations", &options.max_operations, "directory operations in flight",
              {kChecked}),
      Setting(kLimit, "--max-sessions", &options.max_sessions,
              "members of a hosted directory; a refused member retries", {kChecked}),
      Setting(kLimit, "--max-answer-bytes", &options.max_answer_bytes,
              "one response, event or list from etcd, which has two keys for each durable name; "
              "gridctl and an isolated actor's default client keep the default",
              {kBytes | kChecked}),
      Setting(kLimit, "--actor-threads", &options.actor_threads,
              "threads that run actors; default: one for each core of the affinity and the cgroup",
              {.most = 1024}),
      Setting(kLimit, "--max-actors", &actors.max_actors, "actors and mailboxes"),
      Setting(kLimit, "--max-processes", &options.max_processes, "isolated actors", {kChecked}),
      Setting(kLimit, "--max-deliveries", &actors.max_deliveries,
              "incoming actor messages in flight; also the subscribers of incoming topic streams"),
      Setting(kLimit, "--max-calls", &actors.max_calls, "outgoing actor messages in flight"),
      Setting(kLimit, "--max-waiting-calls", &actors.max_waiting_calls,
              "messages that wait for an actor, the list of members or a complete directory"),
      Setting(kLimit, "--max-targets", &actors.max_targets,
              "targets of one actor message; an incoming one with more is malformed "
              "(kInvalidArgument)"),
      Setting(kLimit, "--max-fan-out", &actors.max_fan_out,
              "members that one message is in flight to"),
      Setting(kLimit, "--max-handles", &actors.max_handles, "watched selectors and shared names"),
      Setting(kLimit, "--max-locations", &actors.max_locations,
              "cached locations of actors; those not used recently are evicted"),
      Setting(kLimit, "--max-remembered", &actors.max_remembered,
              "outcomes kept for deduplication; none is evicted early"),
      Setting(kLimit, "--max-remembered-bytes", &actors.max_remembered_bytes,
              "the size of these outcomes", {kBytes}),
      Setting(kLimit, "--max-stop-hooks", &actors.max_stop_hooks, "stop hooks that run at a time"),
  };
  settings.append_range(others);
  return settings;
}

absl::Status internal::InNodeOptions(const absl::Status& status) {
  if (status.ok()) return status;
  std::vector<std::pair<std::string, std::string>> names = {
      {"ManagerOptions::client_authenticator and operator_authenticator",
       "NodeOptions::client_token_file and NodeOptions::operator_token_file"},
      {"ManagerOptions::token or tls.require_client_certificate",
       "NodeOptions::token_file or NodeOptions::mutual_tls"},
      {"ManagerOptions::token, or", "NodeOptions::token_file, or"},
      {"ManagerOptions::insecure", "NodeOptions::manager.insecure"}};
  NodeOptions unused;
  for (const Setting& setting : SettingsOf(unused)) {
    if (setting.rules.inner != nullptr)
      names.emplace_back(setting.rules.inner, "NodeOptions::" + setting.name);
  }
  return {status.code(), absl::StrReplaceAll(status.message(), names)};
}

}  // namespace grid
