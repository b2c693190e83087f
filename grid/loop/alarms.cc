#include "grid/loop/alarms.h"

#include <vector>

#include "grid/base/if_alive.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/loop_timer.h"

namespace grid::internal {

// The LoopTimer, which belongs to the thread of `io` although any thread may set it.
class Alarms::Timer final : public std::enable_shared_from_this<Timer> {
 public:
  static std::shared_ptr<Timer> Make(Alarms& alarms) {
    // Its own function may be what drops it, so it is destroyed later even on that thread.
    const auto destroy = [&io = alarms.io_](Timer* timer) {
      PostTo(io, [owned = std::unique_ptr<Timer>(timer)] {});
    };
    return {new Timer(alarms), destroy};
  }

  // Fires once, at the earliest of the times that were asked for.
  void Ask(TimePoint at) {
    // The caller holds locks that the functions on that thread may need.
    strand_.RunningHere() ? Set(at) : strand_.Post(IfAlive(this, &Timer::Set, at));
  }

 private:
  explicit Timer(Alarms& alarms)
      : strand_(IoStrand::Of(alarms.io_)),
        clock_(alarms.clock_),
        timer_(alarms.io_, *clock_, [this, fire = IfAlive(&alarms, &Alarms::Fire)] {
          at_ = TimePoint::max();
          fire();
        }) {}

  void Set(TimePoint at) {
    if (at >= at_) return;
    at_ = at;
    timer_.Set(at);
  }

  IoStrand& strand_;
  const std::shared_ptr<Clock> clock_;
  TimePoint at_ = TimePoint::max();
  LoopTimer timer_;
};

Alarms::Id Alarms::At(TimePoint at, absl::AnyInvocable<void()> fire) {
  std::lock_guard lock(mutex_);
  const Id id(at, ++last_);
  if (closed_) return id;
  waiting_.emplace(id, std::move(fire));
  if (at >= asked_) return id;
  if (timer_ == nullptr) timer_ = Timer::Make(*this);
  asked_ = at;
  timer_->Ask(at);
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
  timer_ = nullptr;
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
    if (!waiting_.empty()) timer_->Ask(asked_);
  }
  for (auto& fire : due) fire();
}

}  // namespace grid::internal
