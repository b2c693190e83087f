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
//
// The seed's port is the pods' port number, or the name of a port of the service. Without it, the port is
// the service's port named grid, or else its only port, or else that of this member's own name. Pods that
// share an address, as with hostNetwork, are told apart by their ports.
//
// The connection that asks a pod for its name accepts a certificate for POD.SERVICE.NAMESPACE.svc or
// SERVICE.NAMESPACE.svc. For a pod without a host name, its IP address takes the place of the first.
std::shared_ptr<Discovery> MakeKubernetesDiscovery(DiscoverySeed seed, ApiServer server);

// The Discovery of a service in Consul. It follows the service's instances with blocking queries. A
// stale read is enough, so they work while Consul has no leader. An instance with a critical check, its own
// or its machine's, counts only once it responds. A passing one at the same address and port replaces it.
//
// A member also registers DiscoveryContext::self, by its address if it has one, with its name as the
// metadata grid-member. It passes a TTL check of 10 s every 3 s, and registers again if the agent loses the
// entry. After a crash the check becomes critical, and Consul removes the instance a minute later.
std::shared_ptr<Discovery> MakeConsulDiscovery(std::string service, ApiServer server);

}  // namespace grid::internal

#endif  // GRID_GRID_DISCOVERY_INTERNAL_SOURCES_H_
