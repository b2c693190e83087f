#include "grid/runtime/access/credentials.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "handlers/internal/subject.h"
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

std::shared_ptr<SecretFile> FileOf(const std::shared_ptr<Authenticator>& authenticator) {
  const auto* const revocable = dynamic_cast<RevocableAuthenticator*>(authenticator.get());
  return revocable == nullptr ? nullptr : revocable->file();
}

// Whether their files have a line in common.
bool SharesAToken(const std::shared_ptr<Authenticator>& listing,
                  const std::shared_ptr<Authenticator>& other) {
  const std::shared_ptr<SecretFile> file = FileOf(listing), others = FileOf(other);
  if (file == nullptr || others == nullptr) return false;
  const SecretLines tokens = file->Content(), known = others->Content();
  return std::find_first_of(tokens->begin(), tokens->end(), known->begin(), known->end()) !=
         tokens->end();
}

}  // namespace

absl::Status Proof::Check() const {
  if (admitted_by != nullptr && !admitted_by->Knows(token)) {
    return absl::PermissionDeniedError("the connection's token has been revoked");
  }
  if (certificate != nullptr && !certificate->IsTrusted()) {
    return absl::PermissionDeniedError("the CA of the connection's certificate has been removed");
  }
  return absl::OkStatus();
}

Credentials::Credentials(const ManagerOptions& options)
    : members_(options.authenticator != nullptr ? options.authenticator
                                                : MakeStaticAuthenticator({options.token})),
      clients_(options.client_authenticator),
      operators_(options.operator_authenticator),
      // A network of the program's does not use ManagerOptions::tls.
      requires_certificate_(options.tls.require_client_certificate && options.network == nullptr),
      checks_member_host_(!options.tls.allow_any_member_certificate),
      has_tls_files_(HasCertificateFiles(options)),
      insecure_(options.insecure) {}

absl::StatusOr<std::string> Credentials::MakeToken(const std::string& local,
                                                   const std::string& host) const {
  return RunHandler([&] { return members_->MakeToken(local, host); });
}

bool Credentials::SendsToken() const { return !SendsNoToken(members_.get()); }

bool Credentials::RequiresToken() const {
  return !AcceptsNoToken(members_.get()) && !AcceptsNoToken(clients_.get());
}

bool Credentials::AreRequired() const { return requires_certificate_ || RequiresToken(); }

absl::Status Credentials::CheckMayBeExposed(const std::string& address) const {
  if (insecure_ || RequiresToken()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("can't listen on ", address,
                   " without credentials, because it is beyond loopback: set ManagerOptions::token "
                   "or tls.require_client_certificate, or "
                   "ManagerOptions::insecure if something else checks the callers"));
}

absl::Status Credentials::CheckMayServeWithoutTls(const std::string& local) const {
  const absl::StatusOr<HostUrl> url = ParseHostUrl(local);
  if (insecure_ || AreRequired() || !url.ok() || !url->tls || IsLoopbackHost(url->host))
    return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("can't serve ", local,
                   " without credentials, because other machines reach it through its TLS proxy: "
                   "set ManagerOptions::token, or ManagerOptions::insecure if the proxy checks the "
                   "callers"));
}

