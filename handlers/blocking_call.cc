#include "handlers/blocking_call.h"

#include "handlers/internal/futex.h"
#include "handlers/internal/wake_batch.h"

namespace grid::internal {

void BlockingEvent::Set() {
  // First, because `turns_` may end as soon as the waiting thread goes on.
  if (turns_ != nullptr) turns_->Wake();
  if (state_.exchange(kSet, std::memory_order_release) == kAwaited) WakeBatch::Wake(&state_);
}

void BlockingEvent::Wait() {
  // An I/O thread may wait for a call of another manager, which may depend on what this batch holds.
  WakeBatch::End();
  if (turns_ != nullptr) turns_->Wait();
  uint32_t state = kUnset;
  if (!state_.compare_exchange_strong(state, kAwaited, std::memory_order_acquire)) return;
  while (state_.load(std::memory_order_acquire) != kSet) FutexWait(state_, kAwaited);
}

}  // namespace grid::internal
