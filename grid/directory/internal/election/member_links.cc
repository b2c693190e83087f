#include "grid/directory/internal/election/member_links.h"

#include "grid/runtime/manager/peer.h"

namespace grid::internal {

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
