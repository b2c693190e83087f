// Credentials: makes the token that this manager sends, and establishes the identity of the process
// at the other end of a connection from its token and its certificate. Any thread.
#ifndef GRID_GRID_RUNTIME_ACCESS_CREDENTIALS_H_
#define GRID_GRID_RUNTIME_ACCESS_CREDENTIALS_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/authenticator.h"
#include "grid/options.h"
#include "grid/runtime/access/secret_file.h"
#include "grid/transport/transport.h"
#include "handlers/context.h"
#include "handlers/identity.h"

namespace grid::internal {

// What the other end of a connection has presented. It is checked again when files change.
struct Proof {
  // kPermissionDenied says what has been revoked.
  absl::Status Check() const;

  bool dialed = false;  // by us: then there is no token
  std::string token = {};
  std::shared_ptr<RevocableAuthenticator> admitted_by = nullptr;  // null: it can't be revoked
  std::shared_ptr<const PeerCertificate> certificate = nullptr;
};

class Credentials {
 public:
  explicit Credentials(const ManagerOptions& options);

  absl::StatusOr<std::string> MakeToken(const std::string& local, const std::string& host) const;
  bool SendsToken() const;
  bool has_tls_files() const { return has_tls_files_; }

  // Whether every caller needs a token or a certificate.
  bool AreRequired() const;
  // The error for listening beyond loopback without client certificates; OK if that is allowed.
  absl::Status CheckMayBeExposed(const std::string& address) const;
  // The same for serving in plaintext under the name `local`. An https name then leads to a proxy, which
  // other machines reach even if this node listens on loopback.
  absl::Status CheckMayServeWithoutTls(const std::string& local) const;

  // The identity that `token` proves for a member or a client named `host`. For the upgrade request,
  // which has no name yet, pass an empty `host` and `client`. The error is for the log only.
  absl::StatusOr<CallerIdentity> CheckToken(std::string_view token, std::string_view host,
                                            bool client, Proof* proof = nullptr) const;
  // Checks the certificate of an accepted connection, and adds what it proves to `identity`, which is
  // that of CheckToken, and to `proof`. `member`: the name that the caller claims; empty for a client.
  absl::StatusOr<CallerIdentity> CheckCertificate(CallerIdentity identity,
                                                  const Transport& transport,
                                                  const std::string& member, Proof* proof) const;
  // Whether the credentials of a client would admit it as the member `name`.
  bool WouldAdmitMember(const Caller& client, const Proof& proof, const std::string& name) const;
  // The same for any one of `members`.
  bool WouldAdmitAnyMember(const Caller& client, const Proof& proof,
                           const std::vector<std::string>& members) const;

  // The file of the token that we send; null if there is none.
  std::shared_ptr<SecretFile> own_file() const;
  // The files of all tokens that we accept.
  std::vector<std::shared_ptr<SecretFile>> files() const;
  // Warnings about tokens that are listed for two roles.
  std::vector<std::string> Conflicts() const;

 private:
  bool RequiresToken() const;
  bool IsValidForMember(const PeerCertificate* certificate, const std::string& member) const;

  const std::shared_ptr<Authenticator> members_, clients_, operators_;  // the last two may be null
  const bool requires_certificate_;
  const bool checks_member_host_;
  const bool has_tls_files_;
  const bool insecure_;
};

// The beginning of gridctl's default name, which ends with its process id.
inline constexpr char kGridctlPrefix[] = "gridctl@";

// Whether the manager has a certificate or a CA. A network of the program's uses neither.
bool HasCertificateFiles(const ManagerOptions& options);

// `identity` together with the certificate of `transport`, if that has one.
CallerIdentity WithCertificate(CallerIdentity identity, const Transport& transport);
// As CallerIdentity::alternative_names.
std::vector<std::string> ProvenNamesOf(const PeerCertificate& certificate);
// For a Proof; null if there is none.
std::shared_ptr<const PeerCertificate> SharedCertificateOf(const Transport& transport);

// Whether `later` proves all that `earlier` has proven, so that it may take over its connection.
bool ProvesAsMuch(const CallerIdentity& later, const CallerIdentity& earlier);

// What the names begin with under which the member `name` dials as a client.
std::string GuestPrefixOf(const std::string& name);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_CREDENTIALS_H_
