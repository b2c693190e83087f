// The range of epochs. A floor beyond it would leave too few epochs to issue.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_EPOCH_RANGE_H_
#define GRID_GRID_DIRECTORY_INTERNAL_EPOCH_RANGE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace grid::internal {

inline constexpr uint64_t kMaxEpoch = uint64_t{1} << 62;

inline absl::Status CheckEpoch(const char* field, uint64_t epoch) {
  if (epoch <= kMaxEpoch) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(field, ": ", epoch, " is more than 2^62"));
}

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_EPOCH_RANGE_H_
