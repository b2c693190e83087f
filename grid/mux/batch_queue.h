// BatchQueue: messages in the order in which they are to leave, merged into batches.
//
// Each message is encoded once, straight into the batch being filled. A message of more than half a
// batch gets one of its own. Belongs to one OutputQueue.
//
// A batch, in its block:
//
//   | headroom            | bin header | message | bin header | message | ... |
//   | room for the Merged |  ^ a lone message is sent from behind its bin header
//   | header, written     |
//   | backward            |
#ifndef GRID_GRID_MUX_BATCH_QUEUE_H_
#define GRID_GRID_MUX_BATCH_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "grid/base/clock.h"
#include "grid/base/ring.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"
#include "serialization/bytes.h"
#include "serialization/message.h"
#include "serialization/message_parts.h"

namespace grid {

// What is known of a message that waits, without decoding it.
struct MessageNote {
  uint64_t mux_id = 0;
  TimePoint deadline = TimePoint::max();  // of a call that it opens or answers
  Op op = Op::kInvalid;
  bool continued = false;  // it is a fragment, and the next message is the rest
};

// The messages of one future WebSocket message.
struct Batch {
  Buffer block;
  uint32_t messages = 0;
  uint32_t first_header = 0;  // size of the first message's bin header
  uint64_t end = 0;           // the position behind its last message
  // For OutputQueue::Prune: a note for each message; the time, and the number of ended calls, up to
  // which the batch can be written as it is.
  std::vector<MessageNote> notes;
  TimePoint fresh_until = TimePoint::max();
  uint64_t fresh_for = 0;
  TimePoint since = TimePoint::max();  // when its first request or response began to wait
  // Of a Split, which is the only message of its batch: the bytes that follow it. They belong
  // to a Fragmenter.
  BytesView tail = {};
  bool can_wait = false;  // as in MessageParts

  // A Split of `fragment`. `unchecked`: as for SplitHeadOf.
  static Batch Split(const Message& fragment, bool unchecked, BufferPool& pool);

  // Encodes `message`, whose EncodedSize is `size`, behind the others. The block must have room.
  void Append(const Message& message, size_t size);
  // Removes the messages whose note has Op::kInvalid, and lowers the deadline of requests and new
  // streams to what is left at `now`.
  void Rewrite(TimePoint now, BufferPool& pool);
  // Encoded messages with their bin headers, and the tail.
  size_t bytes() const;
  // What to write in front of the tail: a Merged, or the lone message as it is. With `checksum`, one
  // is added over the whole.
  MutableBytes Seal(bool checksum = false);
};

// The time until `deadline` as a message states it. Rounded up, so that the handler is not told an
// earlier end than the caller waits for; cut to what the field can hold (49 days).
uint32_t RemainingMs(TimePoint deadline, TimePoint now);

class BatchQueue {
 public:
  // Largest batch of merged messages, in bytes. 64 KiB is where a loopback socket's cost per call
  // stops mattering (one copy into the kernel), and what a receiver must buffer before it sees the
  // first message. A little less, so that batch and WebSocket header fit into one call: Asio hands
  // the kernel 64 KiB at most.
  static constexpr size_t kBatchBytes = (size_t{64} << 10) - 64;

  // Encodes `message` behind what waits already; returns the bytes that this takes.
  size_t Push(const Message& message, BufferPool& pool);
  // The next message begins a new batch.
  void Close() { open_ = false; }
  // Whether a message with `payload` bytes of payload would join the last batch.
  bool HasRoomFor(size_t payload) const;
  // Takes out the oldest batch; there must be one.
  Batch Pop();
  // Notes the message that was pushed last.
  void Note(const MessageNote& note);
  // Calls `change` for the oldest batches, until it returns false. It may remove messages; a batch
  // that is left without any is dropped.
  void Change(absl::FunctionRef<bool(Batch&)> change);
  // Drops everything; returns the bytes that it took.
  size_t Clear();

  bool empty() const { return batches_.empty(); }
  const Batch& front() const { return batches_.front(); }
  const Batch& back() const { return batches_.back(); }
  Batch& back() { return batches_.back(); }

  // Positions behind the last message pushed, and behind the last batch taken out. A message whose
  // position is above `popped()` is still here.
  uint64_t pushed() const { return pushed_; }
  uint64_t popped() const { return popped_; }

 private:
  bool FitsAsItIs(size_t size) const;
  Batch& BatchFor(size_t size, BufferPool& pool);
  void Retire(Batch& batch);

  Ring<Batch> batches_;
  std::vector<std::vector<MessageNote>> spare_notes_;  // empty; kept for their memory
  bool open_ = false;                                  // the last batch may take more
  uint64_t pushed_ = 0;
  uint64_t popped_ = 0;
  size_t usual_ = 1024;  // capacity to begin a batch with: what the last ones needed
};

}  // namespace grid

#endif  // GRID_GRID_MUX_BATCH_QUEUE_H_
