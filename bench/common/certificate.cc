#include "bench/common/certificate.h"

#include "absl/strings/str_cat.h"
#include "bench/common/make_certificate.h"

namespace grid::bench {

absl::Status WriteBenchCertificate(const std::string& file) {
  if (!MakeCertificate({.name = "bench", .alternative_names = "IP:127.0.0.1"}).Write(file, file)) {
    return absl::UnavailableError(absl::StrCat("--tls ", file, ": can't be written"));
  }
  return absl::OkStatus();
}

}  // namespace grid::bench
