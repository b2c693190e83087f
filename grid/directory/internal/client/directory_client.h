// MakeDirectory: a Directory over any DirectoryBackend.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DIRECTORY_CLIENT_H_
#define GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DIRECTORY_CLIENT_H_

#include <memory>

#include "absl/status/statusor.h"
#include "grid/directory/directory.h"
#include "grid/directory/directory_options.h"
#include "grid/directory/internal/directory_backend.h"

namespace grid {

// Begins to connect to the directory at once. kInvalidArgument names the option. The backend must
// use the same clock and thread.
absl::StatusOr<std::unique_ptr<Directory>> MakeDirectory(DirectoryOptions options,
                                                         std::unique_ptr<DirectoryBackend> backend);

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_INTERNAL_CLIENT_DIRECTORY_CLIENT_H_
