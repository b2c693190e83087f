// Credentials: makes the token that this manager sends, and establishes the identity of the process
// at the other end of a connection from its token and its certificate. Any thread.
#ifndef GRID_GRID_RUNTIME_CREDENTIALS_H_
#define GRID_GRID_RUNTIME_CREDENTIALS_H_

#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/authenticator.h"
#include "grid/options.h"
#include "grid/transport/transport.h"
#include "handlers/identity.h"

namespace grid::internal {

class Credentials {
 public:
  explicit Credentials(const ManagerOptions& options);

  absl::StatusOr<std::string> MakeToken(const std::string& local, const std::string& host) const;

  // The identity that `token` proves for a member or a client named `host`. For the upgrade request,
  // which has no name yet, pass an empty `host` and `client`. The error is for the log only.
  absl::StatusOr<CallerIdentity> CheckToken(std::string_view token, std::string_view host,
                                            bool client) const;
  // For an accepted connection. `member`: the name that it claims; empty for a client.
  absl::Status CheckCertificate(const Transport& transport, const std::string& member) const;
  // Whether the certificate of an accepted client makes it an operator.
  bool ProvesOperator(const Transport& transport) const;

 private:
  const std::shared_ptr<Authenticator> members_, clients_, operators_;  // the last two may be null
  const bool requires_certificate_;
  const bool checks_member_host_;
};

// `identity` together with the certificate of `transport`, if that has one.
CallerIdentity WithCertificate(CallerIdentity identity, const Transport& transport);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_CREDENTIALS_H_
