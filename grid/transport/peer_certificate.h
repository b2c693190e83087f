// The certificate that the other side of a TLS connection has presented.
#ifndef GRID_GRID_TRANSPORT_PEER_CERTIFICATE_H_
#define GRID_GRID_TRANSPORT_PEER_CERTIFICATE_H_

#include <openssl/ssl.h>

#include <memory>
#include <string>

#include "grid/transport/transport.h"

namespace grid::internal {

// Null without one.
std::shared_ptr<const PeerCertificate> PeerCertificateOf(SSL* ssl);
// Its subject ("CN=node1,O=Example", RFC 2253); empty without one.
std::string PeerSubject(SSL* ssl);

// The same for a certificate that no connection has verified.
std::shared_ptr<const PeerCertificate> ViewOf(X509* certificate);
std::string SubjectOf(const X509* certificate);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_PEER_CERTIFICATE_H_
