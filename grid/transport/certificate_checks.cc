#include "grid/transport/certificate_checks.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/transport/peer_certificate.h"

namespace grid::internal {
namespace {

constexpr auto kLongestExpiryWarning = std::chrono::days(14);

WallTime WallTimeOf(const ASN1_TIME* time) {
  constexpr time_t kLatest = time_t{7} << 30;  // in 2208: a WallTime ends before the year 9999
  std::tm parts = {};
  const bool known = ASN1_TIME_to_tm(time, &parts) == 1;
  return std::chrono::system_clock::from_time_t(
      known ? std::clamp(timegm(&parts), time_t{0}, kLatest) : kLatest);
}

WallTime EndOf(const X509* certificate) { return WallTimeOf(X509_get0_notAfter(certificate)); }

WallTime BeginOf(const X509* certificate) { return WallTimeOf(X509_get0_notBefore(certificate)); }

using X509Lookup = std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)>;

// The certificates that `context` trusts and that have the name of `certificate`'s issuer; may be null.
std::shared_ptr<STACK_OF(X509)> TrustedCandidates(SSL_CTX* context, X509* certificate) {
  const X509Lookup lookup(X509_STORE_CTX_new(), &X509_STORE_CTX_free);
  if (lookup == nullptr ||
      X509_STORE_CTX_init(lookup.get(), SSL_CTX_get_cert_store(context), nullptr, nullptr) != 1) {
    return nullptr;
  }
  return {X509_STORE_CTX_get1_certs(lookup.get(), X509_get_issuer_name(certificate)),
          [](STACK_OF(X509) * found) { sk_X509_pop_free(found, X509_free); }};
}

// There are several while a CA is being renewed. The first one expires last.
std::vector<X509*> IssuersAmong(STACK_OF(X509) * candidates, X509* certificate) {
  std::vector<X509*> issuers;
  for (int i = 0; i < sk_X509_num(candidates); ++i) {
    X509* const ca = sk_X509_value(candidates, i);
    if (X509_check_issued(ca, certificate) == X509_V_OK) issuers.push_back(ca);
  }
  std::sort(issuers.begin(), issuers.end(), [](X509* a, X509* b) { return EndOf(a) > EndOf(b); });
  return issuers;
}

// Limits the times of `checked` to the period that `alternatives` cover. The first one expires last.
void LimitValidity(const std::vector<X509*>& alternatives, OwnCertificate* checked) {
  const WallTime begin = BeginOf(alternatives.front()), end = EndOf(alternatives.front());
  WallTime earliest = begin;
  for (const X509* other : alternatives) earliest = std::min(earliest, BeginOf(other));
  checked->valid_from = std::max(checked->valid_from, earliest);
  checked->expiry = std::min(checked->expiry, end);
  checked->renew_by =
      std::min(checked->renew_by,
               end - std::min<WallTime::duration>((end - begin) / 6, kLongestExpiryWarning));
}

std::string FaultOfPurpose(X509* certificate, const TlsOptions& options) {
  const uint32_t purposes = X509_get_extended_key_usage(certificate);
  const bool serves = !options.own_host.empty();
  if (serves && (purposes & XKU_SSL_SERVER) == 0) {
    return "lacks the extended key usage serverAuth, so callers refuse it";
  }
  if (serves && options.require_client_certificate && (purposes & XKU_SSL_CLIENT) == 0) {
    return "lacks the extended key usage clientAuth, so members that require certificates refuse "
           "it";
  }
  return "";
}

}  // namespace

OwnCertificate CheckOwnCertificate(SSL_CTX* context, const TlsOptions& options) {
  X509* const own = SSL_CTX_get0_certificate(context);
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get_extra_chain_certs(context, &chain);  // where Asio stores it

  OwnCertificate checked{{}, WallTime::min(), WallTime::max(), WallTime::max()};
  if (!options.own_host.empty() && !ViewOf(own)->IsValidFor(options.own_host)) {
    checked.faults[OwnCertificate::kHost] = absl::StrCat(
        "is not valid for ", options.own_host,
        ", so callers can't dial that name; behind a balancer, issue it for both names");
  }
  checked.faults[OwnCertificate::kPurpose] = FaultOfPurpose(own, options);
  if (!options.ca_file.empty()) {
    if (const std::string why = WhyUntrusted(context, own, chain); !why.empty()) {
      checked.faults[OwnCertificate::kAuthority] =
          absl::StrCat("is not certified by ", options.ca_file, " (", why, ")");
    }
  }
  // Like a peer, follow the issuers up to the first trusted one. The file may have any order, and
  // certificates beside that path, such as an expired cross-signature.
  LimitValidity({own}, &checked);
  constexpr int kLongestPath = 100;  // OpenSSL's default; it also ends a cycle
  X509* last = own;
  for (int depth = 0; depth < kLongestPath; ++depth) {
    const auto trusted = TrustedCandidates(context, last);
    if (const std::vector<X509*> cas = IssuersAmong(trusted.get(), last); !cas.empty()) {
      if (!options.ca_file.empty()) LimitValidity(cas, &checked);
      break;
    }
    const std::vector<X509*> issuers = IssuersAmong(chain, last);
    if (issuers.empty() || issuers.front() == last) break;
    LimitValidity(issuers, &checked);
    last = issuers.front();
  }
  ERR_clear_error();
  return checked;
}

std::string WhyUntrusted(SSL_CTX* context, X509* certificate, STACK_OF(X509) * chain) {
  const X509Lookup check(X509_STORE_CTX_new(), &X509_STORE_CTX_free);
  if (check == nullptr ||
      X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(context), certificate, chain) != 1) {
    return "OpenSSL is out of memory";
  }
  X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_NO_CHECK_TIME);
  const bool trusted = X509_verify_cert(check.get()) == 1;
  ERR_clear_error();  // the next TLS operation of this thread would take it for its own
  return trusted ? "" : X509_verify_cert_error_string(X509_STORE_CTX_get_error(check.get()));
}

}  // namespace grid::internal
