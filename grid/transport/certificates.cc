#include "grid/transport/certificates.h"

#include <openssl/x509.h>
#include <openssl/x509_vfy.h>

#include <openssl/x509v3.h>
#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ssl/verify_mode.hpp>
#include <chrono>
#include <cstddef>
#include <ctime>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "grid/base/text.h"

namespace grid::internal {
namespace {

namespace ssl = asio::ssl;
using boost::system::error_code;

constexpr char kOptions[] = "TlsOptions::";
constexpr auto kLookEvery = std::chrono::seconds(1);
// The authorities of a whole system take 200 KiB.
constexpr size_t kMaxFileBytes = size_t{16} << 20;

absl::Status FileError(std::string_view option, std::string_view file, std::string_view why) {
  return absl::InvalidArgumentError(
      absl::StrCat(kOptions, Piece(option), " \"", Piece(file), "\": ", Piece(why)));
}

absl::StatusOr<TextFile> ReadFileOf(std::string_view option, const std::string& path) {
  absl::StatusOr<TextFile> file = ReadTextFile(path, kMaxFileBytes);
  if (!file.ok()) {
    const absl::string_view why = file.status().message();
    return FileError(option, path, {why.data(), why.size()});
  }
  return file;
}

// Read once for the whole process, by whoever first needs them: that takes 30 ms and 1 MB.
X509_STORE* SystemAuthorities() {
  static X509_STORE* const authorities = [] {
    X509_STORE* store = X509_STORE_new();
    if (store != nullptr && X509_STORE_set_default_paths(store) != 1) {
      X509_STORE_free(store);
      store = nullptr;
    }
    return store;
  }();
  return authorities;
}

absl::Status Trust(ssl::context& context, const TextFile* authorities, const std::string& path) {
  if (authorities == nullptr) {
    X509_STORE* const store = SystemAuthorities();
    if (store == nullptr) return absl::InternalError("can't read the system's CA certificates");
    SSL_CTX_set1_cert_store(context.native_handle(), store);
    return absl::OkStatus();
  }
  error_code ec;
  context.add_certificate_authority(asio::buffer(authorities->text), ec);
  X509_STORE* const store = SSL_CTX_get_cert_store(context.native_handle());
  if (sk_X509_OBJECT_num(X509_STORE_get0_objects(store)) == 0) {
    return FileError("ca_file", path, "there is no certificate in it (PEM)");
  }
  return ec ? FileError("ca_file", path, ec.message()) : absl::OkStatus();
}

absl::Status UseOwn(ssl::context& context, const TlsOptions& options, const TextFile& certificate,
                    const TextFile& key) {
  // Without one, OpenSSL would ask at the terminal.
  const auto asked = std::make_shared<bool>(false);
  error_code ec;
  context.set_password_callback(
      [asked, passphrase = options.key_passphrase](size_t, ssl::context::password_purpose) {
        *asked = true;
        return passphrase;
      },
      ec);
  if (!ec) context.use_certificate_chain(asio::buffer(certificate.text), ec);
  if (ec) {
    return FileError("certificate_file", options.certificate_file,
                     absl::StrCat("there is no whole certificate in it (", ec.message(), ")"));
  }
  context.use_private_key(asio::buffer(key.text), ssl::context::pem, ec);
  if (ec && *asked) {
    return FileError("key_file", options.key_file,
                     options.key_passphrase.empty()
                         ? "the key is encrypted, and no key_passphrase is set"
                         : "key_passphrase is not the one that the key is encrypted with");
  }
  if (ec) return FileError("key_file", options.key_file, ec.message());
  // OpenSSL has compared them only if they are of one type.
  if (SSL_CTX_check_private_key(context.native_handle()) != 1) {
    return FileError("key_file", options.key_file,
                     absl::StrCat("not the key of \"", options.certificate_file, "\""));
  }
  return absl::OkStatus();
}

// What both roles share: nothing older than TLS 1.2, and no renegotiation, by which a peer could
// make us work for nothing.
absl::Status Harden(ssl::context& context) {
  error_code ec;
  context.set_options(ssl::context::default_workarounds | ssl::context::no_sslv2 |
                          ssl::context::no_sslv3 | ssl::context::no_tlsv1 |
                          ssl::context::no_tlsv1_1 | ssl::context::no_compression,
                      ec);
  if (ec) return absl::InternalError(absl::StrCat("TLS options: ", ec.message()));
  SSL_CTX_set_options(context.native_handle(), SSL_OP_NO_RENEGOTIATION);
  return absl::OkStatus();
}

WallTime EndOf(const X509* certificate) {
  constexpr time_t kLatest = time_t{7} << 30;  // in 2208: a WallTime ends before the year 9999
  std::tm end = {};
  const bool known = ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) == 1;
  return std::chrono::system_clock::from_time_t(known ? std::min(timegm(&end), kLatest) : kLatest);
}

// `own_ca`: the context trusts a ca_file.
std::optional<WallTime> ExpiryOf(SSL_CTX* context, bool own_ca) {
  X509* last = SSL_CTX_get0_certificate(context);
  if (last == nullptr) return std::nullopt;
  WallTime expiry = EndOf(last);
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context, &chain);
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    last = sk_X509_value(chain, i);
    expiry = std::min(expiry, EndOf(last));
  }
  if (!own_ca) return expiry;
  // During a renewal the file has two certificates of one CA.
  std::optional<WallTime> of_ca;
  const auto* const trusted = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
  for (int i = 0; i < sk_X509_OBJECT_num(trusted); ++i) {
    X509* const ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(trusted, i));
    if (ca != nullptr && X509_check_issued(ca, last) == X509_V_OK) {
      of_ca = std::max(of_ca.value_or(WallTime::min()), EndOf(ca));
    }
  }
  return std::min(expiry, of_ca.value_or(expiry));
}

}  // namespace

