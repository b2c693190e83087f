// Certificates: the OpenSSL contexts for TlsOptions; reads the files again when they change.
//
// Thread-safe. New files are not used if our certificate in them fails a check that the present one
// passes (certificate_checks.h).
//
//   auto certificates = Certificates::Open(options, clock, log);
//   if (!certificates.ok()) return certificates.status();
//   const std::shared_ptr<asio::ssl::context> context = (*certificates)->ForListening();
#ifndef GRID_GRID_TRANSPORT_CERTIFICATES_H_
#define GRID_GRID_TRANSPORT_CERTIFICATES_H_

#include <openssl/ssl.h>

#include <boost/asio/ssl/context.hpp>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/watched_file.h"
#include "grid/transport/certificate_checks.h"
#include "grid/transport/network.h"

namespace grid::internal {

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

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_CERTIFICATES_H_
