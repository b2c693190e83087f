// HandshakeTlsClient: the client's side of a TLS handshake, with a check of the certificate.
//
//   absl::Status secured = co_await HandshakeTlsClient(*channel.tls(), url.host, true);
#ifndef GRID_GRID_TRANSPORT_TLS_CLIENT_H_
#define GRID_GRID_TRANSPORT_TLS_CLIENT_H_

#include <boost/asio/awaitable.hpp>
#include <string>

#include "absl/status/status.h"
#include "grid/transport/channel.h"

namespace grid::internal {

// On the I/O thread of `tls`. `tls` and `host` must outlive the handshake; closing the socket ends
// it early. With `verify` the certificate must be one for `host`, a name or a numeric address, and
// of an authority that the context of `tls` trusts. kUnauthenticated for any other certificate,
// kUnavailable when the handshake fails for another reason. A certificate for `service_name` is
// accepted too, unless that is empty.
asio::awaitable<absl::Status> HandshakeTlsClient(Channel::TlsStream& tls, const std::string& host,
                                                 bool verify, std::string service_name = {});

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_TLS_CLIENT_H_
