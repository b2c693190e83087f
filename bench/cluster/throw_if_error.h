// Ends a run of soak_cluster whose setup has failed.
#ifndef GRID_BENCH_CLUSTER_THROW_IF_ERROR_H_
#define GRID_BENCH_CLUSTER_THROW_IF_ERROR_H_

#include <stdexcept>

#include "absl/status/status.h"

namespace grid::bench {

inline void ThrowIfError(const absl::Status& status) {
  if (!status.ok()) throw std::runtime_error(status.ToString());
}

}  // namespace grid::bench

#endif  // GRID_BENCH_CLUSTER_THROW_IF_ERROR_H_
