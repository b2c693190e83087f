// Rotation: chooses one of several endpoints by a Routing. Actors' load balancers and peer groups
// both use it.
//
//   Rotation<Endpoint> rotation(seed);
//   rotation.Assign(endpoints);
//   Rotation<Endpoint>::Cursor cursor;
//   std::shared_ptr<Endpoint> next = rotation.Pick(Routing::RoundRobin(), cursor, tried);
//
// An Endpoint has these members:
//   here         it is in our own process
//   left         it is skipped, unless all endpoints have left
//   outstanding  an atomic count of our calls to it that have no outcome yet
//   Score(key)   its rendezvous score
//
// Pure: no I/O, no clock. Its owner locks.
#ifndef GRID_GRID_ROUTING_ROTATION_H_
#define GRID_GRID_ROUTING_ROTATION_H_

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "grid/routing/routing.h"

namespace grid::internal {

// splitmix64 (Steele, Lea and Flood, "Fast splittable pseudorandom number generators"): the number
// that belongs to `state`, which grows by kRandomStep each time.
inline constexpr uint64_t kRandomStep = 0x9e3779b97f4a7c15;
inline uint64_t RandomOf(uint64_t state) {
  state = (state ^ (state >> 30)) * 0xbf58476d1ce4e5b9;
  state = (state ^ (state >> 27)) * 0x94d049bb133111eb;
  return state ^ (state >> 31);
}

// `List` is a vector, which Assign fills, or a sorted list, which Set changes.
template <typename Endpoint, typename List = std::vector<std::shared_ptr<Endpoint>>>
class Rotation {
 public:
  using Pointer = std::shared_ptr<Endpoint>;
  using Endpoints = std::vector<Pointer>;
  using Tried = std::span<const Pointer>;

  // The position of one handle, which always has the same Routing. Each new cursor begins one
  // endpoint further on, so that handles which are used only once also take turns.
  struct Cursor {
    std::optional<uint64_t> turn = {};
    std::weak_ptr<Endpoint> owner = {};  // of the key of Routing::Hash
    uint64_t owner_version = 0;
  };

  explicit Rotation(uint64_t seed) : random_(seed) {}

  // Must be called again when one of them has left or returned.
  void Assign(const Endpoints& endpoints) {
    Clear();
    for (const Pointer& endpoint : endpoints) {
      if (!endpoint->left) in_.push_back(endpoint);
    }
    if (in_.empty()) in_ = endpoints;
    for (const Pointer& endpoint : in_) (endpoint->here ? local_ : remote_).push_back(endpoint);
  }

  // Puts one endpoint into the rotation, or takes it out, regardless of `left`.
  void Set(const Pointer& endpoint, bool in) {
    constexpr size_t kMostChanges = 1024;
    if (!in_.Set(endpoint, in)) return;
    (endpoint->here ? local_ : remote_).Set(endpoint, in);
    ++version_;
    // Keep no more changes than endpoints, because scoring those would be quicker.
    if (changes_.size() > std::min(in_.size(), kMostChanges))
      changes_.erase(changes_.begin(), changes_.end() - std::ssize(changes_) / 2);
    changes_.emplace_back(endpoint);
  }
  void Clear() {
    ++version_;
    changes_.clear();
    for (List* list : {&in_, &local_, &remote_}) list->clear();
  }

  // The next endpoint that is not in `tried`; null if there is none.
  //
  // kLocalFirst: in turn, those of our own process before the others. kRandom: each as likely.
  // kRoundRobin: in turn. kLeastOutstanding: the fewest calls; equal ones in turn. kHash: the
  // greatest score for the key.
  Pointer Pick(const Routing& routing, Cursor& cursor, Tried tried) {
    if (in_.empty()) return nullptr;
    if (in_.size() == 1) return UntriedFrom(in_, 0, tried);
    switch (routing.mode()) {
      case Routing::Mode::kLocalFirst:
        if (Pointer local = InTurn(local_, cursor, tried)) return local;
        return InTurn(remote_, cursor, tried);
      case Routing::Mode::kRandom:
        return UntriedFrom(in_, RandomOf(random_ += kRandomStep) % in_.size(), tried);
      case Routing::Mode::kLeastOutstanding:
        return Least(cursor, tried);
      case Routing::Mode::kHash:
        return tried.empty() ? OwnerOf(routing.key(), cursor) : Best(routing.key(), tried);
      default:
        return InTurn(in_, cursor, tried);
    }
  }

