#include "grid/runtime/link/stream_outbox.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "handlers/delivery.h"

namespace grid {
namespace {

using Length = uint32_t;

}  // namespace

void MessageRun::Add(BytesView message, BufferPool& pool) {
  const size_t at = bytes_.size(), size = sizeof(Length) + message.size();
  if (bytes_.is_nil()) bytes_ = pool.Take(std::max<size_t>(size, 4096));
  bytes_.Resize(at);
  const auto length = static_cast<Length>(message.size());
  bytes_.Append({reinterpret_cast<const uint8_t*>(&length), sizeof(length)});
  bytes_.Append(message);
}

BytesView MessageRun::Front() const {
  Length length = 0;
  std::memcpy(&length, bytes_.data(), sizeof(length));
  return bytes_.view().subspan(sizeof(length), length);
}

void MessageRun::PopFront() {
  bytes_.DropFront(sizeof(Length) + Front().size());
  if (empty()) bytes_ = Buffer();
}

void StreamOutbox::Lend(SendWindow window, size_t largest) {
  window.Use(used_);
  window_ = window;
  room_ = kMaxLoanBytes -
          std::min<size_t>(kMaxLoanBytes, used_.bytes + used_.messages * sizeof(Length));
  largest_ = std::min(largest, kMaxMessageBytes);
}

bool StreamOutbox::Fits(size_t bytes) const {
  return sizeof(Length) + bytes <= room_ && bytes <= largest_ && window_.open();
}

bool StreamOutbox::Put(BytesView message, BufferPool& pool) {
  if (!Fits(message.size())) return false;
  waiting_.Add(message, pool);
  window_.Use(message.size());
  room_ -= sizeof(Length) + message.size();
  ++used_.messages;
  used_.bytes += message.size();
  return true;
}

MessageRun StreamOutbox::Take() {
  used_ = {};
  return std::exchange(waiting_, {});
}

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
