// StatusIn: the status of a result, for templates whose result is a Status or a StatusOr.
#ifndef GRID_HANDLERS_INTERNAL_STATUS_IN_H_
#define GRID_HANDLERS_INTERNAL_STATUS_IN_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace grid::internal {

inline absl::Status StatusIn(const absl::Status& status) { return status; }
template <typename T>
absl::Status StatusIn(const absl::StatusOr<T>& result) {
  return result.status();
}

template <typename T>
concept HasStatus = requires(const T& result) {
  internal::StatusIn(result);
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_STATUS_IN_H_
