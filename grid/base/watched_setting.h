// WatchedSetting: a setting whose source can change while the process runs. It knows what is in
// force and, if the source differs from that, why. Every change of its state is logged once.
//
// Thread-safe. Looks at its source at most once a second, by the injected clock, so asking is cheap.
#ifndef GRID_GRID_BASE_WATCHED_SETTING_H_
#define GRID_GRID_BASE_WATCHED_SETTING_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"

namespace grid::internal {

inline constexpr Duration kSettingsCheckInterval = std::chrono::seconds(1);

struct SettingState {
  uint64_t generation = 0;                 // grows whenever other content comes into force
  absl::Status fault = {};                 // why the source is not in force
  std::vector<std::string> warnings = {};  // about what is in force
};

class WatchedSetting {
 public:
  enum class When { kIfDue, kNow };

  virtual ~WatchedSetting() = default;
  SettingState Check(When when = When::kIfDue);

 protected:
  // Null: the real clock, and DefaultLog.
  WatchedSetting(std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log);

  // Calls Update if that is due, and logs what is new in the state.
  void Refresh(When when) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  virtual void Update(When when, SettingState& state) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) = 0;
  LogSink& log() const { return *log_; }

  std::mutex mutex_;

 private:
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<LogSink> log_;
  TimePoint next_check_ ABSL_GUARDED_BY(mutex_) = TimePoint::min();
  SettingState state_ ABSL_GUARDED_BY(mutex_);
};

// A setting whose state `compute` derives from others, such as a conflict between two files.
std::shared_ptr<WatchedSetting> DerivedSetting(std::shared_ptr<Clock> clock,
                                               std::shared_ptr<LogSink> log,
                                               std::function<SettingState()> compute);

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_WATCHED_SETTING_H_
