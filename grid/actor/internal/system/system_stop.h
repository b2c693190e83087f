// SystemStop: the phases of an actor system's stop, its time limits and its result. Under its
// owner's lock; the callbacks run later, as alarms.
#ifndef GRID_GRID_ACTOR_INTERNAL_SYSTEM_SYSTEM_STOP_H_
#define GRID_GRID_ACTOR_INTERNAL_SYSTEM_SYSTEM_STOP_H_

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "grid/actor/internal/actor_runtime.h"
#include "grid/actor/internal/system/resident_index.h"

namespace grid::internal {

// How long a stop or a failed start waits for the directory to release names.
inline constexpr std::chrono::seconds kNameReleaseWait{1};

// Drains and stops skip the actors' own subscriptions, because these end with their actors.
ResidentList WithoutSubscriptions(ResidentList residents);
// The order in which actors ask for their stop permits. Busy ones need time for their mailboxes.
ResidentList BusyFirst(ResidentList residents);
// Calls Resident::MarkDraining for a few residents at a time.
void MarkDrainingGradually(ResidentList residents, bool member_stops);

class SystemStop {
 public:
  // The phase only advances.
  enum class Phase {
    kRunning,
    kAnnounced,        // actors still start and run
    kDraining,         // waits for all residents to end, and then for the release of their names
    kReleaseTimedOut,  // the remaining names expire with the lease
    kStopped,
  };

  // `drain` is the limit that an error names.
  SystemStop(ActorRuntime& runtime, std::chrono::milliseconds drain)
      : runtime_(runtime), drain_(drain) {}
  Phase phase() const { return phase_; }

  // Counts failed stop hooks from now on, and calls `cut_backlogs` when a tenth of `limit` is left.
  // Only the first call has an effect.
  void Announce(Duration limit, std::function<void()> cut_backlogs);
  void CountLossesFromNow() { lost_before_ = runtime_.lost; }
  bool counts_losses() const { return lost_before_.has_value(); }
  // `on_timeout` must call OnTimeout, kill all residents, and call TryFinish.
  void BeginDrain(Duration limit, std::function<void()> on_timeout);
  void OnTimeout(const ResidentIndex& index);
  // Returns the result exactly once, when the drain is over.
  std::optional<absl::Status> TryFinish(const ResidentIndex& index);

 private:
  void SetTimeout(Duration delay);
  absl::Status Result() const;

  ActorRuntime& runtime_;
  const std::chrono::milliseconds drain_;
  Phase phase_ = Phase::kRunning;
  TimePoint end_;
  Alarms::Id timeout_ = {};
  std::function<void()> on_timeout_;
  std::vector<std::string> killed_;
  std::optional<uint64_t> lost_before_;
  uint64_t hooks_failed_before_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SYSTEM_SYSTEM_STOP_H_
