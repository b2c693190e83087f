// PacedBackend: lets new registrations, updates, releases and look-ups take turns
// (request_turns.h), so that a burst of them does not cost the lease.
//
// Renewals and claims do not wait: without them names are lost.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_PACED_BACKEND_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_PACED_BACKEND_H_

#include <cstddef>
#include <memory>

#include "grid/base/clock.h"
#include "grid/directory/directory_backend.h"

namespace grid::internal {

// `most` of them are under way with `table` at a time.
std::unique_ptr<DirectoryBackend> MakePacedBackend(std::unique_ptr<DirectoryBackend> table,
                                                   std::shared_ptr<Clock> clock, size_t most);

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_PACED_BACKEND_H_
