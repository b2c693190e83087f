// Retry: whether a failed call is retried, and after which pause.
//
//   co_await kDiskInfo.Call(peer, request, {.timeout = 5s, .retry = {.attempts = 4}});
//
// The delivery class of the failure decides (handlers/delivery.h): a call that was not sent, or was
// rejected, is retried; an error that the handler returned is not. Retries of calls that a peer
// rejected for overload have a budget for each peer (grid/docs/overload.md).
// The final error has the worst class of any attempt.
//
// The budget is a token bucket of 100. Retries for other reasons have none, nor do those to a peer that
// sends no error codes. A node has one more budget for all its calls to actors, which also covers full
// mailboxes. There, a message to many actors counts as one call, and each round of its retries as one
// retry.
//
// For 10 s after a connection is lost, each retry waits until the next regular dial has succeeded or
// failed, so a reconnect does not use up the attempts. Later retries wait only for their backoff. A call
// right after AddPeer fails until the dial has finished: two attempts cover about 50 ms, and slower dials
// need wait_for_ready.
#ifndef GRID_HANDLERS_RETRY_H_
#define GRID_HANDLERS_RETRY_H_

#include <chrono>
#include <cstdint>

#include "handlers/delivery.h"

namespace grid {

// The pause before a retry: `first`, then `factor` times as long each time, at most `most`. A
// random part of up to `jitter_percent` is subtracted.
struct BackOff {
  std::chrono::milliseconds first{50};   // 0 to 49 days
  uint32_t factor = 2;                   // 1 to 100
  std::chrono::milliseconds most{1000};  // first to 49 days
  uint32_t jitter_percent = 20;          // 0 to 100

  // The pause before attempt number `attempt`; 0 for the first, number 1. `random` is 0 to 1.
  std::chrono::milliseconds Pause(uint32_t attempt, double random) const;

  friend bool operator==(const BackOff&, const BackOff&) = default;
};

struct Retry {
  // Most attempts, including the first. The call's timeout covers all attempts and pauses.
  uint32_t attempts = 1;
  // Retries also if the handler may have run (Delivery::kMaybeExecuted): only for calls that may be
  // executed twice.
  bool maybe_executed = false;
  BackOff back_off = {};

  bool Permits(Delivery delivery) const {
    return delivery < Delivery::kMaybeExecuted ||
           (maybe_executed && delivery == Delivery::kMaybeExecuted);
  }
};

}  // namespace grid

#endif  // GRID_HANDLERS_RETRY_H_
