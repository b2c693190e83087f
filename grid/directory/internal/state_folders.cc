#include "grid/directory/internal/state_folders.h"

#include <fcntl.h>
#include <unistd.h>

#include <boost/asio/executor_work_guard.hpp>
#include <filesystem>
#include <mutex>
#include <random>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/read_file.h"
#include "handlers/internal/resources.h"

namespace grid::internal {
namespace {

// Limit the number and the paths of the kept ids, because a member sends them to all others.
constexpr size_t kMaxFolderIds = 8, kMaxFolderPathBytes = 255;

// Returns the id in the folder's file !id, and creates that file if it is missing. The id is empty if
// that fails, as in a read-only folder.
std::string ReadOrMakeFolderId(const std::string& folder) {
  const std::string path = folder + "/!id";
  if (access(path.c_str(), F_OK) != 0) {
    std::random_device random;
    const std::string id =
        absl::StrCat(absl::Hex(uint64_t{random()} << 32 | random(), absl::kZeroPad16));
    const std::string draft = absl::StrCat(path, ".", id);
    const int file = open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    // Use link, which replaces no file, so that members that start at once read the same id.
    std::error_code ignored;
    if (file >= 0 && write(file, id.data(), id.size()) == std::ssize(id) && fsync(file) == 0)
      std::filesystem::create_hard_link(draft, path, ignored);
    if (file >= 0) close(file);
    unlink(draft.c_str());
  }
  return ReadFile(path, /*limit=*/64).value_or("");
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

// Finds a folder by NormalFolderPath, so that two spellings of its path share one entry.
struct OpenedFolders {
  static OpenedFolders& OfProcess() {
    static auto* const folders = new OpenedFolders();
    return *folders;
  }

  std::mutex mutex;
  // The key includes the process id, because a forked child must start threads of its own.
  std::map<std::pair<pid_t, std::string>, std::weak_ptr<DiskThreads>> threads;
  std::map<std::string, std::string> ids;
};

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
    const std::string id = ReadOrMakeFolderId(path);
    lock.lock();
    const bool fits = opened.ids.size() < kMaxFolderIds || opened.ids.contains(path);
    if (fits && !id.empty() && path.size() <= kMaxFolderPathBytes) opened.ids[path] = id;
  }
  return std::shared_ptr<boost::asio::io_context>(threads, &threads->io);
}

std::string NormalFolderPath(const std::string& folder) {
  std::error_code ignored;
  return (std::filesystem::absolute(folder, ignored) / "").lexically_normal().parent_path();
}

std::map<std::string, std::string> StateFolderIds() {
  OpenedFolders& opened = OpenedFolders::OfProcess();
  const std::lock_guard lock(opened.mutex);
  return opened.ids;
}

}  // namespace grid::internal
