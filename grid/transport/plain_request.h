// PlainRequest: an accepted connection whose first request is no WebSocket upgrade. TLS is
// established and the header has been read, but nothing has been checked.
#ifndef GRID_GRID_TRANSPORT_PLAIN_REQUEST_H_
#define GRID_GRID_TRANSPORT_PLAIN_REQUEST_H_

#include <memory>
#include <string>

#include "grid/transport/channel.h"
#include "grid/transport/network.h"
#include "grid/transport/upgrade.h"

namespace grid::internal {

struct PlainRequest {
  std::shared_ptr<const ListenRequest> listener;
  asio::io_context* io = nullptr;  // the I/O thread that the channel belongs to
  std::unique_ptr<Channel> channel;
  HttpRequest header;
  std::string leftover;  // what has been read behind the header
  Admission admission;   // keep until the caller has been authenticated or refused
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_PLAIN_REQUEST_H_
