// Durations as command lines write them: "500ms", "2s", "1m", "250us". Pure functions, any thread.
#ifndef GRID_GRID_ADMIN_SETTINGS_DURATION_H_
#define GRID_GRID_ADMIN_SETTINGS_DURATION_H_

#include <chrono>
#include <string_view>

#include "absl/status/statusor.h"

namespace grid::admin {

// Decimal numbers with an optional fraction and a unit, ns, us, ms, s, m or h, one after another:
// "1m30s", "5 s". kInvalidArgument names what is wrong; negative and larger than 1000 hours are
// refused.
absl::StatusOr<std::chrono::nanoseconds> ParseDuration(std::string_view whole);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_DURATION_H_
