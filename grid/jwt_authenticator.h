// MakeJwtAuthenticator: authentication with tokens that expire. They are JSON Web Tokens (RFC
// 7519), signed with a secret that the nodes share.
//
//   auto tokens = MakeJwtAuthenticator({.secret_file = "/etc/grid/jwt", .audience = "storage"});
//   if (!tokens.ok()) return tokens.status();
//   options.authenticator = *tokens;
//
// A token contains the name of the node that sends it (sub) and its audience (aud), and is valid
// from iat to exp. A node reuses a token until half of its lifetime has passed.
//
// A token's type may be JWT or at+jwt, also after "application/". Its header and claims must be strict JSON,
// with at most 32 levels of nesting.
//
// A token counts as a member's credentials for the actions trace, log-level and reload if its subject is the
// checking node's name, or begins with "gridctl@". A gridctl with the secret and no --local has such a name.
//
// The checking node's clock may be behind by `leeway`, or ahead by half of the lifetime. The
// manager itself refuses a Connect whose clock is off by more than Timeouts::clock_skew.
//
// MinIO's own nodes sign with the secret key, and their tokens have no audience and the access key
// as their subject:
//
//   {.secrets = {secret_key}, .subject = access_key, .subjects = {access_key}}
#ifndef GRID_GRID_JWT_AUTHENTICATOR_H_
#define GRID_GRID_JWT_AUTHENTICATOR_H_

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/authenticator.h"

namespace grid {

enum class JwtAlgorithm { kHs256, kHs512 };

struct JwtOptions {
  // Tokens signed in another way are refused, whatever their header says.
  JwtAlgorithm algorithm = JwtAlgorithm::kHs512;

  // The first secret signs tokens and every secret is accepted, so pass two during a rotation. Set
  // either `secrets` or `secret_file`. The file has one secret on each line, and is read again when
  // it changes (TokenFileOptions). A secret should be random and as long as the algorithm's digest:
  // 32 or 64 bytes. One below 32 bytes causes a warning, except in the settings for MinIO.
  std::vector<std::string> secrets = {};
  std::string secret_file = {};

  // The audience that this node writes into its tokens and requires in those of its peers. If it is
  // empty, the node writes none, and refuses tokens that have one.
  std::string audience = {};
  // The lifetime of this node's tokens; at least 1 s. Each node chooses the lifetime of its own.
  std::chrono::seconds lifetime{15 * 60};
  // How long before its start (nbf, iat) a token is accepted, to allow for clock skew. There is no
  // leeway after exp.
  std::chrono::seconds leeway{60};
  // Requires that the token's subject is the host that Connect names.
  bool check_subject = true;
  // The subject of this node's tokens; empty: the manager's own name.
  std::string subject = {};
  // Subjects that are accepted besides the host's name. For these, the claim accessKey counts as well
  // as sub. It names a host only in a token without sub.
  std::vector<std::string> subjects = {};

  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // for warnings about the secrets; null: DefaultLog
};

// An error names the invalid option or file. Errors of CheckToken name the JWT claim that failed.
absl::StatusOr<std::shared_ptr<Authenticator>> MakeJwtAuthenticator(JwtOptions options);

}  // namespace grid

#endif  // GRID_GRID_JWT_AUTHENTICATOR_H_
