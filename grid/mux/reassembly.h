// Reassembly: collects payloads that come in fragments, one at a time for each direction of a mux,
// until they are whole (grid/docs/internals/protocol.md, "Fragments").
//
// Memory is taken from a pool within its budget, and grows with the bytes that have come. An announced
// size only makes it grow in larger steps. Belongs to one session; not thread-safe.
//
// A payload and its attachment have a block each. A block also grows faster if recent payloads were
// large.
#ifndef GRID_GRID_MUX_REASSEMBLY_H_
#define GRID_GRID_MUX_REASSEMBLY_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "grid/base/clock.h"
#include "grid/mux/output_queue.h"
#include "grid/mux/timer_wheel.h"
#include "serialization/attachment.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"
#include "serialization/message.h"

namespace grid {

struct HandlerEntry;

struct ReassemblyLimits {
  size_t max_payload_bytes = size_t{1} << 30;     // of one payload
  size_t max_reassembly_bytes = size_t{1} << 30;  // of all
  uint32_t max_reassemblies = 1'000;
};

class Reassembly {
 public:
  // The attachment of a message, or its payload.
  struct Part {
    size_t announced = 0;  // the size that it will have; 0: unknown, or for an attachment: none
    size_t filled = 0;
    MutableBytes memory = {};
    Buffer pooled = {};  // has that memory, unless the program has provided it
    size_t ahead = 0;    // of that memory, what was taken because of the announcement
  };
  // A message whose last fragment has not come.
  struct Partial {
    MuxDirection from;
    TimerNode timer;  // the session's
    TimePoint deadline = TimePoint::max();
    Op op = Op::kInvalid;
    uint8_t flags = 0;
    uint32_t seq = 0;
    Part attachment, payload;             // they arrive in this order
    Attachment provided;                  // owns the attachment's memory, if that is the program's
    const HandlerEntry* route = nullptr;  // only a key; null for a response

    size_t received() const { return attachment.filled + payload.filled; }
    bool lacks_attachment() const { return attachment.filled < attachment.announced; }
    Part& current() { return lacks_attachment() ? attachment : payload; }
  };
  enum class Added {
    kYes,
    kMisfit,         // not the next fragment of that message
    kPayloadLimit,   // max_payload_bytes
    kTotalLimit,     // max_reassembly_bytes, max_reassemblies
    kBufferedLimit,  // the pool's budget
    kAboveBudget,    // even an empty pool would refuse it
  };

  // `pool` must outlive it.
  Reassembly(const ReassemblyLimits& limits, BufferPool& pool) : limits_(limits), pool_(pool) {}

  bool empty() const { return partials_.empty(); }
  size_t size() const { return partials_.size(); }
  // Bytes that have come, of all payloads and attachments.
  size_t bytes() const { return bytes_; }
  size_t BytesOf(const HandlerEntry* route) const;
  // Null when that direction has none. The pointer is valid until Remove.
  Partial* Find(MuxDirection from);

  // Begins a payload. Its first fragment, `message`, has yet to be added. Null: max_reassemblies.
  Partial* Begin(MuxDirection from, const Message& message);
  // Whether the program may be asked for memory for an attachment of `size` bytes.
  bool MayProvide(size_t size) const { return ahead_ + size <= limits_.max_reassembly_bytes; }
  // The attachment, which has been announced, goes into `memory`, which is large enough. Before Add.
  void Provide(Partial* partial, AttachmentMemory memory);
  // Where Add would copy a fragment; it need not if the bytes are there already. Empty if they would
  // not fit into the memory that `partial` has now.
  static MutableBytes RoomFor(Partial* partial, uint64_t offset, size_t size);
  // Anything but kYes: nothing was added, and the payload can't be completed.
  Added Add(Partial* partial, const Message& fragment, uint64_t offset, Overdraft overdraft);
  // Removes `partial`, whose timer must be clear, and returns its payload with the attachment.
  Buffer Remove(Partial* partial);
  // Calls `visit` for each Partial; it may remove the one that it is given.
  template <typename Visit>
  void ForEach(Visit&& visit) {
    std::vector<Partial*> all;
    for (auto& [from, partial] : partials_) all.push_back(partial.get());
    for (Partial* partial : all) visit(partial);
  }

 private:
  bool Grow(Part& part, size_t size, bool is_attachment, Overdraft overdraft);

  const ReassemblyLimits limits_;
  BufferPool& pool_;
  absl::flat_hash_map<MuxDirection, std::unique_ptr<Partial>> partials_;
  std::vector<std::unique_ptr<Partial>> idle_;
  size_t bytes_ = 0;
  size_t ahead_ = 0;  // the sum of Part::ahead
  size_t usual_ = 0;  // bytes of the last payloads
};

}  // namespace grid

#endif  // GRID_GRID_MUX_REASSEMBLY_H_
