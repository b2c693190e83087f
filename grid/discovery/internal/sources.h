// The sources of members that the library has.
#ifndef GRID_GRID_DISCOVERY_INTERNAL_SOURCES_H_
#define GRID_GRID_DISCOVERY_INTERNAL_SOURCES_H_

#include <memory>

#include "grid/discovery.h"
#include "grid/discovery/internal/api_caller.h"
#include "grid/discovery/internal/seeds.h"
#include "grid/manager.h"

namespace grid::internal {

// The Discovery of a DNS name that stands for many members. It looks the name up every two seconds.
// `seed` is kDns or kSrv. The lookups go through the network of `manager`.
std::shared_ptr<Discovery> MakeDnsDiscovery(DiscoverySeed seed, const Manager& manager);

// The Discovery of a Kubernetes service. It lists the service's EndpointSlices, and then watches them.
// Endpoints that are not ready count too, because a member is ready only once it has joined.
std::shared_ptr<Discovery> MakeKubernetesDiscovery(DiscoverySeed seed, ApiServer server);

// The Discovery of a service in Consul. It follows the service's instances with blocking queries. A
// member also registers itself, with a TTL check that it keeps passing.
std::shared_ptr<Discovery> MakeConsulDiscovery(std::string service, ApiServer server);

}  // namespace grid::internal

#endif  // GRID_GRID_DISCOVERY_INTERNAL_SOURCES_H_
