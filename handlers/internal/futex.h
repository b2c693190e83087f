// FutexWait, FutexWake: sleeping on a word of memory, with one system call each.
//
// std::atomic::wait is not used, because it spins and yields first, and because its notify_one needs
// a living object.
#ifndef GRID_HANDLERS_INTERNAL_FUTEX_H_
#define GRID_HANDLERS_INTERNAL_FUTEX_H_

#include <atomic>
#include <cstdint>

namespace grid::internal {

inline constexpr uint32_t kAllFutexBits = UINT32_MAX;

// Sleeps if `word` has the value `expected`, until a FutexWake with one of `bits`. May return without
// a reason.
void FutexWait(const std::atomic<uint32_t>& word, uint32_t expected,
               uint32_t bits = kAllFutexBits) noexcept;
// Wakes up to `threads` of those that sleep on `word` with one of `bits`. Uses only the address, so the
// word may be gone.
void FutexWake(const void* word, int threads, uint32_t bits = kAllFutexBits) noexcept;

// Where a thread sleeps during a blocking call. Many threads share a word, and each has a bit of its
// own, so that one system call wakes all those whose results have arrived together.
struct SleepingPlace {
  // That of the calling thread. In a process with very many threads, several may have the same.
  static SleepingPlace Own();

  void Wake() const;

  std::atomic<uint32_t>* word;  // changes before each wake-up
  uint32_t bits;
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_FUTEX_H_
