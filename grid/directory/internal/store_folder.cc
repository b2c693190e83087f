#include "grid/directory/internal/store_folder.h"

#include <sys/stat.h>

#include <cerrno>
#include <cstddef>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/directory/internal/state_folders.h"

namespace grid::internal {
namespace {

namespace fs = std::filesystem;

constexpr size_t kMaxSpellings = 1'000'000;

// One hexadecimal digit for each four characters, whose bits mark the capitals.
std::string CapitalsOf(const std::string& text) {
  std::string digits;
  for (size_t first = 0; first < text.size(); first += 4) {
    int bits = 0;
    for (const char c : text.substr(first, 4))
      bits = 2 * bits + absl::ascii_isupper(static_cast<unsigned char>(c));
    absl::StrAppend(&digits, absl::Hex(bits));
  }
  return digits;
}

}  // namespace

absl::Status FileError(const char* action, const fs::path& file, int error) {
  return absl::UnavailableError(absl::StrCat("can't ", action, " ", file.string(), ": ",
                                             std::generic_category().message(error)));
}

StoreFolder::StoreFolder(fs::path path)
    : path_(std::move(path)), inode_(InodeAtPath()), id_(ReadFolderId(path_).value_or("")) {
  std::error_code error;
  for (fs::directory_iterator entry(path_, error), end; unused_ && !error && entry != end;
       entry.increment(error)) {
    unused_ = entry->path().filename().string().starts_with('!');
  }
}

std::optional<StoreFolder::Inode> StoreFolder::InodeAtPath() const {
  struct stat status = {};
  if (stat(path_.c_str(), &status) != 0) return std::nullopt;
  return Inode(status.st_dev, status.st_ino);
}

absl::Status StoreFolder::CheckIsOwn() {
  const std::optional<Inode> inode = InodeAtPath();
  if (!inode.has_value()) return FileError("open the state folder", path_, errno);
  const std::lock_guard lock(mutex_);
  if (inode != inode_) {
    const absl::StatusOr<std::string> id = ReadFolderId(path_);
    // A new volume has no id. Neither has a bare mount point, but that shares its parent's device.
    struct stat parent = {};
    const bool new_volume = absl::IsNotFound(id.status()) &&
                            stat((path_ / "").parent_path().parent_path().c_str(), &parent) == 0 &&
                            parent.st_dev != inode->first;
    if (unused_ ? !id.ok() && !new_volume : !id.ok() || *id != id_) {
      return absl::UnavailableError(absl::StrCat(
          path_.string(),
          " is no longer the state folder that was opened: mount that one again, or restart this "
          "program to use the new one"));
    }
    inode_ = inode;
    id_ = id.value_or("");
    spellings_.clear();
  }
  unused_ = false;
  return absl::OkStatus();
}

absl::StatusOr<fs::path> StoreFolder::Of(const Name& name) {
  if (absl::Status own = CheckIsOwn(); !own.ok()) return own;
  const fs::path folder = path_ / name.text();
  // Test for !ID, because it matches the file !id only where letter case is ignored.
  if (std::error_code ignored; !fs::exists(path_ / "!ID", ignored)) return folder;
  const absl::StatusOr<bool> is_first = HasSpellingOf(name);
  if (!is_first.ok()) return is_first.status();
  return *is_first ? folder : folder / ("!case-" + CapitalsOf(name.text()));
}

absl::StatusOr<bool> StoreFolder::HasSpellingOf(const Name& name) {
  const std::lock_guard lock(mutex_);
  if (spellings_.size() > kMaxSpellings) spellings_.clear();
  fs::path parent = path_;
  std::string key;
  for (const absl::string_view part : absl::StrSplit(name.text(), '/')) {
    const std::string segment(part), parent_key = key + "/";
    key = parent_key + absl::AsciiStrToLower(segment);
    std::error_code error;
    if (fs::create_directory(parent / segment, error)) spellings_[key] = segment;
    if (error) return FileError("make", parent / segment, error.value());
    if (!spellings_.contains(key)) {
      for (fs::directory_iterator entry(parent, error), end; !error && entry != end;
           entry.increment(error)) {
        const std::string found = entry->path().filename();
        std::string& spelling = spellings_[parent_key + absl::AsciiStrToLower(found)];
        if (spelling.empty() || !entry->is_symlink(error)) spelling = found;
      }
    }
    const auto spelling = spellings_.find(key);
    if (spelling == spellings_.end())
      return FileError("list", parent, error ? error.value() : ENOENT);
    if (spelling->second != segment) return false;
    parent /= segment;
  }
  return true;
}

}  // namespace grid::internal
