// Stream: one end of a bidirectional sequence of messages with flow control.
//
// The caller gets one from Streamer::OpenStream, a stream handler gets one as its argument. A
// handle may be used from any thread, with one Read and one Write at a time. A Stream may outlive
// its connection and its manager: operations then complete with a status. Dropping the caller's
// handle cancels the stream.
//
//   absl::StatusOr<Stream> stream =
//       peer.OpenStream(HandlerId{4}, AsBytes("init"), {.has_input = true});
//   co_await stream->Write(AsBytes("m0"));
//   stream->CloseSend();
//   for (;;) {
//     absl::StatusOr<std::optional<Buffer>> m = co_await stream->Read();
//     if (!m.ok()) return m.status();    // the stream failed
//     if (!*m) break;                    // the peer ended it
//   }
//
// Reading gives the peer credit to send more. The stream's window (handlers/stream_window.h) limits
// how much data may wait unread. With a version 1 peer, the limit is the stream's capacity in
// messages.
//
// A caller's first write awaits the peer's first credit, which costs a round trip. Streams with large
// messages share a full link equally within their priority. A stream's end does not wait for the caller to
// read. A handler's error fails the caller's waiting Write, even if the caller is not reading.
//
// A small write that has credit, and a read of a message that has arrived, usually complete without a
// thread switch on any executor that supports blocking.never, such as a strand. No completion runs inside
// Read or Write, but the executor's `execute` can. It must be thread-safe, and must not take a lock that
// the calling thread holds.
#ifndef GRID_HANDLERS_STREAM_H_
#define GRID_HANDLERS_STREAM_H_

#include <boost/asio/async_result.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <concepts>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "handlers/completion.h"
#include "handlers/context.h"
#include "handlers/operation.h"
#include "handlers/stream_window.h"
#include "serialization/buffer.h"
#include "serialization/payload_ref.h"

namespace grid {

using ReadResult = absl::StatusOr<std::optional<Buffer>>;
// A part of a message, or all of it.
struct Piece {
  Buffer bytes = {};
  bool last = true;  // of its message
};
using PieceResult = absl::StatusOr<std::optional<Piece>>;
using ReadHandler = Completion<ReadResult>;
using PieceHandler = Completion<PieceResult>;
using WriteHandler = Completion<absl::Status>;

namespace internal {
// The result of a Read, on a stream where each piece is a whole message.
ReadResult MessageOf(PieceResult piece);
}  // namespace internal

// The implementation behind a Stream: the connection's, or a test's. All functions are thread-safe,
// and only those named Blocking block. A completion may drop the Stream, and with it the last
// reference to the backend, which must not touch its own members after that.
class StreamBackend {
 public:
  virtual ~StreamBackend() = default;
  virtual void StartRead(ReadHandler handler) = 0;
  virtual void StartWrite(PayloadRef payload, WriteHandler handler) = 0;
  virtual ReadResult ReadBlocking() = 0;
  virtual absl::Status WriteBlocking(PayloadRef payload) = 0;
  virtual void StartReadPiece(PieceHandler handler);
  virtual void StartWritePiece(PayloadRef piece, bool last, WriteHandler handler);
  virtual PieceResult ReadPieceBlocking();
  virtual absl::Status WritePieceBlocking(PayloadRef piece, bool last);
  // With a timeout. `piece`, `last`: whether the call is for a piece, and whether that is the last.
  virtual PieceResult ReadBlockingFor(bool piece, std::chrono::milliseconds timeout);
  virtual absl::Status WriteBlockingFor(PayloadRef payload, std::optional<bool> last,
                                        std::chrono::milliseconds timeout);
  virtual void CloseSend() = 0;
  virtual void Cancel() = 0;
  virtual void Finish(absl::Status status) = 0;
  // Called when the handle is destroyed. Unless the stream has ended, this cancels it at the
  // caller's end, and finishes it with an error at the handler's end.
  virtual void Abandon() = 0;
  virtual BytesView initial() const = 0;
  virtual bool draining() const { return false; }
  virtual void OnDrain(absl::AnyInvocable<void()>) {}
  // Whether an awaited operation is likely to be ready, and may skip the round through its executor.
  virtual bool MayReadAtOnce() { return false; }
  virtual bool MayWriteAtOnce(PayloadRef) { return false; }
  // These have no effect unless they succeed.
  virtual std::optional<Buffer> TryReadAtOnce() { return std::nullopt; }
  virtual bool TryWriteAtOnce(PayloadRef) { return false; }
};

class Stream {
 public:
  // An empty handle, as after a move: every operation fails with kFailedPrecondition. Read and
  // Write then complete on the associated executor of their completion handler. If the handler has
  // none, or the caller already runs on it, they complete before they return.
  Stream() = default;
  explicit Stream(std::shared_ptr<StreamBackend> backend) : backend_(std::move(backend)) {}
  Stream(Stream&&) noexcept = default;
  Stream& operator=(Stream&& other) noexcept;
  ~Stream();

