// NodeStats: the statistics of all parts of a Node.
#ifndef GRID_GRID_NODE_STATS_H_
#define GRID_GRID_NODE_STATS_H_

#include <cstdint>
#include <optional>

#include "grid/actor/actor_stats.h"
#include "grid/actor/isolated_processes.h"
#include "grid/directory/directory.h"
#include "grid/directory/directory_metrics.h"
#include "grid/membership/membership.h"
#include "grid/stats.h"

namespace grid {

struct NodeStats {
  ManagerStats manager = {};
  std::optional<DirectoryStats> directory = {};  // of a node that has one
  std::optional<RegistryStats> registry = {};    // of a node that keeps the names in memory
  // Of a node with a directory; `isolated` only with NodeOptions::isolated_actors.
  std::optional<MembershipStats> membership = {};
  std::optional<ActorStats> actors = {};
  std::optional<KindHostStats> kinds = {};
  std::optional<IsolatedProcessesStats> isolated = {};
  // Gauge, of a member with a directory: the compared settings in which the members differ.
  std::optional<uint64_t> settings_differing = {};
};

}  // namespace grid

#endif  // GRID_GRID_NODE_STATS_H_
