// Measures the heap of a program that links peak_heap.cc, which replaces operator new.
#ifndef GRID_BENCH_CLUSTER_PEAK_HEAP_H_
#define GRID_BENCH_CLUSTER_PEAK_HEAP_H_

#include <cstddef>

namespace grid::bench {

// The most bytes from operator new that were in use at one time.
size_t PeakHeapBytes();

}  // namespace grid::bench

#endif  // GRID_BENCH_CLUSTER_PEAK_HEAP_H_
