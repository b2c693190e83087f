// SetAccessOptions: turns the tokens, mutual TLS and access rules of NodeOptions into ManagerOptions.
#ifndef GRID_GRID_NODE_ACCESS_OPTIONS_H_
#define GRID_GRID_NODE_ACCESS_OPTIONS_H_

#include "absl/status/status.h"
#include "grid/node_options.h"

namespace grid::internal {

// `manager` has its certificates, clock and log. Reads files. kInvalidArgument names the option.
absl::Status SetAccessOptions(const NodeOptions& options, ManagerOptions* manager);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_ACCESS_OPTIONS_H_
