// StopInOrder: all steps of Node::Stop (grid/docs/reference/guarantees.md, "The steps of a stop").
#ifndef GRID_GRID_NODE_ORDERLY_STOP_H_
#define GRID_GRID_NODE_ORDERLY_STOP_H_

#include <future>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/manager.h"
#include "grid/node/node_parts.h"

namespace grid::internal {

// Returns whether `step` has ended within the limit.
using WaitForStep = absl::FunctionRef<bool(std::future<absl::Status>& step, Duration limit)>;

// Blocks only in `wait`, whose limits are on `clock`. `parts` is null for a node without a directory.
// The result is that of Node::Stop.
absl::Status StopInOrder(Manager& manager, const NodeParts* parts, Duration limit,
                         const Clock& clock, WaitForStep wait);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_ORDERLY_STOP_H_
