// PeerLinks: the links of one Peer, used under its lock. It never calls a Link or a Peer.
//
//   shared <-- Share -- none -- Adopt --> own -- Retire --> retired
//
// New calls use the own link, or one that another Peer shares; there are never both. A retired link leads
// to a draining server that has a successor, and carries its running calls until it is removed.
#ifndef GRID_GRID_RUNTIME_MANAGER_PEER_LINKS_H_
#define GRID_GRID_RUNTIME_MANAGER_PEER_LINKS_H_

#include <memory>
#include <utility>
#include <vector>

#include "grid/base/invariant.h"
#include "grid/runtime/access/credentials.h"
#include "grid/runtime/io/activity.h"
#include "grid/runtime/link/link_owner.h"

namespace grid::internal {

class Peer;

class PeerLinks {
 public:
  using Aliases = std::vector<std::weak_ptr<Peer>>;
  // A link that this Peer has made: its own, or a retired one.
  struct Owned {
    std::shared_ptr<Link> link;
    Activity serving;  // until our drain is over
    Proof proof;
    Aliases aliases;  // the Peers that share the link
  };

  // The link that takes new calls, and its two sources. Each may be null.
  const std::shared_ptr<Link>& Current() const { return own() != nullptr ? own() : shared_; }
  const std::shared_ptr<Link>& own() const { return own_.link; }
  const std::shared_ptr<Link>& shared() const { return shared_; }
  const Proof& proof() const { return own_.proof; }
  const Aliases& aliases() const { return own_.aliases; }
  const std::vector<Owned>& retired() const { return retired_; }
  // Visits the retired links, and then the own one.
  template <typename Visit>
  void ForEach(Visit visit) const {
    for (const Owned& owned : retired_) visit(owned);
    if (own() != nullptr) visit(own_);
  }

  void Adopt(std::shared_ptr<Link> link, Activity serving, Proof proof) {
    GRID_INVARIANT(Current() == nullptr);
    own_ = Owned{std::move(link), std::move(serving), std::move(proof), {}};
  }
  void Renew(Proof proof) {
    GRID_INVARIANT(own() != nullptr);
    own_.proof = std::move(proof);
  }
  void Share(std::shared_ptr<Link> link) {
    GRID_INVARIANT(Current() == nullptr);
    shared_ = std::move(link);
  }
  std::shared_ptr<Link> Unshare() { return std::exchange(shared_, nullptr); }
  void Retire() {
    GRID_INVARIANT((own() == nullptr) != (shared_ == nullptr));
    shared_ = nullptr;
    if (own() != nullptr) retired_.push_back(std::exchange(own_, Owned()));
  }
  void AddAlias(const Link* link, std::weak_ptr<Peer> alias) {
    if (Owned* const owned = Find(link)) owned->aliases.push_back(std::move(alias));
  }

  // These two return the old value, so that it can outlive the lock. It is empty for an unknown link.
  Activity ExchangeServing(const Link* link, Activity serving) {
    Owned* const owned = Find(link);
    return owned != nullptr ? std::exchange(owned->serving, std::move(serving)) : nullptr;
  }
  Owned Remove(const Link* link) {
    Owned* const owned = Find(link);
    Owned removed = owned != nullptr ? std::exchange(*owned, Owned()) : Owned();
    std::erase_if(retired_, [](const Owned& one) { return one.link == nullptr; });
    return removed;
  }

 private:
  Owned* Find(const Link* link) {
    for (Owned& owned : retired_) {
      if (owned.link.get() == link) return &owned;
    }
    return own().get() == link ? &own_ : nullptr;
  }

  Owned own_;
  std::shared_ptr<Link> shared_;
  std::vector<Owned> retired_;  // oldest first
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_PEER_LINKS_H_
