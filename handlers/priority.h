// Priority: the order in which a connection sends waiting messages, and in which the server starts
// waiting calls.
#ifndef GRID_HANDLERS_PRIORITY_H_
#define GRID_HANDLERS_PRIORITY_H_

#include <cstdint>

namespace grid {

// Applies to all messages of a request or stream, in both directions. Takes effect where both ends
// offer the extension `fragments` (grid/docs/internals/protocol.md, "Fragments"); otherwise messages leave in
// the order in which they were queued. Low priorities never starve. The values are the protocol's.
// If the caller sets none, the server starts the call with the handler's registered priority.
enum class Priority : uint8_t {
  kDefault = 0,  // the handler's priority for answers, otherwise kNormal
  kUrgent = 1,
  kNormal = 2,
  kBulk = 3,
  // For small and rare calls that keep something alive, such as a lease. They are sent before all
  // others and have a queue limit of their own, so a full queue neither delays nor refuses them. A
  // peer that does not know this priority answers as with kDefault.
  kControl = 4,
};

}  // namespace grid

#endif  // GRID_HANDLERS_PRIORITY_H_
