#include "handlers/internal/futex.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <climits>
#include <cstddef>

namespace grid::internal {

void FutexWait(const std::atomic<uint32_t>& word, uint32_t expected, uint32_t bits) noexcept {
  syscall(SYS_futex, &word, FUTEX_WAIT_BITSET_PRIVATE, expected, nullptr, nullptr, bits);
}

void FutexWake(const void* word, int threads, uint32_t bits) noexcept {
  syscall(SYS_futex, word, FUTEX_WAKE_BITSET_PRIVATE, threads, nullptr, nullptr, bits);
}

SleepingPlace SleepingPlace::Own() {
  static constinit std::array<std::atomic<uint32_t>, 1024> words{};
  static constinit std::atomic<size_t> threads{0};
  thread_local const size_t number = threads.fetch_add(1, std::memory_order_relaxed);
  return {&words[number / 32 % words.size()], uint32_t{1} << number % 32};
}

void SleepingPlace::Wake() const {
  ++*word;
  FutexWake(word, INT_MAX, bits);
}

}  // namespace grid::internal
