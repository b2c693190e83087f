// WatchedFile: the parsed content of a small file, which is read again when it changes.
//
//   auto file = WatchedFile<Rules>::Open({.path = path, .max_bytes = 1 << 20}, ParseRules);
//   std::shared_ptr<const Rules> rules = (*file)->Content();
//
// Thread-safe. Checks the file for changes at most once a second, by the injected clock, so that
// Content is cheap. While the file can't be used, the last usable content stays in force and the
// log gets one warning.
#ifndef GRID_GRID_BASE_WATCHED_FILE_H_
#define GRID_GRID_BASE_WATCHED_FILE_H_

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/text_file.h"

namespace grid::internal {

struct WatchedFileOptions {
  std::string path = {};
  size_t max_bytes = 0;
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog
};

template <typename T>
class WatchedFile {
 public:
  // May change the text. Its errors must name the file.
  using Parser = std::function<absl::StatusOr<T>(std::string& text)>;

  // Errors: those of ReadTextFile and of `parse`.
  static absl::StatusOr<std::unique_ptr<WatchedFile>> Open(WatchedFileOptions options,
                                                           Parser parse) {
    if (options.clock == nullptr) options.clock = RealClock();
    options.log = GuardedLog(std::move(options.log));
    std::unique_ptr<WatchedFile> file(new WatchedFile(std::move(options), std::move(parse)));
    const std::lock_guard lock(file->mutex_);
    if (absl::Status read = file->Read(); !read.ok()) return read;
    return file;
  }

  std::shared_ptr<const T> Content() {
    const TimePoint now = options_.clock->Now();
    const std::lock_guard lock(mutex_);
    if (now >= next_check_) Refresh(now);
    return content_;
  }

 private:
  static constexpr std::chrono::seconds kCheckEvery{1};

  WatchedFile(WatchedFileOptions options, Parser parse)
      : options_(std::move(options)),
        parse_(std::move(parse)),
        next_check_(options_.clock->Now() + kCheckEvery) {}

  absl::Status Read() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    absl::StatusOr<TextFile> file = ReadTextFile(options_.path, options_.max_bytes);
    if (!file.ok()) return file.status();
    absl::StatusOr<T> parsed = parse_(file->text);
    if (!parsed.ok()) return parsed.status();
    content_ = std::make_shared<const T>(*std::move(parsed));
    version_ = file->version;
    return absl::OkStatus();
  }

  void Refresh(TimePoint now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    next_check_ = now + kCheckEvery;
    const absl::StatusOr<FileVersion> version = LookAtFile(options_.path);
    const absl::Status read = !version.ok() || *version == version_ ? version.status() : Read();
    if (std::exchange(failure_, read) == read || read.ok()) return;
    options_.log->Log(LogLevel::kWarning,
                      std::string(read.message()) + "; its previous content stays in use");
  }

  const WatchedFileOptions options_;
  const Parser parse_;
  std::mutex mutex_;
  TimePoint next_check_ ABSL_GUARDED_BY(mutex_);
  FileVersion version_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const T> content_ ABSL_GUARDED_BY(mutex_);
  absl::Status failure_ ABSL_GUARDED_BY(mutex_);  // of the last check; it is not logged again
};

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_WATCHED_FILE_H_
