// CheckPrefixOwner: keeps two named clusters from using one prefix in etcd. The first one writes its name
// into the key etcd::ClusterKey. Belongs to the gateway's thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ETCD_PREFIX_OWNER_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ETCD_PREFIX_OWNER_H_

#include <string>

#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"

namespace grid::internal {

enum class IfUnowned { kLeave, kTake };

// Returns kPermissionDenied if the prefix belongs to another cluster, or the error of a request. It is
// OK at once for an empty `cluster`, and after a warning for a user who may not use the key.
asio::awaitable<absl::Status> CheckPrefixOwner(EtcdGateway& gateway, std::string cluster,
                                               IfUnowned if_unowned, TimePoint deadline);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ETCD_PREFIX_OWNER_H_
