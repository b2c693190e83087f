// SocketOptions: what is set on the TCP sockets of connections.
#ifndef GRID_GRID_BASE_SOCKET_OPTIONS_H_
#define GRID_GRID_BASE_SOCKET_OPTIONS_H_

#include <string>

namespace grid {

struct SocketOptions {
  // 128 KiB, or up to a millisecond of the measured rate on a fast link. The odd byte distinguishes it
  // from a program's own 128 KiB.
  static constexpr int kAutomaticUnsentBytes = (128 << 10) + 1;

  // TCP_NODELAY: small writes leave at once. Messages are merged above the socket already.
  bool no_delay = true;
  // SO_SNDBUF and SO_RCVBUF; 0: the system's defaults, which are tuned automatically. The kernel
  // reduces values that exceed its limits. Small fixed buffers slow down large payloads.
  int send_buffer_bytes = 0;
  int receive_buffer_bytes = 0;
  // TCP_NOTSENT_LOWAT: the maximum number of unsent bytes that the kernel holds; 0: the system's
  // default, which is no limit. Later messages of higher priority can't overtake these bytes. Bytes
  // in flight don't count, so throughput is not limited.
  int unsent_bytes = kAutomaticUnsentBytes;
  // TCP_QUICKACK, set once per connection: the kernel acknowledges at once until it finds the
  // connection interactive. Without effect on throughput here.
  bool quick_ack = false;
  // TCP_CONGESTION, such as "cubic". The system's default applies if this is empty, or if the
  // kernel does not know or allow the name.
  std::string congestion_control = {};
  // The IP address that our connections come from, such as that of the storage network. Only the
  // addresses of its family are dialled. Empty: the system chooses by its routes.
  std::string source_address = {};
};

}  // namespace grid

#endif  // GRID_GRID_BASE_SOCKET_OPTIONS_H_
