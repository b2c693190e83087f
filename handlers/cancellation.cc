#include "handlers/cancellation.h"

#include <algorithm>
#include <iterator>
#include <mutex>
#include <utility>
#include <vector>

#include "handlers/internal/user_code.h"

namespace grid {

absl::Status Cancellation::why() const {
  std::lock_guard lock(mutex_);
  return why_;
}

void Cancellation::OnCancel(absl::AnyInvocable<void()> callback, const void* owner) {
  {
    std::lock_guard lock(mutex_);
    if (why_.ok()) return callbacks_[owner].push_back({std::move(callback), ++added_});
  }
  callback();
}

void Cancellation::Forget(const void* owner) {
  ByOwner::mapped_type dropped;  // destroyed without the lock
  std::lock_guard lock(mutex_);
  const auto found = callbacks_.find(owner);
  if (found == callbacks_.end()) return;
  dropped = std::move(found->second);
  callbacks_.erase(found);
}

void Cancellation::Cancel(const absl::Status& why) {
  ByOwner by_owner;
  {
    std::lock_guard lock(mutex_);
    if (!why_.ok()) return;
    why_ = why;
    cancelled_.store(true, std::memory_order_release);
    by_owner.swap(callbacks_);
  }
  std::vector<Callback> callbacks;
  for (auto& [owner, owned] : by_owner) {
    std::move(owned.begin(), owned.end(), std::back_inserter(callbacks));
  }
  std::sort(callbacks.begin(), callbacks.end(),
            [](const Callback& a, const Callback& b) { return a.number < b.number; });
  for (Callback& callback : callbacks) internal::RunCallback(nullptr, callback.run);
}

}  // namespace grid
