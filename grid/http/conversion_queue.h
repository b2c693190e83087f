// ConversionQueue: starts conversions of JSON in their order, as the memory budget has room for them. A
// parsed document takes many times the memory of its text. One conversion may always run. Thread-safe.
#ifndef GRID_GRID_HTTP_CONVERSION_QUEUE_H_
#define GRID_GRID_HTTP_CONVERSION_QUEUE_H_

#include <atomic>
#include <cstddef>
#include <deque>
#include <mutex>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "handlers/completion.h"

namespace grid::internal {

class ConversionQueue {
 public:
  // `buffered`: the part of `budget` that bodies take.
  ConversionQueue(size_t budget, const std::atomic<size_t>& buffered)
      : budget_(budget), buffered_(buffered) {}

  // After `start` has completed, the caller must call Release.
  void Reserve(size_t memory, Completion<absl::Status> start) {
    const std::lock_guard lock(mutex_);
    waiting_.emplace_back(memory, std::move(start));
    StartNext();
  }
  void Release(size_t memory) {
    const std::lock_guard lock(mutex_);
    reserved_ -= memory;
    StartNext();
  }

 private:
  // Half of the free budget is left for the bodies that arrive meanwhile.
  void StartNext() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    for (; !waiting_.empty(); waiting_.pop_front()) {
      auto& [memory, start] = waiting_.front();
      if (reserved_ != 0 && buffered_ + 2 * (reserved_ + memory) > budget_) return;
      reserved_ += memory;
      start.Post(absl::OkStatus());
    }
  }

  const size_t budget_;
  const std::atomic<size_t>& buffered_;
  std::mutex mutex_;
  size_t reserved_ ABSL_GUARDED_BY(mutex_) = 0;
  // At most two for each connection.
  std::deque<std::pair<size_t, Completion<absl::Status>>> waiting_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_CONVERSION_QUEUE_H_