  // Completes with the next message, with nullopt if the other end has finished sending without an
  // error, or with the stream's status if the stream has failed. Messages that arrived before an
  // error are read first. Cancelling a Read completes it with kCancelled and loses no message.
  //
  // A handler loses the unread messages of a failed stream if it then reads nothing for a second, while
  // less than half of max_buffered_bytes is free. Its next Read returns the stream's error.
  template <typename Token = asio::use_awaitable_t<>>
  auto Read(Token&& token = Token()) {
    return internal::InitiateChecked<Token, ReadResult>(
        [](auto&& handler, const std::shared_ptr<StreamBackend>& backend) {
          StartRead(backend.get(), ReadHandler(std::forward<decltype(handler)>(handler)));
        },
        token, backend_);
  }

  // Completes when `payload` is queued for sending. That waits for credit and, where both ends
  // offer the extension `credits`, for room in the output queue. The bytes are copied before Write
  // returns (with an awaitable: when it is awaited). Nil is sent as empty, because version 1 can't
  // carry nil inside a stream.
  //
  // Errors after which the stream stays open:
  //   kFailedPrecondition  after CloseSend, or on a stream without input
  //   kInvalidArgument     `payload` exceeds the message size limit
  //   kResourceExhausted   max_output_bytes wait on the connection; only without `credits`
  //   kCancelled           it was cancelled while it awaited credit or the connection; nothing is sent
  // Once the stream has ended, Write fails with its status, or kFailedPrecondition if that is OK.
  // Only the stream's deadline limits a write that is partly sent.
  template <typename Token = asio::use_awaitable_t<>>
  auto Write(BytesView payload, Token&& token = Token()) {
    return internal::InitiateChecked<Token, absl::Status>(
        [](auto&& handler, const std::shared_ptr<StreamBackend>& backend, BytesView bytes) {
          StartWrite(backend.get(), bytes, WriteHandler(std::forward<decltype(handler)>(handler)));
        },
        token, backend_, payload);
  }
  // The same with a Buffer. A large payload may be taken from it instead of being copied. Its
  // attachment is sent, too; that fails with kUnimplemented if the peer does not offer the extension
  // `bulk`, or reads the stream in pieces.
  template <std::same_as<Buffer> Bytes, typename Token = asio::use_awaitable_t<>>
  auto Write(Bytes&& payload, Token&& token = Token()) {
    return internal::InitiateChecked<Token, absl::Status>(
        [](auto&& handler, const std::shared_ptr<StreamBackend>& backend, Buffer bytes) {
          StartWrite(backend.get(), std::move(bytes),
                     WriteHandler(std::forward<decltype(handler)>(handler)));
        },
        token, backend_, std::forward<Bytes>(payload));
  }
  // The same with a Buffer that stays the caller's. Its bytes are copied, and its attachment is shared.
  template <std::same_as<Buffer> Bytes, typename Token = asio::use_awaitable_t<>>
  auto Write(const Bytes& payload, Token&& token = Token()) {
    return internal::InitiateChecked<Token, absl::Status>(
        [](auto&& handler, const std::shared_ptr<StreamBackend>& backend, PayloadRef bytes) {
          StartWrite(backend.get(), bytes, WriteHandler(std::forward<decltype(handler)>(handler)));
        },
        token, backend_, PayloadRef(payload));
  }

  // Write without a completion token.
  void StartWrite(PayloadRef payload, WriteHandler handler) {
    StartWrite(backend_.get(), payload, std::move(handler));
  }

  // ReadPiece and WritePiece carry messages of any length, which are never whole in memory. The
  // receiver must read in pieces (StreamOptions::read_pieces, StreamSpec::read_pieces), and both
  // ends must offer the extensions `fragments` and `credits`.

