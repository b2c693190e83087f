// What a node without a Kind learns about it from the attributes of its hosts
// (KindTable::MemberAttributes), and how a host's kinds may change. Pure functions.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_HOSTED_KINDS_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_HOSTED_KINDS_H_

#include "grid/actor/kind.h"
#include "grid/actor/placement.h"
#include "grid/directory/name.h"
#include "grid/membership/membership_view.h"

namespace grid::internal {

// The path of the kind that `name` belongs to. If no member hosts one, it is the name's realm/kind.
Path KindPathOf(const MembershipView& view, const Name& name);
// Spread, unless a host states another one. Of several, the host that has started last decides.
Placement PlacementOf(const MembershipView& view, const Path& kind);
bool IsStartedByCalls(const MembershipView& view, const Path& kind);
bool IsSupervised(const MembershipView& view, const Path& kind);

// The kinds of a running host after `added`. Errors: those of KindTable::Add, and kFailedPrecondition
// for a replacement that would need another supervisor.
absl::StatusOr<KindTable> ExtendedKinds(KindTable hosted, const KindTable& added);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_HOSTED_KINDS_H_
