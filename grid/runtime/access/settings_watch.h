// SettingsWatch: all settings of one manager that can change while it runs. Thread-safe.
#ifndef GRID_GRID_RUNTIME_ACCESS_SETTINGS_WATCH_H_
#define GRID_GRID_RUNTIME_ACCESS_SETTINGS_WATCH_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/watched_setting.h"

namespace grid::internal {

class SettingsWatch {
 public:
  // What has to be done when a setting changes.
  enum class Affects {
    kNothing,
    kAccess,          // connections and streams are checked again
    kOwnCredentials,  // the same, after the new credentials have been proven to the peers
  };
  struct Summary {
    // Sums of generations.
    uint64_t access = 0, own_credentials = 0;
    std::vector<std::string> faults = {}, warnings = {};
  };

  void Add(std::shared_ptr<WatchedSetting> setting, Affects affects = Affects::kNothing);
  bool empty() const;
  Summary Check(WatchedSetting::When when = WatchedSetting::When::kIfDue) const;

 private:
  mutable std::mutex mutex_;
  std::vector<std::pair<std::shared_ptr<WatchedSetting>, Affects>> settings_
      ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_SETTINGS_WATCH_H_
