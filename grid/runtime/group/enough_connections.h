// WaitForEnoughConnections: waits for all peers at once, until enough of them take calls or too many
// have failed. A draining peer counts only after the first dial of every peer has ended, because one of
// those dials may still reach a peer that takes calls.
#ifndef GRID_GRID_RUNTIME_GROUP_ENOUGH_CONNECTIONS_H_
#define GRID_GRID_RUNTIME_GROUP_ENOUGH_CONNECTIONS_H_

#include <chrono>
#include <cstddef>
#include <vector>

#include "grid/runtime/group/peer_set.h"
#include "handlers/requester.h"

namespace grid::internal {

class ManagerContext;

void WaitForEnoughConnections(const ManagerContext& context, const std::vector<ChosenPeer>& peers,
                              size_t needed, std::chrono::milliseconds timeout,
                              WriteHandler completion);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_ENOUGH_CONNECTIONS_H_
