// FutexWait, FutexWakeOne: sleeping on a word of memory, with one system call each.
//
// std::atomic::wait is not used, because it spins and yields first, and because its notify_one needs
// a living object.
#ifndef GRID_HANDLERS_INTERNAL_FUTEX_H_
#define GRID_HANDLERS_INTERNAL_FUTEX_H_

#include <atomic>
#include <cstdint>

namespace grid::internal {

// Sleeps if `word` has the value `expected`. May return without a reason.
void FutexWait(const std::atomic<uint32_t>& word, uint32_t expected) noexcept;
// Wakes one thread that sleeps on `word`. Uses only the address, so the word may be gone.
void FutexWakeOne(const void* word) noexcept;

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_FUTEX_H_
