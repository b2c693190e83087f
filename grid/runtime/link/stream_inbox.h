// StreamInbox: received pieces that one end of a stream has not read, or the reader that waits.
//
// A state machine without a lock: its StreamEnd guards it.
//
//   nothing --Put--> pieces wait --Take--> nothing --Wait--> a reader waits --TakeReader--> nothing
//
// After Close, which may come at any time, Take returns how the stream ended once no pieces wait.
#ifndef GRID_GRID_RUNTIME_LINK_STREAM_INBOX_H_
#define GRID_GRID_RUNTIME_LINK_STREAM_INBOX_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "grid/base/ring.h"
#include "grid/mux/flow_control.h"
#include "handlers/stream.h"
#include "serialization/bytes.h"

namespace grid {

// The completion of a Read or ReadPiece that waits; both get the same where no pieces come.
class StreamReader {
 public:
  StreamReader() = default;  // none
  explicit StreamReader(ReadHandler message) : message_(std::move(message)) {}
  explicit StreamReader(PieceHandler piece) : piece_(std::move(piece)) {}

  explicit operator bool() const {
    return static_cast<bool>(message_) || static_cast<bool>(piece_);
  }
  asio::cancellation_slot cancellation_slot() const {
    return message_ ? message_.cancellation_slot() : piece_.cancellation_slot();
  }

  // As those of Completion.
  void Complete(asio::io_context* io, PieceResult result);
  ReadyCompletion With(PieceResult result);

 private:
  ReadHandler message_;
  PieceHandler piece_;
};

class StreamInbox {
 public:
  struct Taken {
    PieceResult result;
    bool must_settle = false;  // the session must be notified; at most once before each Settle
  };

  // The oldest piece; behind the last, how the stream ended; nothing while the reader has to wait.
  std::optional<Taken> Take();
  // `reader` waits from now on; no other may wait already. Returns its number for TakeReader.
  uint64_t Wait(StreamReader reader);
  size_t unread() const { return pieces_.size(); }
  bool has_reader() const { return static_cast<bool>(reader_); }
  uint64_t last_reader() const { return reader_number_; }
  // Empty if none waits, or if its number is another.
  StreamReader TakeReader() { return std::exchange(reader_, StreamReader()); }
  StreamReader TakeReader(uint64_t number) {
    return number == reader_number_ ? TakeReader() : StreamReader();
  }

  // Only while there is no reader.
  void Put(Piece piece) { pieces_.PushBack(std::move(piece)); }
  // Appends to the last piece, if that has room and its message goes on; otherwise returns false.
  // Small pieces share a block, because the window counts their bytes only.
  bool Join(BytesView piece, bool last);
  // No more pieces come. `why` is OK at the end of input. An error may follow; the first stays.
  void Close(const absl::Status& why);

  // What Take has returned since the last Settle.
  Credits Settle();
  // While pieces wait, Take asks for Settle only after so much was read. Waking the I/O thread
  // earlier would take the core from the reader again and again.
  void SettleAfter(Credits read) { settle_after_ = read; }
  // True if there are reads for which no Settle was asked yet. The caller must then cause one.
  bool ClaimSettling() {
    return (unsettled_.messages > 0 || unsettled_.bytes > 0) && !std::exchange(settling_, true);
  }

 private:
  Ring<Piece> pieces_;  // allocates nothing while the stream is idle
  std::optional<absl::Status> closed_;
  StreamReader reader_;
  uint64_t reader_number_ = 0;
  bool settling_ = false;  // Settle was asked for
  Credits unsettled_ = {}, settle_after_ = {};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_STREAM_INBOX_H_
