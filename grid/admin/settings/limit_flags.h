// The flags of a server for its limits and timeouts (grid/docs/limits.md).
//
// They are not in NodeOptionTable: a program may feed that public table to its own parser, where a
// further entry could collide with one of its flags.
#ifndef GRID_GRID_ADMIN_SETTINGS_LIMIT_FLAGS_H_
#define GRID_GRID_ADMIN_SETTINGS_LIMIT_FLAGS_H_

#include <vector>

#include "grid/settings.h"

namespace CLI {
class App;
}

namespace grid::admin {

// Leaves out each flag that `own` has too, in any spelling. `options` must outlive the parsing.
void AddLimitFlags(CLI::App& app, const std::vector<ProgramFlag>& own, NodeOptions* options);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_LIMIT_FLAGS_H_
