// The Discovery of a Kubernetes service. It lists the service's EndpointSlices, and then watches them.
// Endpoints that are not ready count too, because a member is ready only once it has joined.
#ifndef GRID_GRID_DISCOVERY_INTERNAL_KUBERNETES_DISCOVERY_H_
#define GRID_GRID_DISCOVERY_INTERNAL_KUBERNETES_DISCOVERY_H_

#include <memory>

#include "grid/discovery.h"
#include "grid/discovery/internal/api_caller.h"
#include "grid/discovery/internal/seeds.h"

namespace grid::internal {

std::shared_ptr<Discovery> MakeKubernetesDiscovery(DiscoverySeed seed, ApiServer server);

}  // namespace grid::internal

#endif  // GRID_GRID_DISCOVERY_INTERNAL_KUBERNETES_DISCOVERY_H_
