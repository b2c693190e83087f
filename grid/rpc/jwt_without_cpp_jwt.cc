// MakeJwtAuthenticator, in a build without cpp-jwt. A node that asks for JWTs does not start.
#include "absl/status/status.h"
#include "grid/jwt_authenticator.h"

namespace grid {

// NOLINTNEXTLINE(performance-unnecessary-value-param): the signature is that of the header.
absl::StatusOr<std::shared_ptr<Authenticator>> MakeJwtAuthenticator(JwtOptions) {
  return absl::UnimplementedError(
      "this build of grid has no JWTs: install cpp-jwt and build again");
}

}  // namespace grid
