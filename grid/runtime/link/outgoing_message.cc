#include "grid/runtime/link/outgoing_message.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "handlers/delivery.h"

namespace grid {

OutgoingMessage OutgoingMessage::Piece(bool last) {
  OutgoingMessage piece;
  piece.in_pieces_ = true;
  piece.last_ = last;
  return piece;
}

OutgoingPayload OutgoingMessage::Compress(const PayloadCompressor& compressor,
                                          const Compression& how, PayloadRef payload) {
  if (in_pieces_ || compressed_.tried()) return {};
  OutgoingPayload packed = compressor.Compress(how, payload);
  compressed_ = packed.compressed;
  return packed;
}

absl::Status OutgoingMessage::ErrorOf(Session::SendResult result, const Session& session,
                                      PayloadRef payload) const {
  switch (result) {
    case Session::SendResult::kTooBig:
      return WithDelivery(
          absl::InvalidArgumentError(absl::StrCat(
              "a message of ", compressed_.OriginalSize(payload.view()) + payload.attached_bytes(),
              " bytes exceeds ", std::string(session.payload_limit_name()))),
          Delivery::kNotSent);
    case Session::SendResult::kOutputFull:
      return WithDelivery(
          absl::ResourceExhaustedError(
              "the connection's output queue has reached the limit max_output_bytes"),
          Delivery::kRejected);
    case Session::SendResult::kInPieces:
      return absl::FailedPreconditionError(
          "a message that was started with WritePiece is not finished");
    case Session::SendResult::kNoPieces:
      return absl::FailedPreconditionError(
          "the peer does not read this stream in pieces: this needs the extensions fragments and "
          "credits, and its read_pieces");
    case Session::SendResult::kNoAttachments:
      return NotSent(session.takes_attachments()
                         ? absl::UnimplementedError("a stream in pieces can't carry attachments")
                         : Session::NoAttachmentsError());
    case Session::SendResult::kSent:
    case Session::SendResult::kNoCredit:
    case Session::SendResult::kClosed:
      break;
  }
  return absl::OkStatus();
}

}  // namespace grid
