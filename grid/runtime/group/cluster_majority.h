// ClusterMajority: the default quorum of a group that follows a cluster. It is a majority of the members,
// including absent ones, and also of the members in the cluster's list. Nodes may disagree about the
// others, because a restart forgets them. The list makes any two quorums share a member. Thread-safe.
#ifndef GRID_GRID_RUNTIME_GROUP_CLUSTER_MAJORITY_H_
#define GRID_GRID_RUNTIME_GROUP_CLUSTER_MAJORITY_H_

#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/runtime/group/fan_out.h"
#include "grid/runtime/group/peer_set.h"

namespace grid::internal {

class ClusterMajority {
 public:
  struct Seat {
    enum class State {
      kPresent,  // a peer of the group
      kAwaited,  // absent; it will be a peer when it returns
      kAbsent,   // absent, and must not be called, because the group's filter may reject it
    };
    std::string host;
    bool listed;
    State state;
  };

  // `seats`: all members that count. Without `has_list`, the cluster's size is unknown.
  void Assign(std::vector<Seat> seats, bool has_list);
  // Absent members are called only if the call `waits` for connections, and too few peers have one.
  QuorumPeers Choose(PeerSet& set, const std::string* path, bool waits) const;
  // The number of members that count; nothing if that is unknown.
  std::optional<size_t> Seats() const;

 private:
  struct Targets {
    GroupView hosts = {};  // the listed ones first
    QuorumRule rule = {};
  };
  struct Census {
    Targets present, with_awaited;
    std::string note;  // for errors
    size_t seats;
  };

  mutable std::mutex mutex_;
  std::shared_ptr<const Census> census_ ABSL_GUARDED_BY(mutex_);  // null: the size is unknown
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_CLUSTER_MAJORITY_H_
