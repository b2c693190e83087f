// The warning about a certificate that expires soon, for the log, gridctl status and the console.
#ifndef GRID_GRID_RUNTIME_ACCESS_CERTIFICATE_EXPIRY_H_
#define GRID_GRID_RUNTIME_ACCESS_CERTIFICATE_EXPIRY_H_

#include <cmath>
#include <string>

#include "absl/strings/str_cat.h"

namespace grid::internal {

// For a certificate whose lifetime is not known.
inline constexpr double kCertificateWarningDays = 14;

// Follows the name of a node. `days`: as ManagerStats::certificate_days.
inline std::string CertificateProblem(double days) {
  if (days <= 0) return "has an expired certificate or CA, so new connections fail; replace it";
  const auto left = static_cast<int>(std::ceil(days < 1 ? 24 * days : days));
  return absl::StrCat("has a certificate or CA that expires within ", left,
                      days < 1 ? " hour" : " day", left == 1 ? "" : "s", "; replace it");
}

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_ACCESS_CERTIFICATE_EXPIRY_H_
