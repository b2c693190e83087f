// RetryState: the attempts to bring one message to one target, and the decision what follows a
// failed attempt. Calls, gathers and publications all use it. Not thread-safe.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_RETRY_STATE_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_RETRY_STATE_H_

#include <chrono>
#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "grid/actor/target.h"
#include "grid/loop/retry_progress.h"
#include "handlers/delivery.h"

namespace grid::internal {

struct FailedAttempt {
  const absl::Status& status;
  const Target& target;
  TimePoint deadline;
  // Whether the message may wait for its target, if the policy allows that.
  bool may_wait = false;
  // The target came from the table's cache, where no watch keeps it up to date.
  bool cached = false;
  // The last attempt of this message that has taken a token of the retry budget. A message to many
  // targets adds to the budget as one call, so all its targets share one token for each attempt.
  uint32_t& budgeted_attempt;
};

// If no member is set, the message has failed.
struct NextStep {
  bool look_up = false;  // ask the directory, and then try again
  bool wait = false;     // try again when the target, or its successor, can be reached
  std::optional<std::chrono::milliseconds> pause = {};  // try again after it
};

// Lookups and waits are not counted as attempts.
struct RetryState : RetryProgress {
  std::optional<uint64_t> looked_up_epoch = {};  // of the last target that caused a lookup

  NextStep After(const FailedAttempt& attempt, RecipientsCore& core);
  // As in RetryProgress; `target` may be null.
  absl::Status Error(const absl::Status& last, const Target* target) const;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_RETRY_STATE_H_
