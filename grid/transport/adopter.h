// Adopter: completes the handshake of connections that were accepted elsewhere, by the rules of a
// listener.
//
// Thread-safe.
//
// A connection has the TLS that its listener or the host's server gave it, if any. With
// require_client_certificate, one without a certificate is refused. A SharedListener refuses a manager whose
// options ask for more protection than its own.
#ifndef GRID_GRID_TRANSPORT_ADOPTER_H_
#define GRID_GRID_TRANSPORT_ADOPTER_H_

#include <boost/asio/io_context.hpp>
#include <memory>

#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/transport/network.h"

namespace grid::internal {

struct BeastConfig;
class HandshakeSet;

class Adopter {
 public:
  // `address`, `tls` and `ios` of `request` are not used.
  Adopter(TransportLimits limits, std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log,
          ListenRequest request);
  ~Adopter();

  // Continues the handshake on `io`, to which the connection then belongs. Ends in on_accept,
  // on_refuse, or neither after Stop. `keep` is held until the work on `io` has begun.
  void Adopt(asio::io_context& io, std::shared_ptr<AdoptedConnection> connection,
             Admission admission, std::shared_ptr<void> keep);
  // Drops the handshakes under way, and all later connections.
  void Stop();

  const ListenRequest& request() const { return *request_; }

 private:
  const std::shared_ptr<const BeastConfig> config_;
  const std::shared_ptr<const ListenRequest> request_;
  const std::shared_ptr<HandshakeSet> handshakes_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_ADOPTER_H_
