#include "grid/actor/internal/supervise/hosted_kinds.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "grid/base/text.h"

namespace grid::internal {
namespace {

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

bool IsStartedByCalls(const MembershipView& view, const Path& kind) {
  return AnyLists(view, Member::kStartedByCalls, kind);
}

bool IsSupervised(const MembershipView& view, const Path& kind) {
  return AnyLists(view, Member::kSupervised, kind);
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

}  // namespace grid::internal
