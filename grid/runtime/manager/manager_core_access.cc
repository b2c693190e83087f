// ManagerCore: the log of refusals, the permission to join, and the list of its connections.
#include <algorithm>
#include <iterator>
#include <mutex>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"

namespace grid::internal {

void ManagerCore::LogRefusal(std::string_view line, std::string_view subject,
                             std::string_view cause) {
  std::string key(subject);
  // The seconds by which a token has expired make no new cause.
  std::remove_copy_if(cause.begin(), cause.end(), std::back_inserter(key), absl::ascii_isdigit);
  {
    std::lock_guard lock(mutex_);
    if (!refusals_.Due(key, options_.clock->Now())) return;
  }
  Log(LogLevel::kWarning, line);
}

bool ManagerCore::MayLetJoin(const Caller& caller, const std::string& name) const {
  if (caller.IsMemberOrOperator() || has_rules_) return true;
  const std::shared_ptr<Peer> peer = FindCaller(caller.host);
  return peer != nullptr && peer->WouldAdmitMember(caller.connection, name);
}

std::vector<Caller> ManagerCore::Connections() const {
  if (Inherited()) return {};
  std::vector<Caller> connections;
  std::unique_lock lock(mutex_);
  const PeerList peers = AllPeers();
  lock.unlock();
  for (const auto& peer : peers) {
    const std::shared_ptr<const Caller> remote = peer->Remote();
    // A connection that two names share is listed under the one that has made it.
    const bool own = remote->connection != 0 && remote->host == peer->host();
    if (own && !peer->is_self()) connections.push_back(*remote);
  }
  std::sort(connections.begin(), connections.end(),
            [](const Caller& a, const Caller& b) { return a.connection < b.connection; });
  return connections;
}

absl::Status ManagerCore::Disconnect(uint64_t connection) {
  if (Inherited()) return InheritedError();
  std::unique_lock lock(mutex_);
  const PeerList peers = AllPeers();
  lock.unlock();
  for (const auto& peer : peers) {
    if (!peer->is_self() && peer->Disconnect(connection)) return absl::OkStatus();
  }
  return absl::NotFoundError(absl::StrCat("there is no connection with the number ", connection));
}

}  // namespace grid::internal
