// What a link observes about large responses, at the server and at the caller.
#ifndef GRID_GRID_RUNTIME_LINK_LARGE_RESPONSES_H_
#define GRID_GRID_RUNTIME_LINK_LARGE_RESPONSES_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "grid/base/clock.h"
#include "grid/mux/memory_share.h"
#include "serialization/buffer_pool.h"

namespace grid {

// WorkerResponses: the large responses that workers have made for one link while memory is short, since
// the I/O thread last found room for them. Workers may outrun that thread. Once these responses take a
// part of the remaining memory, workers hand the calls of their routes back (HeldCalls). Any thread.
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

// CallerPace: notices callers that work for a while on each large response before their next call.
//
// Requests from other threads wait for the I/O thread, which writes them together. If that thread
// shares its core with a caller that decodes a batch of responses, the peer idles until the whole batch
// is done, and then the caller idles. Such a caller should write each request itself.
//
// It has no clock. Any thread; a race between callers only changes which thread writes.
class CallerPace {
 public:
  // A smaller response is decoded in less time than a write takes.
  static constexpr size_t kLargeResponseBytes = size_t{8} << 10;
  // Calls that follow each other more closely gain more by sharing a write.
  static constexpr Duration kSlow = std::chrono::microseconds(8);

  void OnResponse(size_t bytes) {
    large_.store(bytes >= kLargeResponseBytes, std::memory_order_relaxed);
  }
  // Whether the last response was large. If not, callers need not read the clock for the rest.
  bool has_large_responses() const { return large_.load(std::memory_order_relaxed); }

  // Notes a call. Returns whether the callers have worked for kSlow since the one before it.
  bool OnCall(TimePoint now) {
    return now - since_.exchange(now, std::memory_order_relaxed) >= kSlow;
  }
  // The time of a caller's own write does not count as work, or one such write would cause the next.
  void OnWritten(TimePoint now) { since_.store(now, std::memory_order_relaxed); }

 private:
  std::atomic<bool> large_{false};
  std::atomic<TimePoint> since_{};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_LARGE_RESPONSES_H_
