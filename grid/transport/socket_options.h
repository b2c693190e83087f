// ApplyBeforeConnect and ApplyToConnection: set SocketOptions on a socket.
#ifndef GRID_GRID_TRANSPORT_SOCKET_OPTIONS_H_
#define GRID_GRID_TRANSPORT_SOCKET_OPTIONS_H_

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/socket_base.hpp>

#include "grid/transport/network.h"

namespace grid::internal {

// Before connecting, because TCP fixes its window scale then. On a listening socket, too: its
// connections inherit the options.
template <typename Socket>
void ApplyBeforeConnect(Socket& socket, const SocketOptions& options) {
  fcntl(socket.native_handle(), F_SETFD, FD_CLOEXEC);
  boost::system::error_code ignored;
  if (options.send_buffer_bytes > 0) {
    socket.set_option(asio::socket_base::send_buffer_size(options.send_buffer_bytes), ignored);
  }
  if (options.receive_buffer_bytes > 0) {
    socket.set_option(asio::socket_base::receive_buffer_size(options.receive_buffer_bytes),
                      ignored);
  }
  if (const std::string& name = options.congestion_control; !name.empty()) {
    setsockopt(socket.native_handle(), IPPROTO_TCP, TCP_CONGESTION, name.data(),
               static_cast<socklen_t>(name.size()));
  }
}

// `allowed` raises the automatic value, but not a program's own.
inline void ApplyUnsentBytes(int socket, int unsent_bytes, int allowed = 0) {
  if (unsent_bytes == SocketOptions::kAutomaticUnsentBytes)
    unsent_bytes = std::max(unsent_bytes - 1, allowed);
  if (unsent_bytes > 0)
    setsockopt(socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent_bytes, sizeof(unsent_bytes));
}

template <typename Socket>
void ApplyToConnection(Socket& socket, const SocketOptions& options) {
  using QuickAck = asio::detail::socket_option::boolean<IPPROTO_TCP, TCP_QUICKACK>;
  fcntl(socket.native_handle(), F_SETFD, FD_CLOEXEC);  // accepted ones have not had it
  boost::system::error_code ignored;
  socket.set_option(asio::ip::tcp::no_delay(options.no_delay), ignored);
  ApplyUnsentBytes(socket.native_handle(), options.unsent_bytes);
  if (options.quick_ack) socket.set_option(QuickAck(true), ignored);
}

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_SOCKET_OPTIONS_H_
