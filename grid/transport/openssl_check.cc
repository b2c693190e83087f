#include "grid/transport/openssl_check.h"

#include <openssl/crypto.h>
#include <openssl/err.h>

#include "absl/strings/str_cat.h"

namespace grid::internal {

void KeepOpenSslAtExit() { OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr); }

absl::Status NoOpenSslProvider(absl::string_view need) {
  ERR_clear_error();  // the next TLS operation of this thread would take it for its own
  return absl::UnavailableError(
      absl::StrCat("OpenSSL has no usable provider of ", need,
                   "; check openssl.cnf, OPENSSL_CONF and OPENSSL_MODULES"));
}

}  // namespace grid::internal
