#include "grid/actor/internal/locate/load_balancer.h"

#include <algorithm>
#include <charconv>
#include <iterator>

#include "grid/actor/actor_options.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/routing/rendezvous.h"

namespace grid::internal {
namespace {

bool Drains(const Entry& entry, std::string_view self) {
  if (entry.member == self && entry.attributes.contains(kMemberStops)) return false;
  const auto found = entry.attributes.find(kDraining);
  return found != entry.attributes.end() && found->second == "true";
}

uint64_t MailboxOf(const Entry& entry) {
  // An actor of Kind::subscriptions has no epoch.
  uint64_t mailbox = entry.epoch != 0 ? entry.epoch : RendezvousScore(entry.name.text(), "");
  if (const auto actor = entry.attributes.find(kFollowsActor); actor != entry.attributes.end())
    std::from_chars(actor->second.data(), actor->second.data() + actor->second.size(), mailbox, 16);
  return mailbox;
}

// A target that has not left and was not tried, if possible on a healthy member. The membership may be
// out of date, so it excludes no target.
CandidatePtr NextInGroup(const std::vector<CandidatePtr>& group, uint64_t turn,
                         std::span<const CandidatePtr> tried) {
  for (const bool must_be_healthy : {true, false}) {
    const auto fits = [&](const CandidatePtr& one) {
      if (one->left || Rotation<Candidate>::Among(tried, one)) return false;
      const bool up = one->group_health == nullptr || *one->group_health == MemberHealth::kUp;
      return !must_be_healthy || (up && !one->disconnected);
    };
    if (const CandidatePtr& next = group[turn % group.size()]; fits(next)) return next;
    // Draw a substitute, because the next target by name would get the share of a whole member.
    std::vector<const CandidatePtr*> others;
    for (const CandidatePtr& one : group) {
      if (fits(one)) others.push_back(&one);
    }
    if (!others.empty()) return *others[RandomOf(turn) % others.size()];
  }
  return nullptr;
}

}  // namespace

std::string_view GroupOf(const Name& name, size_t segments) {
  const std::string_view text = name.text();
  size_t end = 0;
  for (size_t i = 0; i < segments && end != std::string_view::npos; ++i) {
    end = text.find('/', end == 0 ? 0 : end + 1);
  }
  return segments == 0 ? text : text.substr(0, end);
}

Candidate::Candidate(const Entry& entry, std::string_view self)
    : Destination({.name = entry.name, .member = entry.member, .epoch = entry.epoch}),
      incarnation(entry.incarnation),
      here(entry.member == self),
      exclusive(entry.holding == Holding::kExclusive),
      single_use(entry.attributes.contains(kSingleUseName)),
      follows_actor(entry.attributes.contains(kFollowsActor)),
      mailbox(MailboxOf(entry)),
      pattern(PatternOf(entry).empty()
                  ? nullptr
                  : std::make_shared<PatternSubscription>(PatternOf(entry), entry.member)),
      draining(Drains(entry, self)) {
  if (exclusive) return;
  const auto marker = entry.attributes.find(kSubscribedActor);
  if (marker == entry.attributes.end()) return;
  const absl::StatusOr<Name> actor = Name::Parse(marker->second);
  if (actor.ok()) subscribed = std::make_unique<const Name>(*actor);
}

std::pair<uint64_t, uint64_t> Candidate::Score(std::string_view key) const {
  return {RendezvousScore(target.name.text(), key), RendezvousScore(target.member, key)};
}

LoadBalancer::LoadBalancer(const Selector& selector, std::string self, uint64_t seed)
    : self_(std::move(self)),
      group_segments_(selector.under().has_value() ? selector.under()->size() + 1 : 0),
      by_name_(!selector.under().has_value()),
      takes_draining_(selector.where().contains(kDraining)),
      first_group_turn_(static_cast<uint32_t>(RandomOf(seed))),
      rotation_(seed) {}

Candidate& LoadBalancer::Put(const Entry& entry, bool news) {
  CandidatePtr& candidate = all_[Key(entry.name, entry.epoch)];
  if (candidate == nullptr) {
    candidate = std::make_shared<Candidate>(entry, self_);
    if (candidate->pattern != nullptr)
      by_pattern_[candidate->pattern->text].emplace(entry.name, entry.epoch);
    ++version_;
  }
  candidate->member_stops = entry.attributes.contains(kMemberStops);
  const bool drains = Drains(entry, self_);
  if (candidate->draining.exchange(drains) != drains) ++version_;
  if (news && candidate->left) Join(*candidate);
  return *candidate;
}

void LoadBalancer::Adopt(CandidatePtr candidate) {
  Key key(candidate->target.name, candidate->target.epoch);
  all_.insert_or_assign(std::move(key), std::move(candidate));
  ++version_;
}

void LoadBalancer::Remove(const Name& name, uint64_t epoch) {
  const auto removed = all_.extract(Key(name, epoch));
  if (removed.empty()) return;
  RemovePattern(removed.mapped());
  ++version_;
}

void LoadBalancer::RemoveIf(absl::FunctionRef<bool(const Candidate&)> condition) {
  version_ += std::erase_if(all_, [&](const auto& entry) {
    const bool removed = condition(*entry.second);
    if (removed) RemovePattern(entry.second);
    return removed;
  });
}

void LoadBalancer::RemovePattern(const CandidatePtr& candidate) {
  if (candidate->pattern == nullptr) return;
  std::set<Key>& keys = by_pattern_[candidate->pattern->text];
  keys.erase({candidate->target.name, candidate->target.epoch});
  if (keys.empty()) by_pattern_.erase(candidate->pattern->text);
  // Go on expecting the subscriber of a failed member, because it may return at any time.
  const auto& health = candidate->group_health;
  if (health != nullptr && (*health == MemberHealth::kSuspect || *health == MemberHealth::kDown))
    return;
  if (candidate.use_count() > 1) departed_.push_back(candidate->pattern);
}

void LoadBalancer::Leave(Candidate& candidate) {
  candidate.left = true;
  ++version_;
}

void LoadBalancer::Join(Candidate& candidate) {
  candidate.left = candidate.disconnected = false;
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

void LoadBalancer::Lost(std::string_view member) {
  for (const auto& [key, one] : all_) one->disconnected |= one->target.member == member;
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

bool LoadBalancer::IsReplaced(std::map<Key, CandidatePtr>::const_iterator at) const {
  if (!at->second->follows_actor) return false;
  const auto next = std::next(at);
  return next != all_.end() && next->second->target.name == at->second->target.name;
}

void LoadBalancer::Rebuild() {
  if (std::exchange(built_, version_) == version_) return;
  usable_.clear();
  groups_.clear();
  for (auto at = all_.cbegin(); at != all_.cend(); ++at) {
    if (Preferred(*at->second) && !IsReplaced(at)) usable_.push_back(at->second);
  }
  if (usable_.empty() && by_name_) {
    for (const auto& [key, candidate] : all_) {
      if (!candidate->closed) usable_.push_back(candidate);
    }
  }
  rotation_.Assign(usable_);
}

const std::map<std::string, LoadBalancer::Candidates, std::less<>>& LoadBalancer::Groups() {
  Rebuild();
  if (!groups_.empty()) return groups_;
  for (const CandidatePtr& candidate : usable_) {
    groups_[std::string(GroupOf(candidate->target.name, group_segments_))].push_back(candidate);
  }
  return groups_;
}

CandidatePtr LoadBalancer::Pick(const Routing& routing, Cursor& cursor,
                                std::span<const CandidatePtr> tried) {
  Rebuild();
  if (!tried.empty() && routing.mode() != Routing::Mode::kHash) {
    if (CandidatePtr untried = rotation_.Pick(routing, cursor, tried)) return untried;
  }
  return rotation_.Pick(routing, cursor, {});
}

std::vector<CandidatePtr> LoadBalancer::Select(const Routing& routing, Cursor& cursor) {
  Rebuild();
  if (routing.mode() != Routing::Mode::kOnePerNextSegment) return usable_;
  std::vector<CandidatePtr> selected;
  const uint64_t turn = NextGroupTurn(cursor);
  for (const auto& [segment, group] : Groups()) {
    const CandidatePtr next = NextInGroup(group, turn, {});
    selected.push_back(next != nullptr ? next : group[turn % group.size()]);
  }
  return selected;
}

CandidatePtr LoadBalancer::Another(const Routing& routing, Cursor& cursor,
                                   std::span<const CandidatePtr> tried) {
  if (routing.mode() != Routing::Mode::kOnePerNextSegment) return nullptr;
  const auto found = Groups().find(GroupOf(tried.back()->target.name, group_segments_));
  if (found == groups_.end()) return nullptr;
  return NextInGroup(found->second, NextGroupTurn(cursor), tried);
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

std::vector<CandidatePtr> LoadBalancer::Moving() const {
  std::vector<CandidatePtr> moving;
  for (auto at = all_.begin(); at != all_.end(); ++at) {
    if (at->second->follows_actor && at->second->closed && !IsReplaced(at))
      moving.push_back(at->second);
  }
  return moving;
}

void LoadBalancer::Match(std::string_view topic, PatternMatch& match) const {
  ForEachMatch(by_pattern_, topic, [&](const std::set<Key>& keys) {
    for (const Key& key : keys) {
      const auto at = all_.find(key);
      if (IsReplaced(at)) continue;
      if (Preferred(*at->second)) match.selected.push_back(at->second);
      if (at->second->follows_actor && at->second->closed) match.moving.push_back(at->second);
    }
  });
}

std::set<Name> LoadBalancer::Subscribed() const {
  std::set<Name> actors;
  for (const auto& [key, candidate] : all_) {
    if (candidate->subscribed != nullptr) actors.insert(*candidate->subscribed);
  }
  return actors;
}

}  // namespace grid::internal
