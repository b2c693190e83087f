// Shed: why a call was dropped or rejected before its handler started, or was not retried.
#ifndef GRID_GRID_MUX_SHED_H_
#define GRID_GRID_MUX_SHED_H_

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <string_view>

#include "absl/status/status.h"

namespace grid {

enum class Shed : uint8_t {
  // The caller no longer waits.
  kExpired,
  kCancelled,
  kDisconnected,
  // The caller gets kResourceExhausted, safe to retry.
  kCannotMeetDeadline,
  kHandlerQueueLimit,  // HandlerLimits::max_queued
  kWorkerQueueLimit,   // Limits::max_worker_queue
  kBufferLimit,        // Limits::max_buffered_bytes, or the peer's share of it
  kCancelledLimit,     // Limits::max_resets, or StreamWork
  kLinkBacklog,        // never counted; its name is a released label of the metrics
  // The caller gets kUnimplemented, safe to retry.
  kHandlerRemoved,
  // At the caller.
  kRetryBudget,
  kCount,
};

// For a call that was cancelled with `why` before its handler started.
inline Shed ShedFor(const absl::Status& why) {
  if (absl::IsDeadlineExceeded(why)) return Shed::kExpired;
  return absl::IsUnavailable(why) ? Shed::kDisconnected : Shed::kCancelled;
}

// The key in HandlerStats::shed.
inline std::string_view ShedName(Shed why) {
  constexpr std::string_view kNames[] = {"expired",
                                         "cancelled",
                                         "disconnected",
                                         "cannot-meet-deadline",
                                         "handler-queue-limit",
                                         "worker-queue-limit",
                                         "buffer-limit",
                                         "cancelled-limit",
                                         "link-backlog",
                                         "handler-removed",
                                         "retry-budget"};
  static_assert(std::size(kNames) == static_cast<size_t>(Shed::kCount));
  return kNames[static_cast<size_t>(why)];
}

}  // namespace grid

#endif  // GRID_GRID_MUX_SHED_H_
