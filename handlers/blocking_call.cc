#include "handlers/blocking_call.h"

#include "handlers/internal/wake_batch.h"

namespace grid::internal {

void BlockingEvent::Set() {
  // First, because `turns_` may end as soon as the waiting thread goes on.
  if (turns_ != nullptr) turns_->Wake();
  if (state_.exchange(kSet) == kAwaited) WakeBatch::Wake(place_);
}

void BlockingEvent::Wait() {
  // An I/O thread may wait for a call of another manager, which may depend on what this batch holds.
  WakeBatch::End();
  if (turns_ != nullptr) turns_->Wait();
  uint32_t state = kUnset;
  if (!state_.compare_exchange_strong(state, kAwaited)) return;
  // The word is read first. If the event is set afterwards, the word changes, and the wait returns.
  for (uint32_t word = *place_.word; state_ != kSet; word = *place_.word) {
    FutexWait(*place_.word, word, place_.bits);
  }
}

}  // namespace grid::internal
