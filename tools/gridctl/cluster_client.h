// ClusterClient: the directory for a command, and for actors a client Node that knows the cluster.
//
//   absl::StatusOr<std::unique_ptr<ClusterClient>> cluster = ClusterClient::Connect(flags);
//   (*cluster)->node().To(name).CallBlocking(type, message);
//
// Used by the main thread.
#ifndef GRID_TOOLS_GRIDCTL_CLUSTER_CLIENT_H_
#define GRID_TOOLS_GRIDCTL_CLUSTER_CLIENT_H_

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/node.h"
#include "grid/node/io_thread.h"
#include "tools/gridctl/client.h"

namespace grid::tools {

// As AddClientFlags, with --directory and its options as the alternative to --remote.
void AddClusterFlags(CLI::App& command, ClientFlags* flags);

// "": every name. kInvalidArgument says where `path` is wrong.
absl::StatusOr<Selector> SelectorOf(const std::string& path);

class ClusterClient {
 public:
  // Waits at most --timeout for the directory. kInvalidArgument: the flags are wrong. Other errors
  // name a remedy.
  static absl::StatusOr<std::unique_ptr<ClusterClient>> Connect(const ClientFlags& flags,
                                                                ClientUse use = ClientUse::kActors);
  // Releases the locks of a supervisor, which takes a second at most.
  ~ClusterClient();

  // Not with ClientUse::kNames, which opens only the directory.
  Node& node() { return client_->node(); }
  Directory& directory() { return own_directory_ ? *own_directory_ : node().directory(); }
  boost::asio::io_context& io() { return thread_ ? thread_->io() : client_->control_io(); }
  std::chrono::milliseconds timeout() const { return timeout_; }
  // Adds the place and a remedy to the error of a directory operation.
  absl::Status Explain(const absl::Status& status) const;

  // One lookup, whose result is not from a cache.
  absl::StatusOr<Resolution> Lookup(const Selector& selector);
  // Repeats the lookup while the directory is incomplete and has no match.
  absl::StatusOr<std::vector<Entry>> Resolve(const Selector& selector);

  // Each of these waits 3 s at most. After that, the command's own operation reports the fault.
  void AwaitMember(const std::string& name);
  void Reach(const std::set<std::string>& members);
  void ReachAll();
  void ReachHolders(const std::vector<Entry>& entries);
  // Waits only if `placement`, or else that of any kind, needs the members' loads.
  void AwaitLoads(const std::optional<Placement>& placement = std::nullopt);

 private:
  ClusterClient() = default;
  absl::Status Open(ClientFlags flags, ClientUse use);
  absl::Status AwaitView();

  std::chrono::milliseconds timeout_{0};
  std::string remote_;                        // empty with etcd
  std::optional<internal::IoThread> thread_;  // only with ClientUse::kNames
  std::shared_ptr<Client> client_;
  std::unique_ptr<Directory> own_directory_;  // with ClientUse::kNames and kPatrol
};

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_CLUSTER_CLIENT_H_
