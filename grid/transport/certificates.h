// Certificates: the OpenSSL contexts for TlsOptions; reads the files again when they change.
//
// Thread-safe. New files are not used if our certificate in them fails a check that the present one
// passes. A CA can always be removed, even that of our own certificate. A new key must have the passphrase
// that the node started with.
//
// The node warns if its certificate is not valid for its host, lacks a key usage that it needs, or is not
// valid yet. A node with peers also warns if ca_file does not certify it. A revocation list in ca_file is
// ignored with a warning, at the start or when it is added.
//
// ca_file may hold an issuing CA without its root, whose other CAs are then not trusted. Intermediate CAs
// follow our certificate in its file, in any order. Only those on the path to the first trusted CA count, so
// an expired cross-signature beside that path causes no warning.
//
//   auto certificates = Certificates::Open(options, clock, log);
//   if (!certificates.ok()) return certificates.status();
//   const std::shared_ptr<asio::ssl::context> context = (*certificates)->ForListening();
#ifndef GRID_GRID_TRANSPORT_CERTIFICATES_H_
#define GRID_GRID_TRANSPORT_CERTIFICATES_H_

#include <openssl/ssl.h>

#include <array>
#include <boost/asio/ssl/context.hpp>
#include <cmath>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/watched_file.h"
#include "grid/transport/network.h"

namespace grid::internal {

// The checks that a node makes of its own certificate, as its peers would. Any thread.
struct OwnCertificate {
  enum Check { kHost, kPurpose, kAuthority, kChecks };

  // For each check, why it fails; empty if it passes.
  std::array<std::string, kChecks> faults;
  // The period in which the certificate, its chain and its CA are all valid.
  WallTime valid_from, expiry;
  // When the last sixth of one of their lifetimes begins, but at most 14 days before its end. Tools
  // that renew certificates have done so by then.
  WallTime renew_by;
};

// `context` has a certificate, and trusts the CAs of `options`.
OwnCertificate CheckOwnCertificate(SSL_CTX* context, const TlsOptions& options);

// Why the CAs of `context` do not certify `certificate`, whatever the time is; empty if they do.
// `chain`: its intermediate certificates; may be null.
std::string WhyUntrusted(SSL_CTX* context, X509* certificate, STACK_OF(X509) * chain);

using TlsContext = std::shared_ptr<asio::ssl::context>;

class Certificates : public std::enable_shared_from_this<Certificates> {
 public:
  // The files with which a handshake has verified a peer.
  struct Verifier {
    std::weak_ptr<Certificates> certificates;
    uint64_t version = 0;
  };
  // Empty if the context of `ssl` is the program's own.
  static Verifier Of(SSL* ssl);

  // kInvalidArgument names the option and the file that is missing, unreadable or does not fit the
  // others. Without files nothing is read before ForDialling.
  static absl::StatusOr<std::shared_ptr<Certificates>> Open(TlsOptions options,
                                                            std::shared_ptr<Clock> clock,
                                                            std::shared_ptr<LogSink> log);

  absl::StatusOr<TlsContext> ForDialling();
  // Null without a certificate of our own.
  TlsContext ForListening();
  bool has_own() const { return !options_.certificate_file.empty(); }
  bool requires_client_certificate() const { return options_.require_client_certificate; }
  bool verify_server() const { return options_.verify_server; }
  // When our own certificate expires, or one that it depends on: of its chain, or its CA.
  std::optional<WallTime> Expiry();
  CertificateReport Report();
  // Whether the CAs in force certify a peer's certificate that `verifier` has accepted.
  bool StillTrusts(X509* certificate, STACK_OF(X509) * chain, const Verifier& verifier);

 private:
  struct Loaded {
    uint64_t version = 0;
    TlsContext client;
    TlsContext server;
    std::optional<OwnCertificate> own;
    std::string authorities;  // the text of ca_file
    std::string ignored;      // as in CertificateReport
  };

  Certificates(TlsOptions options, std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log);

  absl::Status OpenFiles();
  // Null before OpenFiles.
  std::shared_ptr<const Loaded> Current();
  absl::StatusOr<Loaded> Load(uint64_t version);
  absl::StatusOr<Loaded> LoadChecked(const Loaded* current, std::vector<std::string>& warnings);

  const TlsOptions options_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<LogSink> log_;
  std::mutex mutex_;
  std::shared_ptr<WatchedFile<Loaded>> files_ ABSL_GUARDED_BY(mutex_);
};

// For a certificate whose lifetime is not known.
inline constexpr double kCertificateWarningDays = 14;

// The warning about a certificate that expires soon, for the log, gridctl status and the console.
// It follows the name of a node. `days`: as ManagerStats::certificate_days.
inline std::string CertificateProblem(double days) {
  if (days <= 0) return "has an expired certificate or CA, so new connections fail; replace it";
  const auto left = static_cast<int>(std::ceil(days < 1 ? 24 * days : days));
  return absl::StrCat("has a certificate or CA that expires within ", left,
                      days < 1 ? " hour" : " day", left == 1 ? "" : "s", "; replace it");
}

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_CERTIFICATES_H_