  uint64_t NextTurn(Cursor& cursor) {
    if (!cursor.turn.has_value()) cursor.turn = cursors_++;
    return (*cursor.turn)++;
  }

  static bool Among(Tried tried, const Pointer& endpoint) {
    return !tried.empty() && std::ranges::contains(tried, endpoint);
  }
  // The first endpoint from `start` on that has not been tried; null if there is none.
  static Pointer UntriedFrom(const List& among, uint64_t start, Tried tried) {
    for (size_t i = 0; i < among.size(); ++i) {
      const Pointer& endpoint = among[(start + i) % among.size()];
      if (!Among(tried, endpoint)) return endpoint;
    }
    return nullptr;
  }

 private:
  Pointer InTurn(const List& among, Cursor& cursor, Tried tried) {
    return among.empty() ? nullptr : UntriedFrom(among, NextTurn(cursor), tried);
  }

  Pointer Least(Cursor& cursor, Tried tried) {
    const size_t count = in_.size();
    const size_t start = NextTurn(cursor) % count;
    const Pointer* best = nullptr;
    uint32_t least = 0;
    for (size_t i = 0; i < count; ++i) {
      const Pointer& endpoint = in_[(start + i) % count];
      if (Among(tried, endpoint)) continue;
      const uint32_t outstanding = endpoint->outstanding.load(std::memory_order_relaxed);
      if (best != nullptr && outstanding >= least) continue;
      best = &endpoint;
      least = outstanding;
      if (least == 0) break;
    }
    return best == nullptr ? nullptr : *best;
  }

  Pointer OwnerOf(const std::string& key, Cursor& cursor) const {
    Pointer owner = cursor.owner.lock();
    if (owner != nullptr && cursor.owner_version == version_) return owner;
    if (owner == nullptr || MayHaveMoved(key, *owner, version_ - cursor.owner_version))
      cursor.owner = owner = Best(key, {});
    cursor.owner_version = version_;
    return owner;
  }

  // Whether the last `count` changes may have removed `owner`, or added a better one. It is rare.
  bool MayHaveMoved(const std::string& key, const Endpoint& owner, uint64_t count) const {
    if (count > changes_.size()) return true;
    const auto score = owner.Score(key);
    return std::ranges::any_of(std::span(changes_).last(count), [&](const auto& change) {
      const Pointer changed = change.lock();
      return changed != nullptr && changed->Score(key) >= score;
    });
  }

  // Of equal scores the first counts.
  Pointer Best(const std::string& key, Tried tried) const {
    const Pointer* best = nullptr;
    decltype(in_[0]->Score(key)) best_score{};
    for (size_t i = 0; i < in_.size(); ++i) {
      const Pointer& endpoint = in_[i];
      if (Among(tried, endpoint)) continue;
      const auto score = endpoint->Score(key);
      if (best != nullptr && score <= best_score) continue;
      best = &endpoint;
      best_score = score;
    }
    return best == nullptr ? nullptr : *best;
  }

  uint64_t random_;
  uint64_t cursors_ = 0;
  uint64_t version_ = 1;
  List in_;                                       // those that have not left
  List local_, remote_;                           // in_, divided
  std::vector<std::weak_ptr<Endpoint>> changes_;  // of the latest versions, one for each
};

}  // namespace grid::internal

#endif  // GRID_GRID_ROUTING_ROTATION_H_
