#include "serialization/subroute_id.h"

#include <openssl/sha.h>

namespace grid {

SubrouteId MakeSubrouteId(std::string_view subroute, uint16_t handler) {
  static_assert(SHA256_DIGEST_LENGTH == sizeof(SubrouteId::bytes));
  SubrouteId id;
  // Unlike SHA256() and EVP, these functions use no state that OpenSSL frees at exit.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  SHA256_CTX context;
  SHA256_Init(&context);
  SHA256_Update(&context, subroute.data(), subroute.size());
  SHA256_Final(id.bytes.data(), &context);
#pragma GCC diagnostic pop
  return id.ForHandler(handler);
}

}  // namespace grid
