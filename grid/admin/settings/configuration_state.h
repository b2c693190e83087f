// ConfigurationState: whether the flags and the file of --config are in force. Thread-safe.
//
// Unlike other files, this one is applied only by a reload. The start and the reload log their own
// findings, so this logs only that the file has changed.
#ifndef GRID_GRID_ADMIN_SETTINGS_CONFIGURATION_STATE_H_
#define GRID_GRID_ADMIN_SETTINGS_CONFIGURATION_STATE_H_

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/base/text_file.h"
#include "grid/base/watched_setting.h"

namespace grid::admin {

class ConfigurationState final : public internal::WatchedSetting {
 public:
  // `path` may be empty. `warnings`: those of the start.
  ConfigurationState(std::string path, std::vector<std::string> warnings,
                     std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log);

  // Before a reload reads the file: its text, for the functions below.
  std::optional<std::string> Read() const;
  // `fault`: why a part of `text` is not in force.
  void OnApplied(std::optional<std::string> text, absl::Status fault,
                 std::vector<std::string> warnings);
  void OnRefused(std::optional<std::string> text, absl::Status why);

 private:
  void Update(When when, internal::SettingState& state) override
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string path_;
  const std::shared_ptr<LogSink> changes_log_;
  absl::StatusOr<internal::FileVersion> version_ ABSL_GUARDED_BY(mutex_);  // at the last check
  // Nothing if it is no readable file.
  std::optional<std::string> applied_ ABSL_GUARDED_BY(mutex_), refused_ ABSL_GUARDED_BY(mutex_);
  absl::Status partly_applied_ ABSL_GUARDED_BY(mutex_), refusal_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::string> warnings_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_CONFIGURATION_STATE_H_
