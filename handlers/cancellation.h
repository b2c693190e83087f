// Cancellation: tells an operation that its caller has stopped waiting, such as the receiver of a
// message whose sender no longer needs the response. Any thread.
#ifndef GRID_HANDLERS_CANCELLATION_H_
#define GRID_HANDLERS_CANCELLATION_H_

#include <atomic>
#include <cstdint>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"

namespace grid {

class Cancellation {
 public:
  bool cancelled() const { return cancelled_.load(std::memory_order_acquire); }
  // Why; OK while cancelled() is false.
  absl::Status why() const;
  // Runs `callback` once, on the thread that cancels; at once if that has happened. The callback
  // must not throw, and may still be running when Forget returns on another thread. `owner` is any
  // address that identifies the callback for Forget.
  void OnCancel(absl::AnyInvocable<void()> callback, const void* owner = nullptr);
  // Drops the callbacks of `owner` that have not run. Other owners' callbacks cost no time.
  void Forget(const void* owner = nullptr);
  // For the caller's side. The first reason stays; `why` must not be OK.
  void Cancel(const absl::Status& why);

 private:
  struct Callback {
    absl::AnyInvocable<void()> run;
    uint64_t number;  // callbacks run in the order in which they were added
  };
  using ByOwner = absl::flat_hash_map<const void*, absl::InlinedVector<Callback, 1>>;

  std::atomic<bool> cancelled_{false};
  mutable std::mutex mutex_;
  absl::Status why_ ABSL_GUARDED_BY(mutex_);
  ByOwner callbacks_ ABSL_GUARDED_BY(mutex_);
  uint64_t added_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grid

#endif  // GRID_HANDLERS_CANCELLATION_H_
