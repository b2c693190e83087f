#include "grid/runtime/access/dial_rule.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/runtime/access/credentials.h"

namespace grid::internal {
namespace {

bool IsTlsName(const std::string& name) { return name.starts_with("https://"); }

}  // namespace

DialRule::DialRule(const ManagerOptions& options, bool sends_token)
    : local_(options.local),
      insecure_(options.insecure),
      has_tls_files_(HasCertificateFiles(options)),
      requires_certificate_(options.tls.require_client_certificate),
      sends_token_(sends_token),
      uses_tls_(has_tls_files_ || IsTlsName(local_)) {}

void DialRule::List(const std::string& name) {
  const std::lock_guard lock(mutex_);
  listed_.insert(name);
  uses_tls_ |= IsTlsName(name);
}

void DialRule::Add(const std::string& name) {
  const std::lock_guard lock(mutex_);
  added_.insert(name);
}

void DialRule::Remove(const std::string& name) {
  const std::lock_guard lock(mutex_);
  added_.erase(name);
}

absl::Status DialRule::Check(const std::string& name, const std::string& address) const {
  if (IsTlsName(name) || !RequiresTls()) return absl::OkStatus();
  const std::lock_guard lock(mutex_);
  if (listed_.contains(name) || added_.contains(name)) return CheckOwn(name, address);
  return absl::InvalidArgumentError(
      absl::StrCat(name,
                   " would connect in plaintext, but this node uses TLS and does not list that "
                   "name: list it, or set --insecure (ManagerOptions::insecure) if it belongs to "
                   "the cluster"));
}

absl::Status DialRule::CheckOwn(const std::string& name, const std::string& address) const {
  const bool plaintext = name.starts_with("http://") && !UnixPathOf(address).has_value();
  if (!has_tls_files_ || !plaintext || insecure_) return absl::OkStatus();
  if (requires_certificate_) {
    return absl::InvalidArgumentError(
        absl::StrCat(name,
                     " would connect in plaintext and without a certificate: write https://, or "
                     "set ManagerOptions::insecure if that is intended"));
  }
  if (!sends_token_) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the token would go to ", name,
                   " in plaintext: write https://, omit this node's CA and certificate, or set "
                   "ManagerOptions::insecure"));
}

bool DialRule::RequiresTls() const {
  const std::lock_guard lock(mutex_);
  return uses_tls_ && !insecure_;
}

std::vector<std::string> DialRule::ListForClient() const {
  if (!RequiresTls()) return {local_};
  std::vector<std::string> names = {local_};
  const std::lock_guard lock(mutex_);
  if (!IsTlsName(local_) || !std::ranges::all_of(listed_, IsTlsName)) names.append_range(listed_);
  return names;
}

}  // namespace grid::internal
