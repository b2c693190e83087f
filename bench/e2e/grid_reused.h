// The listing of bench_default as a grid::Reused. It has a source of its own, because the plain listing decodes
// more slowly in a source that has both forms.
#ifndef GRID_BENCH_E2E_GRID_REUSED_H_
#define GRID_BENCH_E2E_GRID_REUSED_H_

#include <string>

#include "bench/common/load.h"
#include "grid/manager.h"
#include "handlers/single_handler.h"

namespace grid::bench {

absl::Status RegisterReusedListing(Manager& manager, const RegisterOptions& options);
Tally CallReusedListing(const Connection& server, const std::string& caller,
                        const Workload& workload, const Window& window);

}  // namespace grid::bench

#endif  // GRID_BENCH_E2E_GRID_REUSED_H_
