#include "handlers/cancellation.h"

#include <algorithm>
#include <iterator>
#include <mutex>
#include <utility>

#include "handlers/internal/user_code.h"

namespace grid {

absl::Status Cancellation::why() const {
  std::lock_guard lock(mutex_);
  return why_;
}

void Cancellation::OnCancel(absl::AnyInvocable<void()> callback, const void* owner) {
  {
    std::lock_guard lock(mutex_);
    if (why_.ok()) return callbacks_.push_back({std::move(callback), owner});
  }
  callback();
}

void Cancellation::Forget(const void* owner) {
  std::vector<Callback> dropped;  // destroyed without the lock
  std::lock_guard lock(mutex_);
  const auto first =
      std::stable_partition(callbacks_.begin(), callbacks_.end(),
                            [owner](const Callback& callback) { return callback.owner != owner; });
  dropped.assign(std::make_move_iterator(first), std::make_move_iterator(callbacks_.end()));
  callbacks_.erase(first, callbacks_.end());
}

void Cancellation::Cancel(const absl::Status& why) {
  std::vector<Callback> callbacks;
  {
    std::lock_guard lock(mutex_);
    if (!why_.ok()) return;
    why_ = why;
    cancelled_.store(true, std::memory_order_release);
    callbacks.swap(callbacks_);
  }
  for (Callback& callback : callbacks) internal::RunCallback(nullptr, callback.run);
}

}  // namespace grid
