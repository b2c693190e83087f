// StoreFolder: finds the folder of a name's state, and makes sure that it is the store's own and that
// name's alone. It keeps no descriptor, which would block an unmount. Thread-safe; it waits for the disk.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_STORE_FOLDER_H_
#define GRID_GRID_DIRECTORY_INTERNAL_STORE_FOLDER_H_

#include <sys/types.h>

#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/name.h"

namespace grid::internal {

// kUnavailable: "can't ACTION FILE: ERROR".
absl::Status FileError(const char* action, const std::filesystem::path& file, int error);

class StoreFolder {
 public:
  // `path` has passed OpenStateFolder and AbsolutePath.
  explicit StoreFolder(std::filesystem::path path);

  // kUnavailable while the path leads to another folder, such as the bare mount point.
  absl::Status CheckIsOwn();
  // The result may not exist yet. It has the errors of CheckIsOwn.
  absl::StatusOr<std::filesystem::path> Of(const Name& name);

 private:
  using Inode = std::pair<dev_t, ino_t>;

  std::optional<Inode> InodeAtPath() const;
  // Makes the folders of `name`. False if one of them was made for a name in other letter case.
  absl::StatusOr<bool> HasSpellingOf(const Name& name);

  const std::filesystem::path path_;
  std::mutex mutex_;
  // Either identifies the folder: a new mount keeps the id, and a deleted id leaves the inode.
  std::optional<Inode> inode_ ABSL_GUARDED_BY(mutex_);
  std::string id_ ABSL_GUARDED_BY(mutex_);
  // The folder has no states, and none was asked for. It may be a mount point that awaits its mount.
  bool unused_ ABSL_GUARDED_BY(mutex_) = true;
  // Where letter case is ignored: the last segment of each folder as the disk spells it, by its
  // relative path in lower case.
  absl::flat_hash_map<std::string, std::string> spellings_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_STORE_FOLDER_H_
