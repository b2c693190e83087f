// The state of a name is the file !state in the name's folder. Every operation is one change:
//
//   1. It creates a draft, !drafts/EPOCH.RANDOM.
//   2. It lists the drafts. It fails if one has a greater epoch, and deletes those with smaller ones.
//   3. It reads !state, and fails if that has a greater epoch.
//   4. It writes the draft, and renames it to !state. That is the commit.
//
// Of two holders that overlap, at least one sees the other's draft in step 2. Either the earlier
// holder fails there, or the later one deletes the earlier one's draft, whose rename then fails. So
// no holder waits for another, and a holder that hangs can't commit after a later Load.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>
#include <cerrno>
#include <cstddef>
#include <filesystem>
#include <future>
#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/hash/hash.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/directory/internal/state_folders.h"
#include "grid/directory/internal/state_record.h"
#include "grid/directory/state_store.h"

namespace grid {
namespace {

namespace fs = std::filesystem;
using internal::StateRecord;

// No segment of a name begins so: what belongs to a name is beside the folders of longer ones.
constexpr char kState[] = "!state";
constexpr char kDrafts[] = "!drafts";
constexpr char kOldDraft[] = "!new";  // of release 0ec00e1

absl::Status FileError(const char* action, const fs::path& file, int error) {
  return absl::UnavailableError(absl::StrCat("can't ", action, " ", file.string(), ": ",
                                             std::generic_category().message(error)));
}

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

// StoreFolder: finds the folder of a name's state, and makes sure that it is the store's own and that
// name's alone. Thread-safe; it waits for the disk.
class StoreFolder {
 public:
  explicit StoreFolder(std::shared_ptr<internal::FolderIdentity> identity)
      : identity_(std::move(identity)), path_(identity_->path()) {}

  // kUnavailable while the path leads to another folder, such as the bare mount point.
  absl::Status CheckIsOwn() { return identity_->Check().status(); }
  // The result may not exist yet. It has the errors of CheckIsOwn.
  absl::StatusOr<fs::path> Of(const Name& name);

 private:
  // Makes the folders of `name`. False if one of them was made for a name in other letter case.
  absl::StatusOr<bool> HasSpellingOf(const Name& name, uint64_t mount);

  const std::shared_ptr<internal::FolderIdentity> identity_;
  const fs::path path_;
  std::mutex mutex_;
  // Where letter case is ignored: the last segment of each folder as the disk spells it, by its
  // relative path in lower case.
  absl::flat_hash_map<std::string, std::string> spellings_ ABSL_GUARDED_BY(mutex_);
  uint64_t mount_ ABSL_GUARDED_BY(mutex_) = 0;  // on which they were read
};

absl::StatusOr<fs::path> StoreFolder::Of(const Name& name) {
  const absl::StatusOr<uint64_t> mount = identity_->Check();
  if (!mount.ok()) return mount.status();
  const fs::path folder = path_ / name.text();
  // Test for !ID, because it matches the file !id only where letter case is ignored.
  if (std::error_code ignored; !fs::exists(path_ / "!ID", ignored)) return folder;
  const absl::StatusOr<bool> is_first = HasSpellingOf(name, *mount);
  if (!is_first.ok()) return is_first.status();
  return *is_first ? folder : folder / ("!case-" + CapitalsOf(name.text()));
}

absl::StatusOr<bool> StoreFolder::HasSpellingOf(const Name& name, uint64_t mount) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(mount_, mount) != mount || spellings_.size() > kMaxSpellings)
    spellings_.clear();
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

// A descriptor that is closed.
class File {
 public:
  File(const fs::path& path, int flags) : number_(open(path.c_str(), flags | O_CLOEXEC, 0600)) {}
  ~File() {
    if (number_ >= 0) close(number_);
  }
  File(const File&) = delete;
  File& operator=(const File&) = delete;
  int number() const { return number_; }
  bool ok() const { return number_ >= 0; }

 private:
  const int number_;
};

// Repeats `call` while signals interrupt it.
template <typename Call>
auto Uninterrupted(Call call) {
  auto result = call();
  while (result < 0 && errno == EINTR) result = call();
  return result;
}

absl::StatusOr<StateRecord> Read(const fs::path& path) {
  const File file(path, O_RDONLY);
  if (!file.ok()) {
    if (errno == ENOENT) return StateRecord();
    return FileError("open", path, errno);
  }
  std::string text;
  char part[64 << 10];
  for (;;) {
    const ssize_t size = Uninterrupted([&] { return read(file.number(), part, sizeof(part)); });
    if (size < 0) return FileError("read", path, errno);
    if (size == 0) break;
    text.append(part, static_cast<size_t>(size));
    if (text.size() > StateStore::kMaxBytes + sizeof(part)) {  // more than a state and its head
      return absl::DataLossError(absl::StrCat(path.string(), " is not a state: it has more than ",
                                              StateStore::kMaxBytes, " bytes"));
    }
  }
  absl::StatusOr<StateRecord> record = StateRecord::Parse(text);
  if (record.ok()) return record;
  return absl::Status(record.status().code(),
                      absl::StrCat(path.string(), " ", record.status().message()));
}

// The next content of a state file. It is deleted unless it is committed.
class Draft {
 public:
  Draft(const fs::path& folder, uint64_t epoch)
      : folder_(folder),
        epoch_(epoch),
        path_(folder / kDrafts / absl::StrCat(epoch, ".", std::random_device()())),
        file_(path_, O_WRONLY | O_CREAT | O_EXCL),
        error_(errno) {}
  ~Draft() {
    if (file_.ok()) unlink(path_.c_str());
  }
  Draft(const Draft&) = delete;
  Draft& operator=(const Draft&) = delete;

