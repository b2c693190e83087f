// Measures the heap of this process.
#ifndef GRID_TESTS_HEAP_BYTES_H_
#define GRID_TESTS_HEAP_BYTES_H_

#include <malloc.h>

#include <cstddef>

namespace grid {

// Returns the bytes in use, including large blocks that malloc maps. A sanitizer's heap is not counted.
inline size_t HeapBytes() {
  const auto heap = mallinfo2();
  return heap.uordblks + heap.hblkhd;
}

}  // namespace grid

#endif  // GRID_TESTS_HEAP_BYTES_H_
