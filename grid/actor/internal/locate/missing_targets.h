// MissingTargets: asks the directory about subscribers that their members no longer have. Such a
// subscriber has left, or its name has a later holder that no watch has reported yet.
//
// The names of all topics share one lookup at a time, which is repeated until the directory is complete.
// Any thread. A Location may hold its lock.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_MISSING_TARGETS_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_MISSING_TARGETS_H_

#include <deque>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "grid/actor/target.h"
#include "grid/directory/directory.h"
#include "grid/loop/alarms.h"

namespace grid::internal {

class Location;

class MissingTargets final : public std::enable_shared_from_this<MissingTargets> {
 public:
  MissingTargets(Directory* directory, std::shared_ptr<Alarms> alarms)
      : alarms_(std::move(alarms)), directory_(directory) {}

  // Passes the answers to Location::OnMissingResolved.
  void LookUp(std::weak_ptr<Location> location, Target target);
  // The directory is not used afterwards.
  void Close();

 private:
  using Missing = std::pair<std::weak_ptr<Location>, Target>;

  void AskNext();
  void OnResolved(const std::vector<Missing>& batch, const absl::StatusOr<Resolution>& resolution);

  const std::shared_ptr<Alarms> alarms_;
  std::mutex mutex_;
  Directory* directory_ ABSL_GUARDED_BY(mutex_);  // null: closed
  std::deque<Missing> unasked_ ABSL_GUARDED_BY(mutex_);
  bool busy_ ABSL_GUARDED_BY(mutex_) = false;  // a lookup or an alarm is pending
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_MISSING_TARGETS_H_
