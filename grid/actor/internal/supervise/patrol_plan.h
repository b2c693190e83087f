// PlanPatrol: which actors of a kind must be started and stopped so that the desired number runs.
// They are named <path>/0 to <path>/<n-1>; other names under the path are ignored.
//
// Pure functions, any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_PATROL_PLAN_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_PATROL_PLAN_H_

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/entry.h"
#include "grid/directory/name.h"
#include "grid/membership/membership_view.h"

namespace grid {

struct PatrolPlan {
  std::vector<Name> start = {};      // names without an actor, the smallest number first
  std::vector<std::string> on = {};  // the member for each of `start`; empty: any
  std::vector<Entry> stop = {};      // surplus actors, the greatest number first
};
// `held`: what is registered under `path`, in any order.
PatrolPlan PlanPatrol(const Path& path, size_t desired, const std::vector<Entry>& held);
// The same for one actor on each of `members`. What runs on others ends with them.
PatrolPlan PlanEachMember(const Path& path, const std::vector<std::string>& members,
                          const std::vector<Entry>& held);
// The members that are to have one: they are up, host the kind `path`, and have these attributes.
std::vector<std::string> MembersFor(const Path& path, const Attributes& with,
                                    const MembershipView& view);

// <path>/<index>. kInvalidArgument when that is too long for a name.
absl::StatusOr<Name> PatrolledName(const Path& path, size_t index);
// The index of such a name; nothing for any other name.
std::optional<size_t> PatrolledIndex(const Path& path, const Name& name);

// sys/patrol/<realm>.<kind>: the Patrol that holds this name acts for the kind. A "." or "_" in a
// segment becomes "_" and two digits of hex, so that different paths get different names.
// kInvalidArgument: the name would be too long.
absl::StatusOr<Name> PatrolName(const Path& path);

}  // namespace grid

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_PATROL_PLAN_H_
