#include "tools/gridctl/authority.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <unistd.h>

#include <boost/asio/ip/address.hpp>
#include <cerrno>
#include <cstdint>
#include <random>
#include <system_error>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/base/text_file.h"
#include "grid/runtime/access/credentials.h"
#include "grid/transport/openssl_check.h"
#include "grid/transport/peer_certificate.h"
#include "grid/transport/transport.h"

namespace grid::tools {
namespace {

namespace fs = std::filesystem;
using Key = std::shared_ptr<EVP_PKEY>;
using Certificate = std::shared_ptr<X509>;
using Bio = std::unique_ptr<BIO, decltype(&BIO_free)>;
using X509Extensions = std::vector<std::pair<int, std::string>>;  // by NID

constexpr int kAuthorityDays = 3650;
constexpr long kClockSkewSeconds = 3600;
constexpr size_t kMaxPemBytes = size_t{1} << 20;
constexpr size_t kMaxCommonName = 64;

uint64_t Random() {
  std::random_device device;
  return (uint64_t{device()} << 32 | device()) >> 1;
}

bool Exists(const fs::path& path) {
  std::error_code ignored;
  return fs::exists(path, ignored);
}

// Replaces the file in one step.
absl::Status WritePem(const fs::path& path, mode_t mode, absl::FunctionRef<int(BIO*)> write) {
  const std::string draft = absl::StrCat(path.string(), ".", Random());
  const int file = open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  const Bio out(file < 0 ? nullptr : BIO_new_fd(file, BIO_CLOSE), &BIO_free);
  if (out != nullptr && write(out.get()) == 1 && fsync(file) == 0 &&
      rename(draft.c_str(), path.c_str()) == 0) {
    return absl::OkStatus();
  }
  const std::string why = std::generic_category().message(errno);
  unlink(draft.c_str());
  return absl::UnavailableError(absl::StrCat("can't write ", path.string(), ": ", why));
}

template <typename T>
absl::StatusOr<std::shared_ptr<T>> ReadPem(const fs::path& path,
                                           T* (*read)(BIO*, T**, pem_password_cb*, void*),
                                           void (*free)(T*)) {
  const absl::StatusOr<internal::TextFile> file = internal::ReadTextFile(path, kMaxPemBytes);
  if (!file.ok()) return file.status();
  const Bio in(BIO_new_mem_buf(file->text.data(), static_cast<int>(file->text.size())), &BIO_free);
  const auto no_passphrase = [](char*, int, int, void*) { return -1; };
  std::shared_ptr<T> object(read(in.get(), nullptr, no_passphrase, nullptr), free);
  if (object != nullptr) return object;
  return absl::FailedPreconditionError(path.string() + " is damaged, encrypted, or not PEM");
}

absl::StatusOr<Key> ReadOrMakeKey(const fs::path& path) {
  if (Exists(path)) return ReadPem<EVP_PKEY>(path, &PEM_read_bio_PrivateKey, &EVP_PKEY_free);
  Key key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), &EVP_PKEY_free);
  if (key == nullptr) return internal::NoOpenSslProvider("P-256 keys");
  const absl::Status written = WritePem(path, 0600, [&](BIO* out) {
    return PEM_write_bio_PrivateKey(out, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
  if (!written.ok()) return written;
  return key;
}

bool SetSerialAndValidity(X509* certificate, int days) {
  return ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), Random()) == 1 &&
         X509_gmtime_adj(X509_getm_notBefore(certificate), -kClockSkewSeconds) != nullptr &&
         X509_time_adj_ex(X509_getm_notAfter(certificate), days, 0, nullptr) != nullptr;
}

absl::Status SigningError(const fs::path& path) {
  return absl::InternalError(
      absl::StrCat("can't make ", path.string(), ": ", ERR_error_string(ERR_get_error(), nullptr)));
}

absl::StatusOr<Certificate> ReadCertificate(const fs::path& path) {
  return ReadPem<X509>(path, &PEM_read_bio_X509, &X509_free);
}

struct Signer {
  X509* certificate;  // null: the new one signs itself
  EVP_PKEY* key;
};

absl::StatusOr<Certificate> MakeCertificate(const fs::path& path, const CertificateOrder& order,
                                            const X509Extensions& extensions, const Key& key,
                                            const Signer& signer) {
  Certificate made(X509_new(), &X509_free);
  X509* const x509 = made.get();
  X509* const issuer = signer.certificate != nullptr ? signer.certificate : x509;
  const std::string name = order.common_name.substr(0, kMaxCommonName);
  const std::unique_ptr<X509_NAME, decltype(&X509_NAME_free)> subject(X509_NAME_new(),
                                                                      &X509_NAME_free);
  bool ok = x509 != nullptr && subject != nullptr && X509_set_version(x509, X509_VERSION_3) == 1 &&
            SetSerialAndValidity(x509, order.days) &&
            X509_NAME_add_entry_by_txt(subject.get(), "CN", MBSTRING_UTF8,
                                       reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1,
                                       0) == 1 &&
            X509_set_subject_name(x509, subject.get()) == 1 &&
            X509_set_issuer_name(x509, X509_get_subject_name(issuer)) == 1 &&
            X509_set_pubkey(x509, key.get()) == 1;
  X509V3_CTX context = {};
  X509V3_set_ctx(&context, issuer, x509, nullptr, nullptr, 0);
  for (const auto& [nid, value] : extensions) {
    const std::unique_ptr<X509_EXTENSION, decltype(&X509_EXTENSION_free)> extension(
        ok ? X509V3_EXT_conf_nid(nullptr, &context, nid, value.c_str()) : nullptr,
        &X509_EXTENSION_free);
    ok = extension != nullptr && X509_add_ext(x509, extension.get(), -1) == 1;
  }
  if (!ok || X509_sign(x509, signer.key, EVP_sha256()) == 0) return SigningError(path);
  const absl::Status written =
      WritePem(path, 0644, [&](BIO* out) { return PEM_write_bio_X509(out, x509); });
  if (!written.ok()) return written;
  return made;
}

X509Extensions ExtensionsFor(const CertificateOrder& order) {
  const bool member = !order.hosts.empty();
  X509Extensions extensions = {{NID_basic_constraints, "critical,CA:FALSE"},
                               {NID_key_usage, "critical,digitalSignature"},
                               {NID_ext_key_usage, member ? "serverAuth,clientAuth" : "clientAuth"},
                               {NID_subject_key_identifier, "hash"},
                               {NID_authority_key_identifier, "keyid"}};
  std::vector<std::string> names;
  for (const std::string& host : order.hosts) {
    boost::system::error_code no_address;
    boost::asio::ip::make_address(host, no_address);
    names.push_back((no_address ? "DNS:" : "IP:") + host);
  }
  // A member dials as a client to find its cluster and to join it.
  if (member || order.for_operator) names.push_back("URI:" + std::string(kOperatorUri));
  if (!names.empty()) extensions.emplace_back(NID_subject_alt_name, absl::StrJoin(names, ","));
  return extensions;
}

}  // namespace

