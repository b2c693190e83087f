// PacedBackend: lets new registrations take turns (request_turns.h), so that a burst of them does
// not cost the lease.
//
// Nothing else waits. What is said of a held name must keep its order with renewals and claims, and
// a Resolve that missed its turn would be answered from the cache.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_PACED_BACKEND_H_
#define GRID_GRID_DIRECTORY_INTERNAL_PACED_BACKEND_H_

#include <cstddef>
#include <memory>

#include "grid/base/clock.h"
#include "grid/directory/directory_backend.h"

namespace grid::internal {

// `most` new registrations are under way with `table` at a time.
std::unique_ptr<DirectoryBackend> MakePacedBackend(std::unique_ptr<DirectoryBackend> table,
                                                   std::shared_ptr<Clock> clock, size_t most);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_PACED_BACKEND_H_
