// MemberGroup: a PeerGroup that follows the members of a cluster.
//
//   absl::StatusOr<PeerGroup> storage = MemberGroup(manager, members, [](const Member& member) {
//     return member.Attribute("role") == "storage";
//   });
//
// The group has the members that are not down, including our own. A member that is suspect or
// leaving stays in it, so a partition does not shrink a majority at once. A member that is down
// does leave, so data that needs a fixed quorum needs QuorumOptions::count or a fixed list.
#ifndef GRID_GRID_MEMBERSHIP_MEMBER_GROUP_H_
#define GRID_GRID_MEMBERSHIP_MEMBER_GROUP_H_

#include <atomic>
#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "grid/manager.h"
#include "grid/membership/membership.h"
#include "grid/peer_group.h"

namespace grid {

// Runs on the membership's thread, for each member whenever the view changes. It must not block. If
// it throws, the member is left out. Empty: all members.
using MemberFilter = std::function<bool(const Member&)>;

// The group uses one watch of `members` until its last handle is destroyed, so make it once and
// keep it. Errors: those of Membership::Watch.
absl::StatusOr<PeerGroup> MemberGroup(Manager& manager, Membership& members,
                                      MemberFilter filter = {});

namespace internal {
// The same for Node::Group, whose quorums are compared with the number of `configured` members.
absl::StatusOr<PeerGroup> MemberGroupOf(Manager& manager, Membership& members, MemberFilter filter,
                                        std::shared_ptr<const std::atomic<size_t>> configured);
}  // namespace internal

}  // namespace grid

#endif  // GRID_GRID_MEMBERSHIP_MEMBER_GROUP_H_
