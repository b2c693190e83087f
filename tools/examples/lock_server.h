// A lock server that releases the locks of a caller that has gone. grid/docs/replication.md has the
// rules that it follows.
//
// It keeps a session for each process, which its watch opens before the first call. A session and its locks
// end a grace period after its last connection.
//
//   - Choose a grace period above the time of a reconnect. A restarted caller waits that long for its
//     predecessor's locks. For a silent caller, it begins only when the keep-alive has closed the
//     connection.
//   - A call that fails as "maybe executed" may have taken the lock. Repeat it: the holder gets the same
//     token.
//   - Calls over HTTP and from the node itself cause no events, so they get no session and no lock.
//   - A real server must store last_token_, so that tokens keep rising after its restart. It should also
//     limit each session's locks.
//
// To recall a lock, a server would call its client, and follow these steps:
//
//   - Keep the request in the session until the client has responded.
//   - When the watch reports a new connection of that instance, get a new
//     manager.Connection(event.peer.host) and send the request again. The client must tolerate duplicates.
//   - Do not take a failed call for a release. The client may use its lock until the session expires.
#ifndef GRID_TOOLS_EXAMPLES_LOCK_SERVER_H_
#define GRID_TOOLS_EXAMPLES_LOCK_SERVER_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "grid/manager.h"
#include "grid/peer_watch.h"
#include "handlers/single_handler.h"

namespace locks {

// kLock takes the name of a lock, and returns a fencing token. kUnlock takes that token.
inline constexpr grid::SingleHandler<std::string, uint64_t> kLock{grid::HandlerId{1}};
inline constexpr grid::SingleHandler<uint64_t, grid::NoPayload> kUnlock{grid::HandlerId{2}};

class LockServer {
 public:
  explicit LockServer(std::chrono::seconds grace) : grace_(grace) {}

  // Call this before the manager starts. This object must outlive the manager.
  absl::Status Register(grid::Manager& manager) {
    watch_ = manager.WatchPeers([this](const grid::PeerEvent& event) { OnEvent(event); });
    const auto lock = [this](const std::string& name, grid::RequestContext& context) {
      return Lock(name, context);
    };
    const auto unlock = [this](const uint64_t& token, grid::RequestContext& context) {
      return Unlock(token, context);
    };
    const absl::Status status = kLock.Register(manager, lock);
    return status.ok() ? kUnlock.Register(manager, unlock) : status;
  }

  absl::StatusOr<uint64_t> Lock(const std::string& name, const grid::RequestContext& context) {
    const grid::InstanceId& caller = context.caller().instance;
    std::lock_guard guard(mutex_);
    if (context.cancelled()) return context.cancellation();
    ExpireSessions();
    if (!sessions_.contains(caller)) return absl::FailedPreconditionError("no session");
    if (!locks_.contains(name)) locks_[name] = Grant{caller, ++last_token_};
    const Grant& grant = locks_.at(name);
    if (grant.holder != caller) return absl::AbortedError("another process holds the lock");
    return grant.token;
  }

  absl::Status Unlock(uint64_t token, const grid::RequestContext& context) {
    std::lock_guard guard(mutex_);
    std::erase_if(locks_, [&](const auto& lock) {
      return lock.second.token == token && lock.second.holder == context.caller().instance;
    });
    return absl::OkStatus();
  }

 private:
  struct Session {
    int connections = 0;
    std::chrono::steady_clock::time_point expiry;  // applies while there is no connection
  };
  struct Grant {
    grid::InstanceId holder;
    uint64_t token;
  };

  void OnEvent(const grid::PeerEvent& event) {
    std::lock_guard guard(mutex_);
    ExpireSessions();
    Session& session = sessions_[event.peer.instance];
    session.connections += event.kind == grid::PeerEvent::Kind::kDisconnected ? -1 : 1;
    session.expiry = std::chrono::steady_clock::now() + grace_;
  }

  void ExpireSessions() {
    const auto now = std::chrono::steady_clock::now();
    const auto expired = [now](const auto& session) {
      return session.second.connections == 0 && session.second.expiry <= now;
    };
    if (std::erase_if(sessions_, expired) == 0) return;
    std::erase_if(locks_,
                  [&](const auto& lock) { return !sessions_.contains(lock.second.holder); });
  }

  const std::chrono::seconds grace_;
  std::mutex mutex_;
  std::map<grid::InstanceId, Session> sessions_;
  std::map<std::string, Grant> locks_;
  uint64_t last_token_ = 0;
  grid::PeerWatch watch_;
};

}  // namespace locks

#endif  // GRID_TOOLS_EXAMPLES_LOCK_SERVER_H_
