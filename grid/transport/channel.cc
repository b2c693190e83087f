#include "grid/transport/channel.h"

#include <fcntl.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <span>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/loop/spawn.h"
#include "grid/transport/peer_certificate.h"
#include "grid/transport/unix_socket.h"

namespace grid::internal {
namespace {

constexpr size_t kMostPartsPerWrite = 64;

msghdr MessageOf(std::span<iovec> parts) {
  msghdr message{};
  message.msg_iov = parts.data();
  message.msg_iovlen = parts.size();
  return message;
}

// For the result of a system call on a non-blocking socket, which no signal interrupts.
size_t SizeOrError(ssize_t result, error_code& ec) {
  ec = result < 0 ? error_code(errno, asio::error::get_system_category()) : error_code();
  return result < 0 ? 0 : static_cast<size_t>(result);
}

}  // namespace

RemoteEnd Channel::DescribeRemoteEnd() {
  RemoteEnd end{.address = UnixPeerOf(socket_.native_handle()), .encrypted = tls_.has_value()};
  error_code ec;
  const asio::ip::tcp::endpoint remote = socket_.remote_endpoint(ec);
  if (!ec && end.address.empty()) {
    const std::string host = remote.address().to_string();
    end.address =
        absl::StrCat(remote.address().is_v6() ? "[" + host + "]" : host, ":", remote.port());
  }
  if (end.encrypted) {
    end.tls_subject = PeerSubject(tls_->native_handle());
    end.certificate = PeerCertificateOf(tls_->native_handle());
  }
  return end;
}

asio::awaitable<std::tuple<error_code, size_t>> Channel::ReadSome(asio::mutable_buffer into) {
  if (!leftover_.empty()) co_return std::tuple(error_code(), TakeLeftover(into));
  if (tls_.has_value()) co_return co_await tls_->async_read_some(into, kTuple);
  co_return co_await socket_.async_read_some(into, kTuple);
}

asio::awaitable<error_code> Channel::WriteAll(std::string_view bytes) {
  for (asio::const_buffer left(bytes.data(), bytes.size()); left.size() > 0;) {
    std::tuple<error_code, size_t> written;
    if (tls_.has_value()) {
      written = co_await tls_->async_write_some(left, kTuple);
    } else {
      written = co_await socket_.async_write_some(left, kTuple);
    }
    if (std::get<0>(written)) co_return std::get<0>(written);
    left += std::get<1>(written);
  }
  co_return error_code();
}

void Channel::EndHandshake() {
  error_code ignored;
  socket_.non_blocking(true, ignored);
  descriptor_ = socket_.native_handle();
  if (!tls_.has_value()) return;
  SSL* const session = tls_->native_handle();
  SSL_up_ref(session);
  // The first takes from the second what was received and not decrypted yet.
  records_.emplace(session, socket_.native_handle());
  tls_.reset();
}

void Channel::Detach() { socket_.release(); }

error_code Channel::Attach() {
  error_code ec;
  // Asio uses the protocol only for addresses, which are not asked for after the handshake.
  socket_.assign(asio::ip::tcp::v4(), descriptor_, ec);
  if (!ec) socket_.non_blocking(true, ec);
  return ec;
}

bool Channel::IsReadable() const {
  pollfd input{descriptor_, POLLIN, 0};
  return poll(&input, 1, 0) > 0;
}

size_t Channel::TryRead(MutableBytes first, MutableBytes second, error_code& ec) {
  ec = {};
  const std::array<asio::mutable_buffer, 2> both = {asio::buffer(first.data(), first.size()),
                                                    asio::buffer(second.data(), second.size())};
  if (!leftover_.empty()) return TakeLeftover(both);
  // TLS decrypts in a buffer of its own, so nothing is gained by asking for more.
  if (records_.has_value()) return records_->Read(first, ec);
  std::array<iovec, 2> parts = {{{first.data(), first.size()}, {second.data(), second.size()}}};
  msghdr message = MessageOf(parts);
  const size_t size = SizeOrError(second.empty() ? recv(descriptor_, first.data(), first.size(), 0)
                                                 : recvmsg(descriptor_, &message, 0),
                                  ec);
  if (!ec && size == 0) ec = asio::error::eof;
  return size;
}

size_t Channel::TryWrite(FrameWriter::Buffers from, bool more, error_code& ec) {
  if (records_.has_value()) return records_->Write(from, more, ec);
  std::array<iovec, kMostPartsPerWrite> parts;
  const size_t count = std::min(from.size(), parts.size());
  for (size_t i = 0; i < count; ++i) parts[i] = {const_cast<void*>(from[i].data()), from[i].size()};
  const msghdr message = MessageOf({parts.data(), count});
  return SizeOrError(sendmsg(descriptor_, &message, MSG_NOSIGNAL | (more ? MSG_MORE : 0)), ec);
}

void Channel::SetEndsWithReset(bool resets) {
  resets_ = resets;
  // Asio's destructor would undo an option that it has set itself.
  const linger option{.l_onoff = resets ? 1 : 0, .l_linger = 0};
  setsockopt(socket_.native_handle(), SOL_SOCKET, SO_LINGER, &option, sizeof(option));
}

void Channel::EndWhenSilentFor(std::chrono::seconds time) {
  const auto set = [this](int level, int name, int64_t value) {
    const auto option = static_cast<int>(std::min<int64_t>(value, INT32_MAX));
    setsockopt(socket_.native_handle(), level, name, &option, sizeof(option));
  };
  const int64_t between_probes = std::clamp<int64_t>(time.count() / 4, 1, 60);
  set(IPPROTO_TCP, TCP_KEEPIDLE, between_probes);
  set(IPPROTO_TCP, TCP_KEEPINTVL, between_probes);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, 1000 * time.count());
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
}

