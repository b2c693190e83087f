// The Discovery of a service in Consul. It follows the service's instances with blocking queries. A
// member also registers itself, with a TTL check that it keeps passing.
#ifndef GRID_GRID_DISCOVERY_INTERNAL_CONSUL_DISCOVERY_H_
#define GRID_GRID_DISCOVERY_INTERNAL_CONSUL_DISCOVERY_H_

#include <memory>

#include "grid/discovery.h"
#include "grid/discovery/internal/api_caller.h"

namespace grid::internal {

std::shared_ptr<Discovery> MakeConsulDiscovery(std::string service, ApiServer server);

}  // namespace grid::internal

#endif  // GRID_GRID_DISCOVERY_INTERNAL_CONSUL_DISCOVERY_H_
