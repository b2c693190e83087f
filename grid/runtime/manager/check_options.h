// CheckOptions: checks ManagerOptions before a Manager starts.
#ifndef GRID_GRID_RUNTIME_MANAGER_CHECK_OPTIONS_H_
#define GRID_GRID_RUNTIME_MANAGER_CHECK_OPTIONS_H_

#include <algorithm>
#include <string>

#include "absl/status/status.h"
#include "grid/options.h"
#include "grid/transport/network.h"

namespace grid::internal {

// kInvalidArgument names the wrong field and, where it has one, its range. Files and dictionaries
// are not read. Pure; any thread.
absl::Status CheckOptions(const ManagerOptions& options);

inline TlsOptions TlsOptionsOf(const TlsFiles& files) {
  return {.certificate_file = files.certificate_file,
          .key_file = files.key_file,
          .ca_file = files.ca_file,
          .require_client_certificate = files.require_client_certificate,
          .key_passphrase = files.key_passphrase};
}

// Keeps a server that has TLS settings from listening in plaintext, or from admitting every customer of a
// public CA.
// `name`: of the server, whose scheme decides whether it uses TLS.
inline absl::Status CheckListensWithTls(const TlsFiles& files, const std::string& name) {
  if (files.require_client_certificate && files.certificate_file.empty()) {
    return absl::InvalidArgumentError(
        "require_client_certificate needs TLS: set TlsOptions::certificate_file and "
        "TlsOptions::key_file");
  }
  if (files.require_client_certificate && files.ca_file.empty()) {
    return absl::InvalidArgumentError(
        "require_client_certificate would admit every certificate of a public CA: set "
        "TlsOptions::ca_file to the CA of your callers");
  }
  if (files.certificate_file.empty() || name.starts_with("https://")) return absl::OkStatus();
  return absl::InvalidArgumentError(
      name + " has a certificate but would listen in plaintext: write https:// in its name, or " +
      "remove TlsOptions::certificate_file");
}

inline TransportLimits TransportLimitsOf(const ManagerOptions& options) {
  TransportLimits limits;
  limits.max_message_bytes = options.limits.max_message_bytes;
  limits.close_timeout = options.timeouts.close;
  limits.longest_outage = std::max(2 * options.timeouts.ping, options.timeouts.write_stall);
  return limits;
}

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_CHECK_OPTIONS_H_