absl::StatusOr<CallerIdentity> ReadIdentity(const fs::path& path) {
  const absl::StatusOr<Certificate> certificate = ReadCertificate(path);
  if (!certificate.ok()) return certificate.status();
  const auto view = internal::ViewOf(certificate->get());
  return CallerIdentity{IdentitySource::kCertificate,
                        view->HasUri(kOperatorUri) ? CallerRole::kOperator : CallerRole::kClient,
                        internal::SubjectOf(certificate->get()), internal::ProvenNamesOf(*view)};
}

std::vector<std::string> HostsOf(const fs::path& path) {
  const absl::StatusOr<Certificate> certificate = ReadCertificate(path);
  if (!certificate.ok()) return {};
  const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> names(
      static_cast<GENERAL_NAMES*>(
          X509_get_ext_d2i(certificate->get(), NID_subject_alt_name, nullptr, nullptr)),
      &GENERAL_NAMES_free);
  std::vector<std::string> hosts;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    int type = 0;
    const auto* const value = static_cast<const ASN1_STRING*>(
        GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names.get(), i), &type));
    if (type != GEN_DNS && type != GEN_IPADD) continue;
    const unsigned char* const bytes = ASN1_STRING_get0_data(value);
    const int size = ASN1_STRING_length(value);
    char address[INET6_ADDRSTRLEN] = {};
    if (type == GEN_DNS) {
      hosts.emplace_back(bytes, bytes + size);
    } else if (size == 4 || size == 16) {
      hosts.emplace_back(
          inet_ntop(size == 4 ? AF_INET : AF_INET6, bytes, address, sizeof(address)));
    }
  }
  return hosts;
}

absl::StatusOr<bool> Authority::Renew(const fs::path& path, int days) const {
  const absl::StatusOr<Certificate> certificate = ReadCertificate(path);
  if (!certificate.ok()) return certificate.status();
  X509* const x509 = certificate->get();
  if (X509_verify(x509, key_.get()) != 1) return false;
  if (!SetSerialAndValidity(x509, days) || X509_sign(x509, key_.get(), EVP_sha256()) == 0) {
    return SigningError(path);
  }
  const absl::Status written =
      WritePem(path, 0644, [&](BIO* out) { return PEM_write_bio_X509(out, x509); });
  if (!written.ok()) return written;
  return true;
}

absl::StatusOr<Authority> Authority::Open(const fs::path& folder) {
  std::error_code ignored;  // writing the first file reports the cause
  fs::create_directories(folder, ignored);
  const fs::path certificate_file = folder / "ca.pem", key_file = folder / "ca.key";
  Authority authority(folder);
  authority.is_new_ = !Exists(certificate_file);
  if (!authority.is_new_ && !Exists(key_file)) {
    return absl::FailedPreconditionError(
        absl::StrCat(key_file.string(), " is missing; without it this authority can't sign"));
  }
  const absl::StatusOr<Key> key = ReadOrMakeKey(key_file);
  if (!key.ok()) return key.status();
  const absl::StatusOr<Certificate> certificate =
      authority.is_new_
          ? MakeCertificate(certificate_file,
                            {.common_name = absl::StrCat("grid CA ", absl::Hex(Random())),
                             .days = kAuthorityDays},
                            {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                             {NID_key_usage, "critical,keyCertSign,cRLSign"},
                             {NID_subject_key_identifier, "hash"}},
                            *key, {nullptr, key->get()})
          : ReadCertificate(certificate_file);
  if (!certificate.ok()) return certificate.status();
  if (X509_check_private_key(certificate->get(), key->get()) != 1) {
    return absl::FailedPreconditionError(
        absl::StrCat(key_file.string(), " is not the key of ", certificate_file.string()));
  }
  authority.key_ = *key;
  authority.certificate_ = *certificate;
  return authority;
}

absl::Status Authority::Issue(const CertificateOrder& order) const {
  const absl::StatusOr<Key> key = ReadOrMakeKey(folder_ / (order.file + ".key"));
  if (!key.ok()) return key.status();
  return MakeCertificate(folder_ / (order.file + ".pem"), order, ExtensionsFor(order), *key,
                         {certificate_.get(), key_.get()})
      .status();
}

}  // namespace grid::tools
