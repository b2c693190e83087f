// TestCertificates: an authority and certificates that it signed, as PEM files in a folder of the
// test's own.
//
//   TestCertificates pki("authority");
//   CertificateFiles node = pki.Issue("node", "DNS:localhost,IP:127.0.0.1");
#ifndef GRID_TESTS_LIVE_TEST_CERTIFICATES_H_
#define GRID_TESTS_LIVE_TEST_CERTIFICATES_H_

#include <openssl/evp.h>
#include <openssl/pem.h>

#include <cstdio>
#include <stdexcept>
#include <string>

#include "bench/common/make_certificate.h"
#include "tests/temp_dir.h"

namespace grid::live {

struct CertificateFiles {
  std::string certificate;
  std::string key;
};

using bench::Validity;

class TestCertificates {
 public:
  explicit TestCertificates(const std::string& name)
      : ca_(bench::MakeCertificate({.name = name, .authority = true})) {}
  // An issuing CA below `root`.
  TestCertificates(const std::string& name, const TestCertificates& root, Validity validity = {})
      : ca_(bench::MakeCertificate(
            {.name = name, .issuer = &root.ca_, .validity = validity, .authority = true})) {}
  TestCertificates(const TestCertificates&) = delete;
  TestCertificates& operator=(const TestCertificates&) = delete;

  const std::string& ca_file() const { return ca_file_; }

  CertificateFiles Issue(const std::string& name, const std::string& alternative_names,
                         Validity validity = {}) {
    return Write(name, bench::MakeCertificate({name, alternative_names, &ca_, validity}));
  }

  // Writes the key again, under a pass phrase.
  static void Encrypt(const CertificateFiles& files, const std::string& passphrase) {
    FILE* file = std::fopen(files.key.c_str(), "r");
    EVP_PKEY* key = PEM_read_PrivateKey(file, nullptr, nullptr, nullptr);
    std::fclose(file);
    file = std::fopen(files.key.c_str(), "w");
    PEM_write_PKCS8PrivateKey(file, key, EVP_aes_256_cbc(), passphrase.data(),
                              static_cast<int>(passphrase.size()), nullptr, nullptr);
    std::fclose(file);
    EVP_PKEY_free(key);
  }

 private:
  CertificateFiles Write(const std::string& name, const bench::CertifiedKey& made) const {
    CertificateFiles files{folder_.File(name + ".pem"), folder_.File(name + ".key")};
    if (!made.Write(files.certificate, files.key))
      throw std::runtime_error("can't write " + files.certificate);
    return files;
  }

  test::TempDir folder_;
  const bench::CertifiedKey ca_;
  const std::string ca_file_ = Write("ca", ca_).certificate;
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_TEST_CERTIFICATES_H_
