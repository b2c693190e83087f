// Prefetch: asks the CPU to load memory that is needed soon, so that the cache misses overlap.
#ifndef GRID_GRID_BASE_PREFETCH_H_
#define GRID_GRID_BASE_PREFETCH_H_

#include <cstddef>
#include <cstdint>

namespace grid::internal {

// `object` may be null or destroyed. The 32 bytes before it are loaded too, because make_shared has
// the reference count there, and a map its key.
inline void Prefetch(const void* object, size_t bytes) {
  constexpr uintptr_t kCacheLine = 64, kBefore = 32;
  const auto begin = reinterpret_cast<uintptr_t>(object);
  for (uintptr_t line = (begin - kBefore) & ~(kCacheLine - 1); line < begin + bytes;
       line += kCacheLine) {
    // NOLINTNEXTLINE(performance-no-int-to-ptr): the address may be outside any object
    __builtin_prefetch(reinterpret_cast<const void*>(line));
  }
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_PREFETCH_H_
