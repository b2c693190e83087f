#include "grid/transport/peer_certificate.h"

#include <openssl/bio.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <cstddef>
#include <string_view>
#include <vector>

#include "grid/transport/certificates.h"

namespace grid::internal {
namespace {

using OwnedX509 = std::unique_ptr<X509, decltype(&X509_free)>;

class X509Certificate final : public PeerCertificate {
 public:
  explicit X509Certificate(X509* certificate) : certificate_(certificate, &X509_free) {
    X509_up_ref(certificate);
  }
  // Remembers how the handshake of `ssl` has verified it.
  X509Certificate(X509* certificate, SSL* ssl) : X509Certificate(certificate) {
    if ((SSL_get_verify_mode(ssl) & SSL_VERIFY_PEER) == 0) return;
    verifier_ = Certificates::Of(ssl);
    STACK_OF(X509)* const chain = SSL_get_peer_cert_chain(ssl);
    if (chain != nullptr) chain_.reset(X509_chain_up_ref(chain));
  }

  bool IsValidFor(std::string_view host) const override {
    const std::string name(host.substr(0, host.find('%')));  // without the zone of an address
    constexpr int kNoAddress = -2;
    const int by_address = X509_check_ip_asc(certificate_.get(), name.c_str(), 0);
    if (by_address != kNoAddress) return by_address == 1;
    // Without alternative names the common name counts, but that of a client is no host's name.
    const bool of_server = (X509_get_extended_key_usage(certificate_.get()) & XKU_SSL_SERVER) != 0;
    const unsigned flags = of_server ? 0 : X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
    return X509_check_host(certificate_.get(), name.data(), name.size(), flags, nullptr) == 1;
  }

  bool HasUri(std::string_view uri) const override {
    const std::vector<std::string> names = AlternativeNames();
    return std::ranges::contains(names, std::string("uri:").append(uri));
  }

  std::vector<std::string> AlternativeNames() const override {
    const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> names(
        static_cast<GENERAL_NAMES*>(
            X509_get_ext_d2i(certificate_.get(), NID_subject_alt_name, nullptr, nullptr)),
        &GENERAL_NAMES_free);
    std::vector<std::string> found;
    for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
      int type = 0;
      const auto* const value = static_cast<const ASN1_STRING*>(
          GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type));
      if (type != GEN_URI && type != GEN_DNS && type != GEN_EMAIL) continue;
      found.emplace_back(type == GEN_URI   ? "uri:"
                         : type == GEN_DNS ? "dns:"
                                           : "email:")
          .append(reinterpret_cast<const char*>(ASN1_STRING_get0_data(value)),
                  static_cast<size_t>(ASN1_STRING_length(value)));
    }
    return found;
  }

  bool IsTrusted() const override {
    const std::shared_ptr<Certificates> certificates = verifier_.certificates.lock();
    return certificates == nullptr ||
           certificates->StillTrusts(certificate_.get(), chain_.get(), verifier_);
  }

 private:
  struct FreeChain {
    void operator()(STACK_OF(X509) * chain) const { sk_X509_pop_free(chain, X509_free); }
  };

  const OwnedX509 certificate_;
  std::unique_ptr<STACK_OF(X509), FreeChain> chain_;
  Certificates::Verifier verifier_;
};

}  // namespace

std::shared_ptr<const PeerCertificate> PeerCertificateOf(SSL* ssl) {
  X509* const certificate = SSL_get0_peer_certificate(ssl);
  if (certificate == nullptr) return nullptr;
  return std::make_shared<X509Certificate>(certificate, ssl);
}

std::string PeerSubject(SSL* ssl) {
  const X509* const certificate = SSL_get0_peer_certificate(ssl);
  return certificate == nullptr ? "" : SubjectOf(certificate);
}

std::shared_ptr<const PeerCertificate> ViewOf(X509* certificate) {
  return std::make_shared<X509Certificate>(certificate);
}

std::string SubjectOf(const X509* certificate) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> text(BIO_new(BIO_s_mem()), &BIO_free);
  if (text == nullptr) return {};
  X509_NAME_print_ex(text.get(), X509_get_subject_name(certificate), 0, XN_FLAG_RFC2253);
  char* data = nullptr;
  const long size = BIO_get_mem_data(text.get(), &data);
  return size > 0 ? std::string(data, static_cast<size_t>(size)) : std::string();
}

}  // namespace grid::internal
