// The range of epochs. A floor beyond it would leave too few epochs to issue.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_EPOCH_RANGE_H_
#define GRID_GRID_DIRECTORY_INTERNAL_EPOCH_RANGE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace grid::internal {

inline constexpr uint64_t kMaxEpoch = uint64_t{1} << 62;

// RegistryOptions::epoch_gap for a table that begins at `wall_us`. It differs from table to table,
// so that two tables that meet the same old epoch don't continue with the same ones.
inline uint32_t EpochGap(uint64_t wall_us) { return static_cast<uint32_t>(wall_us % (1u << 20)); }

inline absl::Status CheckEpoch(const char* field, uint64_t epoch) {
  if (epoch <= kMaxEpoch) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(field, ": ", epoch, " is more than 2^62"));
}

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_EPOCH_RANGE_H_
