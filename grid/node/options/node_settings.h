// The table of a node's settings (runtime/manager/setting.h).
#ifndef GRID_GRID_NODE_OPTIONS_NODE_SETTINGS_H_
#define GRID_GRID_NODE_OPTIONS_NODE_SETTINGS_H_

#include <vector>

#include "absl/status/status.h"
#include "grid/node_options.h"
#include "grid/runtime/manager/setting.h"

namespace grid::internal {

// The rows point into `options`. Those of `options.manager.limits` are not among them.
std::vector<Setting> SettingsOf(NodeOptions& options);

// A status of the Manager or of a directory, with the names of options replaced by the Node's.
absl::Status InNodeOptions(const absl::Status& status);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_OPTIONS_NODE_SETTINGS_H_
