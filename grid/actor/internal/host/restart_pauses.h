// RestartPauses: how long a supervisor must wait before it starts an actor on this member again. The
// member keeps the count, because only it knows why an actor has ended. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_RESTART_PAUSES_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_RESTART_PAUSES_H_

#include <algorithm>
#include <chrono>
#include <map>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"
#include "grid/directory/name.h"

namespace grid::internal {

class RestartPauses {
 public:
  // `futile`: the actor has ended by itself, and has handled no message.
  void OnEnd(const Name& name, bool futile, TimePoint began, TimePoint now) {
    std::lock_guard lock(mutex_);
    if (next_sweep_ <= now) {
      next_sweep_ = now + kRemembered;
      std::erase_if(pauses_, [now](const auto& one) { return one.second.end + kRemembered < now; });
    }
    if (futile && now - began < kLongest) {
      Pause& pause = pauses_[name];
      pause = {now + pause.next, std::clamp<Duration>(2 * pause.next, kShortest, kLongest)};
    } else {
      pauses_.erase(name);
    }
  }
  Duration Left(const Name& name, TimePoint now) {
    std::lock_guard lock(mutex_);
    const auto found = pauses_.find(name);
    return found == pauses_.end() ? Duration(0) : std::max(found->second.end, now) - now;
  }

 private:
  static constexpr std::chrono::milliseconds kShortest{10}, kLongest{1'000}, kRemembered{5'000};
  struct Pause {
    TimePoint end;
    Duration next{0};
  };

  std::mutex mutex_;
  std::map<Name, Pause> pauses_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_sweep_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_RESTART_PAUSES_H_
