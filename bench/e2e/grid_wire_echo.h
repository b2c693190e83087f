// grid's protocol for the client of many_connections.h.
#ifndef GRID_BENCH_E2E_GRID_WIRE_ECHO_H_
#define GRID_BENCH_E2E_GRID_WIRE_ECHO_H_

#include <cstdint>
#include <memory>

#include "bench/common/many_connections.h"

namespace grid::bench {

// `handler` must be a typed handler that echoes a string.
absl::StatusOr<std::unique_ptr<Client>> ConnectManyToGrid(const Place& place,
                                                          const Workload& workload,
                                                          uint16_t handler);

}  // namespace grid::bench

#endif  // GRID_BENCH_E2E_GRID_WIRE_ECHO_H_
