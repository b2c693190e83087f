// StartListener: accepts TCP connections, takes them through TLS and the HTTP upgrade, and hands
// them over.
#ifndef GRID_GRID_TRANSPORT_LISTENER_H_
#define GRID_GRID_TRANSPORT_LISTENER_H_

#include <boost/asio/ip/tcp.hpp>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "grid/transport/network.h"
#include "grid/transport/server_handshake.h"

namespace grid::internal {

// As Network::Listen. kInvalidArgument: the address; kFailedPrecondition: TLS without a
// certificate; kUnavailable: the system refused, with its reason.
absl::StatusOr<std::unique_ptr<Listener>> StartListener(std::shared_ptr<const BeastConfig> config,
                                                        ListenRequest request);

// Also for an IPv4 address in the form of IPv6.
bool IsLoopback(const boost::asio::ip::tcp::endpoint& endpoint);
// Whether `address` is a Unix socket, or has only loopback addresses. It looks up a name, and binds nothing.
bool IsLocalAddress(const std::string& address);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_LISTENER_H_
