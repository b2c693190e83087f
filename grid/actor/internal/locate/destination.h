// Destination: a Target that is sent to again and again, together with the way to its member, so that
// a message needs no look-up. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_DESTINATION_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_DESTINATION_H_

#include <atomic>
#include <memory>
#include <utility>

#include "grid/actor/target.h"

namespace grid::internal {

class Peer;

class Destination {
 public:
  explicit Destination(Target to) : target(std::move(to)) {}

  // Null before KeepPeer, and once that peer is gone.
  std::shared_ptr<Peer> peer() const {
    return kept_.load(std::memory_order_acquire) ? peer_.lock() : nullptr;
  }
  // Only the first call has an effect.
  void KeepPeer(const std::shared_ptr<Peer>& peer) {
    if (keeping_.exchange(true)) return;
    peer_ = peer;
    kept_.store(true, std::memory_order_release);
  }

  const Target target;

 private:
  std::atomic<bool> keeping_{false};
  std::atomic<bool> kept_{false};
  std::weak_ptr<Peer> peer_;  // weak: the manager's handlers may own a handle that has this
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_DESTINATION_H_