  // Like Read, but with the next piece of a message. A message that was written in pieces, or is
  // larger than `fragment_bytes`, comes in pieces of at most that size (rounded up to a power of
  // two); any other comes whole. At most the stream's window, and one fragment, wait unread.
  // ReadPiece works on every stream. On one that is read in pieces, Read fails with
  // kFailedPrecondition.
  template <typename Token = asio::use_awaitable_t<>>
  auto ReadPiece(Token&& token = Token()) {
    return internal::InitiateChecked<Token, PieceResult>(
        [](auto&& handler, const std::shared_ptr<StreamBackend>& backend) {
          StartReadPiece(backend.get(), PieceHandler(std::forward<decltype(handler)>(handler)));
        },
        token, backend_);
  }
  // Like Write, but with the next part of a message, of any size, also empty. `last` ends the
  // message. The peer may get the bytes cut into other pieces.
  //
  // Fails with kFailedPrecondition if the peer does not read in pieces, by its choice or because
  // `fragments` or `credits` is off. Write fails with the same code in the middle of a message. End
  // the message before ending the stream, or the peer's ReadPiece fails with kDataLoss.
  // Cancellation has no effect once some of the part has been sent.
  template <typename Token = asio::use_awaitable_t<>>
  auto WritePiece(BytesView piece, bool last, Token&& token = Token()) {
    return internal::InitiateChecked<Token, absl::Status>(
        [](auto&& handler, const std::shared_ptr<StreamBackend>& backend, BytesView bytes,
           bool ends) {
          StartWritePiece(backend.get(), bytes, ends,
                          WriteHandler(std::forward<decltype(handler)>(handler)));
        },
        token, backend_, piece, last);
  }

  // The same for threads that may block: worker-pool handlers and programs' own threads. On an I/O
  // thread they fail with kFailedPrecondition instead of dead-locking.
  ReadResult ReadBlocking();
  absl::Status WriteBlocking(PayloadRef payload);
  PieceResult ReadPieceBlocking();
  absl::Status WritePieceBlocking(PayloadRef piece, bool last);
  // The same, but they fail with kDeadlineExceeded after waiting for `timeout`, up to 49 days. With
  // 0 they don't wait for the peer. The stream stays open: the read has lost no message, and the
  // write has sent nothing. Only a write that has sent a part of its bytes, or that still waits for
  // the connection, ends the stream.
  ReadResult ReadBlocking(std::chrono::milliseconds timeout);
  absl::Status WriteBlocking(PayloadRef payload, std::chrono::milliseconds timeout);
  PieceResult ReadPieceBlocking(std::chrono::milliseconds timeout);
  absl::Status WritePieceBlocking(PayloadRef piece, bool last, std::chrono::milliseconds timeout);

  // Caller's end: nothing more will be written; the peer's Read ends after what was sent.
  // Idempotent. At the handler's end it does nothing: a handler that still reads must mark the end of its
  // output with a message.
  void CloseSend();
  // Caller's end: cancels the stream. The peer's handler is notified, and pending operations
  // complete with kCancelled. Idempotent.
  void Cancel();
  // Handler's end, for a StreamStarter (other handlers return the status instead): ends the stream
  // after what was written. An error reaches the caller as that of a SingleFunction does. It
  // aborts a write that awaits credit, if the caller's side is still open. Otherwise that write is
  // sent first. During a drain, even a paused caller grants credit for it, if memory allows. An aborted
  // write fails with kAborted. Dropping the handle without Finish ends the stream with an error.
  void Finish(absl::Status status);

  // Handler's end: the payload that opened the stream; may be nil. Valid as long as this handle.
  BytesView initial() const;

  // True, at either end, once the host that serves the stream has begun to drain (Manager::Drain).
  // The stream goes on until that host closes the connection, and should end before. The caller's
  // end learns of it only where both ends offer the extension `goaway` (grid/docs/internals/protocol.md).
  bool draining() const { return backend_ != nullptr && backend_->draining(); }
  // Runs `callback` once when the drain begins, on the connection's I/O thread (do not block
  // there), or inside OnDrain if it has begun. The callback is dropped when the stream ends first.
  // It must not throw, and may still be running when the stream has ended.
  // Pass a plain function: a coroutine would never run.
  void OnDrain(absl::AnyInvocable<void()> callback);

  explicit operator bool() const { return backend_ != nullptr; }

 private:
  template <typename Out, typename In>
  friend class TypedStream;
  friend class StreamEnd;

  static void StartReadPiece(StreamBackend* backend, PieceHandler handler);
  static void StartWritePiece(StreamBackend* backend, PayloadRef piece, bool last,
                              WriteHandler handler);
  static void StartRead(StreamBackend* backend, ReadHandler handler);
  static void StartWrite(StreamBackend* backend, PayloadRef payload, WriteHandler handler);

  std::shared_ptr<StreamBackend> backend_;
};

}  // namespace grid

#endif  // GRID_HANDLERS_STREAM_H_
