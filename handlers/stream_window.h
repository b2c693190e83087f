// StreamWindow: how much of one direction of a stream may wait unread at its receiving end.
#ifndef GRID_HANDLERS_STREAM_WINDOW_H_
#define GRID_HANDLERS_STREAM_WINDOW_H_

#include <cstdint>

namespace grid {

// Each end chooses the window for what it receives, and tells the other end. Takes effect where
// both ends offer the extension `credits` (grid/docs/internals/protocol.md, "Credits"). A message may be sent
// while there is room for one message and one byte, so one larger than the window passes too.
// On a link with a long round trip, a thousand idle streams slow a new one, so close those that are not
// needed.
struct StreamWindow {
  // The initial window in messages, at least 1. It grows in proportion to the window in bytes.
  uint32_t messages = 8192;
  // The initial window in bytes of payload, at least 1. It doubles, up to `max_bytes`, while the
  // receiver reads more than a third of the window per round trip. Unless this or `messages` is below
  // its default, the window also starts from what earlier streams of the connection have needed, and
  // grows to hold two messages. Limits::max_window_bytes and max_buffered_bytes may keep it smaller,
  // but never below 4 KiB or this value, whichever is less.
  uint64_t bytes = uint64_t{256} << 10;
  // The window grows up to this size. With a value of at most `bytes` it never grows.
  uint64_t max_bytes = uint64_t{16} << 20;
};

}  // namespace grid

#endif  // GRID_HANDLERS_STREAM_WINDOW_H_
