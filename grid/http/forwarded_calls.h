// Serves handler 252, by which another member calls this one's actors for an HTTP client
// (grid/actor/internal/send/forwarding.h).
#ifndef GRID_GRID_HTTP_FORWARDED_CALLS_H_
#define GRID_GRID_HTTP_FORWARDED_CALLS_H_

#include "absl/status/status.h"
#include "grid/manager.h"

namespace grid::internal {

absl::Status ServeForwardedCalls(Manager& manager);

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_FORWARDED_CALLS_H_
