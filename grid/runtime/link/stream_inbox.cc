#include "grid/runtime/link/stream_inbox.h"

#include <algorithm>

namespace grid {

void StreamReader::Complete(asio::io_context* io, PieceResult result) {
  if (piece_) return piece_.Complete(io, std::move(result));
  message_.Complete(io, internal::MessageOf(std::move(result)));
}

ReadyCompletion StreamReader::With(PieceResult result) {
  if (piece_) return piece_.With(std::move(result));
  return message_.With(internal::MessageOf(std::move(result)));
}

std::optional<StreamInbox::Taken> StreamInbox::Take() {
  if (!pieces_.empty()) {
    std::optional<Piece> piece(pieces_.PopFront());
    if (piece->last) ++unsettled_.messages;
    unsettled_.bytes += piece->bytes.size() + PayloadRef(piece->bytes).attached_bytes();
    // Limit the unsettled bytes, because they still count towards the peer's share of memory.
    constexpr uint64_t kMostBytes = 64 << 10;
    const bool due = pieces_.empty() || unsettled_.messages >= settle_after_.messages ||
                     unsettled_.bytes >= std::min(settle_after_.bytes, kMostBytes);
    return Taken{std::move(piece), due && ClaimSettling()};
  }
  if (!closed_.has_value()) return std::nullopt;
  if (closed_->ok()) return Taken{PieceResult(std::nullopt)};
  return Taken{PieceResult(*closed_)};
}

uint64_t StreamInbox::Wait(StreamReader reader) {
  reader_ = std::move(reader);
  return ++reader_number_;
}

bool StreamInbox::Join(BytesView piece, bool last) {
  if (pieces_.empty() || pieces_.back().last) return false;
  Buffer& bytes = pieces_.back().bytes;
  if (piece.size() > bytes.capacity() - bytes.size()) return false;
  bytes.Append(piece);
  pieces_.back().last = last;
  return true;
}

void StreamInbox::Close(const absl::Status& why) {
  if (!closed_.has_value() || closed_->ok()) closed_ = why;
}

Credits StreamInbox::Settle() {
  settling_ = false;
  return std::exchange(unsettled_, Credits());
}

}  // namespace grid
