#include "grid/testing/host_clock.h"

#include <cmath>

#include "grid/base/creation_order.h"

namespace grid::testing {

class HostClock::HostAlarm final : public Alarm, public grid::internal::CreationNumber {
 public:
  HostAlarm(HostClock& clock, absl::AnyInvocable<void()> fire)
      : clock_(clock),
        fire_(std::make_shared<absl::AnyInvocable<void()>>(std::move(fire))),
        alarm_(clock.base_->NewAlarm([this] { OnDue(); })) {}
  ~HostAlarm() override { clock_.late_.erase(this); }

  void Set(TimePoint at) override {
    clock_.late_.erase(this);
    alarm_->Set(clock_.BaseTimeOf(at));
  }
  void Clear() override {
    clock_.late_.erase(this);
    alarm_->Clear();
  }

 private:
  void OnDue() {
    if (clock_.suspended_) {
      clock_.late_.insert(this);
      return;
    }
    // It may destroy this.
    const auto fire = fire_;
    (*fire)();
  }

  HostClock& clock_;
  const std::shared_ptr<absl::AnyInvocable<void()>> fire_;
  const std::unique_ptr<Alarm> alarm_;
};

TimePoint HostClock::Now() const {
  const auto passed = static_cast<double>((base_->Now() - origin_).count());
  return origin_ + Duration(static_cast<int64_t>(passed * rate_));
}

// Not before `at` on this clock.
TimePoint HostClock::BaseTimeOf(TimePoint at) const {
  if (at == TimePoint::max()) return at;
  const auto left = static_cast<double>((at - origin_).count());
  return origin_ + Duration(static_cast<int64_t>(std::ceil(left / rate_)) + 1);
}

std::unique_ptr<Alarm> HostClock::NewAlarm(absl::AnyInvocable<void()> fire) {
  return std::make_unique<HostAlarm>(*this, std::move(fire));
}

void HostClock::SetSuspended(bool suspended) {
  suspended_ = suspended;
  if (suspended) return;
  const std::set<HostAlarm*, grid::internal::OldestFirst> late(late_.begin(), late_.end());
  for (HostAlarm* const alarm : late) alarm->Set(TimePoint());
}

}  // namespace grid::testing
