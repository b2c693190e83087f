// CheckOptions: checks ManagerOptions before a Manager starts.
#ifndef GRID_GRID_RUNTIME_MANAGER_CHECK_OPTIONS_H_
#define GRID_GRID_RUNTIME_MANAGER_CHECK_OPTIONS_H_

#include "absl/status/status.h"
#include "grid/options.h"

namespace grid::internal {

// kInvalidArgument names the wrong field and, where it has one, its range. Files and dictionaries
// are not read. Pure; any thread.
absl::Status CheckOptions(const ManagerOptions& options);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_CHECK_OPTIONS_H_
