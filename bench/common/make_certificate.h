// The generator of certificates for benchmarks and tests.
//
// It lives here because bench/ is also built with the tree of an earlier release. It is only a
// header because the tests are also built without the benchmarks.
#ifndef GRID_BENCH_COMMON_MAKE_CERTIFICATE_H_
#define GRID_BENCH_COMMON_MAKE_CERTIFICATE_H_

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <memory>
#include <stdexcept>
#include <string>

namespace grid::bench {

// In seconds from now.
struct Validity {
  long from = -3600, until = 86400;
};

struct CertifiedKey {
  std::shared_ptr<EVP_PKEY> key;
  std::shared_ptr<X509> certificate;

  // Writes both as PEM. The two files may be the same one.
  bool Write(const std::string& certificate_file, const std::string& key_file) const {
    const auto create = [](const std::string& file) {
      return std::shared_ptr<BIO>(BIO_new_file(file.c_str(), "w"), BIO_free);
    };
    const std::shared_ptr<BIO> out = create(certificate_file);
    const std::shared_ptr<BIO> key_out = key_file == certificate_file ? out : create(key_file);
    return out != nullptr && key_out != nullptr &&
           PEM_write_bio_X509(out.get(), certificate.get()) == 1 &&
           PEM_write_bio_PrivateKey(key_out.get(), key.get(), nullptr, nullptr, 0, nullptr,
                                    nullptr) == 1;
  }
};

struct CertificateRequest {
  std::string name;
  std::string alternative_names = {};    // "DNS:localhost,IP:127.0.0.1"
  const CertifiedKey* issuer = nullptr;  // null: self-signed
  Validity validity = {};
  bool authority = false;
  bool rsa = false;  // a 2,048-bit RSA key instead of P-256
};

// Makes a new key and its certificate. Throws std::runtime_error if signing fails. Not thread-safe.
inline CertifiedKey MakeCertificate(const CertificateRequest& request) {
  CertifiedKey made;
  made.key.reset(request.rsa ? EVP_RSA_gen(2048) : EVP_EC_gen("P-256"), EVP_PKEY_free);
  made.certificate.reset(X509_new(), X509_free);
  const CertifiedKey& issuer = request.issuer != nullptr ? *request.issuer : made;
  X509* const certificate = made.certificate.get();
  const std::shared_ptr<X509_NAME> subject(X509_NAME_new(), X509_NAME_free);
  const auto add_to_subject = [&subject](const char* field, const std::string& value) {
    X509_NAME_add_entry_by_txt(subject.get(), field, MBSTRING_ASC,
                               reinterpret_cast<const unsigned char*>(value.c_str()), -1, -1, 0);
  };
  const auto extend = [&](int kind, const char* value) {
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer.certificate.get(), certificate, nullptr, nullptr, 0);
    X509_EXTENSION* const extension = X509V3_EXT_conf_nid(nullptr, &context, kind, value);
    X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
  };
  X509_set_version(certificate, X509_VERSION_3);
  static long serial = 1;
  ASN1_INTEGER_set(X509_get_serialNumber(certificate), serial++);
  X509_gmtime_adj(X509_getm_notBefore(certificate), request.validity.from);
  X509_gmtime_adj(X509_getm_notAfter(certificate), request.validity.until);
  X509_set_pubkey(certificate, made.key.get());
  add_to_subject("O", "Grid Test");
  add_to_subject("CN", request.name);
  X509_set_subject_name(certificate, subject.get());
  X509_set_issuer_name(certificate, X509_get_subject_name(issuer.certificate.get()));
  extend(NID_basic_constraints, request.authority ? "critical,CA:TRUE" : "CA:FALSE");
  if (!request.alternative_names.empty())
    extend(NID_subject_alt_name, request.alternative_names.c_str());
  if (X509_sign(certificate, issuer.key.get(), EVP_sha256()) == 0)
    throw std::runtime_error("can't sign the certificate of " + request.name);
  return made;
}

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_MAKE_CERTIFICATE_H_