Certificates::Certificates(TlsOptions options, std::shared_ptr<Clock> clock,
                           std::shared_ptr<LogSink> log)
    : options_(std::move(options)),
      clock_(std::move(clock)),
      log_(log == nullptr ? NullLog() : std::move(log)) {}

absl::StatusOr<std::shared_ptr<Certificates>> Certificates::Open(TlsOptions options,
                                                                 std::shared_ptr<Clock> clock,
                                                                 std::shared_ptr<LogSink> log) {
  if (options.certificate_file.empty() != options.key_file.empty()) {
    return absl::InvalidArgumentError(
        "TlsOptions: certificate_file and key_file go together; only one is set");
  }
  std::shared_ptr<Certificates> certificates(
      new Certificates(std::move(options), std::move(clock), std::move(log)));
  if (!certificates->has_own() && certificates->options_.ca_file.empty()) return certificates;
  absl::StatusOr<Loaded> loaded = certificates->Load();
  if (!loaded.ok()) return loaded.status();
  const std::lock_guard lock(certificates->mutex_);
  certificates->loaded_ = *std::move(loaded);
  certificates->next_look_ = certificates->clock_->Now() + kLookEvery;
  return certificates;
}

absl::StatusOr<TlsContext> Certificates::ForDialling() {
  const std::lock_guard lock(mutex_);
  if (!loaded_.has_value()) {
    absl::StatusOr<Loaded> loaded = Load();
    if (!loaded.ok()) return loaded.status();
    loaded_ = *std::move(loaded);
  }
  Refresh();
  return loaded_->client;
}

TlsContext Certificates::ForListening() {
  const std::lock_guard lock(mutex_);
  Refresh();
  return loaded_.has_value() ? loaded_->server : nullptr;
}

std::optional<WallTime> Certificates::Expiry() {
  const std::lock_guard lock(mutex_);
  Refresh();
  return loaded_.has_value() ? loaded_->expiry : std::nullopt;
}

