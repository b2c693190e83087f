#include "grid/actor/internal/supervise/hosted_kinds.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/base/invariant.h"
#include "grid/base/text.h"

namespace grid::internal {
namespace {

// How long a kind is still known after its last host has left.
constexpr std::chrono::minutes kHostsRemembered{10};

// Whether actors can be started on `member`, now or once it has joined or responds again.
bool TakesStarts(const Member& member) {
  return member.state != MemberState::kDown && member.state != MemberState::kLeaving &&
         member.Attribute(Member::kDraining) != "true";
}

bool Lists(absl::string_view list, absl::string_view item) {
  const auto items = absl::StrSplit(list, ',');
  return std::find(items.begin(), items.end(), item) != items.end();
}

bool AnyLists(const MembershipView& view, const char* attribute, const Path& kind) {
  return std::any_of(view.members.begin(), view.members.end(), [&](const Member& member) {
    return Lists(Piece(member.Attribute(attribute)), kind.text());
  });
}

std::optional<Placement> PlacementAt(const Member& member, const Path& kind) {
  const std::string_view lines = member.Attribute(Member::kPlacements);
  if (lines.empty()) return std::nullopt;
  const std::vector<std::string_view> kinds = member.Kinds();
  const std::string position =
      absl::StrCat(std::find(kinds.begin(), kinds.end(), kind.text()) - kinds.begin());
  for (const absl::string_view line : absl::StrSplit(Piece(lines), '\n')) {
    const std::pair<absl::string_view, std::string> parts =
        absl::StrSplit(line, absl::MaxSplits(' ', 1));
    if (!Lists(parts.first, position)) continue;
    if (absl::StatusOr<Placement> placement = Placement::Parse(parts.second); placement.ok()) {
      return *std::move(placement);
    }
  }
  return std::nullopt;
}

bool HaveSameSupervisor(const Kind& a, const Kind& b) {
  return (a.activation.count() == nullptr) == (b.activation.count() == nullptr) &&
         a.activation.each_member() == b.activation.each_member() &&
         (!a.activation.each_member() || a.placement == b.placement);
}

}  // namespace

Path KindPathOf(const MembershipView& view, const Name& name) {
  std::string_view best;
  for (const Member& member : view.members) {
    const std::string_view hosted = HostedKind(member, name);
    if (hosted.size() > best.size()) best = hosted;
  }
  if (!best.empty()) {
    if (absl::StatusOr<Path> path = Path::Parse(best); path.ok()) return *std::move(path);
  }
  return *Path::Parse(absl::StrCat(std::string(name.realm()), "/", std::string(name.kind())));
}

Placement PlacementOf(const MembershipView& view, const Path& kind) {
  Placement placement = Placement::Spread();
  const Member* newest = nullptr;
  for (const Member& member : view.members) {
    if (newest != nullptr && member.incarnation <= newest->incarnation) continue;
    if (std::optional<Placement> stated = PlacementAt(member, kind)) {
      placement = *std::move(stated);
      newest = &member;
    }
  }
  return placement;
}

absl::StatusOr<KindTable> ExtendedKinds(KindTable hosted, const KindTable& added) {
  for (const auto& [path, kind] : added.kinds()) {
    const Kind* const old = hosted.Find(kind.path);
    if (old != nullptr && old->version < kind.version && !HaveSameSupervisor(*old, kind)) {
      return absl::FailedPreconditionError(
          absl::StrCat("kind ", path, ": version ", kind.version,
                       " changes how its actors are supervised, which needs a restart"));
    }
    if (absl::Status status = hosted.Add(kind); !status.ok()) return status;
  }
  return hosted;
}

std::shared_ptr<const Kind> KindHosts::OwnKind(const Name& name) const {
  return own_ != nullptr ? own_->Find(name) : nullptr;
}

Placement KindHosts::PlacementFor(const Name& name) const {
  if (const auto kind = OwnKind(name)) return kind->placement;
  const std::shared_ptr<const MembershipView> view = members_.View();
  return PlacementOf(*view, KindPathOf(*view, name));
}

bool KindHosts::KnowsMembers() const {
  const std::shared_ptr<const MembershipView> view = members_.View();
  if (view->number == 0) return false;
  const size_t own = view->Find(members_.self()) != nullptr ? 1 : 0;
  if (view->members.size() > own || registered_ == nullptr) return true;
  // Gossip without a reachable seed begins with an empty view, before the directory has responded.
  const std::shared_ptr<const MembershipView> listed = registered_->View();
  return listed->number != 0 && std::ranges::none_of(listed->members, [&](const Member& member) {
           return TakesStarts(member) && view->Find(member.name) == nullptr;
         });
}

bool KindHosts::IsStartedByCalls(const Name& name) const {
  if (const auto kind = OwnKind(name)) return kind->activation.on_call();
  // The kind's last host may have left so recently that it can be expected back.
  if (HostsLeft(name).has_value()) return true;
  const std::shared_ptr<const MembershipView> view = members_.View();
  return AnyLists(*view, Member::kStartedByCalls, KindPathOf(*view, name));
}

bool KindHosts::IsKeptRunning(const Name& name) const {
  const auto kind = OwnKind(name);
  const std::shared_ptr<const MembershipView> view = members_.View();
  const Path path = kind != nullptr ? kind->path : KindPathOf(*view, name);
  if (name.text().size() <= path.text().size()) return false;
  const std::string key = name.text().substr(path.text().size() + 1);
  size_t index = 0;
  if (!absl::SimpleAtoi(key, &index) || absl::StrCat(index) != key) return false;
  // Only a host can compute the count.
  if (kind == nullptr) return AnyLists(*view, Member::kSupervised, path);
  if (kind->activation.each_member()) return index < view->members.size();
  if (kind->activation.count() == nullptr) return false;
  try {
    return index < kind->activation.count()(*view);
  } catch (...) {
    return false;  // the supervisor logs it
  }
}

bool KindHosts::HasJoiningHost(const Name& name) const {
  const std::shared_ptr<const MembershipView> view = members_.View();
  return std::any_of(view->members.begin(), view->members.end(), [&name](const Member& member) {
    return member.state == MemberState::kJoining && !HostedKind(member, name).empty();
  });
}

void KindHosts::OnView(const MembershipView& view, TimePoint now) {
  std::set<std::string_view> hosted;
  for (const Member& member : view.members) {
    if (!TakesStarts(member)) continue;
    for (const std::string_view kind : member.KindsStartedByCalls()) hosted.insert(kind);
  }
  for (auto& [kind, left] : hosts_left_) left = left.value_or(now);
  for (const std::string_view kind : hosted) hosts_left_[std::string(kind)].reset();
  std::erase_if(hosts_left_, [&](const auto& kind) {
    return kind.second.has_value() && *kind.second + kHostsRemembered < now;
  });
  GRID_INVARIANT(hosts_left_.size() >= hosted.size());  // a hosted kind never expires
}

std::optional<TimePoint> KindHosts::HostsLeft(const Name& name) const {
  std::string_view path = name.text();
  for (size_t slash = path.rfind('/'); slash != std::string_view::npos; slash = path.rfind('/')) {
    path = path.substr(0, slash);
    if (const auto found = hosts_left_.find(path); found != hosts_left_.end()) return found->second;
  }
  return std::nullopt;
}

std::optional<TimePoint> KindHosts::ExpectedFrom(const Name& name, const Placement& placement,
                                                 const std::map<std::string, size_t>& beside,
                                                 TimePoint now) const {
  const std::shared_ptr<const MembershipView> view = members_.View();
  const auto kind = OwnKind(name);
  // Our own member may be missing from the first views.
  bool hosted = kind != nullptr && view->Find(members_.self()) == nullptr;
  for (const Member& member : view->members) {
    if (!TakesStarts(member) || HostedKind(member, name).empty()) continue;
    if (member.state != MemberState::kUp) return TimePoint::max();
    hosted = true;
  }
  // The watch may not have reported this view yet.
  if (!hosted) return HostsLeft(name).value_or(now);
  // Waiting does not help a placement that fits none of the hosts.
  const bool constrained = placement.mode() != Placement::Mode::kLeast &&
                           (kind == nullptr || view->Find(members_.self()) != nullptr);
  PlacementQuery query{.name = name};
  for (const auto& [member, count] : beside) query.beside.insert(member);
  const bool fits = !constrained || Place(placement, *view, query).ok();
  return fits ? std::optional(TimePoint::max()) : std::nullopt;
}

}  // namespace grid::internal
