// ServerHandshake: one accepted connection on its way to being a transport: TLS, one HTTP request,
// the answer. Everything within one deadline, and in memory that does not depend on what the peer
// sends.
//
// Belongs to the I/O thread of its socket; a coroutine of its own keeps it alive.
#ifndef GRID_GRID_TRANSPORT_SERVER_HANDSHAKE_H_
#define GRID_GRID_TRANSPORT_SERVER_HANDSHAKE_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/loop/loop_timer.h"
#include "grid/transport/adopted.h"
#include "grid/transport/certificates.h"
#include "grid/transport/channel.h"
#include "grid/transport/network.h"
#include "grid/transport/upgrade.h"

namespace grid::internal {

// BeastConfig: what dialler, listener and transports of one BeastNetwork have in common. Read only.
struct BeastConfig {
  std::shared_ptr<Certificates> certificates;  // null: none are needed
  TransportLimits limits;
  SocketOptions sockets;
  std::shared_ptr<Clock> clock;
  std::shared_ptr<LogSink> log;
};

class ServerHandshake final : public std::enable_shared_from_this<ServerHandshake> {
 public:
  // `request`: the listener's. With `adopted`, the HTTP request has been read elsewhere, and the
  // handshake begins by checking it.
  ServerHandshake(std::shared_ptr<const BeastConfig> config,
                  std::shared_ptr<const ListenRequest> request, asio::io_context& io,
                  Channel::Socket socket, Admission admission,
                  std::shared_ptr<AdoptedConnection> adopted = nullptr);

  // Ends in on_accept, on_refuse or a function of `pick` or `find_plain`; in none after Abort.
  void Start();
  // Closes the connection; nothing is called any more.
  void Abort();
  asio::io_context& io() const { return io_; }

 private:
  asio::awaitable<void> Run();
  asio::awaitable<bool> HandshakeTls();
  // The request header, or nothing when the connection was refused.
  asio::awaitable<std::optional<HttpRequest>> ReadRequest();
  // Gives the connection to the function that `find_plain` returns; false if there is none.
  bool HandOverPlain(HttpRequest& request);
  // Gives the connection to the function that `pick` chooses; a refusal when it chooses none.
  std::optional<Refusal> HandOver(HttpRequest& request);
  // Refuses by an HTTP response, or by a close frame if the host program has sent 101 already.
  asio::awaitable<void> Answer(const Refusal& refusal);
  // Reads on until the peer has closed: unread bytes would cause a reset, which can destroy the
  // answer.
  asio::awaitable<void> Linger();
  asio::awaitable<bool> Upgrade(const HttpRequest& request);
  void OnTimeout();
  // Closes the connection and reports why.
  void Refuse(HttpRefusal kind, std::string_view detail);
  void Report(HttpRefusal kind, std::string_view detail);

  const std::shared_ptr<const BeastConfig> config_;
  const std::shared_ptr<const ListenRequest> request_;
  asio::io_context& io_;
  Admission admission_;
  TimePoint deadline_;
  std::shared_ptr<AdoptedConnection> adopted_;  // null: accepted by our own listener
  std::unique_ptr<Channel> channel_;            // null once the transport has it
  LoopTimer timer_;
  boost::beast::flat_buffer buffer_;
  bool over_ =
      false;  // handed over, refused, timed out or aborted: what completes now is of no interest
  bool reported_ = false;
};

// The handshakes in progress, so that all can be ended at once. Thread-safe.
class HandshakeSet {
 public:
  // False once stopped: `handshake` must not start then.
  bool Remember(const std::shared_ptr<ServerHandshake>& handshake);
  // Aborts all, each on its own I/O thread. Idempotent.
  void Stop();

 private:
  std::mutex mutex_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::weak_ptr<ServerHandshake>> handshakes_ ABSL_GUARDED_BY(mutex_);
  size_t sweep_at_ ABSL_GUARDED_BY(mutex_) = 64;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_SERVER_HANDSHAKE_H_
