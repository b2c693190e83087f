// The checks that a node makes of its own certificate, as its peers would. Any thread.
#ifndef GRID_GRID_TRANSPORT_CERTIFICATE_CHECKS_H_
#define GRID_GRID_TRANSPORT_CERTIFICATE_CHECKS_H_

#include <openssl/ssl.h>

#include <array>
#include <string>

#include "grid/base/clock.h"
#include "grid/transport/network.h"

namespace grid::internal {

struct OwnCertificate {
  enum Check { kHost, kPurpose, kAuthority, kChecks };

  // For each check, why it fails; empty if it passes.
  std::array<std::string, kChecks> faults;
  // The period in which the certificate, its chain and its CA are all valid.
  WallTime valid_from, expiry;
  // When the last sixth of one of their lifetimes begins, but at most 14 days before its end. Tools
  // that renew certificates have done so by then.
  WallTime renew_by;
};

// `context` has a certificate, and trusts the CAs of `options`.
OwnCertificate CheckOwnCertificate(SSL_CTX* context, const TlsOptions& options);

// Why the CAs of `context` do not certify `certificate`, whatever the time is; empty if they do.
// `chain`: its intermediate certificates; may be null.
std::string WhyUntrusted(SSL_CTX* context, X509* certificate, STACK_OF(X509) * chain);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_CERTIFICATE_CHECKS_H_
