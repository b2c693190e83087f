// CallCancellation: finds the place of a request in a session, to end it there. Made only for
// requests that may be cancelled; one for each that is under way. Any thread.
#ifndef GRID_GRID_RUNTIME_LINK_CALL_CANCELLATION_H_
#define GRID_GRID_RUNTIME_LINK_CALL_CANCELLATION_H_

#include <atomic>
#include <cstdint>
#include <memory>

#include "handlers/recycling_allocator.h"

namespace grid {

class Link;

class CallCancellation {
 public:
  static std::shared_ptr<CallCancellation> Make() {
    return std::allocate_shared<CallCancellation>(RecyclingAllocator<CallCancellation>());
  }

  // For the next request, once the last has completed. Must not be called after or beside Cancel.
  void Reuse() {
    has_link_.store(false, std::memory_order_relaxed);
    mux_id = 0;
  }
  // At most once for a request, before the link gets it.
  void GoesBy(Link& link);
  // Has the link complete the request with kCancelled. False: no link was chosen yet; the link that
  // gets the request later does not send it.
  static bool Cancel(const std::shared_ptr<CallCancellation>& call);
  bool cancelled() const { return cancelled_; }

  std::atomic<uint64_t> waiter{0};  // its number with the peer, if it waits for a link
  uint64_t mux_id = 0;              // loop thread only

 private:
  std::atomic<bool> cancelled_{false};
  std::atomic<bool> has_link_{false};
  std::weak_ptr<Link> link_;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_CALL_CANCELLATION_H_
