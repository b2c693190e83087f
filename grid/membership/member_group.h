// MemberGroup: a PeerGroup that follows the members of a cluster.
//
//   absl::StatusOr<PeerGroup> storage = MemberGroup(manager, members, [](const Member& member) {
//     return member.Attribute("role") == "storage";
//   });
//
// The group's peers are the members that are not down, including our own. A default quorum also counts
// the absent ones (MembershipView::absent), and includes a majority of the listed ones. Without such a
// list it fails with kUnavailable, and needs QuorumOptions::count.
#ifndef GRID_GRID_MEMBERSHIP_MEMBER_GROUP_H_
#define GRID_GRID_MEMBERSHIP_MEMBER_GROUP_H_

#include <functional>

#include "absl/status/statusor.h"
#include "grid/manager.h"
#include "grid/membership/membership.h"
#include "grid/peer_group.h"

namespace grid {

// Runs on the membership's thread, for each member whenever the view changes. It must not block. If
// it throws, the member is left out. To count a majority, it also gets members that are not up, as if
// they were. Empty: all members.
using MemberFilter = std::function<bool(const Member&)>;

// The group uses one watch of `members` until its last handle is destroyed, so make it once and
// keep it. Errors: those of Membership::Watch.
absl::StatusOr<PeerGroup> MemberGroup(Manager& manager, Membership& members,
                                      MemberFilter filter = {});

}  // namespace grid

#endif  // GRID_GRID_MEMBERSHIP_MEMBER_GROUP_H_
