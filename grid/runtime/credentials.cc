#include "grid/runtime/credentials.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

absl::StatusOr<CallerIdentity> Identify(Authenticator& authenticator, std::string_view token,
                                        std::string_view host) {
  return RunHandler([&] { return authenticator.Identify(token, host); });
}

bool HasCertificate(const Transport& transport) {
  return transport.certificate() != nullptr || !transport.tls_subject().empty();
}

}  // namespace

Credentials::Credentials(const ManagerOptions& options)
    : members_(options.authenticator != nullptr ? options.authenticator
                                                : MakeStaticAuthenticator({options.token})),
      clients_(options.client_authenticator),
      operators_(options.operator_authenticator),
      // A network of the program's does not use ManagerOptions::tls.
      requires_certificate_(options.tls.require_client_certificate && options.network == nullptr),
      checks_member_host_(!options.tls.allow_any_member_certificate) {}

absl::StatusOr<std::string> Credentials::MakeToken(const std::string& local,
                                                   const std::string& host) const {
  return RunHandler([&] { return members_->MakeToken(local, host); });
}

absl::StatusOr<CallerIdentity> Credentials::CheckToken(std::string_view token,
                                                       std::string_view host, bool client) const {
  absl::StatusOr<CallerIdentity> of_member = Identify(*members_, token, host);
  if (!client) {
    if (of_member.ok()) of_member->role = CallerRole::kMember;
    return of_member;
  }
  std::string reasons(of_member.status().message());
  // An authenticator that accepts every token makes no operator.
  for (const auto& [authenticator, role] : {std::pair(operators_.get(), CallerRole::kOperator),
                                            std::pair(clients_.get(), CallerRole::kClient)}) {
    if (authenticator == nullptr) continue;
    absl::StatusOr<CallerIdentity> identity = Identify(*authenticator, token, host);
    if (identity.ok()) {
      if (identity->source == IdentitySource::kNone && role == CallerRole::kOperator) continue;
      if (identity->role != CallerRole::kOperator) identity->role = role;
      return identity;
    }
    if (identity.status().message() != reasons) {
      absl::StrAppend(&reasons, "; as ", std::string(CallerRoleName(role)), ": ",
                      identity.status().message());
    }
  }
  if (!of_member.ok()) return absl::PermissionDeniedError(reasons);
  // Where clients have tokens of their own, the bearer of the members' token could be a member. That
  // is not so for a JWT, which is valid only for the name in its subject.
  const bool privileged = clients_ != nullptr && of_member->source == IdentitySource::kSharedToken;
  if (of_member->role != CallerRole::kOperator) {
    of_member->role = privileged ? CallerRole::kOperator : CallerRole::kClient;
  }
  return of_member;
}

absl::Status Credentials::CheckCertificate(const Transport& transport,
                                           const std::string& member) const {
  if (requires_certificate_ && !HasCertificate(transport)) {
    return absl::PermissionDeniedError("a client certificate is required");
  }
  const PeerCertificate* const certificate = transport.certificate();
  if (member.empty() || certificate == nullptr || !checks_member_host_) return absl::OkStatus();
  const absl::StatusOr<HostUrl> url = ParseHostUrl(member);
  if (url.ok() && certificate->IsValidFor(url->host)) return absl::OkStatus();
  return absl::PermissionDeniedError(absl::StrCat("the certificate \"", transport.tls_subject(),
                                                  "\" is not valid for the member ", member));
}

bool Credentials::ProvesOperator(const Transport& transport) const {
  // The certificate of a proxy says nothing about the callers behind it.
  const PeerCertificate* const certificate = transport.certificate();
  return checks_member_host_ && certificate != nullptr && certificate->HasUri(kOperatorUri);
}

CallerIdentity WithCertificate(CallerIdentity identity, const Transport& transport) {
  if (!HasCertificate(transport)) return identity;
  identity.source = IdentitySource::kCertificate;
  identity.subject = transport.tls_subject();
  return identity;
}

}  // namespace grid::internal
