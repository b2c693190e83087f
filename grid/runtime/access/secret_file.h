// SecretFile: a file with one secret on each line, which is read again when it changes.
//
//   absl::StatusOr<std::shared_ptr<SecretFile>> file = OpenSecretFile({.file = path});
//   SecretLines lines = (*file)->Content();
#ifndef GRID_GRID_RUNTIME_ACCESS_SECRET_FILE_H_
#define GRID_GRID_RUNTIME_ACCESS_SECRET_FILE_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/authenticator.h"
#include "grid/base/watched_file.h"

namespace grid::internal {

// Without surrounding white space, empty lines and comments.
using SecretLines = std::shared_ptr<const std::vector<std::string>>;
using SecretFile = WatchedFile<std::vector<std::string>>;

// Errors and warnings name the file, never its contents.
absl::StatusOr<std::shared_ptr<SecretFile>> OpenSecretFile(TokenFileOptions options);

// One of the library's authenticators, whose tokens a manager can revoke.
class RevocableAuthenticator : public Authenticator {
 public:
  // Null if the secrets are fixed.
  virtual std::shared_ptr<SecretFile> file() const = 0;
  // Whether the secret behind `token` is still listed. Expiry is no revocation.
  virtual bool Knows(std::string_view token) = 0;
};

// Whether it is a static authenticator that admits a caller without a token, or that sends none.
// Both are false for null, and for a program's own authenticator.
bool AcceptsNoToken(const Authenticator* authenticator);
bool SendsNoToken(const Authenticator* authenticator);

// Whether `a` equals `b`. The time that it takes reveals only whether their lengths differ.
bool SameSecret(std::string_view a, std::string_view b);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_SECRET_FILE_H_
