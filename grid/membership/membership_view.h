// MembershipView: the members at one time. Views of one Membership are numbered, and a later view
// has a greater number; numbers of different processes are unrelated.
//
// A value that is shared and never changed; any thread.
#ifndef GRID_GRID_MEMBERSHIP_MEMBERSHIP_VIEW_H_
#define GRID_GRID_MEMBERSHIP_MEMBERSHIP_VIEW_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "grid/membership/member.h"

namespace grid {

struct MembershipView {
  uint64_t number = 0;               // 0: the source has not said anything yet
  std::vector<Member> members = {};  // by name, each once
  // More than half of the configured members are up, as far as we can tell: otherwise we may be cut
  // off. Always true where the source does not look at that (gossip does).
  bool majority = true;
  // The names in the cluster's configured list, sorted. Empty if there is no fixed list, or this node
  // has yet to learn it.
  std::vector<std::string> listed = {};
  // The members that count for the cluster's size, but are down or missing from `members`, by name. Each
  // has its last attributes. Its incarnation is 0 if this node has never seen them.
  std::vector<Member> absent = {};

  friend bool operator==(const MembershipView&, const MembershipView&) = default;

  // Null: not a member. Valid as long as the view. A host's name may be spelled in any way.
  const Member* Find(std::string_view name) const;
};

}  // namespace grid

#endif  // GRID_GRID_MEMBERSHIP_MEMBERSHIP_VIEW_H_
