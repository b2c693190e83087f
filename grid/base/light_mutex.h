// LightMutex: a mutex of 4 bytes, for the locks that every message takes. While it is free, lock
// and unlock are one instruction each, inline; those of std::mutex are some 55 in the C library. A
// thread that finds it locked sleeps in the kernel. Not recursive, and not fair.
//
//   LightMutex mutex;
//   std::lock_guard lock(mutex);
//
// The states are those of Drepper, "Futexes Are Tricky".
#ifndef GRID_GRID_BASE_LIGHT_MUTEX_H_
#define GRID_GRID_BASE_LIGHT_MUTEX_H_

#include <atomic>
#include <cstdint>

#include "absl/base/thread_annotations.h"

namespace grid::internal {

class ABSL_LOCKABLE LightMutex {
 public:
  void lock() {
    if (!try_lock()) Wait();
  }
  bool try_lock() {
    uint32_t free = kFree;
    return state_.compare_exchange_strong(free, kLocked, std::memory_order_acquire);
  }
  // As with std::mutex, the next owner may destroy the mutex before this has returned.
  void unlock() {
    if (state_.exchange(kFree, std::memory_order_release) == kWanted) WakeOne(&state_);
  }

 private:
  // kWanted: locked, and a thread may be asleep.
  enum : uint32_t { kFree, kLocked, kWanted };

  [[gnu::cold]] void Wait() noexcept;
  // Uses only the address.
  [[gnu::cold]] static void WakeOne(const void* state) noexcept;

  std::atomic<uint32_t> state_{kFree};
};

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_LIGHT_MUTEX_H_
