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

// Null if `context` trusts none. During a renewal it has two certificates of one CA.
X509* LatestIssuerOf(SSL_CTX* context, X509* certificate) {
  X509* latest = nullptr;
  const auto* const trusted = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
  for (int i = 0; i < sk_X509_OBJECT_num(trusted); ++i) {
    X509* const ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(trusted, i));
    if (ca == nullptr || X509_check_issued(ca, certificate) != X509_V_OK) continue;
    if (latest == nullptr || EndOf(ca) > EndOf(latest)) latest = ca;
  }
  return latest;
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
  SSL_CTX_get0_chain_certs(context, &chain);
  std::vector<X509*> all = {own};
  for (int i = 0; i < sk_X509_num(chain); ++i) all.push_back(sk_X509_value(chain, i));

  OwnCertificate checked{{}, WallTime::min(), WallTime::max(), WallTime::max()};
  if (!options.own_host.empty() && !ViewOf(own)->IsValidFor(options.own_host)) {
    checked.faults[OwnCertificate::kHost] =
        absl::StrCat("is not valid for ", options.own_host, ", so callers refuse it");
  }
  checked.faults[OwnCertificate::kPurpose] = FaultOfPurpose(own, options);
  if (!options.ca_file.empty()) {
    if (const std::string why = WhyUntrusted(context, own, chain); !why.empty()) {
      checked.faults[OwnCertificate::kAuthority] =
          absl::StrCat("is not certified by ", options.ca_file, " (", why, ")");
    }
    if (X509* const ca = LatestIssuerOf(context, all.back())) all.push_back(ca);
  }
  for (const X509* certificate : all) {
    const WallTime begin = WallTimeOf(X509_get0_notBefore(certificate)), end = EndOf(certificate);
    checked.valid_from = std::max(checked.valid_from, begin);
    checked.expiry = std::min(checked.expiry, end);
    checked.renew_by =
        std::min(checked.renew_by,
                 end - std::min<WallTime::duration>((end - begin) / 6, kLongestExpiryWarning));
  }
  return checked;
}

std::string WhyUntrusted(SSL_CTX* context, X509* certificate, STACK_OF(X509) * chain) {
  const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> check(X509_STORE_CTX_new(),
                                                                              &X509_STORE_CTX_free);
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
