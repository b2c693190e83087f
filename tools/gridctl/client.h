// Client: gridctl's own node and its connection to the remote.
//
//   absl::StatusOr<std::shared_ptr<Client>> client = Client::Connect(flags);
//   absl::StatusOr<Buffer> reply = client->peer().Request(...);
//
// Used by the main thread; the node has threads of its own, which the destructor ends.
#ifndef GRID_TOOLS_GRIDCTL_CLIENT_H_
#define GRID_TOOLS_GRIDCTL_CLIENT_H_

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/admin/settings/flag_values.h"
#include "grid/admin/settings/node_flags.h"
#include "grid/base/log.h"
#include "grid/manager.h"
#include "grid/node.h"

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace grid::tools {

// How long commands that name no time of their own connect and wait.
inline constexpr std::chrono::seconds kDefaultTimeout{10};

// What every command that talks to a node takes.
struct ClientFlags {
  NodeOptions node;
  bool member = false;
  std::string remote;
  std::string admin_token_file;
  std::string timeout_text;  // as given; empty: the command's own default
  bool verbose = false;
  bool patient = false;  // not of the command line: the remote may not have begun to listen
};

// Adds --local, --member, --remote and the others to a command. `flags` must outlive the parsing.
void AddClientFlags(CLI::App& command, ClientFlags* flags);

// What is the same in each call can stand in the environment: GRIDCTL_TLS_CA for --tls-ca.
inline constexpr const char* kEnvironmentPrefix = "GRIDCTL_";
std::string EnvironmentName(const CLI::Option& option);

// What a command that calls one handler takes.
struct HandlerFlags {
  // A derived id has its fingerprint, so that a misspelt name never runs another method.
  HandlerId Id() const {
    return !name.empty() && id == internal::DerivedId(name) ? HandlerId(id, name) : HandlerId(id);
  }

  int id = 0;
  bool unlisted = false;  // the id was derived, because the node lists no handlers
  std::string name;      // given instead of the id; see ResolveHandler
  std::string subroute;  // empty: none
  bool compress = false;
  std::string traceparent;            // empty: none
  std::string tracestate;             // empty: none
  std::vector<std::string> metadata;  // "key=value"
};

// Adds an option that sets the id or the name in `flags`.
CLI::Option* AddHandlerOption(CLI::App& command, const std::string& option, HandlerFlags* flags,
                              const std::string& help);

// Adds HANDLER (required), --subroute, --compress, --traceparent, --tracestate and --metadata to a
// command.
// `flags` must outlive the parsing.
void AddHandlerFlags(CLI::App& command, HandlerFlags* flags);

// What these say besides the handler. kInvalidArgument names the flag that is wrong.
struct HandlerMeta {
  TraceContext trace;
  std::string trace_state;
  Metadata metadata;
};
absl::StatusOr<HandlerMeta> MakeHandlerMeta(const HandlerFlags& flags);

// The node's log, which is silent without --verbose.
std::shared_ptr<LogSink> LogOf(const ClientFlags& flags);

enum class ClientUse {
  kCalls,   // to the remote only
  kNames,   // also the directory
  kActors,  // also all members, which may dial a --member
  kPatrol,  // also the locks of a supervisor
};

class Client {
 public:
  // Starts the node, as a client of the remote, or with `member` as a member, which listens when
  // the rule says that the remote dials. Waits for the connection at most `wait`; without --timeout
  // only until the first attempt has failed, or a second. kInvalidArgument: the flags are wrong;
  // otherwise the reason why there is no connection. `io_contexts` replaces the node's own I/O
  // threads (ManagerOptions); they must outlive the Client.
  static absl::StatusOr<std::shared_ptr<Client>> Connect(
      const ClientFlags& flags, std::chrono::milliseconds wait,
      std::vector<boost::asio::io_context*> io_contexts = {});

  // The same in two steps, for any use. With etcd there is no --remote to wait for. Make fails with
  // kInvalidArgument only.
  static absl::StatusOr<std::shared_ptr<Client>> Make(
      const ClientFlags& flags, ClientUse use,
      std::vector<boost::asio::io_context*> io_contexts = {});
  absl::Status Start(std::chrono::milliseconds wait);
  // Starts the directory and the membership. Call it after Start, and not for ClientUse::kCalls. Their
  // first requests then find a connection, and need no pause for a retry.
  void EnterCluster();

  // For gridctl shell: from now on the last node is kept, and Make returns it again for the same
  // flags. Otherwise Make ends it first, since the names may be equal. A node with `io_contexts` is
  // not kept, nor is a supervisor, or a --member that has entered the cluster.
  static void KeepLast();
  static bool KeepsLast();
  static void EndKept();

  Manager& manager() { return node_->manager(); }
  Node& node() { return *node_; }
  boost::asio::io_context& control_io();
  // The name of --remote; empty if there is none.
  std::string remote() const { return peer_.has_value() ? peer_->host() : ""; }
  // Not where there is no --remote.
  grid::Connection& peer() { return *peer_; }
  // Of what a command sends, with or without --compress.
  Compression compression(const HandlerFlags& flags) const {
    return flags.compress ? compression_ : Compression();
  }

 private:
  Client() = default;

  std::unique_ptr<Node> node_;
  bool has_cluster_ = false;              // otherwise only the node's manager is started
  std::string listen_;                    // empty: it does not
  std::optional<grid::Connection> peer_;  // the remote
  // A --timeout was given: until then somebody may begin to listen there.
  bool patient_ = false;
  bool started_ = false;
  Compression compression_;
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_CLIENT_H_
