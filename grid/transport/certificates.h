// Certificates: the OpenSSL contexts for TlsOptions; reads the files again when they change.
//
// Thread-safe. Checks the files at most once a second, by the injected clock, when a connection is
// made. Existing connections keep their certificates.
//
//   auto certificates = Certificates::Open(options, clock, log);
//   if (!certificates.ok()) return certificates.status();
//   const std::shared_ptr<asio::ssl::context> context = (*certificates)->ForListening();
#ifndef GRID_GRID_TRANSPORT_CERTIFICATES_H_
#define GRID_GRID_TRANSPORT_CERTIFICATES_H_

#include <openssl/ssl.h>

#include <array>
#include <boost/asio/ssl/context.hpp>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/text_file.h"
#include "grid/transport/network.h"

namespace grid::internal {

using TlsContext = std::shared_ptr<asio::ssl::context>;

class Certificates {
 public:
  // kInvalidArgument names the option and the file that is missing, unreadable or does not fit the
  // others. Without files nothing is read before ForDialling.
  static absl::StatusOr<std::shared_ptr<Certificates>> Open(TlsOptions options,
                                                            std::shared_ptr<Clock> clock,
                                                            std::shared_ptr<LogSink> log);

  absl::StatusOr<TlsContext> ForDialling();
  // Null without a certificate of our own.
  TlsContext ForListening();
  bool has_own() const { return !options_.certificate_file.empty(); }
  bool verify_server() const { return options_.verify_server; }
  // When our own certificate expires, or one that it depends on: of its chain, or its CA.
  std::optional<WallTime> Expiry();

 private:
  // Of certificate_file, key_file and ca_file; those that are not set have none.
  using Versions = std::array<std::optional<FileVersion>, 3>;
  struct Loaded {
    Versions versions;
    TlsContext client;
    TlsContext server;
    std::optional<WallTime> expiry;
  };

  Certificates(TlsOptions options, std::shared_ptr<Clock> clock, std::shared_ptr<LogSink> log);

  absl::StatusOr<Versions> Look() const;
  absl::StatusOr<Loaded> Load() const;
  void Refresh() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const TlsOptions options_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<LogSink> log_;
  std::mutex mutex_;
  TimePoint next_look_ ABSL_GUARDED_BY(mutex_);
  std::optional<Loaded> loaded_ ABSL_GUARDED_BY(mutex_);
  std::string warned_ ABSL_GUARDED_BY(mutex_);  // the last warning, which is not repeated
};

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_CERTIFICATES_H_
