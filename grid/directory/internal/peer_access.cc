#include "grid/directory/internal/peer_access.h"

#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"

namespace grid::internal {

GuestConnection::~GuestConnection() { core_->RemoveGuest(peer_); }

absl::Status GuestConnection::dial_error() const { return peer_->dial_error(); }

PeerAccess::PeerAccess(const Manager& manager) : core_(CoreAccess::Of(manager)) {}

Connection PeerAccess::To(const std::string& host) const {
  return Connection(core_->FindOrMissing(host));
}

const std::shared_ptr<Clock>& PeerAccess::clock() const { return core_->context().clock; }

PeerWatch PeerAccess::Watch(std::function<void(const PeerEvent&)> function) const {
  return core_->WatchPeers(std::move(function), PeerEvents::Guests::kWith);
}

std::unique_ptr<GuestConnection> PeerAccess::DialAsGuest(const std::string& host,
                                                         std::string address,
                                                         std::string service_name) const {
  std::shared_ptr<Peer> peer = core_->AddGuest(host, std::move(address), std::move(service_name));
  return peer == nullptr ? nullptr : std::make_unique<GuestConnection>(core_, std::move(peer));
}

absl::StatusOr<Connection> MemberLinks::To(const std::string& member, TimePoint now) {
  Connection connection = peers_.To(member);
  if (connection.state() == ConnectionState::kConnected) {
    missing_.erase(member);
    return connection;
  }
  Missing& missing = missing_.try_emplace(member, Missing{.since = now}).first->second;
  missing.used = true;
  if (missing.guest == nullptr && now - missing.since >= guest_after_ &&
      !connection.peer()->awaits_node()) {
    missing.guest = peers_.DialAsGuest(member);
  }
  if (missing.guest != nullptr) {
    if (missing.guest->connected()) return missing.guest->connection();
    if (absl::Status why = missing.guest->dial_error(); absl::IsPermissionDenied(why)) return why;
  }
  return absl::UnavailableError("not connected");
}

void MemberLinks::Sweep() {
  std::erase_if(missing_, [](const auto& entry) { return !entry.second.used; });
  for (auto& [member, missing] : missing_) missing.used = false;
}

}  // namespace grid::internal
