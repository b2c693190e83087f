#include "grid/directory/internal/state_folders.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <boost/asio/executor_work_guard.hpp>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <mutex>
#include <random>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/text_file.h"
#include "handlers/internal/resources.h"

namespace grid::internal {
namespace {

// Limit the number and the paths of the kept ids, because a member sends them to all others.
constexpr size_t kMaxFolderIds = 8, kMaxFolderPathBytes = 255;

constexpr std::chrono::seconds kShortestRereadInterval{1};

// Has no effect in a folder that is read-only or does not exist.
void MakeFolderId(const std::string& path) {
  std::random_device random;
  const std::string id =
      absl::StrCat(absl::Hex(uint64_t{random()} << 32 | random(), absl::kZeroPad16));
  const std::string draft = absl::StrCat(path, ".", id);
  const int file = open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0) return;
  const bool written = write(file, id.data(), id.size()) == std::ssize(id) && fsync(file) == 0;
  close(file);
  // Prefer link, which replaces no file, so that members that start at once read the same id. After
  // a rename they agree at their next reread.
  std::error_code ignored;
  if (written && link(draft.c_str(), path.c_str()) != 0 && access(path.c_str(), F_OK) != 0)
    std::filesystem::rename(draft, path, ignored);
  unlink(draft.c_str());
}

// The errors are those of ReadFolderId.
absl::StatusOr<std::string> InspectFolder(const std::string& folder, bool make_id) {
  absl::StatusOr<std::string> id = ReadFolderId(folder);
  if (!make_id || !absl::IsNotFound(id.status())) return id;
  MakeFolderId(folder + "/!id");
  return ReadFolderId(folder);
}

struct DiskThreads {
  ~DiskThreads() {
    work.reset();
    for (std::thread& thread : threads) thread.join();
  }
  // The constructor of asio::thread_pool would hang if the system refused one of its threads.
  absl::Status Start() {
    return CreateThreads([this] {
      while (threads.size() < 4) threads.push_back(NamedThread("grid-state", [this] { io.run(); }));
    });
  }

  boost::asio::io_context io;
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work{io.get_executor()};
  std::vector<std::thread> threads;
};

struct KnownFolder {
  std::string id = {};
  bool lacks_id = false;  // at the last reread
  pid_t reader = 0;  // the process whose reread is in flight; a forked child has no such thread
  std::chrono::steady_clock::time_point read_at = std::chrono::steady_clock::now();
};

// Finds a folder by NormalFolderPath, so that two spellings of its path share one entry.
struct OpenedFolders {
  static OpenedFolders& OfProcess() {
    static auto* const folders = new OpenedFolders();
    return *folders;
  }

  std::mutex mutex;
  // The key includes the process id, because a forked child must start threads of its own.
  std::map<std::pair<pid_t, std::string>, std::weak_ptr<DiskThreads>> threads;
  std::map<std::string, KnownFolder> known;
};

void RereadFolder(const std::string& path) {
  OpenedFolders& opened = OpenedFolders::OfProcess();
  std::unique_lock lock(opened.mutex);
  KnownFolder& known = opened.known.at(path);
  const auto threads = opened.threads.find({getpid(), path});
  const bool in_use = threads != opened.threads.end() && !threads->second.expired();
  // Replace an id only at the second miss, because a restore may be about to bring it back.
  const bool make_id = in_use && known.lacks_id;
  const bool had_id = !known.id.empty();
  lock.unlock();
  // Write nothing into a bare mount point, because some file systems mount only on an empty folder.
  std::error_code ignored;
  const absl::StatusOr<std::string> found =
      InspectFolder(path, make_id && !(had_id && std::filesystem::is_empty(path, ignored)));
  lock.lock();
  known.reader = 0;
  known.lacks_id = absl::IsNotFound(found.status());
  if (found.ok()) {
    known.id = *found;
  } else if (known.lacks_id && !in_use) {
    known.id.clear();
  } else if (known.lacks_id && make_id && !known.id.empty()) {
    known.id = kMissingFolderId;
  }
}

}  // namespace

absl::StatusOr<std::shared_ptr<boost::asio::io_context>> OpenStateFolder(
    const std::string& folder) {
  const std::string path = NormalFolderPath(folder);
  OpenedFolders& opened = OpenedFolders::OfProcess();
  std::unique_lock lock(opened.mutex);
  std::erase_if(opened.threads, [](const auto& entry) { return entry.second.expired(); });
  std::weak_ptr<DiskThreads>& known = opened.threads[{getpid(), path}];
  std::shared_ptr<DiskThreads> threads = known.lock();
  if (threads == nullptr) {
    threads = std::make_shared<DiskThreads>();
    if (absl::Status started = threads->Start(); !started.ok()) return started;
    known = threads;
    // Read the id without the lock, so that a hung disk delays no status report.
    lock.unlock();
    const absl::StatusOr<std::string> found = InspectFolder(path, /*make_id=*/true);
    lock.lock();
    if (opened.known.size() < kMaxFolderIds && path.size() <= kMaxFolderPathBytes)
      opened.known.try_emplace(path);
    if (found.ok() && opened.known.contains(path)) opened.known[path].id = *found;
  }
  return std::shared_ptr<boost::asio::io_context>(threads, &threads->io);
}

absl::StatusOr<std::string> ReadFolderId(const std::string& folder) {
  const std::string path = folder + "/!id";
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0 && (errno == ENOENT || errno == ENOTDIR)) return absl::NotFoundError(path);
  if (file < 0) return absl::UnavailableError(path);
  std::array<char, 64> id = {};
  const ssize_t size = read(file, id.data(), id.size());
  close(file);
  if (size <= 0) return absl::UnavailableError(path);
  return std::string(id.data(), static_cast<size_t>(size));
}

std::string NormalFolderPath(const std::string& folder) {
  return (std::filesystem::path(AbsolutePath(folder)) / "").lexically_normal().parent_path();
}

std::map<std::string, std::string> StateFolders() {
  OpenedFolders& opened = OpenedFolders::OfProcess();
  const std::lock_guard lock(opened.mutex);
  const auto now = std::chrono::steady_clock::now();
  std::map<std::string, std::string> folders;
  for (auto& entry : opened.known) {
    KnownFolder& known = entry.second;
    folders[entry.first] = known.id;
    if (known.reader == getpid() || now < known.read_at + kShortestRereadInterval) continue;
    known.read_at = now;
    // Use a thread that no save needs and no destructor joins, because the mount may hang.
    const absl::Status started = CreateThreads([&] {
      NamedThread("grid-state-id", [path = entry.first] { RereadFolder(path); }).detach();
    });
    if (started.ok()) known.reader = getpid();
  }
  return folders;
}

}  // namespace grid::internal
