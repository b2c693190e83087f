#include "grid/transport/certificates.h"

#include <openssl/err.h>
#include <openssl/x509.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ssl/detail/openssl_init.hpp>
#include <boost/asio/ssl/verify_mode.hpp>
#include <boost/system/system_error.hpp>
#include <chrono>
#include <cstddef>
#include <ctime>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "grid/base/text.h"
#include "grid/base/text_file.h"
#include "grid/transport/openssl_check.h"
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

namespace {

namespace ssl = asio::ssl;
using boost::system::error_code;

constexpr char kOptions[] = "TlsOptions::";
// The authorities of a whole system take 200 KiB.
constexpr size_t kMaxFileBytes = size_t{16} << 20;

// Each new ssl::context copies a static shared_ptr of Asio's. This reference keeps its count alive
// for a first TLS dial during exit. It calls nothing in OpenSSL 3.
[[gnu::used]] const auto* const kAsioSslReference = new ssl::detail::openssl_init<>;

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

// OpenSSL caches a certificate's extensions at its first use, and two threads may race there. So fill
// the caches before a context is shared. A faulty certificate fails later, in the handshake that needs it.
void FillCaches(STACK_OF(X509) * certificates) {
  for (int i = 0; i < sk_X509_num(certificates); ++i)
    X509_check_purpose(sk_X509_value(certificates, i), -1, 0);
  ERR_clear_error();
}

// Returns the number of certificates. Those of the system's folder are missing: OpenSSL loads them on demand.
int FillCaches(X509_STORE* store) {
  STACK_OF(X509)* const trusted = X509_STORE_get1_all_certs(store);
  FillCaches(trusted);
  const int count = sk_X509_num(trusted);
  sk_X509_pop_free(trusted, X509_free);
  return count;
}

// Read once for the whole process, by whoever first needs them: that takes 30 ms and 1 MB.
X509_STORE* SystemAuthorities() {
  static X509_STORE* const authorities = [] {
    X509_STORE* store = X509_STORE_new();
    if (store != nullptr && X509_STORE_set_default_paths(store) != 1) {
      X509_STORE_free(store);
      store = nullptr;
    }
    if (store != nullptr) FillCaches(store);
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
  // An issuing CA is trusted without its root, whose other CAs then stay outside.
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  if (const int count = FillCaches(store); count <= 0) {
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
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get_extra_chain_certs(context.native_handle(), &chain);
  FillCaches(chain);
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

// The index under which a context owns its Certificates::Verifier. OpenSSL calls the function of an
// index for every context of the process, so a module that is unloaded must unregister it.
int VerifierIndex() {
  struct Registration {
    ~Registration() { CRYPTO_free_ex_index(CRYPTO_EX_INDEX_SSL_CTX, index); }
    int index;
  };
  static const int index = SSL_CTX_get_ex_new_index(
      0, nullptr, nullptr, nullptr, [](void*, void* verifier, CRYPTO_EX_DATA*, int, long, void*) {
        delete static_cast<Certificates::Verifier*>(verifier);
      });
  static const Registration registration{index};
  return index;
}

// Peers judge a certificate by the real time.
bool IsValidNow(const OwnCertificate& own) {
  const WallTime now = RealClock()->WallNow();
  return now >= own.valid_from && now < own.expiry;
}

// The first check that `renewed` fails and `current` passes; empty if there is none.
std::string NewFault(const OwnCertificate& renewed, const OwnCertificate& current) {
  for (size_t i = 0; i < renewed.faults.size(); ++i) {
    if (current.faults[i].empty() && !renewed.faults[i].empty()) return renewed.faults[i];
  }
  if (IsValidNow(renewed) || !IsValidNow(current)) return "";
  return RealClock()->WallNow() < renewed.valid_from ? "is not valid yet" : "has expired";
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
  for (std::string* path : {&options.certificate_file, &options.key_file, &options.ca_file})
    *path = AbsolutePath(*path);
  std::shared_ptr<Certificates> certificates(
      new Certificates(std::move(options), std::move(clock), std::move(log)));
  if (!certificates->has_own() && certificates->options_.ca_file.empty()) return certificates;
  if (absl::Status opened = certificates->OpenFiles(); !opened.ok()) return opened;
  return certificates;
}

absl::Status Certificates::OpenFiles() {
  const std::lock_guard lock(mutex_);
  if (files_ != nullptr) return absl::OkStatus();
  // The files may be kept for longer than this object, by whoever watches them.
  const auto load = [weak = weak_from_this()](
                        const Loaded* current,
                        std::vector<std::string>& warnings) -> absl::StatusOr<Loaded> {
    const std::shared_ptr<Certificates> self = weak.lock();
    if (self == nullptr) return *current;
    return self->LoadChecked(current, warnings);
  };
  auto files = WatchedFile<Loaded>::Open(
      {{options_.certificate_file, options_.key_file, options_.ca_file}, clock_, log_}, load);
  if (!files.ok()) return files.status();
  files_ = *std::move(files);
  return absl::OkStatus();
}

std::shared_ptr<const Certificates::Loaded> Certificates::Current() {
  const std::lock_guard lock(mutex_);
  return files_ == nullptr ? nullptr : files_->Content();
}

absl::StatusOr<TlsContext> Certificates::ForDialling() {
  if (absl::Status opened = OpenFiles(); !opened.ok()) return opened;
  return Current()->client;
}

TlsContext Certificates::ForListening() { return has_own() ? Current()->server : nullptr; }

std::optional<WallTime> Certificates::Expiry() {
  const std::optional<OwnCertificate> own = has_own() ? Current()->own : std::nullopt;
  return own.has_value() ? std::optional(own->expiry) : std::nullopt;
}

CertificateReport Certificates::Report() {
  CertificateReport report;
  if (!has_own() && options_.ca_file.empty()) return report;
  const std::shared_ptr<const Loaded> loaded = Current();
  {
    const std::lock_guard lock(mutex_);
    report.files = files_;
  }
  report.ignored = loaded->ignored;
  if (!loaded->own.has_value()) return report;
  const OwnCertificate& own = *loaded->own;
  const std::string file = absl::StrCat("the certificate ", options_.certificate_file, " ");
  report.renew_by = own.renew_by;
  if (RealClock()->WallNow() < own.valid_from) {
    report.not_yet_valid = file + "or its CA is not valid yet; check this machine's clock";
  }
  if (const std::string& fault = own.faults[OwnCertificate::kAuthority]; !fault.empty()) {
    report.of_another_ca = absl::StrCat(file, fault, ", so peers with the same CAs refuse it");
  }
  return report;
}

Certificates::Verifier Certificates::Of(SSL* ssl) {
  const void* const verifier = SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), VerifierIndex());
  return verifier == nullptr ? Verifier() : *static_cast<const Verifier*>(verifier);
}

bool Certificates::StillTrusts(X509* certificate, STACK_OF(X509) * chain,
                               const Verifier& verifier) {
  const std::shared_ptr<const Loaded> loaded = Current();
  return loaded->version == verifier.version ||
         WhyUntrusted(loaded->client->native_handle(), certificate, chain).empty();
}

absl::StatusOr<Certificates::Loaded> Certificates::LoadChecked(const Loaded* current,
                                                               std::vector<std::string>& warnings) {
  absl::StatusOr<Loaded> loaded = Load(current == nullptr ? 1 : current->version + 1);
  if (!loaded.ok() && current != nullptr) {
    // For operators, who know the file and not the struct.
    return absl::InvalidArgumentError(absl::StripPrefix(loaded.status().message(), kOptions));
  }
  if (!loaded.ok()) return loaded;
  if (current != nullptr && current->ignored.empty() && !loaded->ignored.empty()) {
    log_->Log(LogLevel::kWarning, loaded->ignored);
  }
  const std::optional<OwnCertificate>& own = loaded->own;
  if (!own.has_value()) return loaded;
  const std::string file = absl::StrCat("the certificate ", options_.certificate_file, " ");
  // A CA can always be removed, even that of our own certificate. With the same CAs and the same
  // certificate, a new fault is one of the chain.
  if (current != nullptr && current->own.has_value() &&
      (loaded->authorities == current->authorities ||
       X509_cmp(SSL_CTX_get0_certificate(loaded->server->native_handle()),
                SSL_CTX_get0_certificate(current->server->native_handle())) != 0)) {
    const std::string fault = NewFault(*own, *current->own);
    if (!fault.empty()) return absl::InvalidArgumentError(file + fault);
  }
  for (const auto check : {OwnCertificate::kHost, OwnCertificate::kPurpose}) {
    if (!own->faults[check].empty()) warnings.push_back(file + own->faults[check]);
  }
  return loaded;
}

absl::StatusOr<Certificates::Loaded> Certificates::Load(uint64_t version) {
  KeepOpenSslAtExit();
  Loaded loaded;
  loaded.version = version;
  std::optional<TextFile> certificate, key, authorities;
  const auto read = [&](std::string_view option, const std::string& path,
                        std::optional<TextFile>* into) -> absl::Status {
    if (path.empty()) return absl::OkStatus();
    absl::StatusOr<TextFile> file = ReadFileOf(option, path);
    if (!file.ok()) return file.status();
    *into = *std::move(file);
    return absl::OkStatus();
  };
  absl::Status status = read("certificate_file", options_.certificate_file, &certificate);
  if (status.ok()) status = read("key_file", options_.key_file, &key);
  if (status.ok()) status = read("ca_file", options_.ca_file, &authorities);
  if (!status.ok()) return status;
  if (authorities.has_value()) loaded.authorities = authorities->text;
  if (loaded.authorities.contains("-----BEGIN X509 CRL-----")) {
    loaded.ignored = absl::StrCat("the revocation list (CRL) in ", options_.ca_file,
                                  " is ignored, so its certificates are still accepted; deny them "
                                  "in the access rules, or replace the CA");
  }

  const auto make = [&](ssl::context::method method) -> absl::StatusOr<TlsContext> {
    TlsContext context;
    try {
      context = std::make_shared<ssl::context>(method);
    } catch (const boost::system::system_error& error) {
      return NoOpenSslProvider(absl::StrCat("TLS: ", error.code().message()));
    }
    SSL_CTX_set_ex_data(context->native_handle(), VerifierIndex(),
                        new Verifier{weak_from_this(), version});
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
  loaded.own = CheckOwnCertificate(loaded.server->native_handle(), options_);
  return loaded;
}

}  // namespace grid::internal
