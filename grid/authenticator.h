// Authenticator: decides which auth token this node sends when it dials, and which tokens it
// accepts. It is the extension point behind ManagerOptions::token.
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
#include "handlers/identity.h"

namespace grid {

// Called from any I/O thread, also from several at once. Must not block: an authenticator that
// depends on a server asks it in the background, and responds from a cache.
class Authenticator {
 public:
  virtual ~Authenticator() = default;

  // Returns the token that `local` sends to `remote`, in the upgrade request and again in Connect.
  // Both arguments are node names. An error, or a token with control characters, fails the dial
  // attempt and is reported as its reason.
  virtual absl::StatusOr<std::string> MakeToken(std::string_view local,
                                                std::string_view remote) = 0;

  // Returns OK if the bearer of `token` may connect. `host` is the name that the peer states in
  // Connect. It is empty for the upgrade request, which comes earlier and carries no name.
  //
  // A client (ManagerOptions::client) may state any name that no member has, so only this function
  // decides for which names a token is valid. A shared token is valid for all names, and a token of
  // MakeJwtAuthenticator only for its subject.
  //
  // The message of an error goes to this node's log, with the peer's address, and must not contain the
  // token. The peer learns only that its token was refused.
  virtual absl::Status CheckToken(std::string_view token, std::string_view host) = 0;

  // CheckToken, which also says what the token proves. The manager calls this one. By default it
  // calls CheckToken, and the token counts as a shared one. An override may name a subject, and may
  // make a client an operator by returning that role. Only the manager makes a caller a member.
  virtual absl::StatusOr<CallerIdentity> Identify(std::string_view token, std::string_view host);
};

// Sends the first of `tokens` and accepts any of them, so pass two tokens during a rotation. If
// `tokens` or its first element is empty, the authenticator sends no token and accepts every peer.
// A list with an empty token does not count as credentials (ManagerOptions::insecure).
std::shared_ptr<Authenticator> MakeStaticAuthenticator(std::vector<std::string> tokens);

// A file with one token on each line. The tokens are used as by MakeStaticAuthenticator. White
// space around a token, empty lines and lines that begin with # are skipped. If there are several
// tokens, white space inside one is an error, and so is markup such as [tokens]. The file may have at
// most 64 KiB. A manager warns of a token that is in the files of two roles.
//
// The file is checked for changes once a second by `clock`. A manager ends the connections that a
// removed token has admitted. If the file is missing or contains no token, the old tokens stay in
// force and `log` gets a warning.
struct TokenFileOptions {
  std::string file = {};
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog
  // A file without tokens is valid, admits no caller, and causes a warning. For the tokens of clients and
  // operators, and for the admin token.
  bool may_be_empty = false;
};
// Fails with an error that names the file if it can't be used now.
absl::StatusOr<std::shared_ptr<Authenticator>> MakeFileAuthenticator(TokenFileOptions options);

}  // namespace grid

#endif  // GRID_GRID_AUTHENTICATOR_H_
