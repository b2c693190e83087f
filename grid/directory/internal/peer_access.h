// PeerAccess: gives the cluster's layers the peers of a Manager, and connections to nodes that are
// not peers. It may outlive the Manager; calls then fail. Any thread.
//
// GuestConnection is one such connection, and MemberLinks chooses between the two kinds for each member.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_PEER_ACCESS_H_
#define GRID_GRID_DIRECTORY_INTERNAL_PEER_ACCESS_H_

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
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

// MemberLinks: a connection to each member that is being asked something. If a member has not been
// connected for a while, it is also dialled as a client, because it may not know this node yet. That is
// left out while the member's own dialer reaches no node.
//
// Belongs to one thread.
class MemberLinks {
 public:
  // Members that start together usually connect within the default of `guest_after`.
  explicit MemberLinks(PeerAccess peers, Duration guest_after = std::chrono::seconds(1))
      : peers_(std::move(peers)), guest_after_(guest_after) {}

  PeerWatch Watch(std::function<void(const PeerEvent&)> function) const {
    return peers_.Watch(std::move(function));
  }
  // Returns a connection that is established. kPermissionDenied: the member refuses to connect.
  // kUnavailable: there is no connection yet.
  absl::StatusOr<Connection> To(const std::string& member, TimePoint now);
  // Closes the guest connections to members that To was not called for since the last Sweep.
  void Sweep();

 private:
  struct Missing {
    TimePoint since;
    std::unique_ptr<GuestConnection> guest = nullptr;
    bool used = true;
  };

  PeerAccess peers_;
  Duration guest_after_{0};
  std::map<std::string, Missing> missing_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_PEER_ACCESS_H_
