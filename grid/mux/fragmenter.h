// Fragmenter: cuts one large message into fragments on demand (grid/docs/internals/protocol.md, "Fragments").
//
// Holds the payload itself, and encodes a fragment only when its turn has come: what waits is
// neither copied nor read before. Belongs to one lane of an OutputQueue.
//
//   Fragmenter cut(message, std::move(payload), 64 << 10, pool);
//   ExtensionBlock block;
//   while (cut.left() > 0) Encode(cut.Next(&block));
#ifndef GRID_GRID_MUX_FRAGMENTER_H_
#define GRID_GRID_MUX_FRAGMENTER_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "grid/mux/batch_queue.h"
#include "serialization/attachment.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"
#include "serialization/extension_block.h"
#include "serialization/message.h"

namespace grid {

class Fragmenter {
 public:
  // Payload bytes of one fragment, where both ends agreed on `agreed`. Leaves room for the header,
  // so that a fragment fits into a block of that size, unless that room would be too large a part.
  static size_t BytesOf(uint32_t agreed) {
    constexpr size_t kRoom = 512;
    static_assert(kRoom > kMaxMessageOverhead + kMaxExtensionOverhead + 32);
    return agreed >= 8 * kRoom ? agreed - kRoom : agreed;
  }

  // What the connection allows.
  struct Format {
    bool announces = false;  // the first fragment states both sizes (extension `bulk`)
    bool unchecked = false;  // the extension `unchecked`
  };

  Fragmenter() = default;  // nothing is left
  // Cuts `payload`, which is all of the payload of `message`, into fragments of at most `most`
  // bytes. Its attachment goes first, in fragments of its own. Copies what else `message` refers to.
  Fragmenter(const Message& message, Buffer payload, size_t most, BufferPool& pool, Format format);
  Fragmenter(const Message& message, Buffer payload, size_t most, BufferPool& pool)
      : Fragmenter(message, std::move(payload), most, pool, Format()) {}

  bool begun() const { return offset_ > 0; }
  Op op() const { return whole_.op; }
  uint32_t seq() const { return whole_.seq; }
  // Bytes of the attachment and the payload that are not in a fragment yet.
  size_t left() const { return attached_ + payload_.size() - offset_; }
  // Those of them that belong to the same of the two.
  size_t contiguous() const { return offset_ < attached_ ? attached_ - offset_ : left(); }
  // The largest fragment, without its header.
  size_t most() const { return most_; }
  // Replaces the message's deadline, unless a fragment has been taken.
  void set_deadline_ms(uint32_t deadline_ms) {
    if (offset_ == 0) whole_.deadline_ms = deadline_ms;
  }
  // The next fragment; `block` receives its extension block. Valid until the next call, while
  // `block` and this object stay where they are. Must not be called when nothing is left.
  Message Next(ExtensionBlock* block) { return Advance(most_, /*unchecked=*/false, block); }
  // The next fragment as a Split of at most `most` bytes, whose tail is valid while this object
  // exists, also after a move. `checksums`: those of the connection.
  Batch NextSplit(size_t most, bool checksums, BufferPool& pool);

  // This object must not be used afterwards.
  Buffer TakePayload() { return std::move(payload_); }

 private:
  // The next fragment, of at most `most` bytes.
  Message Advance(size_t most, bool unchecked, ExtensionBlock* block);

  Message whole_;  // without its views
  Buffer payload_;
  size_t attached_ = 0;  // bytes
  Format format_;
  Buffer extension_;      // the message's own; nil: none
  uint16_t handler_ = 0;  // in extension_
  std::array<uint8_t, kSubrouteIdSize> subroute_;
  size_t most_ = 0;
  size_t offset_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_FRAGMENTER_H_
