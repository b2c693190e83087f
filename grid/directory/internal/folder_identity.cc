#include "grid/directory/internal/folder_identity.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <ctime>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace grid::internal {
namespace {

uint64_t Nanoseconds(const auto& time) {
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000'000 + static_cast<uint64_t>(time.tv_nsec);
}

}  // namespace

absl::StatusOr<std::string> ReadFolderId(const std::string& folder, int flags) {
  const std::string path = folder + "/!id";
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC | flags);
  if (file < 0 && (errno == ENOENT || errno == ENOTDIR)) return absl::NotFoundError(path);
  if (file < 0) return absl::UnavailableError(path);
  std::array<char, 64> id = {};
  const ssize_t size = read(file, id.data(), id.size());
  close(file);
  if (size <= 0) return absl::UnavailableError(path);
  return std::string(id.data(), static_cast<size_t>(size));
}

size_t CountStates(const std::filesystem::path& folder) {
  namespace fs = std::filesystem;
  // Bound the search, because members repeat it every few seconds.
  constexpr size_t kMaxStates = 100, kMaxEntries = 1'000;
  size_t states = 0, entries = 0;
  std::error_code error;
  fs::recursive_directory_iterator entry(folder, fs::directory_options::skip_permission_denied,
                                         error);
  for (; !error && entry != fs::end(entry) && states < kMaxStates; entry.increment(error)) {
    // Count a folder that is too large to search as full, because it is no bare mount point.
    if (++entries > kMaxEntries) return kMaxStates;
    const std::string name = entry->path().filename();
    if (name == "!state") ++states;
    if (name.starts_with('!')) entry.disable_recursion_pending();
  }
  return states;
}

FolderIdentity::FolderIdentity(std::filesystem::path path, Admit admit)
    : path_(std::move(path)),
      admit_(std::move(admit)),
      inode_(InodeAt(path_).value_or(Inode())),
      id_(ReadFolderId(path_).value_or("")) {
  timespec now = {};
  clock_gettime(CLOCK_REALTIME, &now);
  opened_ = Nanoseconds(now);
  std::error_code error;
  for (std::filesystem::directory_iterator entry(path_, error), end;
       unused_ && !error && entry != end; entry.increment(error)) {
    unused_ = entry->path().filename().string().starts_with('!');
  }
}

FolderIdentity::FolderIdentity(std::filesystem::path path, std::string_view pinned)
    : path_(std::move(path)), unused_(false), admitted_(true) {
  const std::vector<std::string> words = absl::StrSplit(std::string(pinned), '.');
  if (std::string refusal; words.size() == 1 && absl::WebSafeBase64Unescape(words[0], &refusal))
    refusal_ = absl::UnavailableError(refusal);
  // A text that can't be read leaves an identity that matches no folder.
  if (words.size() != 5 || !absl::SimpleAtoi(words[0], &inode_.device) ||
      !absl::SimpleAtoi(words[1], &inode_.number) || !absl::SimpleAtoi(words[2], &inode_.birth) ||
      !absl::SimpleAtoi(words[3], &opened_) || !absl::WebSafeBase64Unescape(words[4], &id_)) {
    inode_ = {};
  }
}

std::string FolderIdentity::Pin() {
  std::unique_lock lock(mutex_);
  if (!admitted_) {
    lock.unlock();
    Check().IgnoreError();
    lock.lock();
  }
  if (!refusal_.ok()) return absl::WebSafeBase64Escape(refusal_.message());
  return absl::StrCat(inode_.device, ".", inode_.number, ".", inode_.birth, ".", opened_, ".",
                      absl::WebSafeBase64Escape(id_));
}

std::optional<FolderIdentity::Inode> FolderIdentity::InodeAt(const std::filesystem::path& path,
                                                             bool or_change) {
  struct statx status = {};
  if (statx(AT_FDCWD, path.c_str(), 0, STATX_INO | STATX_BTIME | STATX_MTIME, &status) != 0)
    return std::nullopt;
  if ((status.stx_mask & STATX_BTIME) == 0)
    status.stx_btime = or_change ? status.stx_mtime : statx_timestamp();
  return Inode{.device = uint64_t{status.stx_dev_major} << 32 | status.stx_dev_minor,
               .number = status.stx_ino,
               .birth = Nanoseconds(status.stx_btime)};
}

absl::StatusOr<uint64_t> FolderIdentity::Check() {
  if (const std::lock_guard lock(mutex_); admit_ == nullptr && !refusal_.ok()) return refusal_;
  const std::optional<Inode> inode = InodeAt(path_);
  if (!inode.has_value()) {
    return absl::UnavailableError(absl::StrCat("can't open the state folder ", path_.string(), ": ",
                                               std::generic_category().message(errno)));
  }
  const absl::StatusOr<std::string> id = ReadFolderId(path_, O_NONBLOCK);
  std::unique_lock lock(mutex_);
  const bool same_inode = *inode == inode_, same_id = id.ok() && *id == id_, had_id = !id_.empty();
  lock.unlock();
  // An operator may delete the id, and any process that opens the folder then makes a new one.
  const auto has_new_id = [&] {
    return !had_id || InodeAt(path_ / "!id", /*or_change=*/true).value_or(Inode()).birth > opened_;
  };
  const bool same = same_id || (same_inode && (!id.ok() || has_new_id()));
  // A new volume has no id. Neither has a bare mount point, but that shares its parent's device.
  const bool new_volume =
      !same && absl::IsNotFound(id.status()) &&
      InodeAt((path_ / "").parent_path().parent_path()).value_or(*inode).device != inode->device;

  lock.lock();
  // Another thread may have taken this very folder meanwhile.
  if (!same && !(*inode == inode_ && !same_inode)) {
    if (!unused_ || !(id.ok() || new_volume)) {
      return absl::UnavailableError(absl::StrCat(
          path_.string(),
          " is no longer the state folder that was opened: mount that one again, or restart this "
          "program to use the new one"));
    }
    id_.clear();
  }
  if (!same_inode) ++mounts_;
  inode_ = *inode;
  if (id.ok()) id_ = *id;
  if (admit_ != nullptr) {
    const std::string offered = id_;
    const bool used = admitted_;
    lock.unlock();
    absl::Status verdict = admit_(offered, used);
    lock.lock();
    refusal_ = std::move(verdict);
    admitted_ |= refusal_.ok();
  }
  // Forbid a change of folder once this one has been admitted, because actors would save its states into
  // the new one.
  unused_ = !admitted_;
  if (!refusal_.ok()) return refusal_;
  return mounts_;
}

}  // namespace grid::internal
