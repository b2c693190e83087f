// Member: one process of a cluster, as others see it.
//
// A value; pure functions, any thread.
#ifndef GRID_GRID_MEMBERSHIP_MEMBER_H_
#define GRID_GRID_MEMBERSHIP_MEMBER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/entry.h"

namespace grid {

// The states of a member. Which of them occur depends on the membership source
// (grid/docs/internals/cluster-internals.md, "Membership").
//
//   joining --> up <--> suspect --> down
//               up <--> leaving --> down, also by way of suspect
enum class MemberState {
  kJoining,  // it has started, but others don't see it yet
  kUp,
  kSuspect,  // missing at the source; it may be alive
  kLeaving,  // it is draining, and accepts no new work
  kDown,     // this incarnation is gone for good; a new one may join
};
// "joining", "up", "suspect", "leaving", "down".
std::string_view MemberStateName(MemberState state);

struct Member {
  // Attributes that have a meaning here.
  static constexpr char kUrl[] = "url";      // the member's name; can't be changed
  static constexpr char kKinds[] = "kinds";  // paths of the kinds it hosts, separated by commas
  // The paths in kKinds whose actors are activated by their first message.
  static constexpr char kStartedByCalls[] = "started-by-calls";
  // The paths in kKinds of which a supervisor keeps a number of actors running.
  static constexpr char kSupervised[] = "supervised";
  // A line for each placement other than "spread": the positions of its kinds in kKinds, from 0 and
  // separated by commas, then a space and the placement.
  static constexpr char kPlacements[] = "placements";
  // "shop/cart=2,shop/order=7": the kinds with a version above 0, as far as they fit.
  static constexpr char kVersions[] = "grid-versions";
  static constexpr char kDraining[] = "draining";  // "true": leaving
  // Inside Node::Stop: "true" while it finishes its work, and "done" while it waits for others.
  static constexpr char kStopping[] = "grid-stopping";
  static constexpr char kJoined[] = "grid-joined";  // "true": it has NodeOptions::join
  static constexpr char kZone[] = "zone";           // members of one zone are near each other

  std::string name = {};  // in the mesh: its URL
  // Made of the member's start time and random bits, so it is greater after a restart. 0 if the
  // membership source does not know it.
  uint64_t incarnation = 0;
  MemberState state = MemberState::kUp;
  bool client = false;  // hosts nothing; nothing is ever placed on it
  Attributes attributes = {};

  // Empty for an attribute that it does not have.
  std::string_view Attribute(std::string_view key) const;
  // The value of a metric such as the load; nullopt if it is missing or not a finite number.
  std::optional<double> Metric(std::string_view key) const;
  // The paths of the kinds that the member hosts, from kKinds.
  std::vector<std::string_view> Kinds() const;
  std::vector<std::string_view> KindsStartedByCalls() const;

  friend bool operator==(const Member&, const Member&) = default;
};

// Escapes `text` for use as one segment of a name: "_" and all bytes that a segment does not allow
// become "_" and two hex digits. Different texts give different segments. Fails with
// kInvalidArgument if the result is empty or too long.
absl::StatusOr<std::string> SegmentOf(std::string_view text);

}  // namespace grid

#endif  // GRID_GRID_MEMBERSHIP_MEMBER_H_
