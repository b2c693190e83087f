// Totals: what several threads count, in the fields of a plain struct of statistics.
//
//   Totals<ActorStats> totals;
//   ++totals[&ActorStats::retries];            // any thread
//   ActorStats stats;
//   totals.AddTo(ActorMetrics(), &stats);      // the list that exporters walk, too
//
// ThreadNumber and WithOwnCount keep other shared counts apart by thread, too.
#ifndef GRID_GRID_BASE_TOTALS_H_
#define GRID_GRID_BASE_TOTALS_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace grid::internal {

// A small number for each thread, by which it picks its shard of a striped structure.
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

template <typename Stats>
class Totals {
 public:
  std::atomic_ref<uint64_t> operator[](uint64_t Stats::*field) const {
    return std::atomic_ref<uint64_t>(totals_.*field);
  }

  // One thread's part of a field that every call changes. Only Sum and AddTo include these parts. A
  // gauge must fall in the part in which it rose, or a concurrent sum could be negative.
  std::atomic_ref<uint64_t> Part(uint64_t Stats::*field, size_t thread = ThreadNumber()) const {
    return std::atomic_ref<uint64_t>(parts_[thread % parts_.size()].*field);
  }
  uint64_t Sum(uint64_t Stats::*field) const {
    uint64_t sum = (*this)[field];
    for (size_t i = 0; i < parts_.size(); ++i) sum += Part(field, i);
    return sum;
  }

  // Adds those of `fields`, FieldMetrics of Stats, to `sum`.
  template <typename Fields>
  void AddTo(const Fields& fields, Stats* sum) const {
    for (const auto& field : fields) sum->*field.value += Sum(field.value);
  }

 private:
  struct alignas(64) Padded : Stats {};

  mutable Stats totals_;
  mutable std::array<Padded, 16> parts_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_TOTALS_H_
