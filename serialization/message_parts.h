// MessageParts: one WebSocket message on its way from a session to a transport.
#ifndef GRID_SERIALIZATION_MESSAGE_PARTS_H_
#define GRID_SERIALIZATION_MESSAGE_PARTS_H_

#include <cstddef>

#include "serialization/bytes.h"

namespace grid {

// The message is its head, followed by its tail. Only a Split has more than a head.
struct MessageParts {
  MutableBytes head = {};
  BytesView tail = {};
  // The peer has no use for its last 64 KiB until another write follows. So the kernel may keep a
  // segment that is not full until then.
  bool can_wait = false;

  size_t size() const { return head.size() + tail.size(); }
};

}  // namespace grid

#endif  // GRID_SERIALIZATION_MESSAGE_PARTS_H_
