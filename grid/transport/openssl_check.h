// Detects an OpenSSL whose configuration leaves it without algorithms, such as one that asks for a
// FIPS module that is not installed. Any thread.
#ifndef GRID_GRID_TRANSPORT_OPENSSL_CHECK_H_
#define GRID_GRID_TRANSPORT_OPENSSL_CHECK_H_

#include "absl/status/status.h"

namespace grid::internal {

// kUnavailable if OpenSSL lacks random numbers or SHA-1. Even a plaintext WebSocket needs both.
absl::Status CheckOpenSsl();

// kUnavailable, with advice. `need`: what OpenSSL has failed to provide.
absl::Status NoOpenSslProvider(absl::string_view need);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_OPENSSL_CHECK_H_
