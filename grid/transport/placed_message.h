// PlacedMessage: a message whose tail is read straight into memory of the TransportHandler.
//
//   if (placed.Begin(handler, reader.incomplete())) reader.SkipIncomplete();
//   while (placed.missing() > 0) placed.Commit(Read(placed.Room(handler)));
//   placed.Deliver(handler);
//
// It keeps no pointer into that memory, but asks the handler each time: the call that the memory
// belongs to may end between two reads. Belongs to one transport.
#ifndef GRID_GRID_TRANSPORT_PLACED_MESSAGE_H_
#define GRID_GRID_TRANSPORT_PLACED_MESSAGE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "grid/transport/frame_reader.h"
#include "grid/transport/transport.h"
#include "serialization/bytes.h"

namespace grid::internal {

// A null handler has no memory.
class PlacedMessage {
 public:
  // Smaller messages are cheaper to read several at a time, and to copy from the cache: placing
  // fragments of 64 KiB, each with a system call of its own, loses an eighth of the throughput.
  static constexpr size_t kLeastBytes = size_t{96} << 10;

  // True if the handler has placed the message; what has arrived of it has been copied then.
  bool Begin(TransportHandler* handler, FrameReader::Incomplete message) {
    if (handler == nullptr || message.size < kLeastBytes) return false;
    const MessagePlace place = handler->Place(message.begun, message.size);
    if (place.tail.empty()) return false;
    const BytesView head = message.begun.first(place.head_bytes);
    const BytesView arrived = message.begun.subspan(place.head_bytes);
    head_.assign(head.begin(), head.end());
    std::copy(arrived.begin(), arrived.end(), place.tail.begin());
    size_ = message.size;
    missing_ = size_ - message.begun.size();
    dropped_ = false;
    return true;
  }

  // 0: no message is being read.
  size_t missing() const { return missing_; }
  // Where the missing bytes go. Empty if the message is dropped: they have to be discarded.
  MutableBytes Room(TransportHandler* handler) {
    const MutableBytes tail = Tail(handler);
    return dropped_ ? tail : tail.last(missing_);
  }
  // `size` bytes were read. Returns how many of them belong to this message.
  size_t Commit(size_t size) {
    const size_t own = std::min(size, missing_);
    missing_ -= own;
    return own;
  }
  // Once nothing is missing.
  void Deliver(TransportHandler* handler) {
    const MutableBytes tail = Tail(handler);
    if (!dropped_) handler->OnPlacedMessage(head_, tail);
  }

 private:
  MutableBytes Tail(TransportHandler* handler) {
    const MutableBytes tail =
        dropped_ || handler == nullptr ? MutableBytes() : handler->Place(head_, size_).tail;
    dropped_ = tail.empty();
    return tail;
  }

  std::vector<uint8_t> head_;
  size_t size_ = 0;
  size_t missing_ = 0;
  bool dropped_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_PLACED_MESSAGE_H_
