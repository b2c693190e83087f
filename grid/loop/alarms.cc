#include "grid/loop/alarms.h"

#include <vector>

#include "grid/base/if_alive.h"

namespace grid::internal {

Alarms::Id Alarms::At(TimePoint at, absl::AnyInvocable<void()> fire) {
  std::lock_guard lock(mutex_);
  const Id id(at, ++last_);
  if (closed_) return id;
  waiting_.emplace(id, std::move(fire));
  if (at >= asked_) return id;
  if (alarm_ == nullptr) alarm_ = ControlAlarm::Make(io_, clock_, IfAlive(this, &Alarms::Fire));
  asked_ = at;
  alarm_->Ask(at);
  return id;
}

void Alarms::Cancel(const Id& id) {
  absl::AnyInvocable<void()> dropped;  // not under the lock
  std::lock_guard lock(mutex_);
  const auto found = waiting_.find(id);
  if (found == waiting_.end()) return;
  dropped = std::move(found->second);
  waiting_.erase(found);
}

void Alarms::Close() {
  std::map<Id, absl::AnyInvocable<void()>> dropped;
  std::lock_guard lock(mutex_);
  closed_ = true;
  dropped.swap(waiting_);
  alarm_ = nullptr;
}

void Alarms::Fire() {
  std::vector<absl::AnyInvocable<void()>> due;
  {
    const TimePoint now = clock_->Now();
    std::lock_guard lock(mutex_);
    while (!waiting_.empty() && waiting_.begin()->first.first <= now) {
      due.push_back(std::move(waiting_.begin()->second));
      waiting_.erase(waiting_.begin());
    }
    asked_ = waiting_.empty() ? TimePoint::max() : waiting_.begin()->first.first;
    if (!waiting_.empty()) alarm_->Ask(asked_);
  }
  for (auto& fire : due) fire();
}

}  // namespace grid::internal
