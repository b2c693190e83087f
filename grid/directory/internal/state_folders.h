// The state folders that this process has opened. Each has a random id, which members compare, and
// threads that all its stores share.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_STATE_FOLDERS_H_
#define GRID_GRID_DIRECTORY_INTERNAL_STATE_FOLDERS_H_

#include <boost/asio/io_context.hpp>
#include <map>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "grid/directory/internal/folder_identity.h"
#include "grid/directory/internal/store_guard.h"

namespace grid::internal {

// The folder has lost its id, and takes no new one.
inline constexpr char kMissingFolderId[] = "missing";

struct OpenedFolder {
  std::shared_ptr<boost::asio::io_context>
      threads;  // that wait for its disk; the last owner joins them
  std::shared_ptr<FolderIdentity> identity;
};

// Makes the folder and its id if they are missing, and notes that id. The process's StoreGuards must
// admit it before its first use. In an isolated actor's process it
// makes nothing for a folder that the member has pinned, and returns the member's identity.
absl::StatusOr<OpenedFolder> OpenStateFolder(const std::string& folder);
// Has the guards judge a folder of StateFolders again before its next use, with a new count of its states.
void DoubtStateFolder(const std::string& path);
// NAME=VALUE for the environment of an isolated actor's process: the identities of the open folders.
std::string PinStateFolders();
// The absolute path without dots and a final slash. Symbolic links stay, because they differ by machine.
std::string NormalFolderPath(const std::string& folder);
// The first folders that were opened, by that path. It never waits for a disk, but has each folder read
// again in the background, at most once a second.
std::map<std::string, StateFolder> StateFolders();

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_STATE_FOLDERS_H_
