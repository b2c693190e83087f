// How gridctl asks a gridnode for a change.
#ifndef GRID_TOOLS_GRIDCTL_OPERATE_H_
#define GRID_TOOLS_GRIDCTL_OPERATE_H_

#include "absl/status/statusor.h"
#include "grid/admin/operation.h"
#include "tools/gridctl/client.h"

namespace grid::tools {

// Shows the token of --admin-token-file, where `flags` have one. Blocks.
absl::StatusOr<admin::Operated> Operate(const Connection& node, const ClientFlags& flags,
                                        admin::Operation operation);

// As FailCall; where a client may not do it, says what is needed.
int FailOperation(const absl::Status& status, const ClientFlags& flags);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_OPERATE_H_
