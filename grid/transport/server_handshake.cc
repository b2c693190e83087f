#include "grid/transport/server_handshake.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/asio/ssl/stream_base.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/field.hpp>
#include <boost/beast/http/parser.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/base/text.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/spawn.h"
#include "grid/transport/http_io.h"
#include "grid/transport/plain_request.h"
#include "grid/transport/proxy_header.h"
#include "grid/transport/unix_socket.h"
#include "grid/transport/websocket_transport.h"
#include "serialization/internal/big_endian.h"

namespace grid::internal {
namespace {

namespace http = beast::http;

constexpr uint32_t kMaxHeaderBytes = 8 << 10;
// The header, and what may come behind it in the same read.
constexpr size_t kMaxBufferBytes = 16 << 10;
// How long a refused peer is given to read the answer and close.
constexpr auto kLinger = std::chrono::seconds(1);
// What a close frame has room for behind its code.
constexpr size_t kMaxCloseReasonBytes = 123;
constexpr size_t kMaxLingerBytes = size_t{64} << 10;

// The answer to what could not be read as a request; nothing when nobody is there to read it.
std::optional<Refusal> AnswerTo(const error_code& ec) {
  if (ec == http::error::header_limit || ec == http::error::buffer_overflow) {
    return Refusal{HttpRefusal::kBadRequest, http::status::request_header_fields_too_large,
                   absl::StrCat("send a header of at most ", kMaxHeaderBytes, " bytes")};
  }
  const bool malformed =
      ec.category() == http::make_error_code(http::error::bad_method).category() &&
      ec != http::error::end_of_stream && ec != http::error::partial_message;
  if (!malformed) return std::nullopt;
  return Refusal{HttpRefusal::kBadRequest, http::status::bad_request,
                 absl::StrCat("speak HTTP/1.1 here: ", ec.message())};
}

// One frame, written by hand, because no transport exists yet.
std::string CloseFrameOf(const Refusal& refusal) {
  uint8_t head[4] = {0x88};
  StoreBig<uint16_t>(std::to_underlying(CloseCode::kPolicyViolation), head + 2);
  std::string frame(AsText(head));
  frame.append(refusal.text, 0, kMaxCloseReasonBytes);
  frame[1] = static_cast<char>(frame.size() - 2);
  return frame;
}

}  // namespace

ServerHandshake::ServerHandshake(std::shared_ptr<const BeastConfig> config,
                                 std::shared_ptr<const ListenRequest> request, asio::io_context& io,
                                 Channel::Socket socket, Admission admission,
                                 std::shared_ptr<AdoptedConnection> adopted)
    : config_(std::move(config)),
      request_(std::move(request)),
      io_(io),
      admission_(std::move(admission)),
      deadline_(config_->clock->Now() + request_->handshake_timeout),
      adopted_(std::move(adopted)),
      timer_(io, *config_->clock, [this] { OnTimeout(); }),
      buffer_(kMaxBufferBytes) {
  if (adopted_ == nullptr) {
    channel_ = std::make_unique<Channel>(
        std::move(socket), request_->tls ? config_->certificates->ForListening().get() : nullptr);
    return;
  }
  deadline_ = std::min(deadline_, adopted_->deadline.value_or(TimePoint::max()));
  channel_ = std::make_unique<Channel>(std::move(socket), AdoptedTls{adopted_->tls.release()});
  if (!adopted_->leftover.empty()) channel_->Prepend(std::move(adopted_->leftover));
}

void ServerHandshake::Start() {
  timer_.Set(deadline_);
  Spawn(
      io_, [self = shared_from_this()] { return self->Run(); },
      [self = shared_from_this()](std::string_view what) {
        self->Refuse(HttpRefusal::kBadRequest, what);
      });
}

void ServerHandshake::Abort() {
  // Once it is over the stream may have gone to its transport.
  if (std::exchange(over_, true)) return;
  timer_.Clear();
  channel_->Close();
}

void ServerHandshake::OnTimeout() {
  const auto self = shared_from_this();
  Refuse(HttpRefusal::kTimeout, "no WebSocket upgrade within the handshake timeout");
}

void ServerHandshake::Refuse(HttpRefusal kind, std::string_view detail) {
  if (over_) return;
  // Told first, so that the counters are right when the peer sees the connection end.
  Report(kind, detail);
  Abort();
}

void ServerHandshake::Report(HttpRefusal kind, std::string_view detail) {
  if (std::exchange(reported_, true) || !request_->on_refuse) return;
  // Without its port, which is another one the next time.
  error_code ec;
  const auto remote = channel_->socket().remote_endpoint(ec);
  const bool local = !UnixPeerOf(channel_->socket().native_handle()).empty();
  const std::string from = local ? "Unix socket"
                           : ec  ? "unknown address"
                                 : remote.address().to_string();
  request_->on_refuse(kind, absl::StrCat(from, ": ", Piece(detail)));
}

asio::awaitable<void> ServerHandshake::Run() {
  if (over_) co_return;
  std::optional<HttpRequest> request;
  if (adopted_ != nullptr) {
    request = std::move(adopted_->request);
  } else {
    if (request_->tls && !co_await HandshakeTls()) co_return;
    request = co_await ReadRequest();
    if (!request.has_value()) co_return;
  }
  Simplify(*request);
  if (HandOverPlain(*request)) co_return;
  std::optional<Refusal> refusal =
      request_->pick != nullptr ? HandOver(*request)
                                : CheckUpgrade(*request, request_->route, request_->check_token);
  if (!refusal.has_value() && request_->pick == nullptr) refusal = CheckOrigin(*request, *request_);
  if (refusal.has_value()) {
    co_await Answer(*refusal);
    co_return;
  }
  if (over_) co_return;
  AcceptedTransport accepted;  // takes its order before the dialer can see the response
  if (!co_await Upgrade(*request)) co_return;
  timer_.Clear();
  over_ = true;
  accepted.transport =
      std::make_unique<WebSocketTransport>(std::move(channel_), WebSocketRole::kServer, io_,
                                           config_->clock, config_->limits, config_->sockets);
  accepted.io = &io_;
  accepted.admission = std::move(admission_);
  accepted.handshake_deadline = deadline_;
  request_->on_accept(std::move(accepted));
}

asio::awaitable<bool> ServerHandshake::HandshakeTls() {
  // A busy server's backlog is full of dialers that have given up, and each would cost a signature.
  pollfd closed{.fd = channel_->socket().native_handle(), .events = POLLRDHUP, .revents = 0};
  if (poll(&closed, 1, 0) > 0) {
    Refuse(HttpRefusal::kTls, "closed before the handshake");
    co_return false;
  }
  // Look at the first bytes now, because a failed handshake does not return them.
  co_await channel_->socket().async_wait(Channel::Socket::wait_read, kTuple);
  if (over_) co_return false;
  std::array<char, 12> first = {};
  const ssize_t peeked = recv(closed.fd, first.data(), first.size(), MSG_PEEK | MSG_DONTWAIT);
  if (peeked > 0 && BeginsWithProxyHeader({first.data(), static_cast<size_t>(peeked)})) {
    Refuse(HttpRefusal::kTls, kProxyHeaderRefusal);
    co_return false;
  }
  const auto [ec] =
      co_await channel_->tls()->async_handshake(asio::ssl::stream_base::server, kTuple);
  const int reason = ERR_GET_REASON(static_cast<unsigned long>(ec.value()));
  if (ec.category() == asio::error::get_ssl_category() && reason == SSL_R_HTTP_REQUEST) {
    // Without a response the caller would see only a closed connection.
    constexpr std::string_view kUseTls =
        "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: 35\r\n"
        "Connection: close\r\n\r\nthis port speaks TLS; use https://\n";
    error_code ignored;
    channel_->socket().write_some(asio::buffer(kUseTls), ignored);
    Refuse(HttpRefusal::kTls, "plain HTTP on a port that speaks TLS");
  } else if (ec) {
    Refuse(HttpRefusal::kTls, ec.message());
  }
  co_return !over_;
}

asio::awaitable<std::optional<HttpRequest>> ServerHandshake::ReadRequest() {
  http::request_parser<http::empty_body> parser;
  parser.header_limit(kMaxHeaderBytes);
  parser.body_limit(UINT64_MAX);  // the body is not read here
  const error_code ec = co_await ReadHttp(*channel_, buffer_, parser, HttpPart::kHeader);
  if (over_) co_return std::nullopt;
  if (!ec) co_return parser.release();
  std::optional<Refusal> refusal = AnswerTo(ec);
  constexpr char kTlsHandshakeRecord = 0x16;
  const std::string_view received(static_cast<const char*>(buffer_.data().data()), buffer_.size());
  if (refusal.has_value() && received.starts_with(kTlsHandshakeRecord))
    refusal->text = "this port does not speak TLS; use http://";
  if (refusal.has_value() && BeginsWithProxyHeader(received)) refusal->text = kProxyHeaderRefusal;
  if (refusal.has_value()) {
    co_await Answer(*refusal);
  } else {
    Refuse(HttpRefusal::kBadRequest,
           ec == http::error::end_of_stream ? "closed before a request" : ec.message());
  }
  co_return std::nullopt;
}

bool ServerHandshake::HandOverPlain(HttpRequest& request) {
  const std::string_view path = PathOf(request);
  // The server that has accepted an adopted connection may have read its body.
  if (adopted_ != nullptr || request_->find_plain == nullptr || path == request_->route)
    return false;
  const TakePlainRequest take = request_->find_plain(path);
  if (take == nullptr) return false;
  over_ = true;
  timer_.Clear();
  take({.listener = request_,
        .io = &io_,
        .channel = std::move(channel_),
        .header = std::move(request),
        .leftover = std::string(static_cast<const char*>(buffer_.data().data()), buffer_.size()),
        .admission = std::move(admission_)});
  return true;
}

std::optional<Refusal> ServerHandshake::HandOver(HttpRequest& request) {
  const absl::StatusOr<TakeConnection> take = request_->pick(PathOf(request));
  if (absl::IsResourceExhausted(take.status())) {
    return Refusal{HttpRefusal::kTooMany, http::status::service_unavailable,
                   "too many connections before their handshake; try again"};
  }
  if (!take.ok()) {
    return Refusal{HttpRefusal::kBadPath, http::status::not_found, "nothing here"};
  }
  auto connection = std::make_shared<AdoptedConnection>();
  connection->leftover.assign(static_cast<const char*>(buffer_.data().data()), buffer_.size());
  absl::StatusOr<Channel::Released> released = channel_->Release(&connection->leftover);
  if (!released.ok()) {
    const std::string_view why(released.status().message().data(),
                               released.status().message().size());
    Refuse(HttpRefusal::kBadRequest, why);
    return std::nullopt;
  }
  connection->socket = NativeSocket(released->fd, released->protocol);
  connection->tls.reset(released->tls);
  connection->request = std::move(request);
  connection->deadline = deadline_;
  over_ = true;
  timer_.Clear();
  (*take)(std::move(connection));
  return std::nullopt;
}

asio::awaitable<void> ServerHandshake::Answer(const Refusal& refusal) {
  const HttpResponse response = RefusalResponse(refusal);
  Channel& channel = *channel_;
  // Told now, so that the counters are right when the peer reads the answer.
  Report(refusal.kind, refusal.ForLog());
  timer_.Set(std::min(deadline_, config_->clock->Now() + kLinger));
  const bool upgraded = adopted_ != nullptr && adopted_->upgraded;
  const std::string text =
      upgraded ? CloseFrameOf(refusal) : HeaderText(response.base()) + response.body();
  const error_code ec = co_await channel.WriteAll(text);
  if (!ec && channel.tls() == nullptr) co_await Linger();
  Abort();
}

asio::awaitable<void> ServerHandshake::Linger() {
  Channel& channel = *channel_;
  error_code ignored;
  channel.socket().shutdown(Channel::Socket::shutdown_send, ignored);
  buffer_.clear();
  for (size_t total = 0; total < kMaxLingerBytes;) {
    const asio::mutable_buffer into = buffer_.prepare(buffer_.max_size());
    const auto [ec, got] = co_await channel.ReadSome(into);
    if (ec) break;
    total += got;
  }
}

asio::awaitable<bool> ServerHandshake::Upgrade(const HttpRequest& request) {
  // A client that does not wait for the answer sends its first frames right behind the request.
  if (buffer_.size() > 0) {
    channel_->Prepend(std::string(static_cast<const char*>(buffer_.data().data()), buffer_.size()));
    buffer_.consume(buffer_.size());
  }
  if (adopted_ != nullptr && adopted_->upgraded) co_return !over_;  // by the host program
  const beast::string_view key = request[http::field::sec_websocket_key];
  http::response_header<> response;
  response.result(http::status::switching_protocols);
  response.set(http::field::upgrade, "websocket");
  response.set(http::field::connection, "upgrade");
  response.set(http::field::sec_websocket_accept, WebSocketAccept({key.data(), key.size()}));
  response.set(http::field::server, "grid");
  const std::string text = HeaderText(response);
  const error_code ec = co_await channel_->WriteAll(text);
  if (ec) Refuse(HttpRefusal::kBadRequest, ec.message());
  co_return !over_;
}

bool HandshakeSet::Remember(const std::shared_ptr<ServerHandshake>& handshake) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return false;
  // Forgets those that are over now and then: so that it costs a constant per connection.
  if (handshakes_.size() >= sweep_at_) {
    std::erase_if(handshakes_, [](const auto& weak) { return weak.expired(); });
    sweep_at_ = std::max<size_t>(64, handshakes_.size() * 2);
  }
  handshakes_.push_back(handshake);
  return true;
}

void HandshakeSet::Stop() {
  std::vector<std::weak_ptr<ServerHandshake>> handshakes;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    handshakes.swap(handshakes_);
  }
  for (const std::weak_ptr<ServerHandshake>& weak : handshakes) {
    if (auto handshake = weak.lock(); handshake != nullptr) {
      asio::io_context& io = handshake->io();
      PostTo(io, [handshake = std::move(handshake)] { handshake->Abort(); });
    }
  }
}

}  // namespace grid::internal
