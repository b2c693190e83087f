// GRID_INVARIANT(condition): an assertion that only grid's own tests check. A user's program never evaluates
// it, with or without NDEBUG, and also not with the test kit.
#ifndef GRID_GRID_BASE_INVARIANT_H_
#define GRID_GRID_BASE_INVARIANT_H_

#include <cstddef>

#define GRID_INVARIANT(condition)                                               \
  (__builtin_expect(::grid::internal::checks_invariants, false) && !(condition) \
       ? ::grid::internal::FailInvariant(#condition, __FILE__, __LINE__)        \
       : void())

namespace grid::internal {

// Set by the CMake option GRID_CHECK_INVARIANTS, or by a test program before it starts a thread. Hidden, so
// that reading it takes one instruction.
[[gnu::visibility("hidden")]] extern bool checks_invariants;

// Prints the condition and aborts.
[[noreturn, gnu::cold]] void FailInvariant(const char* condition, const char* file, int line);

// Subtracts `bytes` from a total that must contain them. The total may be atomic.
template <typename Total>
void Deduct(Total& total, size_t bytes) {
  GRID_INVARIANT(total >= bytes);
  total -= bytes;
}

// Replaces a part of a total by its new size, in one step.
template <typename Total>
void Recount(Total& total, size_t before, size_t after) {
  GRID_INVARIANT(total >= before);
  total += after - before;
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_INVARIANT_H_
