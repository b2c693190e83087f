// RetryProgress: the attempts of one call so far, the pause before the next one, and the error
// after the last. Requests, peer groups and messages to actors all use it. Not thread-safe.
#ifndef GRID_GRID_LOOP_RETRY_PROGRESS_H_
#define GRID_GRID_LOOP_RETRY_PROGRESS_H_

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "handlers/delivery.h"
#include "handlers/retry.h"

namespace grid::internal {

struct RetryProgress {
  uint32_t made = 0;  // attempts
  // Of all attempts: a call that may have been executed once keeps that, whatever comes after it.
  Delivery worst = Delivery::kNotSent;

  void Failed(Delivery delivery) { worst = std::max(worst, delivery); }
  bool MayHaveRun() const { return worst > Delivery::kRejected; }
  // The pause before the next attempt. Nothing if `attempts` were made, or if the pause would use
  // up the time that is `left`. `random` returns 0 to 1.
  std::optional<std::chrono::milliseconds> Pause(uint32_t attempts, const BackOff& back_off,
                                                 Duration left,
                                                 absl::FunctionRef<double()> random) const;
  // The error for the caller: `last` with the worst delivery class, the number of attempts, and the
  // destination of the last one (may be empty).
  absl::Status Error(const absl::Status& last, std::string_view destination) const;
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_RETRY_PROGRESS_H_
