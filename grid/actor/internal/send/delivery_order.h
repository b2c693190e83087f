// DeliveryOrder: the place of a message among those of one process to one actor, as it travels.
//
// The actor's member takes a message only after the one that it names (host/arrival_order.h). So no
// message passes one that is still on its way, or was rejected and will be sent again.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_DELIVERY_ORDER_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_DELIVERY_ORDER_H_

#include <cstddef>
#include <cstdint>

#include "absl/status/status.h"

namespace grid::internal {

struct DeliveryOrder {
  // Each priority has its own order, because a higher one is meant to overtake.
  static constexpr size_t kLanes = 4;
  // From this size on, a connection may let later messages pass.
  static constexpr size_t kLargeBytes = 16 << 10;

  uint64_t number = 0;  // greater for each attempt; 0: the message has no place in an order
  uint64_t behind = 0;  // the message before it is `number - behind`; 0: none is in flight
  uint8_t lane = 0;
  bool behind_large = false;  // that message may take long to arrive

  friend bool operator==(const DeliveryOrder&, const DeliveryOrder&) = default;
};

// The rejection of a message because the one before it was rejected, or has not arrived.
absl::Status OutOfOrderError();
bool IsOutOfOrder(const absl::Status& status);

// Marks the rejection of a message that a mailbox has dropped in favour of later ones.
absl::Status AsDropped(absl::Status rejection);
bool IsDropped(const absl::Status& status);

// Marks the rejection of a publication whose subscriber has gone without unsubscribing.
absl::Status AsVanished(absl::Status rejection);
bool IsVanished(const absl::Status& status);

// Whether a member has rejected the message itself, and has not just sent it on to another holder or
// to its turn.
bool IsRefusal(const absl::Status& status);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_DELIVERY_ORDER_H_
