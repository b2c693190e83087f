// ThreadNumber: a small number for each thread, by which it picks its shard of a striped structure.
#ifndef GRID_GRID_BASE_THREAD_NUMBER_H_
#define GRID_GRID_BASE_THREAD_NUMBER_H_

#include <atomic>
#include <cstddef>
#include <memory>

namespace grid::internal {

// Threads are numbered from 1, in the order of their first calls.
inline size_t ThreadNumber() {
  static std::atomic<size_t> threads = 0;
  static constinit thread_local size_t number = 0;  // an initialiser would cost a guard
  if (number == 0) number = ++threads;
  return number;
}

// Another owner of `shared`. Its copies are counted in a cache line of their own.
template <typename T>
std::shared_ptr<T> WithOwnCount(const std::shared_ptr<T>& shared) {
  struct alignas(64) Owner {
    std::shared_ptr<T> owned;
  };
  return {std::make_shared<Owner>(Owner{shared}), shared.get()};
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_THREAD_NUMBER_H_
