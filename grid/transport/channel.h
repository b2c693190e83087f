// Channel: one TCP connection, plain or under TLS, as the layer below the WebSocket. Belongs to one
// I/O thread.
//
//   Channel plain(std::move(socket), nullptr);
//   Channel secure(std::move(socket), &tls_context);    // then the handshake, on secure.tls()
//
// HTTP uses ReadSome and WriteAll. After the upgrade the transport goes on with EndHandshake, Read,
// TryWrite and WriteBy. Close is always abrupt: the closing handshake is the WebSocket's, and code
// that waits for the peer uses a timer on our clock.
#ifndef GRID_GRID_TRANSPORT_CHANNEL_H_
#define GRID_GRID_TRANSPORT_CHANNEL_H_

#include <openssl/ssl.h>

#include <algorithm>
#include <boost/asio/append.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/system/error_code.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/status/statusor.h"
#include "grid/base/uninherited.h"
#include "grid/transport/frame_writer.h"
#include "grid/transport/tls_records.h"
#include "grid/transport/transport.h"
#include "serialization/bytes.h"

namespace grid::internal {

namespace asio = boost::asio;
using boost::system::error_code;

// Most bytes that may have come behind a request header.
inline constexpr size_t kMaxLeftoverBytes = size_t{64} << 10;

// Appends to `leftover`, decrypted, what a TLS session has read from its socket and not handed on,
// so that the session can go on over another stream. A part of a record stays inside the session.
// Stops once `leftover` has 64 KiB, at less than 68 KiB.
void DrainTls(SSL* session, std::string* leftover);

// A TLS session that was begun elsewhere; null: none.
struct AdoptedTls {
  SSL* session = nullptr;
};

class Channel {
 public:
  using executor_type = asio::io_context::executor_type;
  using Socket = asio::basic_stream_socket<asio::ip::tcp, executor_type>;
  using TlsStream = asio::ssl::stream<Socket&>;

  // `tls` null: plain. No child of this process inherits the socket.
  Channel(Socket socket, asio::ssl::context* tls) : socket_(std::move(socket)) {
    if (socket_.is_open()) uninherited_.emplace(socket_.native_handle());
    if (tls != nullptr) tls_.emplace(socket_, *tls);
  }
  // Goes on with a TLS session whose handshake is done; takes over the caller's reference.
  Channel(Socket socket, AdoptedTls tls) : Channel(std::move(socket), nullptr) {
    if (tls.session != nullptr) tls_.emplace(socket_, tls.session);
  }
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;

  executor_type get_executor() { return socket_.get_executor(); }
  Socket& socket() { return socket_; }
  TlsStream* tls() { return tls_.has_value() ? &*tls_ : nullptr; }

  // Before EndHandshake.
  RemoteEnd DescribeRemoteEnd();

  // Puts bytes in front of what the next reads give: those that came behind an HTTP header.
  void Prepend(std::string bytes) {
    leftover_ = std::move(bytes);
    leftover_at_ = 0;
  }

  // Before EndHandshake. The bytes must live until the operation has completed.
  asio::awaitable<std::tuple<error_code, size_t>> ReadSome(asio::mutable_buffer into);
  asio::awaitable<error_code> WriteAll(std::string_view bytes);

  // Gives the connection to the caller, to go on with it on another I/O thread, and closes the
  // Channel. Nothing may be under way. What TLS has read ahead is appended to `leftover`.
  struct Released {
    int fd = -1;
    asio::ip::tcp protocol = asio::ip::tcp::v4();
    SSL* tls = nullptr;  // a reference of the caller's own; null: plain
  };
  absl::StatusOr<Released> Release(std::string* leftover);

  // While set, any end of the connection is a reset, also if the process dies.
  void SetEndsWithReset(bool resets);
  // The kernel ends the connection once the peer has acknowledged nothing, not even probes, for `time`.
  void EndWhenSilentFor(std::chrono::seconds time);
  // The peer reads the end of the socket behind what has been written. Reading goes on.
  void EndSending();
  // Closes the socket without a closing handshake. Pending operations complete with an error, and
  // none uses the caller's buffers afterwards.
  void Close();

