// MemberLinks: a connection to each member that is being asked something. If a member has not been
// connected for a while, it is also dialled as a client, because it may not know this node yet. That is
// left out while the member's own dialer reaches no node.
//
// Belongs to one thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ELECTION_MEMBER_LINKS_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ELECTION_MEMBER_LINKS_H_

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/connection.h"
#include "grid/directory/internal/peer_access.h"

namespace grid::internal {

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

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ELECTION_MEMBER_LINKS_H_
