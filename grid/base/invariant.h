// GRID_INVARIANT(condition): an assertion that only grid's own test builds check, with the CMake option
// GRID_CHECK_INVARIANTS. A user's build never evaluates it, with or without NDEBUG.
#ifndef GRID_GRID_BASE_INVARIANT_H_
#define GRID_GRID_BASE_INVARIANT_H_

#include <cstddef>

#ifdef GRID_CHECK_INVARIANTS
#define GRID_INVARIANT(condition) \
  ((condition) ? void() : ::grid::internal::FailInvariant(#condition, __FILE__, __LINE__))
#else
#define GRID_INVARIANT(condition) static_cast<void>(false && (condition))
#endif

namespace grid::internal {

// Prints the condition and aborts.
void FailInvariant(const char* condition, const char* file, int line);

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
