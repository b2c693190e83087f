// The state folders that this process has opened. Each has a random id, which members compare, and
// threads that all its stores share.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_STATE_FOLDERS_H_
#define GRID_GRID_DIRECTORY_INTERNAL_STATE_FOLDERS_H_

#include <boost/asio/io_context.hpp>
#include <map>
#include <memory>
#include <string>

#include "absl/status/statusor.h"

namespace grid::internal {

// The folder has lost its id, and takes no new one.
inline constexpr char kMissingFolderId[] = "missing";

// Notes the folder's id, and returns the context of the threads that wait for its disk. The last
// owner joins them.
absl::StatusOr<std::shared_ptr<boost::asio::io_context>> OpenStateFolder(const std::string& folder);
// kNotFound only if the folder or its id does not exist.
absl::StatusOr<std::string> ReadFolderId(const std::string& folder);
// The absolute path without dots and a final slash. Symbolic links stay, because they differ by machine.
std::string NormalFolderPath(const std::string& folder);
// The ids of the first folders that were opened, by that path, as they were last read. An id is empty if
// its folder never had one. It never waits for a disk, but has each folder read again in the background,
// at most once a second.
std::map<std::string, std::string> StateFolders();

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_STATE_FOLDERS_H_