void Certificates::Refresh() {
  if (!loaded_.has_value() || clock_->Now() < next_look_) return;
  next_look_ = clock_->Now() + kLookEvery;
  const absl::StatusOr<Versions> versions = Look();
  if (versions.ok() && *versions == loaded_->versions) return warned_.clear();
  // Those of a certificate that has come before its key are read again the next time.
  absl::StatusOr<Loaded> loaded = versions.ok() ? Load() : versions.status();
  if (loaded.ok()) {
    loaded_ = *std::move(loaded);
    warned_.clear();
    return;
  }
  // For operators, who know the file and not the struct.
  const std::string warning = absl::StrCat(absl::StripPrefix(loaded.status().message(), kOptions),
                                           "; the previously loaded files stay in use");
  if (std::exchange(warned_, warning) != warning) log_->Log(LogLevel::kWarning, warning);
}

absl::StatusOr<Certificates::Versions> Certificates::Look() const {
  const std::string* const files[] = {&options_.certificate_file, &options_.key_file,
                                      &options_.ca_file};
  Versions versions;
  for (size_t i = 0; i < versions.size(); ++i) {
    if (files[i]->empty()) continue;
    absl::StatusOr<FileVersion> version = LookAtFile(*files[i]);
    if (!version.ok()) return version.status();
    versions[i] = *version;
  }
  return versions;
}

absl::StatusOr<Certificates::Loaded> Certificates::Load() const {
  Loaded loaded;
  std::optional<TextFile> certificate, key, authorities;
  const auto read = [&](std::string_view option, const std::string& path, size_t at,
                        std::optional<TextFile>* into) -> absl::Status {
    if (path.empty()) return absl::OkStatus();
    absl::StatusOr<TextFile> file = ReadFileOf(option, path);
    if (!file.ok()) return file.status();
    loaded.versions[at] = file->version;
    *into = *std::move(file);
    return absl::OkStatus();
  };
  absl::Status status = read("certificate_file", options_.certificate_file, 0, &certificate);
  if (status.ok()) status = read("key_file", options_.key_file, 1, &key);
  if (status.ok()) status = read("ca_file", options_.ca_file, 2, &authorities);
  if (!status.ok()) return status;

  const auto make = [&](ssl::context::method method) -> absl::StatusOr<TlsContext> {
    auto context = std::make_shared<ssl::context>(method);
    absl::Status made = Harden(*context);
    if (made.ok()) {
      made = Trust(*context, authorities.has_value() ? &*authorities : nullptr, options_.ca_file);
    }
    // Servers may ask a dialler for its own.
    if (made.ok() && certificate.has_value()) made = UseOwn(*context, options_, *certificate, *key);
    if (!made.ok()) return made;
    return context;
  };
  absl::StatusOr<TlsContext> client = make(ssl::context::tls_client);
  if (!client.ok()) return client.status();
  loaded.client = *std::move(client);
  // Whether the name fits is checked per connection, which knows it.
  loaded.client->set_verify_mode(options_.verify_server ? ssl::verify_peer : ssl::verify_none);
  if (!certificate.has_value()) return loaded;

  absl::StatusOr<TlsContext> server = make(ssl::context::tls_server);
  if (!server.ok()) return server.status();
  loaded.server = *std::move(server);
  loaded.server->set_verify_mode(options_.require_client_certificate
                                     ? ssl::verify_peer | ssl::verify_fail_if_no_peer_cert
                                     : ssl::verify_none);
  // Sessions are not resumed: connections live long, and a resumed one would need the same
  // verification state kept somewhere.
  SSL_CTX_set_session_cache_mode(loaded.server->native_handle(), SSL_SESS_CACHE_OFF);
  SSL_CTX_set_options(loaded.server->native_handle(), SSL_OP_NO_TICKET);
  loaded.expiry = ExpiryOf(loaded.server->native_handle(), authorities.has_value());
  return loaded;
}

}  // namespace grid::internal
