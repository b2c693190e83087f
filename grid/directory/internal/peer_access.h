// PeerAccess: gives the cluster's layers the peers of a Manager, and connections to nodes that are
// not peers. It may outlive the Manager; calls then fail. Any thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_PEER_ACCESS_H_
#define GRID_GRID_DIRECTORY_INTERNAL_PEER_ACCESS_H_

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/connection.h"
#include "grid/manager.h"

namespace grid::internal {

// A connection that a member makes as a client, under a name of its own. It reaches a node that
// does not list this member as a peer, or whose name is not known yet. It is redialled until it is
// destroyed.
class GuestConnection {
 public:
  GuestConnection(std::shared_ptr<ManagerCore> core, std::shared_ptr<Peer> peer)
      : core_(std::move(core)), peer_(std::move(peer)) {}
  ~GuestConnection();
  GuestConnection(const GuestConnection&) = delete;
  GuestConnection& operator=(const GuestConnection&) = delete;

  Connection connection() const { return Connection(peer_); }
  bool connected() const { return connection().state() == ConnectionState::kConnected; }
  // Why the last dial has failed, or OK. kPermissionDenied means that the node has refused us.
  absl::Status dial_error() const;

 private:
  const std::shared_ptr<ManagerCore> core_;
  const std::shared_ptr<Peer> peer_;
};

class PeerAccess {
 public:
  explicit PeerAccess(const Manager& manager);

  // As in Manager.
  Connection To(const std::string& host) const;
  const std::shared_ptr<Clock>& clock() const;
  // Manager::WatchPeers, with the events of guest connections.
  PeerWatch Watch(std::function<void(const PeerEvent&)> function) const;

  // Dials `host`; the other arguments are those of DialRequest. Null unless the manager is running.
  std::unique_ptr<GuestConnection> DialAsGuest(const std::string& host, std::string address = {},
                                               std::string service_name = {}) const;

 private:
  std::shared_ptr<ManagerCore> core_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_PEER_ACCESS_H_
