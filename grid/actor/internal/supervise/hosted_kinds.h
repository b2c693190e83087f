// What a node without a Kind learns about it from the attributes of its hosts
// (KindTable::MemberAttributes), and how a host's kinds may change. The free functions are pure.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_HOSTED_KINDS_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_HOSTED_KINDS_H_

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/kind.h"
#include "grid/actor/placement.h"
#include "grid/base/clock.h"
#include "grid/directory/name.h"
#include "grid/membership/internal/published_view.h"
#include "grid/membership/membership.h"

namespace grid::internal {

// The path of the kind that `name` belongs to. If no member hosts one, it is the name's realm/kind.
Path KindPathOf(const MembershipView& view, const Name& name);
// Spread, unless a host states another one. Of several, the host that has started last decides.
Placement PlacementOf(const MembershipView& view, const Path& kind);

// The kinds of a running host after `added`. Errors: those of KindTable::Add, and kFailedPrecondition
// for a replacement that would need another supervisor.
absl::StatusOr<KindTable> ExtendedKinds(KindTable hosted, const KindTable& added);

// Answers a starter's questions about an actor's kind: by the Kind if this process has it, and otherwise
// by the present member view. Not thread-safe.
class KindHosts {
 public:
  // `registered` and `own` are those of KindStarterOptions, and may be null.
  KindHosts(const Membership& members, const PublishedView* registered, const KindHost* own)
      : members_(members), registered_(registered), own_(own) {}

  // Records which kinds have lost their last host.
  void OnView(const MembershipView& view, TimePoint now);

  // False while a node that joins in the background waits for its first view of the others.
  bool KnowsMembers() const;
  // Null: this process does not host the kind.
  std::shared_ptr<const Kind> OwnKind(const Name& name) const;
  Placement PlacementFor(const Name& name) const;
  bool IsStartedByCalls(const Name& name) const;
  bool IsKeptRunning(const Name& name) const;  // by a supervisor
  bool HasJoiningHost(const Name& name) const;
  // CalleeStart::expected_from after a transient failure. `beside`: the actors for Beside, by member.
  std::optional<TimePoint> ExpectedFrom(const Name& name, const Placement& placement,
                                        const std::map<std::string, size_t>& beside,
                                        TimePoint now) const;

 private:
  // When the last host of the actor's kind has left; nothing if that has not happened.
  std::optional<TimePoint> HostsLeft(const Name& name) const;

  const Membership& members_;
  const PublishedView* const registered_;
  const KindHost* const own_;
  // The kinds that calls start, each with the time at which its last host has left.
  std::map<std::string, std::optional<TimePoint>, std::less<>> hosts_left_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_HOSTED_KINDS_H_
