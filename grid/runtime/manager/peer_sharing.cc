// Peer: a client that knows one node under several names has one connection to it. The node keeps
// only one for each client, so a second one would evict the first.
#include <mutex>
#include <utility>

#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"

namespace grid::internal {

bool Peer::ShareConnection(const std::optional<InstanceId>& instance) {
  if (kind_ != Kind::kMember || !core_->options().client) return false;
  const Activity activity = core_->activity();
  if (activity == nullptr) return false;
  for (const std::shared_ptr<Peer>& other : core_->NamedPeers()) {
    const std::shared_ptr<Link> link = other.get() != this ? other->Lend(*this, instance) : nullptr;
    if (link == nullptr) continue;
    std::lock_guard lock(mutex_);
    if (state_ == ConnectionState::kShutdown) return true;
    shared_link_ = link;
    state_ = ConnectionState::kConnected;
    last_error_.clear();
    dial_error_ = absl::OkStatus();
    // Under the lock, so that the event of a Shutdown on another thread follows this one.
    Report(PeerEvent::Kind::kConnected, *link, absl::OkStatus(), activity);
    link->loop().Post([link, activity, waiting = waiters_.TakeAll()]() mutable {
      for (Waiter& waiter : waiting) waiter.ready(link);
      link->Changed();
    });
    return true;
  }
  return false;
}

std::shared_ptr<Link> Peer::Lend(Peer& alias, const std::optional<InstanceId>& instance) {
  std::lock_guard lock(mutex_);
  const bool same =
      instance.has_value() ? last_instance_ == instance : origin_.remote == alias.host_;
  if (link_ == nullptr || !same) return nullptr;
  aliases_.push_back(alias.weak_from_this());
  return link_;
}

void Peer::OnSharedLinkDown(const absl::Status& why, const Activity& activity) {
  // On the home loop, so that ShareConnection has returned.
  home_.loop().Post([self = shared_from_this(), why, activity] {
    std::shared_ptr<Link> link;
    {
      std::lock_guard lock(self->mutex_);
      link = std::move(self->shared_link_);
      if (link == nullptr) return;
      self->state_ = ConnectionState::kConnecting;
      self->last_error_ = std::string(why.message());
    }
    self->Report(PeerEvent::Kind::kDisconnected, *link, why, activity);
    self->Connect(false);
  });
}

}  // namespace grid::internal
