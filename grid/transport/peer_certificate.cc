#include "grid/transport/peer_certificate.h"

#include <openssl/bio.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <cstddef>
#include <string_view>
#include <utility>

namespace grid::internal {
namespace {

using OwnedX509 = std::unique_ptr<X509, decltype(&X509_free)>;

class X509Certificate final : public PeerCertificate {
 public:
  explicit X509Certificate(OwnedX509 certificate) : certificate_(std::move(certificate)) {}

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
    const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> names(
        static_cast<GENERAL_NAMES*>(
            X509_get_ext_d2i(certificate_.get(), NID_subject_alt_name, nullptr, nullptr)),
        &GENERAL_NAMES_free);
    for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
      int type = 0;
      const auto* const value = static_cast<const ASN1_STRING*>(
          GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type));
      if (type != GEN_URI) continue;
      const std::string_view text(reinterpret_cast<const char*>(ASN1_STRING_get0_data(value)),
                                  static_cast<size_t>(ASN1_STRING_length(value)));
      if (text == uri) return true;
    }
    return false;
  }

 private:
  const OwnedX509 certificate_;
};

}  // namespace

std::unique_ptr<PeerCertificate> PeerCertificateOf(SSL* ssl) {
  OwnedX509 certificate(SSL_get1_peer_certificate(ssl), &X509_free);
  if (certificate == nullptr) return nullptr;
  return std::make_unique<X509Certificate>(std::move(certificate));
}

std::string PeerSubject(SSL* ssl) {
  const OwnedX509 certificate(SSL_get1_peer_certificate(ssl), &X509_free);
  if (certificate == nullptr) return {};
  const std::unique_ptr<BIO, decltype(&BIO_free)> text(BIO_new(BIO_s_mem()), &BIO_free);
  if (text == nullptr) return {};
  X509_NAME_print_ex(text.get(), X509_get_subject_name(certificate.get()), 0, XN_FLAG_RFC2253);
  char* data = nullptr;
  const long size = BIO_get_mem_data(text.get(), &data);
  return size > 0 ? std::string(data, static_cast<size_t>(size)) : std::string();
}

}  // namespace grid::internal