absl::StatusOr<CallerIdentity> Credentials::CheckToken(std::string_view token,
                                                       std::string_view host, bool client,
                                                       Proof* proof) const {
  const auto admit_by = [&](const std::shared_ptr<Authenticator>& authenticator) {
    if (proof == nullptr) return;
    proof->token = token;
    proof->admitted_by = std::dynamic_pointer_cast<RevocableAuthenticator>(authenticator);
  };
  admit_by(members_);
  absl::StatusOr<CallerIdentity> of_member = Identify(*members_, token, host);
  if (!client) {
    if (of_member.ok()) of_member->role = CallerRole::kMember;
    return of_member;
  }
  std::string reasons(of_member.status().message());
  // An authenticator that accepts every token makes no operator.
  for (const auto& [authenticator, role] :
       {std::pair(operators_, CallerRole::kOperator), std::pair(clients_, CallerRole::kClient)}) {
    if (authenticator == nullptr) continue;
    absl::StatusOr<CallerIdentity> identity = Identify(*authenticator, token, host);
    if (identity.ok()) {
      if (identity->source == IdentitySource::kNone && role == CallerRole::kOperator) continue;
      if (identity->role != CallerRole::kOperator) identity->role = role;
      admit_by(authenticator);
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

absl::StatusOr<CallerIdentity> Credentials::CheckCertificate(CallerIdentity identity,
                                                             const Transport& transport,
                                                             const std::string& member,
                                                             Proof* proof) const {
  if (requires_certificate_ && !HasCertificate(transport)) {
    return absl::PermissionDeniedError("a client certificate is required");
  }
  const PeerCertificate* const certificate = transport.certificate();
  if (!member.empty() && !IsValidForMember(certificate, member)) {
    return absl::PermissionDeniedError(absl::StrCat("the certificate \"", transport.tls_subject(),
                                                    "\" is not valid for the member ", member));
  }
  proof->certificate = SharedCertificateOf(transport);
  // The CAs may have changed since the TLS handshake.
  if (absl::Status valid = proof->Check(); !valid.ok()) return valid;
  // The certificate of a proxy says nothing about the callers behind it.
  if (member.empty() && checks_member_host_ && certificate != nullptr &&
      certificate->HasUri(kOperatorUri)) {
    identity.role = CallerRole::kOperator;
  }
  return WithCertificate(std::move(identity), transport);
}

bool Credentials::IsValidForMember(const PeerCertificate* certificate,
                                   const std::string& member) const {
  if (certificate == nullptr || !checks_member_host_) return true;
  const absl::StatusOr<HostUrl> url = ParseHostUrl(member);
  return url.ok() && certificate->IsValidFor(url->host);
}

bool Credentials::WouldAdmitMember(const Caller& client, const Proof& proof,
                                   const std::string& name) const {
  // A JWT is valid for one name, and a joining member dials under that of a guest.
  const std::string& claimed = client.host.starts_with(GuestPrefixOf(name)) ? client.host : name;
  return Identify(*members_, proof.token, claimed).ok() &&
         IsValidForMember(proof.certificate.get(), name);
}

bool Credentials::WouldAdmitAnyMember(const Caller& client, const Proof& proof,
                                      const std::vector<std::string>& members) const {
  const auto member = std::ranges::find_if(members, [&](const std::string& name) {
    return IsValidForMember(proof.certificate.get(), name);
  });
  if (member == members.end()) return false;
  // A JWT is valid for one name. Only a holder of the secret has one for the name that gridctl makes up.
  return (proof.admitted_by == members_ && client.host.starts_with(kGridctlPrefix)) ||
         Identify(*members_, proof.token, *member).ok();
}

std::shared_ptr<SecretFile> Credentials::own_file() const { return FileOf(members_); }

std::vector<std::shared_ptr<SecretFile>> Credentials::files() const {
  std::vector files = {FileOf(members_), FileOf(clients_), FileOf(operators_)};
  std::erase(files, nullptr);
  return files;
}

std::vector<std::string> Credentials::Conflicts() const {
  std::vector<std::string> conflicts;
  if (SharesAToken(clients_, operators_)) {
    conflicts.emplace_back(
        "a clients' token is also an operators' token, and makes them operators");
  }
  if (SharesAToken(clients_, members_)) {
    conflicts.emplace_back("a clients' token is also a members' token, so they can be members");
  }
  if (SharesAToken(operators_, members_)) {
    conflicts.emplace_back("an operators' token is also a members' token, so they can be members");
  }
  return conflicts;
}

bool HasCertificateFiles(const ManagerOptions& options) {
  return options.network == nullptr &&
         (!options.tls.certificate_file.empty() || !options.tls.ca_file.empty());
}

CallerIdentity WithCertificate(CallerIdentity identity, const Transport& transport) {
  if (!HasCertificate(transport)) return identity;
  if (identity.source == IdentitySource::kJwt) identity.jwt_subject = std::move(identity.subject);
  identity.source = IdentitySource::kCertificate;
  identity.subject = transport.tls_subject();
  const PeerCertificate* const certificate = transport.certificate();
  identity.alternative_names =
      certificate != nullptr ? ProvenNamesOf(*certificate) : std::vector<std::string>();
  return identity;
}

std::vector<std::string> ProvenNamesOf(const PeerCertificate& certificate) {
  std::vector<std::string> names;
  for (const std::string& name : certificate.AlternativeNames()) {
    // The role says that.
    if (name == std::string("uri:").append(kOperatorUri)) continue;
    if (auto normal = NormalAlternativeName(name)) names.push_back(*std::move(normal));
  }
  std::sort(names.begin(), names.end());
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return names;
}

std::shared_ptr<const PeerCertificate> SharedCertificateOf(const Transport& transport) {
  const PeerCertificate* const certificate = transport.certificate();
  return certificate == nullptr ? nullptr : certificate->weak_from_this().lock();
}

bool ProvesAsMuch(const CallerIdentity& later, const CallerIdentity& earlier) {
  const std::vector<std::string>&has = later.alternative_names, &had = earlier.alternative_names;
  return later.role >= earlier.role &&
         (earlier.subject.empty() || later.subject == earlier.subject) &&
         (earlier.jwt_subject.empty() || later.jwt_subject == earlier.jwt_subject) &&
         std::includes(has.begin(), has.end(), had.begin(), had.end());
}

std::string GuestPrefixOf(const std::string& name) {
  // Only members have URLs as their names.
  const size_t scheme = name.find("://");
  return name.substr(scheme == std::string::npos ? 0 : scheme + 3, 200) + "/guest-";
}

}  // namespace grid::internal
