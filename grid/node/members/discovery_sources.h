// Makes the Discovery for an entry of NodeOptions::members, with the options that its server needs.
#ifndef GRID_GRID_NODE_MEMBERS_DISCOVERY_SOURCES_H_
#define GRID_GRID_NODE_MEMBERS_DISCOVERY_SOURCES_H_

#include <boost/asio/io_context.hpp>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "grid/discovery.h"
#include "grid/manager.h"
#include "grid/node_options.h"

namespace grid::internal {

// kInvalidArgument names the option or the file.
absl::StatusOr<std::shared_ptr<Discovery>> MakeDiscovery(const std::string& seed,
                                                         const NodeOptions& options,
                                                         const Manager& manager,
                                                         boost::asio::io_context& io);

// DiscoveryContext::self. `options` have passed Tidy.
Endpoint OwnEndpoint(const NodeOptions& options);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_MEMBERS_DISCOVERY_SOURCES_H_
