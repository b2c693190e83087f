// Placement: on which member an actor starts.
//
//   Placement::Random()          "random"
//   Placement::RoundRobin()      "round-robin"        the members in turn, for each KindStarter
//   Placement::Least("load")     "least(load)"        with the smallest value of this attribute,
//                                                   or of the load that members publish (node.h)
//   Placement::Spread()          "spread"             with the fewest actors of the kind
//   Placement::On("http://a:1")  "on(http://a:1)"     this member and no other
//   Placement::NearCaller()      "near-caller"        the caller's member, else one in its zone
//   Placement::Hash()            "hash"               always the same for a name (rendezvous.h)
//   Placement::Beside("shop/db") "beside(shop/db)"    a member that runs actors under this path
//
//   Placement::Spread().With("disk", "ssd")           "spread with(disk=ssd)": only members with it
//   Placement::Random().With("disk", "ssd")           "with(disk=ssd)"
//   Placement::Spread().Isolated()                    "isolated(spread)": in a process of its own
//
// The metrics of the load are processor, memory, requests, messages, bytes and actors. A numeric attribute
// of that name takes precedence. Beside chooses among its members as Spread does, and fails if there is
// none.
//
// With Spread, a hash of the name chooses the member for a start by a call. From 100 actors on, explicit
// starts use cached numbers, so they can be uneven.
//
// A kind's placement also holds for starts by clients, and by members without the kind.
//
// A plain value. ToString and Parse are inverses, but Parse accepts keywords in any letter case.
// Place is a pure function. Any thread.
#ifndef GRID_GRID_ACTOR_PLACEMENT_H_
#define GRID_GRID_ACTOR_PLACEMENT_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/entry.h"
#include "grid/directory/name.h"
#include "grid/membership/membership_view.h"

namespace grid {

class Placement {
 public:
  enum class Mode { kRandom, kRoundRobin, kLeast, kSpread, kOn, kNearCaller, kHash, kBeside };
  static constexpr size_t kMaxArgumentBytes = 4096;

  Placement() = default;  // Random
  static Placement Random() { return Placement(Mode::kRandom); }
  static Placement RoundRobin() { return Placement(Mode::kRoundRobin); }
  static Placement Least(std::string metric) { return Placement(Mode::kLeast, std::move(metric)); }
  static Placement Spread() { return Placement(Mode::kSpread); }
  static Placement On(std::string member) { return Placement(Mode::kOn, std::move(member)); }
  static Placement NearCaller() { return Placement(Mode::kNearCaller); }
  static Placement Hash() { return Placement(Mode::kHash); }
  static Placement Beside(std::string path) { return Placement(Mode::kBeside, std::move(path)); }

  // Restricts the placement to members that also have this attribute. A second value for a key
  // replaces the first.
  Placement With(std::string key, std::string value) &&;
  // Runs the actor in a process of its own on the chosen member.
  Placement Isolated() &&;

  Mode mode() const { return mode_; }
  // The metric of kLeast, the member of kOn, the path of kBeside; otherwise empty.
  const std::string& argument() const { return argument_; }
  const Attributes& with() const { return with_; }
  bool isolated() const { return isolated_; }

  // kInvalidArgument for an argument that is empty or has more than kMaxArgumentBytes, for an
  // invalid path, and for attributes that no member can have.
  absl::Status Check() const;
  std::string ToString() const;
  // kInvalidArgument gives the byte offset of a syntax error, counted from 0, or the error of
  // Check.
  static absl::StatusOr<Placement> Parse(std::string_view text);

  friend bool operator==(const Placement&, const Placement&) = default;

 private:
  explicit Placement(Mode mode, std::string argument = {})
      : mode_(mode), argument_(std::move(argument)) {}

  Mode mode_ = Mode::kRandom;
  std::string argument_;
  Attributes with_;
  bool isolated_ = false;
};

// The start that a member is picked for.
struct PlacementQuery {
  const Name& name;
  std::string_view caller = {};                   // the member that asked; empty: none
  std::map<std::string, size_t> running = {};     // actors of the kind, by member
  std::set<std::string, std::less<>> tried = {};  // members to leave out
  // The metric for kLeast, by member. It is used for members that have no such attribute.
  std::map<std::string, double> metric = {};
  uint64_t turn = 0;  // for round-robin: greater by one each time
  uint64_t random = 0;
  std::set<std::string, std::less<>> beside = {};  // for kBeside: the members that run such actors
};

// Picks a member for query.name. The candidates are the members that are up, are not clients, are
// not draining, and host a kind that the name belongs to (Member::kKinds). kSpread, kLeast and
// kBeside break a tie by the fewest actors, then by the hash of the name. If there is no candidate,
// the error is kUnavailable, not sent, and says for each member why it is unsuitable.
absl::StatusOr<std::string> Place(const Placement& placement, const MembershipView& view,
                                  const PlacementQuery& query);

// The longest path among `member`'s kinds that `name` lies below; empty when it hosts none.
std::string_view HostedKind(const Member& member, const Name& name);

}  // namespace grid

#endif  // GRID_GRID_ACTOR_PLACEMENT_H_
