// A certificate for one run: who serves writes it, who asks trusts it.
#ifndef GRID_BENCH_COMMON_CERTIFICATE_H_
#define GRID_BENCH_COMMON_CERTIFICATE_H_

#include <string>

#include "absl/status/status.h"

namespace grid::bench {

// Writes a new certificate for 127.0.0.1, and its key, to one PEM file.
absl::Status WriteBenchCertificate(const std::string& file);

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_CERTIFICATE_H_
