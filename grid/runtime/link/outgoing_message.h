// OutgoingMessage: the state of a stream message, or of a piece of one, on its way into the
// session. Its bytes stay with the writer.
//
//   OutgoingMessage message;  // whole; or OutgoingMessage::Piece(last)
//   OutgoingPayload packed = message.Compress(link.compressor(), how, payload);
//   message.Send(session, mux, packed.Wire(payload));  // after kNoCredit once more, the same
#ifndef GRID_GRID_RUNTIME_LINK_OUTGOING_MESSAGE_H_
#define GRID_GRID_RUNTIME_LINK_OUTGOING_MESSAGE_H_

#include <cstddef>

#include "absl/status/status.h"
#include "grid/mux/session.h"
#include "grid/runtime/link/payload_compressor.h"

namespace grid {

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

#endif  // GRID_GRID_RUNTIME_LINK_OUTGOING_MESSAGE_H_
