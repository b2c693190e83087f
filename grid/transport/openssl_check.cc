#include "grid/transport/openssl_check.h"

#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "absl/strings/str_cat.h"

namespace grid::internal {

absl::Status CheckOpenSsl() {
  unsigned char byte = 0, digest[SHA_DIGEST_LENGTH];
  if (RAND_bytes(&byte, 1) != 1) return NoOpenSslProvider("random numbers");
  return SHA1(&byte, 1, digest) == nullptr ? NoOpenSslProvider("SHA-1") : absl::OkStatus();
}

absl::Status NoOpenSslProvider(absl::string_view need) {
  ERR_clear_error();  // the next TLS operation of this thread would take it for its own
  return absl::UnavailableError(
      absl::StrCat("OpenSSL has no usable provider of ", need,
                   "; check openssl.cnf, OPENSSL_CONF and OPENSSL_MODULES"));
}

}  // namespace grid::internal
