// Accept: hands a connection of the host program's own HTTP server to a Manager. This is the only
// public header that includes Beast; programs that don't need it include manager.h.
//
//   beast::flat_buffer buffer;
//   http::request<http::string_body> request;
//   co_await http::async_read(socket, buffer, request);
//   if (request.target() == "/minio/grid/v1") {
//     absl::Status accepted = grid::Accept(manager, std::move(socket), request, buffer);
//   }
//
// The stream is an rvalue (a temporary, or moved) of one of these types:
//
//   tcp::socket, beast::tcp_stream           plain TCP
//   ssl::stream<S>, beast::ssl_stream<S>     TLS done by the host; S is one of the above
//   websocket::stream<S>                     upgraded by the host already; S is one of the above
//
// It may live on any executor of the host program, also on a strand. Accept must be called where
// the stream may be used, with no operation pending on it. Accept moves the descriptor and the TLS
// session to one of the manager's io_contexts, where all further work is done, and leaves the
// host's object closed. A stream that the host upgraded must have negotiated no extension
// (permessage-deflate) and must not have been read from.
#ifndef GRID_GRID_BEAST_ACCEPT_H_
#define GRID_GRID_BEAST_ACCEPT_H_

#include <openssl/ssl.h>

#include <boost/asio/ip/tcp.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/stream_traits.hpp>
#include <boost/beast/http/message.hpp>
#include <boost/beast/websocket/stream.hpp>
#include <boost/system/error_code.hpp>
#include <concepts>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/manager.h"

namespace grid {

namespace internal {

// A place in the handshake, reserved before the stream is touched.
class AcceptTicket;

// The parts of a host's stream that the manager takes over.
struct HostConnection {
  int fd = -1;
  boost::asio::ip::tcp protocol = boost::asio::ip::tcp::v4();
  SSL* tls = nullptr;  // with a reference of its own
  std::string read_ahead = {};
};

absl::StatusOr<std::shared_ptr<AcceptTicket>> ReserveAccept(
    Manager& manager, const boost::beast::http::request_header<>& request,
    std::string_view leftover, bool upgraded, const boost::asio::ip::tcp::endpoint& local,
    bool tls);
absl::Status FinishAccept(AcceptTicket& ticket, HostConnection connection);
// Stores the session, and the bytes that it has read ahead, in `out`.
void KeepTls(SSL* session, HostConnection* out);

template <typename Stream>
struct IsWebSocket : std::false_type {};
template <typename Layer, bool kDeflate>
struct IsWebSocket<boost::beast::websocket::stream<Layer, kDeflate>> : std::true_type {};

template <typename Stream>
concept TlsLayer = requires(Stream& stream) {
  { stream.native_handle() } -> std::same_as<SSL*>;
};

template <typename Stream>
inline constexpr bool kHasTls = TlsLayer<Stream>;
template <typename Layer, bool kDeflate>
inline constexpr bool kHasTls<boost::beast::websocket::stream<Layer, kDeflate>> =
    kHasTls<std::remove_reference_t<Layer>>;

// The address at which the connection has arrived; unspecified if the stream is closed.
template <typename Stream>
boost::asio::ip::tcp::endpoint LocalEndpointOf(Stream& stream) {
  boost::system::error_code ignored;
  auto& lowest = boost::beast::get_lowest_layer(stream);
  if constexpr (requires { lowest.socket(); }) {
    return lowest.socket().local_endpoint(ignored);
  } else {
    return lowest.local_endpoint(ignored);
  }
}

template <typename Stream>
void TakeApart(Stream& stream, HostConnection* out, boost::system::error_code* ec) {
  if constexpr (IsWebSocket<Stream>::value) {
    TakeApart(stream.next_layer(), out, ec);
  } else if constexpr (TlsLayer<Stream>) {
    KeepTls(stream.native_handle(), out);
    auto& socket = boost::beast::get_lowest_layer(stream);
    TakeApart(socket, out, ec);
    // The stream's destructor touches the session, so it runs before the manager uses that.
    Stream ended(std::move(stream));
  } else if constexpr (requires { stream.release_socket(); }) {
    auto socket = stream.release_socket();
    TakeApart(socket, out, ec);
  } else {
    out->protocol = stream.local_endpoint(*ec).protocol();
    if (!*ec) out->fd = stream.release(*ec);
  }
}

}  // namespace internal

// Runs the rest of the handshake as for a connection of Manager::Listen: the response to the
// upgrade request (101, or 400, 403, 426 with one line of text), then Connect and its checks. It
// has Timeouts::handshake from now, and counts in the same statistics. If the host has upgraded the
// stream, a refusal is a close frame with code 1008. The checks include the token and Origin.
//
// `request` is the upgrade request that the host has read; one with a body is refused. If the host
// has responded to it already, it is checked again here, the token included. `leftover` are bytes
// that the host has read behind the request; the manager reads them first.
//
// Thread safety: see above for `stream`; the manager may be used from any thread.
//
// OK: the manager owns the stream, even if the handshake fails later. Otherwise:
//   kFailedPrecondition  the manager has not been started, was stopped, or is a client; or the
//                        connection has arrived beyond loopback or through a TLS proxy, and
//                        callers need no credentials (ManagerOptions::insecure)
//   kNotFound            the path is not ManagerOptions::route
//   kInvalidArgument     no WebSocket upgrade request; or more than 64 KiB of `leftover`
//   kResourceExhausted   Limits::max_pre_handshake; counted
//   kUnavailable         the stream has no connection any more
// After an error other than kUnavailable the stream is untouched, and the host responds to the
// request.
template <typename Stream>
absl::Status Accept(Manager& manager, Stream&& stream,
                    const boost::beast::http::request_header<>& request,
                    std::string_view leftover = {}) {
  static_assert(!std::is_lvalue_reference_v<Stream>, "the stream is given away: std::move it");
  absl::StatusOr<std::shared_ptr<internal::AcceptTicket>> ticket = internal::ReserveAccept(
      manager, request, leftover, internal::IsWebSocket<std::remove_cvref_t<Stream>>::value,
      internal::LocalEndpointOf(stream), internal::kHasTls<std::remove_cvref_t<Stream>>);
  if (!ticket.ok()) return ticket.status();
  internal::HostConnection connection;
  boost::system::error_code ec;
  internal::TakeApart(stream, &connection, &ec);
  return internal::FinishAccept(**ticket, std::move(connection));
}

// The same with the buffer that the request was read into.
template <typename Stream>
absl::Status Accept(Manager& manager, Stream&& stream,
                    const boost::beast::http::request_header<>& request,
                    const boost::beast::flat_buffer& leftover) {
  return Accept(
      manager, std::forward<Stream>(stream), request,
      std::string_view(static_cast<const char*>(leftover.data().data()), leftover.data().size()));
}

}  // namespace grid

#endif  // GRID_GRID_BEAST_ACCEPT_H_
