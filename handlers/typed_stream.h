// TypedStream: a Stream whose messages are values. Both ends of a StreamHandler get one.
//
//   TypedStream<Put, Ack>& stream = ...;             // writes Put, reads Ack
//   absl::Status written = co_await stream.Write(put);
//   stream.CloseSend();
//   absl::Status ended = co_await stream.Results([](Ack& ack) { return Note(ack); });
//
// The rules of Stream (handlers/stream.h) apply: at most one Read and one Write may be pending, and
// dropping the caller's handle cancels the stream. An awaitable Read or Write refers to this object
// until it is awaited.
// It yields, and so does Results for each message; see EnableBatching. Typed streams can't be read in
// pieces.
#ifndef GRID_HANDLERS_TYPED_STREAM_H_
#define GRID_HANDLERS_TYPED_STREAM_H_

#include <boost/asio/append.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <functional>
#include <optional>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "handlers/stream.h"
#include "handlers/typed.h"

namespace grid {

// This end writes values of type `Out` and reads values of type `In`; NoPayload: none.
template <typename Out, typename In>
class TypedStream {
 public:
  using Result = absl::StatusOr<std::optional<In>>;

  // Owns `stream`, which ends with this object.
  explicit TypedStream(Stream stream, DecodeLimits limits = {})
      : own_(std::move(stream)), limits_(limits) {}
  // Borrows `stream` from a running handler. It must outlive this object.
  explicit TypedStream(Stream* stream, DecodeLimits limits = {})
      : borrowed_(stream), limits_(limits) {}

  // Lets a coroutine on the program's own io_context complete ready reads and writes of this end without
  // yielding, for about 50 µs or 64 messages at a time, even inside its co_spawn. That applies to Results,
  // too. Small messages get faster, but other coroutines wait meanwhile, so a queue to one of them can
  // overflow. It has no effect on a strand, another executor or an I/O thread. Call it while no operation
  // is pending.
  void EnableBatching() { batches_reads_ = batches_writes_ = true; }

  // Completes with the next value, with nullopt if the other end has finished sending without an
  // error, or with the stream's status if the stream has failed. A message that can't be decoded
  // gives kInvalidArgument, which names the field; the next Read continues after that message.
  // If `In` is NoPayload, Read only awaits the end of the stream, and its status.
  template <typename Token = asio::use_awaitable_t<>>
  auto Read(Token&& token = Token()) {
    if constexpr (kAwaits<Token>) {
      if (batches_reads_ && raw() && raw().backend_->MayReadAtOnce()) return ReadAtOnce();
    }
    return StartRead(std::forward<Token>(token));
  }

  // Completes when `value` is queued for sending, which waits for credit. The value is encoded
  // before Write returns. Errors: kInvalidArgument for a value that can't be encoded, and those of
  // Stream::Write.
  template <typename Token = asio::use_awaitable_t<>>
  auto Write(const Out& value, Token&& token = Token()) {
    static_assert(!std::is_same_v<Out, NoPayload>, "this end of the stream writes nothing");
    internal::ScratchBuffer payload;
    absl::Status encoded = payload.Encode(value);
    if constexpr (kAwaits<Token>) {
      if (batches_writes_ && encoded.ok() && raw() &&
          raw().backend_->MayWriteAtOnce(payload.payload()))
        return WriteAtOnce(std::move(payload));
    }
    return StartWrite(std::move(payload), std::move(encoded), std::forward<Token>(token));
  }

  // The same for threads that may block; see Stream::ReadBlocking.
  Result ReadBlocking() { return Decoded(raw().ReadBlocking(), limits_); }
  absl::Status WriteBlocking(const Out& value) {
    internal::ScratchBuffer payload;
    const absl::Status encoded = payload.Encode(value);
    if (!encoded.ok()) return internal::PayloadError("message", encoded);
    return raw().WriteBlocking(payload.payload());
  }
  // The same with a timeout, after which the stream stays open.
  Result ReadBlocking(std::chrono::milliseconds timeout) {
    return Decoded(raw().ReadBlocking(timeout), limits_);
  }
  absl::Status WriteBlocking(const Out& value, std::chrono::milliseconds timeout) {
    internal::ScratchBuffer payload;
    const absl::Status encoded = payload.Encode(value);
    if (!encoded.ok()) return internal::PayloadError("message", encoded);
    return raw().WriteBlocking(payload.payload(), timeout);
  }

