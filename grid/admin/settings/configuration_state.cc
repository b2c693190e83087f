#include "grid/admin/settings/configuration_state.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/admin/settings/yaml_scan.h"
#include "grid/base/text_file.h"

namespace grid::admin {

ConfigurationState::ConfigurationState(std::string path, std::vector<std::string> warnings,
                                       std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log)
    : WatchedSetting(std::move(clock), NullLog()),
      path_(std::move(path)),
      changes_log_(internal::GuardedLog(std::move(log))),
      applied_(Read()),
      warnings_(std::move(warnings)) {}

std::optional<std::string> ConfigurationState::Read() const {
  if (path_.empty()) return std::nullopt;
  absl::StatusOr<internal::TextFile> file = internal::ReadTextFile(path_, kMaxYamlBytes);
  return file.ok() ? std::optional(std::move(file->text)) : std::nullopt;
}

void ConfigurationState::OnApplied(std::optional<std::string> text, absl::Status fault,
                                   std::vector<std::string> warnings) {
  const std::lock_guard lock(mutex_);
  applied_ = std::move(text);
  partly_applied_ = std::move(fault);
  refusal_ = absl::OkStatus();
  warnings_ = std::move(warnings);
  Refresh(When::kNow);
}

void ConfigurationState::OnRefused(std::optional<std::string> text, absl::Status why) {
  const std::lock_guard lock(mutex_);
  refused_ = std::move(text);
  refusal_ = std::move(why);
  Refresh(When::kNow);
}

void ConfigurationState::Update(When when, internal::SettingState& state) {
  const absl::StatusOr<internal::FileVersion> version = internal::LookAtFile(path_);
  const bool same_file = std::exchange(version_, version) == version;
  if (same_file && when == When::kIfDue && state.fault.ok()) return;
  state.warnings = warnings_;
  const std::optional<std::string> text = Read();
  if (!refusal_.ok() && text == refused_) {
    state.fault = refusal_;
  } else if (text == applied_) {
    state.fault = partly_applied_;
  } else {
    const absl::Status changed = absl::FailedPreconditionError(
        absl::StrCat(path_, " has changed; reload the node to apply it"));
    if (std::exchange(state.fault, changed) == changed) return;
    changes_log_->Log(LogLevel::kInfo, std::string(changed.message()));
  }
}

}  // namespace grid::admin
