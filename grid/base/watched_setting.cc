#include "grid/base/watched_setting.h"

#include <algorithm>
#include <utility>

namespace grid::internal {
namespace {

class ComputedSetting final : public WatchedSetting {
 public:
  ComputedSetting(std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log,
                  std::function<SettingState()> compute)
      : WatchedSetting(std::move(clock), std::move(log)), compute_(std::move(compute)) {}

 private:
  void Update(When, SettingState& state) override { state = compute_(); }

  const std::function<SettingState()> compute_;
};

}  // namespace

WatchedSetting::WatchedSetting(std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log)
    : clock_(clock != nullptr ? std::move(clock) : RealClock()), log_(GuardedLog(std::move(log))) {}

SettingState WatchedSetting::Check(When when) {
  const std::lock_guard lock(mutex_);
  Refresh(when);
  return state_;
}

void WatchedSetting::Refresh(When when) {
  const TimePoint now = clock_->Now();
  if (when == When::kIfDue && now < next_check_) return;
  next_check_ = now + kSettingsCheckInterval;
  const SettingState before = state_;
  Update(when, state_);
  if (!state_.fault.ok() && state_.fault != before.fault) {
    log_->Log(LogLevel::kWarning, std::string(state_.fault.message()));
  }
  for (const std::string& warning : state_.warnings) {
    if (std::count(before.warnings.begin(), before.warnings.end(), warning) == 0) {
      log_->Log(LogLevel::kWarning, warning);
    }
  }
}

std::shared_ptr<WatchedSetting> DerivedSetting(std::shared_ptr<Clock> clock,
                                               std::shared_ptr<LogSink> log,
                                               std::function<SettingState()> compute) {
  return std::make_shared<ComputedSetting>(std::move(clock), std::move(log), std::move(compute));
}

}  // namespace grid::internal
