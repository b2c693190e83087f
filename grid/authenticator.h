// Authenticator: what token this node shows when it dials, and which tokens it accepts. The
// extension point behind ManagerOptions::token.
//
//   options.token = "secret";                                    // the short form of:
//   options.authenticator = MakeStaticAuthenticator({"secret"});
//
//   auto tokens = MakeFileAuthenticator({.file = "/etc/grid/token"});
//   if (!tokens.ok()) return tokens.status();
//   options.authenticator = *tokens;
//
// jwt_authenticator.h has one that makes and checks JSON Web Tokens. The manager shares the
// authenticator; several managers may share one.
#ifndef GRID_GRID_AUTHENTICATOR_H_
#define GRID_GRID_AUTHENTICATOR_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"

namespace grid {

// Called from any I/O thread, also from several at once. Must not block: an authenticator that
// depends on a server asks it in the background, and answers from a cache.
class Authenticator {
 public:
  virtual ~Authenticator() = default;

  // The token that `local` shows to `remote`, in the upgrade request and again in Connect; both are
  // names in the mesh. An error, or a token with control characters, fails the attempt to dial, and
  // is its reason.
  virtual absl::StatusOr<std::string> MakeToken(std::string_view local,
                                                std::string_view remote) = 0;

  // OK: the bearer may connect. `host` is the name that the peer gives in Connect; it is empty for
  // the upgrade request, which comes earlier and has no name. A client (ManagerOptions::client) may
  // use any name that no member has, so this function alone decides for which names a token is
  // valid: a shared token for all of them, one of MakeJwtAuthenticator's for its subject only. The
  // message of an error goes to our own log and must not contain the token. The peer learns only
  // that its token was refused.
  virtual absl::Status CheckToken(std::string_view token, std::string_view host) = 0;
};

// Shows the first of `tokens` and accepts each of them: give two while a new one is rolled out.
// Without tokens, or with an empty first one, it shows nothing and accepts every peer.
std::shared_ptr<Authenticator> MakeStaticAuthenticator(std::vector<std::string> tokens);

// A file with one token on each line, used as above. White space around a token, empty lines and
// lines that begin with "# " are skipped. At most 64 KiB. When a token is needed, but at most once a
// second by `clock`, the file is checked for a change of its inode, size or modification time. While
// the new contents can't be used (no file, no token in it), the old ones stay in force and `log` gets
// a warning.
struct TokenFileOptions {
  std::string file = {};
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: none
};
// Fails with an error that names the file if it can't be used now.
absl::StatusOr<std::shared_ptr<Authenticator>> MakeFileAuthenticator(TokenFileOptions options);

}  // namespace grid

#endif  // GRID_GRID_AUTHENTICATOR_H_
