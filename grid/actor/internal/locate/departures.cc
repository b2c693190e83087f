#include "grid/actor/internal/locate/departures.h"

#include <algorithm>

#include "grid/directory/internal/away.h"

namespace grid::internal {
namespace {

using State = Departure::State;

State StateOfHeld(const Candidate& gone, Removal how, bool hosted) {
  if (gone.unsubscribed == true) return State::kLeft;
  const bool tracked = gone.presence == Entry::Presence::kHeld && !gone.ends_with_its_name();
  const bool live = how != Removal::kInferred && !gone.durable && !gone.may_return;
  // After a gap, keep expecting a name that may return, because the directory may have lost its table.
  if (tracked && hosted)
    return how == Removal::kReported || live ? State::kLeft : State::kUnreported;

  // Trust no other removal. An older release keeps no away entry, and neither does an etcd that is full,
  // or whose keys were deleted. Only Location::Forget speaks for this node's own names.
  if (gone.group_health == nullptr) return State::kUnexplained;
  const MemberHealth health = *gone.group_health;
  if (tracked && live && (health == MemberHealth::kSuspect || health == MemberHealth::kDown))
    return State::kCrashed;
  const bool unmarked = !gone.unsubscribed.has_value() && !gone.may_return && !gone.follows_actor &&
                        gone.subscribed == nullptr;
  return how >= Removal::kReportedAfterGap && health == MemberHealth::kUp && unmarked
             ? State::kOrderly
             : State::kUnexplained;
}

}  // namespace

Departure Departure::Of(const Candidate& gone, Removal how, bool hosted, TimePoint now) {
  const uint64_t epoch = gone.target.epoch;
  if (!gone.away()) return {.epoch = epoch, .at = now, .state = StateOfHeld(gone, how, hosted)};
  // On etcd, count the time itself if the node can, because the key may have been deleted by hand.
  const bool expired =
      how == Removal::kReported && (hosted || gone.departure->state == State::kFoundAway);
  return {.epoch = epoch,
          .at = expired ? now - kAwayTime : std::min(now, gone.departure->at),
          .state = gone.unsubscribed == true ? State::kLeft : State::kUnexplained};
}

}  // namespace grid::internal