void Channel::EndSending() {
  if (resets_) return;
  error_code ignored;
  socket_.shutdown(Socket::shutdown_send, ignored);
}

void Channel::Close() {
  if (records_.has_value()) records_->End();
  const int descriptor = std::exchange(descriptor_, -1);
  if (!socket_.is_open()) {
    uninherited_.reset();
    if (descriptor >= 0) close(descriptor);  // Attach has failed
    return;
  }
  if (tls_.has_value()) {
    // A TLS operation that waits for another one is woken by the closing and tries again: this
    // makes it fail before it looks at its buffer, which the caller may have freed by then.
    SSL_set_shutdown(tls_->native_handle(), SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN);
  }
  error_code ignored;
  // Closing a socket with unread bytes resets the connection, and a reset can overtake our last
  // bytes (a close frame). So take out what is there, within limits, and say goodbye first.
  socket_.non_blocking(true, ignored);
  std::array<char, 4096> waste;
  for (int i = 0; i < 64; ++i) {
    if (socket_.read_some(asio::buffer(waste), ignored) == 0) break;
  }
  EndSending();
  uninherited_.reset();
  socket_.close(ignored);
}

absl::StatusOr<Channel::Released> Channel::Release(std::string* leftover) {
  Released released;
  error_code ec;
  const asio::ip::tcp::endpoint local = socket_.local_endpoint(ec);
  if (ec) return absl::UnavailableError(ec.message());
  released.protocol = local.protocol();
  if (tls_.has_value()) {
    released.tls = tls_->native_handle();
    DrainTls(released.tls, leftover);
    SSL_up_ref(released.tls);
    // Before anybody else uses the session: the stream's end touches it.
    tls_.reset();
  }
  uninherited_.reset();
  released.fd = socket_.release(ec);
  if (!ec) return released;
  SSL_free(released.tls);
  return absl::UnavailableError(ec.message());
}

void DrainTls(SSL* session, std::string* leftover) {
  std::array<char, 4096> bytes;
  while (leftover->size() < kMaxLeftoverBytes) {
    const int got = SSL_read(session, bytes.data(), static_cast<int>(bytes.size()));
    if (got <= 0) break;
    leftover->append(bytes.data(), static_cast<size_t>(got));
  }
  ERR_clear_error();
}

}  // namespace grid::internal
