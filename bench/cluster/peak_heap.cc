#include "bench/cluster/peak_heap.h"

#include <malloc.h>

#include <atomic>
#include <cstdlib>
#include <new>

namespace {

// A simulation has several threads, but runs one at a time.
std::atomic<size_t> heap_bytes = 0, peak_heap_bytes = 0;

}  // namespace

size_t grid::bench::PeakHeapBytes() { return peak_heap_bytes; }

void* operator new(size_t size) {
  void* const memory = std::malloc(size);
  if (memory == nullptr) throw std::bad_alloc();
  const size_t in_use = heap_bytes += malloc_usable_size(memory);
  if (in_use > peak_heap_bytes) peak_heap_bytes = in_use;
  return memory;
}

void operator delete(void* memory) noexcept {
  heap_bytes -= malloc_usable_size(memory);
  std::free(memory);
}

void operator delete(void* memory, size_t) noexcept { operator delete(memory); }
