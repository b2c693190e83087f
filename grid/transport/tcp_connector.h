// TcpConnector: a TCP connection to a host, by its name or address; or one to a Unix socket.
//
//   TcpConnector connector(io, clock, sockets);
//   absl::StatusOr<Channel::Socket> socket = co_await connector.Connect("node1", 9000);
//
// The addresses of a name are tried as RFC 8305 says: IPv6 and IPv4 in turn; the next one when an
// attempt has failed, or has taken 250 ms and still goes on. The first that succeeds is taken.
#ifndef GRID_GRID_TRANSPORT_TCP_CONNECTOR_H_
#define GRID_GRID_TRANSPORT_TCP_CONNECTOR_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/address.hpp>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/socket_options.h"
#include "grid/transport/channel.h"
#include "grid/transport/name_lookup.h"

namespace grid::internal {

// IPv6 and IPv4 in turn, beginning with the first one's kind; otherwise in the order given.
std::vector<asio::ip::address> TakingTurns(const std::vector<asio::ip::address>& addresses);

// Belongs to the strand of `io`.
class TcpConnector {
 public:
  TcpConnector(asio::io_context& io, Clock& clock, const SocketOptions& options);
  ~TcpConnector();  // Cancel()
  TcpConnector(const TcpConnector&) = delete;
  TcpConnector& operator=(const TcpConnector&) = delete;

  // May be called once. `host`: as in HostUrl, or a Unix socket. kUnavailable names the step that
  // failed, and why. `first`: as DialRequest::first_address.
  asio::awaitable<absl::StatusOr<Channel::Socket>> Connect(std::string host, uint16_t port,
                                                           uint64_t first = 0);
  // Ends Connect with kCancelled, soon after this call.
  void Cancel();
  // The present step, for error messages.
  std::string_view step() const { return step_; }
  // After Connect has failed: whether the host was reached, but had no listener.
  bool found_no_listener() const;

 private:
  class Race;

  asio::io_context& io_;
  NameLookup lookup_;
  const std::shared_ptr<Race> race_;
  std::string_view step_ = "starting";
  bool cancelled_ = false;
  bool no_unix_listener_ = false;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_TCP_CONNECTOR_H_
