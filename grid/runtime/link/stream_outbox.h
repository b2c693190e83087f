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

#include "absl/status/status.h"
#include "grid/mux/flow_control.h"
#include "grid/mux/session.h"
#include "grid/runtime/link/payload_compressor.h"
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
  // A block of 32 KiB fits with its header. A larger message may be sent in fragments.
  static constexpr size_t kMaxMessageBytes = 33 << 10;
  // A larger message also needs room at the link. Otherwise many streams would fill the pool for a frozen
  // peer, and calls would overtake their completed writes.
  static constexpr size_t kSmallMessageBytes = 8 << 10;
  // What one loan may amount to, including the lengths.
  static constexpr size_t kMaxLoanBytes = 64 << 10;

  // `window` is the credit that the session has now, of which the waiting messages will use a part.
  // `largest` is the largest message that the session sends whole.
  void Lend(SendWindow window, size_t largest);
  // Ends the loan, because another write is about to use the session's credit.
  void Recall() { room_ = 0; }

  // Both are false if the message exceeds the loan.
  bool Fits(size_t bytes) const;
  bool Put(BytesView message, BufferPool& pool);
  bool empty() const { return waiting_.empty(); }
  MessageRun Take();

 private:
  MessageRun waiting_;
  Credits used_;  // by waiting_
  SendWindow window_;
  size_t room_ = 0, largest_ = 0;
};

// OutgoingMessage: the state of a stream message, or of a piece of one, on its way into the
// session. Its bytes stay with the writer.
//
//   OutgoingMessage message;  // whole; or OutgoingMessage::Piece(last)
//   OutgoingPayload packed = message.Compress(link.compressor(), how, payload);
//   message.Send(session, mux, packed.Wire(payload));  // after kNoCredit once more, the same
class OutgoingMessage {
 public:
  OutgoingMessage() = default;
  static OutgoingMessage Piece(bool last);

  // Compresses the payload, unless it is a piece or this was tried before. Any thread.
  OutgoingPayload Compress(const PayloadCompressor& compressor, const Compression& how,
                           PayloadRef payload);

  // Calls Session::Send; or SendPiece, for a piece or for a whole message that is too large for a
  // peer that reads in pieces. Loop thread.
  Session::SendResult Send(Session& session, StreamMux* mux, PayloadRef payload) {
    if (!in_pieces_) {
      const Session::SendResult result = session.Send(mux, payload, compressed_);
      // Inside another message it is an error.
      in_pieces_ = result == Session::SendResult::kInPieces && !mux->sending.open;
      if (!in_pieces_) return result;
    }
    if (payload.attached_bytes() != 0) return Session::SendResult::kNoAttachments;
    return session.SendPiece(mux, payload.view(), last_, &sent_);
  }
  bool in_pieces() const { return in_pieces_; }
  // Whether a part of it has been sent.
  bool begun() const { return sent_ > 0; }
  // The bytes that the peer has still to receive, as before compression.
  size_t UnsentBytes(PayloadRef payload) const {
    return compressed_.OriginalSize(payload.view()) + payload.attached_bytes() - sent_;
  }

  // The status for `result`, an error of Send. Not for kClosed, whose reason the stream knows.
  absl::Status ErrorOf(Session::SendResult result, const Session& session,
                       PayloadRef payload) const;

 private:
  bool in_pieces_ = false;
  bool last_ = true;
  size_t sent_ = 0;        // bytes, in pieces
  Compressed compressed_;  // what the bytes were before compression
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_STREAM_OUTBOX_H_
