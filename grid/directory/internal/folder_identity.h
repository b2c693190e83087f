// FolderIdentity: recognizes the folder that a state store has opened, while others may take its path.
//
// The folder's id identifies it, because a new mount keeps that. The kernel reuses the numbers of devices
// and inodes, so these count only while the id is missing, or was made after the opening. No
// descriptor stays open, which would block an unmount. Thread-safe.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_FOLDER_IDENTITY_H_
#define GRID_GRID_DIRECTORY_INTERNAL_FOLDER_IDENTITY_H_

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"

namespace grid::internal {

// kNotFound only if the folder or its id does not exist. `flags` are further ones for open.
absl::StatusOr<std::string> ReadFolderId(const std::string& folder, int flags = 0);
// The number of names that have a state or a fence in the folder, up to 100, which a folder with over
// 1,000 entries always gets. It waits for the disk.
size_t CountStates(const std::filesystem::path& folder);

class FolderIdentity {
 public:
  // Returns an error if the folder with this id must not be used. `used`: it has returned OK before.
  using Admit = std::function<absl::Status(const std::string& id, bool used)>;

  // That of the folder which is at the absolute `path` now.
  FolderIdentity(std::filesystem::path path, Admit admit);
  // That which another process has described with Pin. It reads nothing.
  FolderIdentity(std::filesystem::path path, std::string_view pinned);

  const std::filesystem::path& path() const { return path_; }

  // Before and after each use of the folder. Returns a number that changes with each new mount, or
  // kUnavailable while the path leads to another folder, such as the bare mount point, or the
  // error of `admit`. It waits for the disk.
  absl::StatusOr<uint64_t> Check();
  // Counts as a use, and returns a text without commas and spaces. It waits for the disk only before the
  // first use.
  std::string Pin();

 private:
  struct Inode {
    uint64_t device = 0, number = 0;
    uint64_t birth = 0;  // in ns; 0 if the file system does not record it

    bool operator==(const Inode&) const = default;
  };

  // With `or_change`, the time of the last change replaces an unknown `birth`.
  static std::optional<Inode> InodeAt(const std::filesystem::path& path, bool or_change = false);

  const std::filesystem::path path_;
  const Admit admit_ = nullptr;  // null if it is pinned
  uint64_t opened_ = 0;  // in ns
  std::mutex mutex_;     // never held while waiting for the disk
  Inode inode_ ABSL_GUARDED_BY(mutex_);
  std::string id_ ABSL_GUARDED_BY(mutex_);
  // The folder has no states and none was asked for, or it has only been refused. It may be a mount point that awaits its mount.
  bool unused_ ABSL_GUARDED_BY(mutex_) = true;
  bool admitted_ ABSL_GUARDED_BY(mutex_) = false;  // at least once
  absl::Status refusal_
      ABSL_GUARDED_BY(mutex_);  // the last result of `admit_`; a pinned one never changes
  uint64_t mounts_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_FOLDER_IDENTITY_H_
