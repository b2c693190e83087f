// WorkerResponses: the large responses that workers have made for one link while memory is short, since
// the I/O thread last found room for them. Workers may outrun that thread. Once these responses take a
// part of the remaining memory, workers hand the calls of their routes back (HeldCalls). Any thread.
#ifndef GRID_GRID_RUNTIME_LINK_WORKER_RESPONSES_H_
#define GRID_GRID_RUNTIME_LINK_WORKER_RESPONSES_H_

#include <atomic>
#include <cstddef>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "grid/mux/memory_share.h"
#include "serialization/buffer_pool.h"

namespace grid {

class WorkerResponses {
 public:
  bool empty() const { return bytes_.load(std::memory_order_relaxed) == 0; }

  void Add(const HandlerEntry& route, size_t bytes, const BufferPool& pool) {
    if (pool.Available() >= pool.budget() / 4) return;
    const std::lock_guard lock(mutex_);
    routes_.insert(&route);
    bytes_ += bytes;
  }
  bool WantsBack(const HandlerEntry& route, const BufferPool& pool) {
    const std::lock_guard lock(mutex_);
    return routes_.contains(&route) &&
           pool.InUse() + kLinksInABurst * bytes_ > MemoryShare::AdmissionLimit(pool);
  }
  void Forget(const HandlerEntry& route) {
    const std::lock_guard lock(mutex_);
    routes_.erase(&route);
  }
  void Clear() {
    const std::lock_guard lock(mutex_);
    routes_.clear();
    bytes_ = 0;
  }

 private:
  // Each link leaves room for so many others to do the same.
  static constexpr size_t kLinksInABurst = 256;

  std::atomic<size_t> bytes_{0};
  std::mutex mutex_;
  absl::flat_hash_set<const HandlerEntry*> routes_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_WORKER_RESPONSES_H_
