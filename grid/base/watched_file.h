// WatchedFile: the content of one or a few small files, which is loaded again when they change.
//
//   auto file = WatchedFile<Rules>::Open({.paths = {path}}, LoadRules);
//   std::shared_ptr<const Rules> rules = (*file)->Content();
//
// While the files can't be used, the last usable content stays in force. See WatchedSetting.
#ifndef GRID_GRID_BASE_WATCHED_FILE_H_
#define GRID_GRID_BASE_WATCHED_FILE_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/base/text_file.h"
#include "grid/base/watched_setting.h"

namespace grid::internal {

struct WatchedFileOptions {
  std::vector<std::string> paths = {};     // empty ones are skipped
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog
};

template <typename T>
class WatchedFile final : public WatchedSetting {
 public:
  // Reads the files. `current` is in force, and null at first. Errors and warnings name the file.
  using Loader =
      std::function<absl::StatusOr<T>(const T* current, std::vector<std::string>& warnings)>;

  // Errors: those of `load`.
  static absl::StatusOr<std::shared_ptr<WatchedFile>> Open(WatchedFileOptions options,
                                                           Loader load) {
    std::shared_ptr<WatchedFile> file(new WatchedFile(std::move(options), std::move(load)));
    const std::lock_guard lock(file->mutex_);
    file->Refresh(When::kNow);
    if (file->content_ == nullptr) return file->first_error_;
    return file;
  }

  std::shared_ptr<const T> Content() {
    const std::lock_guard lock(mutex_);
    Refresh(When::kIfDue);
    return content_;
  }

 private:
  static constexpr size_t kMaxWarnings = 100;

  WatchedFile(WatchedFileOptions options, Loader load)
      : WatchedSetting(std::move(options.clock), std::move(options.log)),
        paths_(std::move(options.paths)),
        load_(std::move(load)) {
    std::erase(paths_, "");
  }

  // The versions are taken before the files are read, so a write meanwhile is seen the next time.
  void Update(When when, SettingState& state) override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    std::vector<std::optional<FileVersion>> versions;
    versions.reserve(paths_.size());
    for (const std::string& path : paths_) {
      const absl::StatusOr<FileVersion> version = LookAtFile(path);
      versions.push_back(version.ok() ? std::optional(*version) : std::nullopt);
    }
    if (when == When::kIfDue && state.fault.ok() && versions == versions_) return;
    std::vector<std::string> warnings;
    absl::StatusOr<T> loaded = load_(content_.get(), warnings);
    if (!loaded.ok() && content_ == nullptr) {
      first_error_ = loaded.status();
    } else if (!loaded.ok()) {
      state.fault = absl::FailedPreconditionError(absl::StrCat(
          loaded.status().message(), paths_.size() == 1 ? "; its previous content stays in use"
                                                        : "; the previous files stay in use"));
    } else {
      if (content_ != nullptr && versions != versions_) {
        log().Log(LogLevel::kInfo,
                  absl::StrCat("applied the new content of ", absl::StrJoin(paths_, ", ")));
      }
      if (warnings.size() > kMaxWarnings) warnings.resize(kMaxWarnings);
      content_ = std::make_shared<const T>(*std::move(loaded));
      versions_ = std::move(versions);
      state = {.generation = state.generation + 1, .warnings = std::move(warnings)};
    }
  }

  std::vector<std::string> paths_;
  const Loader load_;
  std::vector<std::optional<FileVersion>> versions_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const T> content_ ABSL_GUARDED_BY(mutex_);
  absl::Status first_error_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_WATCHED_FILE_H_