  // Makes the socket non-blocking. Asio's TLS stream, which takes a round through the event loop for
  // each record, ends, so from here on only the following functions read and write.
  void EndHandshake();
  // After EndHandshake, and until Close.
  int descriptor() const { return descriptor_; }
  // Takes the socket out of the io_context. Until Attach, only TryRead and TryWrite may use it, on any thread.
  void Detach();
  // After an error, only Close may follow.
  error_code Attach();
  // Whether the socket has input, or has ended.
  bool IsReadable() const;
  // Whether all bytes that were read from the socket have been passed on.
  bool IsDrained() const {
    return leftover_.empty() && (!records_.has_value() || records_->IsDrained());
  }

  // `handler` is called with the error_code and the size, never inside these calls. `into` must
  // live until then, or until Close.
  template <typename Handler>
  void Read(MutableBytes into, Handler handler) {
    const asio::mutable_buffer buffer(into.data(), into.size());
    if (!leftover_.empty()) return ReadLeftover(buffer, std::move(handler));
    if (!records_.has_value()) return socket_.async_read_some(buffer, std::move(handler));
    if (records_->IsDrained()) return AwaitRecords(into, std::move(handler));
    ReadBy([this, into](error_code& ec) { return records_->Read(into, ec); }, std::move(handler));
  }
  // The same, but `read` does it, by TryRead. It is called at once, and again while it would block.
  template <typename Attempt, typename Handler>
  void ReadBy(Attempt read, Handler handler) {
    error_code ec;
    const size_t size = read(ec);
    if (ec == asio::error::would_block) return When(Socket::wait_read, read, std::move(handler));
    asio::post(get_executor(), asio::append(std::move(handler), ec, size));
  }
  // Reads what has arrived into `first`, and perhaps beyond that into `second`. `ec` is would_block when
  // that is nothing.
  size_t TryRead(MutableBytes first, MutableBytes second, error_code& ec);
  // Writes what the kernel takes at once; `ec` is would_block when that is nothing. With `more`, the
  // kernel waits for the bytes that follow before it sends a segment that is not full.
  size_t TryWrite(FrameWriter::Buffers from, bool more, error_code& ec);
  // After that would block. `write` tries it again, until it does not.
  template <typename Attempt, typename Handler>
  void WriteBy(Attempt write, Handler handler) {
    When(Socket::wait_write, write, std::move(handler));
  }

 private:
  // Asio's async_wait costs a call of epoll_ctl, but its read does not. So the first encrypted bytes
  // pass through `into`.
  template <typename Handler>
  void AwaitRecords(MutableBytes into, Handler handler) {
    auto executor = asio::get_associated_executor(handler, get_executor());
    const size_t most = std::min(into.size(), TlsRecords::kMostAdded);
    socket_.async_read_some(
        asio::buffer(into.data(), most),
        asio::bind_executor(executor, [this, into, most, handler = std::move(handler)](
                                          error_code ec, size_t size) mutable {
          if (!socket_.is_open()) ec = asio::error::operation_aborted;
          if (!ec) records_->AddReceived(into.first(size), size < most);
          size = ec ? 0 : records_->Read(into, ec);
          if (ec == asio::error::would_block) return Read(into, std::move(handler));
          std::move(handler)(ec, size);
        }));
  }

  // Once the socket is ready, calls `attempt`, until it does not block.
  template <typename Attempt, typename Handler>
  void When(Socket::wait_type ready, Attempt attempt, Handler handler) {
    auto executor = asio::get_associated_executor(handler, get_executor());
    socket_.async_wait(
        ready, asio::bind_executor(executor, [this, ready, attempt,
                                              handler = std::move(handler)](error_code ec) mutable {
          const size_t size = ec ? 0 : attempt(ec);
          if (ec == asio::error::would_block) return When(ready, attempt, std::move(handler));
          std::move(handler)(ec, size);
        }));
  }

  template <typename Buffers, typename Handler>
  void ReadLeftover(const Buffers& into, Handler handler) {
    asio::post(get_executor(), asio::append(std::move(handler), error_code(), TakeLeftover(into)));
  }
  template <typename Buffers>
  size_t TakeLeftover(const Buffers& into) {
    const size_t size = asio::buffer_copy(into, asio::buffer(leftover_) + leftover_at_);
    leftover_at_ += size;
    if (leftover_at_ == leftover_.size()) Prepend("");
    return size;
  }

  Socket socket_;
  int descriptor_ = -1;
  std::optional<Uninherited> uninherited_;
  std::optional<TlsStream> tls_;
  std::optional<TlsRecords> records_;  // after EndHandshake, in its place
  std::string leftover_;
  size_t leftover_at_ = 0;
  bool resets_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_CHANNEL_H_
