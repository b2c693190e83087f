#include "grid/runtime/access/settings_watch.h"

namespace grid::internal {

void SettingsWatch::Add(std::shared_ptr<WatchedSetting> setting, Affects affects) {
  const std::lock_guard lock(mutex_);
  for (const auto& known : settings_) {
    if (known.first == setting) return;
  }
  if (setting != nullptr) settings_.emplace_back(std::move(setting), affects);
}

bool SettingsWatch::empty() const {
  const std::lock_guard lock(mutex_);
  return settings_.empty();
}

SettingsWatch::Summary SettingsWatch::Check(WatchedSetting::When when) const {
  std::unique_lock lock(mutex_);
  const auto settings = settings_;
  lock.unlock();
  Summary summary;
  for (const auto& [setting, affects] : settings) {
    const SettingState state = setting->Check(when);
    if (affects != Affects::kNothing) summary.access += state.generation;
    if (affects == Affects::kOwnCredentials) summary.own_credentials += state.generation;
    if (!state.fault.ok()) summary.faults.emplace_back(state.fault.message());
    summary.warnings.insert(summary.warnings.end(), state.warnings.begin(), state.warnings.end());
  }
  return summary;
}

}  // namespace grid::internal