  // Reads to the end, and calls `callback`, absl::Status(In&), with each value. Returns the first
  // error of the callback, or else the status of the stream. At the caller's end, an error cancels
  // the stream. A handler ends the stream by returning the error.
  template <typename Callback>
  asio::awaitable<absl::Status> Results(Callback callback) {
    for (;;) {
      Result next = co_await Read();
      const std::optional<absl::Status> done = Take(next, callback);
      if (done.has_value()) co_return *done;
    }
  }
  template <typename Callback>
  absl::Status ResultsBlocking(Callback callback) {
    for (;;) {
      Result next = ReadBlocking();
      const std::optional<absl::Status> done = Take(next, callback);
      if (done.has_value()) return *done;
    }
  }

  // See Stream.
  void CloseSend() { raw().CloseSend(); }
  void Cancel() { raw().Cancel(); }
  void Finish(absl::Status status) { raw().Finish(std::move(status)); }

  // The stream below, for raw messages.
  Stream& raw() { return borrowed_ != nullptr ? *borrowed_ : own_; }

 private:
  template <typename Token>
  static constexpr bool kAwaits = std::is_same_v<std::decay_t<Token>, asio::use_awaitable_t<>>;

  template <typename Token>
  auto StartRead(Token&& token) {
    return internal::InitiateChecked<Token, Result>(
        [](auto handler, TypedStream* self) {
          self->raw().Read(internal::Converting(std::move(handler),
                                                [limits = self->limits_](ReadResult message) {
                                                  return Decoded(std::move(message), limits);
                                                }));
        },
        token, this);
  }
  template <typename Token>
  auto StartWrite(internal::ScratchBuffer&& payload, absl::Status&& encoded, Token&& token) {
    return internal::InitiateChecked<Token, absl::Status>(
        [](auto handler, TypedStream* self, internal::ScratchBuffer bytes, absl::Status status) {
          if (!status.ok()) {
            asio::dispatch(
                asio::append(std::move(handler), internal::PayloadError("message", status)));
            return;
          }
          self->raw().StartWrite(bytes.payload(), WriteHandler(std::move(handler)));
        },
        token, this, std::move(payload), std::move(encoded));
  }

  // These two act only when they are awaited, and the operation may no longer be ready by then.
  asio::awaitable<Result> ReadAtOnce() {
    const asio::any_io_executor executor = co_await asio::this_coro::executor;
    if (MayGoOn(executor, batches_reads_)) {
      std::optional<Buffer> message = raw().backend_->TryReadAtOnce();
      if (message.has_value()) co_return Decoded(std::move(message), limits_);
    }
    co_return co_await StartRead(asio::use_awaitable_t<>());
  }
  asio::awaitable<absl::Status> WriteAtOnce(internal::ScratchBuffer payload) {
    const asio::any_io_executor executor = co_await asio::this_coro::executor;
    if (MayGoOn(executor, batches_writes_) && raw().backend_->TryWriteAtOnce(payload.payload()))
      co_return absl::OkStatus();
    co_return co_await StartWrite(std::move(payload), absl::OkStatus(), asio::use_awaitable_t<>());
  }
  // Turns batching off on other executors, because only an io_context shows whether it was stopped.
  bool MayGoOn(const asio::any_io_executor& executor, bool& batches) {
    const asio::io_context* const io = internal::IoContextOf(executor);
    batches = io != nullptr;
    return batches && !io->stopped() && raw();
  }

  static Result Decoded(ReadResult message, const DecodeLimits& limits) {
    if (!message.ok()) return message.status();
    if (!message->has_value()) return std::optional<In>();
    std::optional<In> value(std::in_place);
    const absl::Status decoded = internal::DecodeOwned(std::move(**message), *value, limits);
    if (!decoded.ok()) return internal::PayloadError("message", decoded);
    return value;
  }

  // The result of Results; nullopt while its loop goes on.
  template <typename Callback>
  std::optional<absl::Status> Take(Result& next, Callback& callback) {
    static_assert(
        !std::is_void_v<std::invoke_result_t<Callback&, In&>>,
        "the callback of Results returns absl::Status: OK continues, and an error ends it");
    if (next.ok() && !next->has_value()) return absl::OkStatus();
    absl::Status status = next.ok() ? std::invoke(callback, **next) : next.status();
    if (status.ok()) return std::nullopt;
    // Has no effect on a stream that has failed.
    if (borrowed_ == nullptr) raw().Cancel();
    return status;
  }

  Stream own_;
  Stream* borrowed_ = nullptr;
  DecodeLimits limits_;
  bool batches_reads_ = false, batches_writes_ = false;  // two, because two threads may use them
};

}  // namespace grid

#endif  // GRID_HANDLERS_TYPED_STREAM_H_
