#include "grid/actor/internal/locate/pattern_subscription.h"

#include "grid/base/if_alive.h"

namespace grid::internal {

void PatternSubscription::Learn(Fate news) {
  for (Fate known = fate; known < news && !fate.compare_exchange_weak(known, news);) {
  }
}

bool BacklogShare::Reserve(const std::shared_ptr<PatternSubscription>& of, size_t queued,
                           size_t more, size_t limit) {
  Release();
  of_ = of;
  const bool fits = of->backlog_bytes + queued + more <= limit;
  bytes_ = queued + (fits ? more : 0);
  of->backlog_bytes += bytes_;
  return fits;
}

void DepartedPatterns::SetSweep(std::function<void()> sweep) {
  const std::lock_guard lock(mutex_);
  sweep_ = std::move(sweep);
}

void DepartedPatterns::SetLeases(std::function<bool(const std::string&)> holds_lease) {
  const std::lock_guard lock(mutex_);
  holds_lease_ = std::move(holds_lease);
}

void DepartedPatterns::Add(const std::shared_ptr<PatternSubscription>& unlisted, TimePoint now) {
  unlisted->unlisted_at = now;
  const std::lock_guard lock(mutex_);
  if (departed_.empty()) CheckLater(now);
  departed_.push_back(unlisted);
}

void DepartedPatterns::CheckLater(TimePoint now) {
  const TimePoint at = now + PatternSubscription::kExpectedFor / 2;
  alarms_->At(at, IfAlive(this, &DepartedPatterns::Check, at));
}

void DepartedPatterns::Check(TimePoint now) {
  std::function<void()> sweep;
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(departed_, [holds_lease = holds_lease_](const auto& weak) {
      const auto pattern = weak.lock();
      if (pattern == nullptr || pattern->fate == PatternSubscription::Fate::kMoving) return true;
      if (pattern->fate == PatternSubscription::Fate::kUnsubscribed) return false;
      if (holds_lease != nullptr && holds_lease(pattern->member)) return false;
      // Go on expecting it, because a subscriber with a shared name outlives its member's lease.
      pattern->unlisted_at = TimePoint::max();
      return true;
    });
    if (departed_.empty()) return;
    CheckLater(now);
    sweep = sweep_;
  }
  if (sweep != nullptr) sweep();
}

}  // namespace grid::internal
