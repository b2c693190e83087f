// ClusterAffinity: keeps a client, or a member that has joined by one address, to its cluster while
// the addresses of former members pass to other clusters.
//
// The node keeps to a cluster id while a voter with that id responds. Afterwards it accepts a new
// id from a cluster that has most of the voters that it knew or most of its configured addresses, or
// that discovery yields. That is how a cluster looks whose voters have all restarted.
//
// A state machine without I/O. The time is an argument. One thread.
#ifndef GRID_GRID_NODE_MEMBERS_CLUSTER_AFFINITY_H_
#define GRID_GRID_NODE_MEMBERS_CLUSTER_AFFINITY_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/runtime/manager/introduction.h"

namespace grid::internal {

class ClusterAffinity {
 public:
  void SetAddresses(std::set<std::string> configured, std::set<std::string> discovered);
  // The node `name` has responded at `host`. Returns kUnavailable if it is not of our cluster.
  absl::Status Admit(const std::string& host, const std::string& name, const ClusterClaim& claim,
                     TimePoint now);
  void OnDisconnected(const std::string& host) { voters_heard_.erase(host); }
  // Of our cluster, as its members have last told.
  const std::vector<std::string>& voters() const { return voters_; }

 private:
  bool Accepts(const std::string& host, const ClusterClaim& claim, TimePoint now) const;

  std::set<std::string> configured_, discovered_;
  std::map<std::string, uint64_t> ids_;  // that have last responded at the configured addresses
  std::optional<TimePoint> first_response_;
  bool chosen_ = false;  // a node was admitted
  uint64_t id_ = 0;
  std::vector<std::string> voters_;
  std::map<std::string, TimePoint> voters_heard_;  // with id_
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_MEMBERS_CLUSTER_AFFINITY_H_
