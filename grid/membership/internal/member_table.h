// MemberTable: the members that a source has reported, and their states. A member that is missing
// from a full list is suspect; after `suspect` it is down; after `forget` more it is removed.
//
// A state machine without I/O: the time is an argument. Functions return whether anything has
// changed. One thread.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_MEMBER_TABLE_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_MEMBER_TABLE_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "grid/base/clock.h"
#include "grid/membership/member.h"

namespace grid::internal {

struct MemberTableOptions {
  std::chrono::milliseconds suspect{15'000};
  std::chrono::milliseconds forget{60'000};
  size_t max_members = 10'000;
};

class MemberTable {
 public:
  explicit MemberTable(MemberTableOptions options) : options_(options) {}

  // The source has reported a member. An incarnation older than the known one, or one that is down,
  // changes nothing.
  bool Put(Member member);
  // This incarnation, or an older one, is gone.
  bool Remove(std::string_view name, uint64_t incarnation, TimePoint now);
  // This incarnation, and no other, was declared down.
  bool Bury(std::string_view name, uint64_t incarnation, TimePoint now);
  // The full list of the source. Missing members become suspect, but for those that are joining.
  bool Reset(std::vector<Member> members, TimePoint now);
  // Suspects go down, and members that are down are removed, when their time is over.
  bool Tick(TimePoint now);

  // When Tick is next due; TimePoint::max(): never.
  TimePoint next() const;
  // By name.
  std::vector<Member> Members() const;
  size_t size() const { return known_.size(); }

 private:
  struct Known {
    Member member;
    TimePoint until = TimePoint::max();  // end of kSuspect and kDown
  };
  // Makes room for one more, if need be by removing one that is down; false if there is none.
  bool Reserve();

  const MemberTableOptions options_;
  std::map<std::string, Known, std::less<>> known_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_MEMBER_TABLE_H_
