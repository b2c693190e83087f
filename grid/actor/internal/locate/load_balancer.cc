#include "grid/actor/internal/locate/load_balancer.h"

#include <algorithm>
#include <tuple>

#include "grid/actor/actor_options.h"
#include "grid/directory/rendezvous.h"

namespace grid::internal {
namespace {

bool Drains(const Entry& entry) {
  const auto found = entry.attributes.find(kDraining);
  return found != entry.attributes.end() && found->second == "true";
}

bool Among(std::span<const CandidatePtr> tried, const CandidatePtr& candidate) {
  return std::find(tried.begin(), tried.end(), candidate) != tried.end();
}

// The part of the name that says its group.
std::string_view GroupOf(const Name& name, size_t segments) {
  const std::string_view text = name.text();
  size_t end = 0;
  for (size_t i = 0; i < segments && end != std::string_view::npos; ++i) {
    end = text.find('/', end == 0 ? 0 : end + 1);
  }
  return segments == 0 ? text : text.substr(0, end);
}

// The first target from `start` on that has not been tried.
CandidatePtr UntriedFrom(const std::vector<CandidatePtr>& among, uint64_t start,
                         std::span<const CandidatePtr> tried) {
  for (size_t i = 0; i < among.size(); ++i) {
    const CandidatePtr& candidate = among[(start + i) % among.size()];
    if (tried.empty() || !Among(tried, candidate)) return candidate;
  }
  return nullptr;
}

}  // namespace

Candidate::Candidate(const Entry& entry, std::string_view self)
    : Destination({.name = entry.name, .member = entry.member, .epoch = entry.epoch}),
      here(entry.member == self),
      exclusive(entry.holding == Holding::kExclusive),
      draining(Drains(entry)) {}

LoadBalancer::LoadBalancer(const Selector& selector, std::string self, uint64_t seed)
    : self_(std::move(self)),
      group_segments_(selector.under().has_value() ? selector.under()->size() + 1 : 0),
      by_name_(!selector.under().has_value()),
      takes_draining_(selector.where().contains(kDraining)),
      random_(seed) {}

Candidate& LoadBalancer::Put(const Entry& entry, bool news) {
  CandidatePtr& candidate = all_[Key(entry.name, entry.epoch)];
  if (candidate == nullptr) {
    candidate = std::make_shared<Candidate>(entry, self_);
    ++version_;
  }
  if (std::exchange(candidate->draining, Drains(entry)) != Drains(entry)) ++version_;
  if (news && candidate->left) Join(*candidate);
  return *candidate;
}

void LoadBalancer::Adopt(CandidatePtr candidate) {
  Key key(candidate->target.name, candidate->target.epoch);
  all_.insert_or_assign(std::move(key), std::move(candidate));
  ++version_;
}

void LoadBalancer::Remove(const Name& name, uint64_t epoch) {
  version_ += all_.erase(Key(name, epoch));
}

void LoadBalancer::RemoveIf(absl::FunctionRef<bool(const Candidate&)> condition) {
  version_ += std::erase_if(all_, [&](const auto& entry) { return condition(*entry.second); });
}

void LoadBalancer::Leave(Candidate& candidate) {
  candidate.left = true;
  ++version_;
}

void LoadBalancer::Join(Candidate& candidate) {
  candidate.left = false;
  ++version_;
}

void LoadBalancer::Shut(Candidate& candidate) {
  candidate.closed = true;
  ++version_;
}

void LoadBalancer::Reached(std::string_view member) {
  for (const auto& [key, candidate] : all_) {
    if (candidate->target.member == member) Join(*candidate);
  }
}

bool LoadBalancer::any_usable() const {
  return std::any_of(all_.begin(), all_.end(), [&](const auto& entry) {
    return by_name_ ? !entry.second->closed : Preferred(*entry.second);
  });
}

bool LoadBalancer::any_reachable() const {
  const bool takes_all = by_name_ && std::none_of(all_.begin(), all_.end(), [&](const auto& entry) {
                           return Preferred(*entry.second);
                         });
  return std::any_of(all_.begin(), all_.end(), [&](const auto& entry) {
    const Candidate& candidate = *entry.second;
    return !candidate.left && (takes_all ? !candidate.closed : Preferred(candidate));
  });
}

bool LoadBalancer::any_closed() const {
  return std::any_of(all_.begin(), all_.end(),
                     [](const auto& entry) { return entry.second->closed; });
}

void LoadBalancer::Rebuild() {
  if (std::exchange(built_, version_) == version_) return;
  for (Candidates* list : {&usable_, &in_, &local_, &remote_}) list->clear();
  groups_.clear();
  for (const auto& [key, candidate] : all_) {
    if (Preferred(*candidate)) usable_.push_back(candidate);
  }
  if (usable_.empty() && by_name_) {
    for (const auto& [key, candidate] : all_) {
      if (!candidate->closed) usable_.push_back(candidate);
    }
  }
  for (const CandidatePtr& candidate : usable_) {
    if (!candidate->left) in_.push_back(candidate);
  }
  if (in_.empty()) in_ = usable_;
  for (const CandidatePtr& candidate : in_)
    (candidate->here ? local_ : remote_).push_back(candidate);
}

const std::map<std::string, LoadBalancer::Candidates, std::less<>>& LoadBalancer::Groups() {
  Rebuild();
  if (!groups_.empty()) return groups_;
  for (const CandidatePtr& candidate : usable_) {
    groups_[std::string(GroupOf(candidate->target.name, group_segments_))].push_back(candidate);
  }
  return groups_;
}

uint64_t LoadBalancer::NextTurn(Cursor& cursor) {
  if (!cursor.turn.has_value()) cursor.turn = cursors_++;
  return (*cursor.turn)++;
}

CandidatePtr LoadBalancer::InTurn(const Candidates& among, Cursor& cursor,
                                  std::span<const CandidatePtr> tried) {
  return among.empty() ? nullptr : UntriedFrom(among, NextTurn(cursor), tried);
}

CandidatePtr LoadBalancer::Least(Cursor& cursor, std::span<const CandidatePtr> tried) {
  const size_t count = in_.size();
  const size_t start = NextTurn(cursor) % count;
  const CandidatePtr* best = nullptr;
  uint32_t least = 0;
  for (size_t i = 0; i < count; ++i) {
    const CandidatePtr& candidate = in_[(start + i) % count];
    if (!tried.empty() && Among(tried, candidate)) continue;
    const uint32_t outstanding = candidate->outstanding.load(std::memory_order_relaxed);
    if (best != nullptr && outstanding >= least) continue;
    best = &candidate;
    least = outstanding;
    if (least == 0) break;
  }
  return best == nullptr ? nullptr : *best;
}

CandidatePtr LoadBalancer::OwnerOf(const std::string& key, Cursor& cursor) {
  if (CandidatePtr known = cursor.owner.lock(); known && cursor.owner_version == version_) {
    return known;
  }
  // Of equal scores the first counts, in the order of names and epochs.
  const CandidatePtr* best = nullptr;
  uint64_t best_score = 0;
  for (const CandidatePtr& candidate : in_) {
    const Target& target = candidate->target;
    const uint64_t score = RendezvousScore(target.name.text(), key);
    const bool better = best == nullptr || (target.name == (*best)->target.name
                                                ? RendezvousScore(target.member, key) >
                                                      RendezvousScore((*best)->target.member, key)
                                                : score > best_score);
    if (better) std::tie(best, best_score) = std::pair(&candidate, score);
  }
  cursor.owner = *best;
  cursor.owner_version = version_;
  return *best;
}

CandidatePtr LoadBalancer::Pick(const Routing& routing, Cursor& cursor,
                                std::span<const CandidatePtr> tried) {
  Rebuild();
  if (in_.empty()) return nullptr;
  if (in_.size() == 1) return in_.front();
  CandidatePtr picked;
  switch (routing.mode()) {
    case Routing::Mode::kLocalFirst:
      picked = InTurn(local_, cursor, tried);
      if (picked == nullptr) picked = InTurn(remote_, cursor, tried);
      break;
    case Routing::Mode::kRandom:
      picked = UntriedFrom(in_, RandomOf(random_ += kRandomStep) % in_.size(), tried);
      break;
    case Routing::Mode::kLeastOutstanding:
      picked = Least(cursor, tried);
      break;
    case Routing::Mode::kHash:
      return OwnerOf(routing.key(), cursor);
    default:
      picked = InTurn(in_, cursor, tried);
      break;
  }
  // All targets were tried, so it begins again.
  if (picked == nullptr && !tried.empty()) return Pick(routing, cursor, {});
  return picked;
}

std::vector<CandidatePtr> LoadBalancer::Select(const Routing& routing, Cursor& cursor) {
  Rebuild();
  if (routing.mode() != Routing::Mode::kOnePerNextSegment) return usable_;
  std::vector<CandidatePtr> selected;
  const uint64_t turn = NextTurn(cursor);
  for (const auto& [segment, group] : Groups()) {
    const size_t size = group.size();
    const CandidatePtr* chosen = &group[turn % size];
    for (size_t i = 0; i < size && (*chosen)->left; ++i) {
      const CandidatePtr& next = group[(turn + i) % size];
      if (!next->left) chosen = &next;
    }
    selected.push_back(*chosen);
  }
  return selected;
}

CandidatePtr LoadBalancer::Another(const Routing& routing, Cursor& cursor,
                                   std::span<const CandidatePtr> tried) {
  if (routing.mode() != Routing::Mode::kOnePerNextSegment) return nullptr;
  const auto found = Groups().find(GroupOf(tried.back()->target.name, group_segments_));
  if (found == groups_.end()) return nullptr;
  const Candidates& group = found->second;
  const uint64_t turn = NextTurn(cursor);
  for (size_t i = 0; i < group.size(); ++i) {
    const CandidatePtr& candidate = group[(turn + i) % group.size()];
    if (!candidate->left && !Among(tried, candidate)) return candidate;
  }
  return nullptr;
}

CandidatePtr LoadBalancer::Find(const Name& name, uint64_t epoch) const {
  const auto found = all_.find(Key(name, epoch));
  return found == all_.end() ? nullptr : found->second;
}

std::vector<CandidatePtr> LoadBalancer::Holders(const Name& name) const {
  std::vector<CandidatePtr> holders;
  for (auto at = all_.lower_bound(Key(name, 0)); at != all_.end() && at->first.first == name;
       ++at) {
    holders.push_back(at->second);
  }
  return holders;
}

}  // namespace grid::internal
