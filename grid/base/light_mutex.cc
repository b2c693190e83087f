#include "grid/base/light_mutex.h"

#include "handlers/internal/futex.h"

namespace grid::internal {

void LightMutex::Wait() noexcept {
  // Other threads may still be asleep, so this one leaves kWanted behind also when it succeeds.
  while (state_.exchange(kWanted, std::memory_order_acquire) != kFree) FutexWait(state_, kWanted);
}

void LightMutex::WakeOne(const void* state) noexcept { FutexWake(state, 1); }

}  // namespace grid::internal
