#include "grid/actor/kind.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace grid {
namespace {

absl::Status CheckKindSubscription(const Kind& kind, const Kind::Subscription& subscription) {
  const absl::StatusOr<Path> topic = Path::Parse(subscription.topic);
  const absl::StatusOr<Name> actor = Name::Parse(subscription.actor);
  absl::Status status = topic.status();
  status.Update(actor.status());
  status.Update(subscription.Marker().status());
  if (status.ok() &&
      (!subscription.actor.starts_with(kind.path.text() + "/") || topic->Contains(*actor))) {
    status =
        absl::InvalidArgumentError("the actor must be below the kind, and not below the topic");
  }
  if (status.ok()) return status;
  return absl::InvalidArgumentError(absl::StrCat("subscriptions: ", subscription.actor, " to ",
                                                 subscription.topic, ": ", status.message()));
}

}  // namespace

absl::Status CheckStartParameters(const StartParameters& parameters) {
  if (absl::Status status = CheckAttributes(parameters); !status.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("start parameters: ", status.message()));
  }
  return absl::OkStatus();
}

StartParameters VisibleParameters(const StartParameters& parameters) {
  StartParameters visible;
  for (const auto& [key, value] : parameters) {
    if (!key.starts_with('_')) visible.emplace(key, value);
  }
  return visible;
}

absl::Status Kind::Check() const {
  absl::Status status;
  if (path.size() < 2) {
    status = absl::InvalidArgumentError("path: must have two segments or more");
  }
  if (factory == nullptr) status.Update(absl::InvalidArgumentError("factory: must be set"));
  if (resources.size() > kMaxResources) {
    status.Update(absl::InvalidArgumentError(
        absl::StrCat("resources: ", resources.size(), ", more than ", kMaxResources)));
  }
  status.Update(placement.Check());
  const Placement::Mode mode = placement.mode();
  const bool evens = mode == Placement::Mode::kSpread || mode == Placement::Mode::kRandom ||
                     mode == Placement::Mode::kRoundRobin;
  if (rebalance > 10'000)
    status.Update(absl::InvalidArgumentError("rebalance: must be 0 to 10000"));
  if (rebalance > 0 && !(evens && activation.on_call())) {
    status.Update(absl::InvalidArgumentError(
        "rebalance: needs Activation::OnCall, and the placement spread, random or round-robin"));
  }
  if (revive && !(activation.on_call() && options.holding == Holding::kExclusive)) {
    status.Update(
        absl::InvalidArgumentError("revive: needs Activation::OnCall and exclusive names"));
  }
  if (replace_rate < 1 || replace_rate > 10'000) {
    status.Update(absl::InvalidArgumentError("replace_rate: must be 1 to 10000"));
  }
  if (start_timeout.count() < 1 || start_timeout > std::chrono::milliseconds(UINT32_MAX))
    status.Update(absl::InvalidArgumentError("start_timeout: must be 1 ms to 49 days"));
  if (subscriptions.size() > 1'000 || (!subscriptions.empty() && !activation.on_call())) {
    status.Update(absl::InvalidArgumentError(
        "subscriptions: at most 1000, and only with Activation::OnCall"));
  }
  for (const Subscription& one : subscriptions) status.Update(CheckKindSubscription(*this, one));
  for (const auto& [name, selector] : resources) status.Update(selector.Check());
  if (status.ok()) return status;
  return absl::InvalidArgumentError(absl::StrCat("kind ", path.text(), ": ", status.message()));
}

absl::Status KindTable::Add(Kind kind) {
  if (absl::Status status = kind.Check(); !status.ok()) return status;
  std::string path = kind.path.text();
  if (const auto known = kinds_.find(path); known != kinds_.end()) {
    if (kind.version == known->second.version) {
      return absl::AlreadyExistsError(
          absl::StrCat("kind ", path, ": already added with version ", kind.version,
                       "; a replacement needs a greater Kind::version"));
    }
    if (kind.version > known->second.version) known->second = std::move(kind);
    return absl::OkStatus();
  }
  if (Paths().size() + 1 + path.size() > kMaxAttributeValueBytes) {
    return absl::ResourceExhaustedError(absl::StrCat("kind ", path,
                                                     ": the paths of all kinds have more than ",
                                                     kMaxAttributeValueBytes, " bytes together"));
  }
  kinds_.emplace(std::move(path), std::move(kind));
  return absl::OkStatus();
}

const Kind* KindTable::Find(const Name& name) const {
  std::string path = name.text();
  for (size_t slash = path.rfind('/'); slash != std::string::npos; slash = path.rfind('/')) {
    path.resize(slash);
    if (const auto found = kinds_.find(path); found != kinds_.end()) return &found->second;
  }
  return nullptr;
}

const Kind* KindTable::Find(const Path& path) const {
  const auto found = kinds_.find(path.text());
  return found == kinds_.end() ? nullptr : &found->second;
}

std::string KindTable::Paths() const {
  std::string paths;
  for (const auto& [path, kind] : kinds_) absl::StrAppend(&paths, paths.empty() ? "" : ",", path);
  return paths;
}

std::string KindTable::PathsStartedByCalls() const {
  std::string paths;
  for (const auto& [path, kind] : kinds_) {
    if (kind.activation.on_call()) absl::StrAppend(&paths, paths.empty() ? "" : ",", path);
  }
  return paths;
}

Attributes KindTable::MemberAttributes() const {
  std::string supervised, placements, versions, revived;
  std::map<std::string, std::vector<size_t>> by_placement;
  size_t position = 0;
  for (const auto& [path, kind] : kinds_) {
    if (kind.activation.count() != nullptr || kind.activation.each_member()) {
      absl::StrAppend(&supervised, supervised.empty() ? "" : ",", path);
    }
    if (kind.revive) absl::StrAppend(&revived, revived.empty() ? "" : ",", path);
    if (kind.placement != Placement::Spread())
      by_placement[kind.placement.ToString()].push_back(position);
    ++position;
    const std::string version = absl::StrCat(versions.empty() ? "" : ",", path, "=", kind.version);
    if (kind.version > 0 && versions.size() + version.size() <= kMaxAttributeValueBytes) {
      versions += version;
    }
  }
  for (const auto& [placement, kinds] : by_placement) {
    const std::string line =
        absl::StrCat(placements.empty() ? "" : "\n", absl::StrJoin(kinds, ","), " ", placement);
    if (placements.size() + line.size() <= kMaxAttributeValueBytes) placements += line;
  }
  Attributes attributes = {
      {Member::kKinds, Paths()},         {Member::kStartedByCalls, PathsStartedByCalls()},
      {Member::kSupervised, supervised}, {Member::kPlacements, placements},
      {Member::kVersions, versions},     {internal::kRevivedKinds, revived}};
  std::erase_if(attributes, [](const auto& attribute) { return attribute.second.empty(); });
  return attributes;
}

}  // namespace grid
