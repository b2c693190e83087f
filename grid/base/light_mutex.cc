#include "grid/base/light_mutex.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace grid::internal {

// Not std::atomic::wait, which spins and yields first, and whose notify_one needs a living object.
void LightMutex::Wait() noexcept {
  // Other threads may still be asleep, so this one leaves kWanted behind also when it succeeds.
  while (state_.exchange(kWanted, std::memory_order_acquire) != kFree) {
    syscall(SYS_futex, &state_, FUTEX_WAIT_PRIVATE, kWanted, nullptr);
  }
}

void LightMutex::WakeOne(const void* state) noexcept {
  syscall(SYS_futex, state, FUTEX_WAKE_PRIVATE, 1);
}

}  // namespace grid::internal
