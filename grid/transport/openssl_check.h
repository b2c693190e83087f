// What TLS and JWT need of OpenSSL's global state. No other code may depend on that state, because
// a host that has used OpenSSL first frees it at exit, while managers may still run. Any thread.
#ifndef GRID_GRID_TRANSPORT_OPENSSL_CHECK_H_
#define GRID_GRID_TRANSPORT_OPENSSL_CHECK_H_

#include "absl/status/status.h"

namespace grid::internal {

// Asks OpenSSL to install no exit handler, which would run before the destructor of a global
// manager. Has no effect once the process has used OpenSSL. The setting holds for the whole process,
// so call this only where OpenSSL is about to be used.
void KeepOpenSslAtExit();

// kUnavailable, with advice, for a configuration that leaves OpenSSL without algorithms, such as one
// that asks for a FIPS module that is not installed. `need`: what OpenSSL has failed to provide.
// A node with TLS files then does not start, and JWTs can't be signed. Plain connections need no provider.
absl::Status NoOpenSslProvider(absl::string_view need);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_OPENSSL_CHECK_H_
