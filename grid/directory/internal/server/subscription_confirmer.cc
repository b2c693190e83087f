#include "grid/directory/internal/server/subscription_confirmer.h"

#include <algorithm>
#include <utility>

#include "grid/directory/internal/name_index.h"

namespace grid::internal {

void SubscriptionConfirmer::TopicFilter::Add(std::string_view topic) {
  const size_t hash = std::hash<std::string_view>()(topic);
  bits_.set(hash % kBits).set(hash / kBits % kBits);
}

bool SubscriptionConfirmer::TopicFilter::MayHaveAbove(const Name& name) const {
  for (std::string_view path = name.text();; path = path.substr(0, path.rfind('/'))) {
    const size_t hash = std::hash<std::string_view>()(path);
    if (bits_[hash % kBits] && bits_[hash / kBits % kBits]) return true;
    if (!path.contains('/')) return false;
  }
}

uint64_t SubscriptionConfirmer::Add(const std::string& node, const Path& path, bool by_lookups,
                                    SendMark send) {
  const uint64_t id = ++last_number_;
  Watch watch{nodes_.try_emplace(node).first, by_path_.emplace(path.text(), id), std::move(send)};
  Node& owner = watch.node->second;
  ++owner.watches;
  if (by_lookups) {
    watch.looked_up = owner.looked_up.lock();
    if (watch.looked_up == nullptr)
      owner.looked_up = watch.looked_up = std::make_shared<TopicFilter>();
    // Send a first mark, because the node uses its older lists until it has seen the feed begin.
    watch.send(id, /*urgent=*/false);
  }
  watches_.emplace(id, std::move(watch));
  return id;
}

void SubscriptionConfirmer::Remove(uint64_t id) {
  const auto removed = watches_.extract(id);
  if (removed.empty()) return;
  const Watch& watch = removed.mapped();
  by_path_.erase(watch.indexed);
  if (--watch.node->second.watches == 0) nodes_.erase(watch.node);
  Release(id, last_number_);
}

void SubscriptionConfirmer::OnLookup(const std::string& node, const Path& topic) {
  const auto found = nodes_.find(node);
  if (found == nodes_.end()) return;
  if (const auto filter = found->second.looked_up.lock()) filter->Add(topic.text());
}

void SubscriptionConfirmer::OnApplied(const std::string& node, uint64_t id, uint64_t mark) {
  const auto found = watches_.find(id);
  if (found == watches_.end() || found->second.node->first != node) return;
  Watch& watch = found->second;
  watch.applied = std::max(watch.applied, mark);
  watch.node->second.late = false;
  Release(id, mark);
}

void SubscriptionConfirmer::Release(uint64_t id, uint64_t mark) {
  for (auto next = requests_.begin(); next != requests_.end() && next->first <= mark;) {
    const auto at = next++;
    std::set<uint64_t>& awaited = at->second.awaited;
    // Look for users again, because a node may have replaced its watch.
    if (awaited.erase(id) > 0 && awaited.empty()) Advance(at, /*may_wait=*/true);
  }
}

std::vector<uint64_t> SubscriptionConfirmer::UsersOf(const Name& name, const std::string& member) {
  std::vector<uint64_t> users;
  ForEachAbove(by_path_, name, [&](uint64_t id) {
    const Watch& watch = watches_.at(id);
    const bool uses =
        watch.looked_up == nullptr || watch.applied == 0 || watch.looked_up->MayHaveAbove(name);
    if (uses && watch.node->first != member) users.push_back(id);
  });
  return users;
}

bool SubscriptionConfirmer::AnyUses(const Name& name, const std::string& member) {
  return !UsersOf(name, member).empty();
}

uint64_t SubscriptionConfirmer::Confirm(std::vector<Name> names, std::string member, Done done) {
  Request request{std::move(names), std::move(member), std::move(done)};
  Advance(requests_.emplace(++last_number_, std::move(request)).first, /*may_wait=*/true);
  return last_number_;
}

void SubscriptionConfirmer::Expire(uint64_t request) {
  const auto at = requests_.find(request);
  if (at == requests_.end()) return;
  for (const uint64_t id : std::exchange(at->second.awaited, {}))
    watches_.at(id).node->second.late = true;
  Advance(at, /*may_wait=*/false);
}

void SubscriptionConfirmer::Abort() {
  for (auto& [mark, request] : std::exchange(requests_, {}))
    request.done(std::vector<std::string>(request.names.size()));
}

void SubscriptionConfirmer::Advance(Requests::iterator at, bool may_wait) {
  auto& [mark, request] = *at;
  std::vector<std::string> late;
  for (const Name& name : request.names) {
    const std::vector<uint64_t> users = UsersOf(name, request.member);
    const std::string* skipped = nullptr;
    for (const uint64_t id : users) {
      Watch& watch = watches_.at(id);
      if (watch.applied >= mark) continue;
      if (watch.sent < mark) watch.send(mark, /*urgent=*/users.size() < kManyReaders);
      watch.sent = std::max(watch.sent, mark);
      if (may_wait && !watch.node->second.late) {
        request.awaited.insert(id);
      } else {
        skipped = &watch.node->first;
      }
    }
    if (skipped != nullptr) late.push_back(*skipped);
  }
  if (request.awaited.empty()) requests_.extract(at).mapped().done(std::move(late));
}

}  // namespace grid::internal