  // Deletes the drafts of earlier holders. Returns the greatest epoch of any draft.
  absl::StatusOr<uint64_t> DisplaceEarlier() const {
    if (!file_.ok()) return FileError("open", path_, error_);
    uint64_t greatest = epoch_;
    std::error_code error;
    fs::directory_iterator other(path_.parent_path(), error);
    for (; !error && other != fs::directory_iterator(); other.increment(error)) {
      uint64_t epoch = 0;
      if (!absl::SimpleAtoi(other->path().stem().string(), &epoch)) continue;
      greatest = std::max(greatest, epoch);
      if (epoch < epoch_ && unlink(other->path().c_str()) < 0 && errno != ENOENT) {
        return FileError("delete", other->path(), errno);
      }
    }
    if (error) return FileError("list", path_.parent_path(), error.value());
    return greatest;
  }

  // Readers see the old state or the new one, also after a loss of power. Returns false if a later
  // holder has deleted this draft.
  absl::StatusOr<bool> Commit(const std::string& text) const {
    for (size_t done = 0; done < text.size();) {
      const ssize_t size = Uninterrupted(
          [&] { return write(file_.number(), text.data() + done, text.size() - done); });
      if (size < 0) return FileError("write", path_, errno);
      done += static_cast<size_t>(size);
    }
    if (fsync(file_.number()) < 0) return FileError("write", path_, errno);
    std::error_code error;
    fs::rename(path_, folder_ / kState, error);
    if (error == std::errc::no_such_file_or_directory) return false;
    if (error) return FileError("replace", folder_ / kState, error.value());
    const File entries(folder_, O_RDONLY | O_DIRECTORY);
    if (!entries.ok() || fsync(entries.number()) < 0) return FileError("write", folder_, errno);
    return true;
  }

 private:
  const fs::path folder_;
  const uint64_t epoch_;
  const fs::path path_;
  const File file_;
  const int error_;  // of opening the file
};

// A refused Save may be a lost state, so any burst that fits into memory may wait.
uint64_t MaxBytesWaitingForDisk() {
  const int64_t memory = int64_t{sysconf(_SC_PHYS_PAGES)} * sysconf(_SC_PAGESIZE);
  return static_cast<uint64_t>(std::max(memory, int64_t{4} << 30));
}

class FolderStateStore final : public internal::RecordStore {
 public:
  explicit FolderStateStore(internal::OpenedFolder folder)
      : RecordStore(MaxBytesWaitingForDisk()),
        folder_(std::move(folder.identity)),
        threads_(std::move(folder.threads)) {
    for (int i = 0; i < 256; ++i) strands_.push_back(asio::make_strand(*threads_));
  }
  // Waits for this store's changes, because other stores may keep the threads running.
  ~FolderStateStore() override {
    in_use_.reset();
    unused_.wait();
  }

 private:
  using Strand = asio::strand<asio::io_context::executor_type>;

  // The changes of one name run in order: a Load must not write back what a Save has just replaced.
  void StartChange(Change change) override {
    Strand& strand = strands_[absl::Hash<Name>()(change.name) % strands_.size()];
    asio::post(strand, [this, in_use = in_use_, change = std::move(change)]() mutable {
      const absl::StatusOr<fs::path> folder = folder_.Of(change.name);
      Loaded result = folder.ok() ? Apply(change, *folder) : folder.status();
      // Check again, because the folder may have been unmounted meanwhile.
      if (absl::Status own = folder_.CheckIsOwn(); !own.ok()) result = std::move(own);
      change.finish(std::move(result)).Post();
    });
  }

  // Returns the state that is stored afterwards.
  static Loaded Apply(const Change& change, const fs::path& folder) {
    const uint64_t epoch = change.epoch;
    std::error_code error;
    fs::create_directories(folder / kDrafts, error);
    if (error) return FileError("make", folder / kDrafts, error.value());
    // The second attempt finds the epoch of the holder that has deleted the first one's draft.
    for (int attempt = 0; attempt < 2; ++attempt) {
      const Draft draft(folder, epoch);
      const absl::StatusOr<uint64_t> newest = draft.DisplaceEarlier();
      if (!newest.ok()) return newest.status();
      absl::StatusOr<StateRecord> record = Read(folder / kState);
      if (!record.ok()) return record.status();
      const uint64_t stored = std::exchange(record->epoch, std::max(record->epoch, *newest));
      absl::Status fenced = record->Enter(change.name, epoch, change.access);
      if (!fenced.ok()) return fenced;
      if (!change.saves() && epoch == stored) return std::move(record->state);  // nothing changes
      if (epoch > stored) unlink((folder / kOldDraft).c_str());
      if (change.saves()) record->state = change.state;
      const absl::StatusOr<bool> committed = draft.Commit(record->ToString());
      if (!committed.ok()) return committed.status();
      if (*committed) return std::move(record->state);
    }
    return FileError("replace", folder / kState, ENOENT);
  }

  StoreFolder folder_;
  const std::shared_ptr<asio::io_context> threads_;
  std::vector<Strand> strands_;
  // Each unfinished change holds a copy. The last copy destroys the promise, which makes `unused_` ready.
  std::shared_ptr<std::promise<void>> in_use_ = std::make_shared<std::promise<void>>();
  const std::future<void> unused_ = in_use_->get_future();
};

}  // namespace

absl::StatusOr<std::shared_ptr<StateStore>> MakeFolderStateStore(const std::string& folder) {
  absl::StatusOr<internal::OpenedFolder> opened = internal::OpenStateFolder(folder);
  if (!opened.ok()) return opened.status();
  return std::make_shared<FolderStateStore>(*std::move(opened));
}

}  // namespace grid
