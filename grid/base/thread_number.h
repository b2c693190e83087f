// ThreadNumber: a small number for each thread, by which it picks its shard of a striped structure.
#ifndef GRID_GRID_BASE_THREAD_NUMBER_H_
#define GRID_GRID_BASE_THREAD_NUMBER_H_

#include <atomic>
#include <cstddef>

namespace grid::internal {

// Threads are numbered from 1, in the order of their first calls.
inline size_t ThreadNumber() {
  static std::atomic<size_t> threads = 0;
  static constinit thread_local size_t number = 0;  // an initialiser would cost a guard
  if (number == 0) number = ++threads;
  return number;
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_THREAD_NUMBER_H_
