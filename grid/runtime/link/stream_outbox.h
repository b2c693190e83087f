// StreamOutbox: small messages that a writer on another thread has left for the I/O thread, so that
// it need not wait for that thread.
//
// The I/O thread lends the outbox a part of the credit that the peer has given. A message is
// accepted only within that credit, so flow control is exactly as if each write had waited. Not
// thread-safe.
#ifndef GRID_GRID_RUNTIME_LINK_STREAM_OUTBOX_H_
#define GRID_GRID_RUNTIME_LINK_STREAM_OUTBOX_H_

#include <cstddef>
#include <cstdint>

#include "grid/mux/flow_control.h"
#include "serialization/buffer.h"
#include "serialization/buffer_pool.h"
#include "serialization/bytes.h"

namespace grid {

// Messages in one Buffer, each behind its length.
class MessageRun {
 public:
  bool empty() const { return bytes_.size() == 0; }
  void Add(BytesView message, BufferPool& pool);
  // The oldest message. Must not be called if there is none.
  BytesView Front() const;
  void PopFront();

 private:
  Buffer bytes_;
};

class StreamOutbox {
 public:
  // Larger messages gain little from this, and should not be copied once more.
  static constexpr size_t kMaxMessageBytes = 8 << 10;
  // What one loan may amount to, including the lengths.
  static constexpr size_t kMaxLoanBytes = 64 << 10;

  // `window` is the credit that the session has now, of which the waiting messages will use a part.
  // `largest` is the largest message that the session sends whole.
  void Lend(SendWindow window, size_t largest);
  // Ends the loan, because another write is about to use the session's credit.
  void Recall() { room_ = 0; }

  // False if the message exceeds the loan.
  bool Put(BytesView message, BufferPool& pool);
  bool empty() const { return waiting_.empty(); }
  MessageRun Take();

 private:
  MessageRun waiting_;
  Credits used_;  // by waiting_
  SendWindow window_;
  size_t room_ = 0, largest_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_STREAM_OUTBOX_H_
