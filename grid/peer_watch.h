// PeerWatch: follows the peers and clients of a Manager as they connect and disconnect.
//
//   grid::PeerWatch watch = manager.WatchPeers([&](const grid::PeerEvent& event) {
//     if (event.kind == grid::PeerEvent::Kind::kDisconnected) {
//       sessions.StartGracePeriod(event.peer.instance);
//     } else {
//       sessions.OpenOrResume(event.peer.instance);
//     }
//   });
//
// The function runs on one of the manager's I/O threads, one event at a time, and must not block.
// The events of one name alternate: kConnected or kRestarted, then kDisconnected.
//
// A watch that exists when a connection is made gets its kConnected or kRestarted before any handler
// of that connection starts. kDisconnected does not wait for handlers, so they may run after it.
// Responses and the library's control calls, such as its heartbeats, do not wait for watches. Calls over
// HTTP and from the node itself cause no events.
//
// Key a caller's state by its instance, not by its name: after kRestarted, the earlier process may
// still be alive. grid/docs/replication.md has a whole lock server.
// An unnamed client gets a new name at each start, and never causes kRestarted.
#ifndef GRID_GRID_PEER_WATCH_H_
#define GRID_GRID_PEER_WATCH_H_

#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "handlers/context.h"

namespace grid {

struct PeerEvent {
  enum class Kind {
    kConnected,
    kRestarted,  // connected, and the last connection under this name was with another process
    kDisconnected,
  };

  Kind kind = Kind::kConnected;
  Caller peer = {};
  absl::Status reason = {};  // of kDisconnected
};

// The events end when this handle is destroyed. The destructor waits for a call of the function on
// another thread, and may be called by the function itself. A handle may outlive its Manager.
class [[nodiscard]] PeerWatch {
 public:
  PeerWatch() = default;
  explicit PeerWatch(std::shared_ptr<void> registration) : registration_(std::move(registration)) {}
  PeerWatch(PeerWatch&&) = default;
  PeerWatch& operator=(PeerWatch&&) = default;

 private:
  std::shared_ptr<void> registration_;
};

}  // namespace grid

#endif  // GRID_GRID_PEER_WATCH_H_
