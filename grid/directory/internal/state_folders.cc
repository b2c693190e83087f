#include "grid/directory/internal/state_folders.h"

#include <fcntl.h>
#include <unistd.h>

#include <boost/asio/executor_work_guard.hpp>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <mutex>
#include <optional>
#include <random>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/base/text_file.h"
#include "handlers/internal/resources.h"

namespace grid::internal {
namespace {

// Limit the number and the paths of the kept ids, because a member sends them to all others.
constexpr size_t kMaxFolderIds = 8, kMaxFolderPathBytes = 255;

constexpr char kPinsVariable[] = "GRID_STATE_FOLDERS";
// Linux starts no program with a variable above 128 KiB. This much holds some hundreds of folders.
constexpr size_t kMaxPinBytes = 64 << 10;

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

struct KnownFolder : StateFolder {
  std::string admitted_id = {};  // if `in_use`
  bool doubted = false;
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
  std::vector<std::pair<std::string, std::weak_ptr<FolderIdentity>>>
      identities;  // the oldest first
};

// The identity that the member has pinned for `path`, if this process is one of its isolated actors.
std::optional<std::string> PinOfMember(const std::string& path) {
  const char* const variable = std::getenv(kPinsVariable);
  const std::vector<std::string> words = absl::StrSplit(variable != nullptr ? variable : "", ',');
  // Compare the process ids, because the actor's own children inherit the variable.
  if (words[0] != std::to_string(getppid())) return std::nullopt;
  const std::string start = absl::WebSafeBase64Escape(path) + ":";
  for (const std::string& word : words) {
    if (word.starts_with(start)) return word.substr(start.size());
  }
  return std::nullopt;
}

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
  const size_t states = CountStates(path);
  lock.lock();
  known.reader = 0;
  known.states = states;
  known.lacks_id = absl::IsNotFound(found.status());
  if (found.ok()) {
    known.id = *found;
  } else if (known.lacks_id && !in_use) {
    known.id.clear();
  } else if (known.lacks_id && make_id && !known.id.empty()) {
    known.id = kMissingFolderId;
  }
}

// As FolderIdentity::Admit. Asks the guards only about a folder that is new, refused or doubted.
absl::Status AdmitFolder(const std::string& path, const std::string& id, bool used) {
  OpenedFolders& opened = OpenedFolders::OfProcess();
  std::unique_lock lock(opened.mutex);
  const auto found = opened.known.find(path);
  if (found == opened.known.end()) return absl::OkStatus();  // members do not compare it
  KnownFolder& known = found->second;
  const bool in_use = known.in_use && (used || known.admitted_id == id);
  if (in_use && !known.doubted) return absl::OkStatus();
  lock.unlock();
  const size_t states = CountStates(path);
  absl::Status admitted = AskStoreGuards(path, {.id = id, .states = states, .in_use = in_use});
  lock.lock();
  if (!admitted.ok()) {
    if (in_use) known.in_use = false;
    return admitted;
  }
  if (!in_use) known.began_empty = states == 0;
  if (!id.empty()) known.id = id;
  known.admitted_id = id;
  known.states = states;
  known.in_use = true;
  known.doubted = false;
  return admitted;
}

}  // namespace

absl::StatusOr<OpenedFolder> OpenStateFolder(const std::string& folder) {
  const std::string path = NormalFolderPath(folder);
  const std::optional<std::string> pinned = PinOfMember(path);
  std::error_code error;
  if (!pinned.has_value()) std::filesystem::create_directories(folder, error);
  if (error)
    return absl::UnavailableError(absl::StrCat("can't make ", folder, ": ", error.message()));
  OpenedFolders& opened = OpenedFolders::OfProcess();
  std::unique_lock lock(opened.mutex);
  std::erase_if(opened.threads, [](const auto& entry) { return entry.second.expired(); });
  std::weak_ptr<DiskThreads>& known = opened.threads[{getpid(), path}];
  std::shared_ptr<DiskThreads> threads = known.lock();
  const bool is_first = threads == nullptr;
  if (is_first) {
    threads = std::make_shared<DiskThreads>();
    if (absl::Status started = threads->Start(); !started.ok()) return started;
    known = threads;
  }
  // Read the disk without the lock, so that a hung one delays no status report.
  lock.unlock();
  const std::shared_ptr<boost::asio::io_context> io(threads, &threads->io);
  if (pinned.has_value())
    return OpenedFolder{io, std::make_shared<FolderIdentity>(AbsolutePath(folder), *pinned)};
  const absl::StatusOr<std::string> found = InspectFolder(path, /*make_id=*/is_first);
  auto identity =
      std::make_shared<FolderIdentity>(AbsolutePath(folder), std::bind_front(AdmitFolder, path));
  const size_t states = CountStates(path);
  lock.lock();
  if (opened.known.size() < kMaxFolderIds && path.size() <= kMaxFolderPathBytes)
    opened.known.try_emplace(path);
  if (is_first && found.ok() && opened.known.contains(path)) {
    opened.known[path].id = *found;
    opened.known[path].states = states;
  }
  std::erase_if(opened.identities, [](const auto& entry) { return entry.second.expired(); });
  opened.identities.emplace_back(path, identity);
  return OpenedFolder{io, std::move(identity)};
}

void DoubtStateFolder(const std::string& path) {
  OpenedFolders& opened = OpenedFolders::OfProcess();
  const std::lock_guard lock(opened.mutex);
  opened.known.at(path).doubted = true;
}

std::string PinStateFolders() {
  OpenedFolders& opened = OpenedFolders::OfProcess();
  std::unique_lock lock(opened.mutex);
  const auto identities = opened.identities;
  lock.unlock();
  std::string variable = absl::StrCat(kPinsVariable, "=", getpid());
  std::set<std::string> pinned;
  for (const auto& [path, weak] : identities) {
    const std::shared_ptr<FolderIdentity> identity = weak.lock();
    if (identity == nullptr || variable.size() > kMaxPinBytes || !pinned.insert(path).second)
      continue;
    absl::StrAppend(&variable, ",", absl::WebSafeBase64Escape(path), ":", identity->Pin());
  }
  return variable;
}

std::string NormalFolderPath(const std::string& folder) {
  return (std::filesystem::path(AbsolutePath(folder)) / "").lexically_normal().parent_path();
}

std::map<std::string, StateFolder> StateFolders() {
  OpenedFolders& opened = OpenedFolders::OfProcess();
  const std::lock_guard lock(opened.mutex);
  const auto now = std::chrono::steady_clock::now();
  std::map<std::string, StateFolder> folders;
  for (auto& entry : opened.known) {
    KnownFolder& known = entry.second;
    folders[entry.first] = static_cast<const StateFolder&>(known);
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
