#include "grid/node_options.h"

namespace grid {
namespace {

using enum NodeOption::Subject;

constexpr NodeOption kTable[] = {
    {kConnections, "--local", "local", &NodeOptions::local,
     "this node's name; for a member, http(s)://HOST:PORT"},
    {kConnections, "--cluster", "cluster", &NodeOptions::cluster,
     "name of the cluster; nodes with different names refuse each other"},
    {kConnections, "--route", "route", &NodeOptions::route, "path of the WebSocket"},
    {kConnections, "--token-file", "token_file", &NodeOptions::token_file,
     "file with the auth token that peers share; reloaded when it changes"},
    {kConnections, "--jwt-secret-file", "jwt_secret_file", &NodeOptions::jwt_secret_file,
     "file with the secret that signs JWTs, in place of --token-file; reloaded when it changes"},
    {kConnections, "--jwt-audience", "jwt_audience", &NodeOptions::jwt_audience,
     "audience that JWTs must name"},
    {kConnections, "--minio-credentials", "minio_credentials", &NodeOptions::minio_credentials,
     "file with MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, in place of --token-file, for MinIO "
     "servers as peers"},
    {kConnections, "--dictionary", "dictionaries", &NodeOptions::dictionaries,
     "file with a compression dictionary; repeatable"},
    {kConnections, "--tls-cert", "tls_cert", &NodeOptions::tls_cert,
     "this node's certificate (PEM), to listen under an https name"},
    {kConnections, "--tls-key", "tls_key", &NodeOptions::tls_key,
     "the certificate's private key (PEM)"},
    {kConnections, "--tls-key-passphrase-file", "tls_key_passphrase_file",
     &NodeOptions::tls_key_passphrase_file, "file with the passphrase of an encrypted --tls-key"},
    {kConnections, "--tls-ca", "tls_ca", &NodeOptions::tls_ca,
     "CA certificates for verifying peers (PEM); default: the system's"},
    {kConnections, "--without", "without", &NodeOptions::without,
     "protocol extensions to disable, comma-separated, or all"},

    {kMember, "--peer", "members", &NodeOptions::members,
     "name of another member, or for all of them dns://NAME:PORT, srv://NAME, "
     "kubernetes://NAMESPACE/SERVICE or consul[s]://HOST:PORT/SERVICE; repeatable"},
    {kMember, "--kubernetes-server", "kubernetes_server", &NodeOptions::kubernetes_server,
     "HOST:PORT of the Kubernetes API server; default: that of the pod"},
    {kMember, "--kubernetes-account", "kubernetes_account", &NodeOptions::kubernetes_account,
     "folder with the files token and ca.crt; default: the pod's service account"},
    {kMember, "--consul-token-file", "consul_token_file", &NodeOptions::consul_token_file,
     "file with Consul's ACL token; read for each request"},
    {kMember, "--consul-ca", "consul_ca", &NodeOptions::consul_ca,
     "CA certificates for verifying Consul (PEM); default: the system's"},
    {kMember, "--consul-cert", "consul_cert", &NodeOptions::consul_cert,
     "this node's client certificate for Consul (PEM)"},
    {kMember, "--consul-key", "consul_key", &NodeOptions::consul_key,
     "the certificate's private key (PEM)"},
    {kMember, "--voter", "voters", &NodeOptions::voters,
     "name of a member that elects the directory leader; repeatable; default: the first nine"},
    {kMember, "--join", "join", &NodeOptions::join,
     "name of a member to learn the cluster from, in place of --peer"},
    {kMember, "--allow-join", "allow_join", &NodeOptions::allow_join,
     "names that may --join through this node, with the wildcard *; repeatable"},
    {kMember, "--mutual-tls", "mutual_tls", &NodeOptions::mutual_tls,
     "on: require a certificate of --tls-ca from every caller, for members one that is valid for "
     "their host; proxy: accept any such certificate for members; default: off"},
    {kMember, "--client-token-file", "client_token_file", &NodeOptions::client_token_file,
     "file with the auth token for clients, which members can't use"},
    {kMember, "--operator-token-file", "operator_token_file", &NodeOptions::operator_token_file,
     "file with the auth token that makes a client an operator"},
    {kMember, "--access-rules", "access_rules", &NodeOptions::access_rules,
     "file with rules on which callers may do what; reloaded when it changes"},
    {kMember, "--allow-origin", "allowed_origins", &NodeOptions::allowed_origins,
     "site whose web pages may connect, such as https://example.com; repeatable"},
    {kMember, "--max-names", "max_names", &NodeOptions::max_names,
     "limit on the names in the directory"},
    {kMember, "--gossip-fan-out", "gossip_fan_out", &NodeOptions::gossip_fan_out,
     "members to gossip with in each round, 1 to 32"},
    {kMember, "--listen", "listen", &NodeOptions::listen,
     "HOST:PORT to accept connections on; default: that of --local"},
    {kMember, "--io-threads", "io_threads", &NodeOptions::io_threads,
     "threads that own connections, or 0 for one per core; default: 1"},
    {kMember, "--workers", "workers", &NodeOptions::workers,
     "threads for handlers that may block; default: 8"},
    {kMember, "--drain-timeout", "drain_timeout", &NodeOptions::drain_timeout,
     "how long running work may continue after the first SIGTERM or SIGINT; default: 30s"},
    {kMember, "--drain-delay", "drain_delay", &NodeOptions::drain_delay,
     "how long to serve on with a failing /readyz before that, so that a load balancer can remove "
     "this node; default: none"},
    {kMember, "--register", "names", &NodeOptions::names,
     "[shared:]NAME[=KEY:VALUE,...] to hold while the node runs; repeatable"},
    {kMember, "--may-differ", "may_differ", &NodeOptions::may_differ,
     "setting that deliberately differs from other members': directory, token, certificate, rules, "
     "state (Python's), or the absolute path of a state folder; repeatable"},
    {kMember, "--zone", "zone", &NodeOptions::zone,
     "this member's zone; members of one zone count as near each other"},

    {kNames, "--directory", "directory", &NodeOptions::directory,
     "where names are stored: local (this node only); hosted (by an elected leader among the "
     "members); hosted:URL (always by that member); etcd://HOST:PORT[,HOST:PORT]..., or etcds:// "
     "for TLS; or none"},
    {kNames, "--etcd-user", "etcd_user", &NodeOptions::etcd_user, "etcd user name"},
    {kNames, "--etcd-password-file", "etcd_password_file", &NodeOptions::etcd_password_file,
     "file with the etcd password"},
    {kNames, "--etcd-prefix", "etcd_prefix", &NodeOptions::etcd_prefix,
     "prefix of all keys in etcd, different for each cluster; default: grid/"},
    {kNames, "--etcd-ca", "etcd_ca", &NodeOptions::etcd_ca,
     "CA certificates for verifying etcd (PEM); default: the system's"},
    {kNames, "--etcd-cert", "etcd_cert", &NodeOptions::etcd_cert,
     "this node's client certificate for etcd (PEM)"},
    {kNames, "--etcd-key", "etcd_key", &NodeOptions::etcd_key,
     "the certificate's private key (PEM)"},
    {kNames, "--etcd-key-passphrase-file", "etcd_key_passphrase_file",
     &NodeOptions::etcd_key_passphrase_file, "file with the passphrase of an encrypted --etcd-key"},
};

}  // namespace

std::span<const NodeOption> NodeOptionTable() { return kTable; }

}  // namespace grid
