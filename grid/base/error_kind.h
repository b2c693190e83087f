// The kind of an error: a text without details, for pages that need no token. The message of an error
// may quote a peer, a proxy, etcd or a source of discovery.
//
//   return WithErrorKind(absl::PermissionDeniedError(response.body), kTokenIsRefused);
//
// Pure functions.
#ifndef GRID_GRID_BASE_ERROR_KIND_H_
#define GRID_GRID_BASE_ERROR_KIND_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace grid::internal {

// The kinds of a refused dial.
inline constexpr char kTokenIsRefused[] =
    "the auth token is refused; gridctl status has the details";
inline constexpr char kTlsFails[] =
    "TLS fails, or a certificate is refused; gridctl status has the details";
inline constexpr char kConnectionIsRefused[] =
    "the connection is refused; gridctl status has the details";

// Attaches `kind` as a payload. No effect on OK.
absl::Status WithErrorKind(absl::Status error, absl::string_view kind);
std::optional<std::string> AttachedErrorKind(const absl::Status& error);

// For an error from outside: the attached kind, or else a phrase for its code. Never its message.
std::string ErrorKind(const absl::Status& error);
// For a reason of this node, which has a kind if it quotes such an error: that kind, or else its message.
std::string PublicReason(const absl::Status& reason);

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_ERROR_KIND_H_
