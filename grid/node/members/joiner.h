// Joiner: the side of a member that joins by one address (NodeOptions::join). It asks to be let in
// whenever it is connected to no seed, and otherwise keeps its copy of the seeds and voters current.
//
// Belongs to the thread of `gate`.
#ifndef GRID_GRID_NODE_MEMBERS_JOINER_H_
#define GRID_GRID_NODE_MEMBERS_JOINER_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/loop/io_gate.h"
#include "grid/node/members/cluster_knowledge.h"
#include "grid/node/members/discovery_protocol.h"

namespace grid::internal {

class Joiner final : public std::enable_shared_from_this<Joiner> {
 public:
  // `changed` is called after each response.
  Joiner(std::string address, const Manager& manager, std::shared_ptr<IoGate> gate,
         std::shared_ptr<ClusterKnowledge> knowledge, std::function<void()> changed);

  const std::string& address() const { return address_; }
  // Must be called every second, and when a connection is made.
  void Poll(TimePoint now);
  // The last response of a member; empty before the first.
  const Description& cluster() const { return cluster_; }
  // Why this node has never been let in; OK afterwards. kUnavailable may pass by itself.
  const absl::Status& status() const { return status_; }

 private:
  void Ask(const Connection& member, bool join);
  void OnResponse(const std::string& host, absl::StatusOr<Description> response);

  const std::string address_;
  const std::string self_;
  const PeerAccess peers_;
  const std::shared_ptr<IoGate> gate_;
  const std::shared_ptr<ClusterKnowledge> knowledge_;
  const std::function<void()> changed_;
  Description cluster_;
  absl::Status status_;
  TimePoint next_ = TimePoint::min();  // when to try the next member
  size_t turn_ = 0;
  std::unique_ptr<GuestConnection> guest_;
  bool asking_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_MEMBERS_JOINER_H_
