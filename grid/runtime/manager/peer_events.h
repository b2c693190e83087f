// PeerEvents: knows which peers are connected, and delivers the changes to the watches
// (grid/peer_watch.h). Connections report from their own threads, so a client's new connection may
// be reported before the end of the one that it replaces. This class restores the order.
//
// Thread-safe. Events are delivered on the first loop, which `activity` keeps running.
#ifndef GRID_GRID_RUNTIME_MANAGER_PEER_EVENTS_H_
#define GRID_GRID_RUNTIME_MANAGER_PEER_EVENTS_H_

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/peer_watch.h"
#include "grid/runtime/io/activity.h"
#include "grid/runtime/io/io_loop.h"

namespace grid::internal {

class PeerEvents {
 public:
  // Whether a watch also gets the events of guest connections, which only the library makes.
  enum class Guests { kWithout, kWith };

  explicit PeerEvents(std::shared_ptr<IoLoops> loops) : loops_(std::move(loops)) {}

  PeerWatch Watch(std::function<void(const PeerEvent&)> function, Guests guests,
                  const Activity& activity);
  // `event` is kConnected or kDisconnected. Returns true if it was posted for a watch of the program. A
  // function that is posted to the first loop afterwards runs behind that watch.
  bool Report(PeerEvent event, bool of_guest, const Activity& activity);

 private:
  struct Watcher;
  using Watchers = std::vector<std::shared_ptr<Watcher>>;

  bool Deliver(const PeerEvent& event, Watchers watchers, const Activity& activity)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::shared_ptr<IoLoops> loops_;
  std::mutex mutex_;
  Watchers watchers_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Caller> connected_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, InstanceId> last_process_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_PEER_EVENTS_H_
