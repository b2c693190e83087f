// The Discovery of a DNS name that stands for many members. It looks the name up every two seconds.
#ifndef GRID_GRID_DISCOVERY_INTERNAL_DNS_DISCOVERY_H_
#define GRID_GRID_DISCOVERY_INTERNAL_DNS_DISCOVERY_H_

#include <memory>

#include "grid/discovery.h"
#include "grid/discovery/internal/seeds.h"
#include "grid/manager.h"

namespace grid::internal {

// `seed` is kDns or kSrv. The lookups go through the network of `manager`.
std::shared_ptr<Discovery> MakeDnsDiscovery(DiscoverySeed seed, const Manager& manager);

}  // namespace grid::internal

#endif  // GRID_GRID_DISCOVERY_INTERNAL_DNS_DISCOVERY_H_
