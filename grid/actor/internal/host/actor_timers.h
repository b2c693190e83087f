// ActorTimers: the timers of one actor, single and repeated.
//
//   Add ---> waiting --- due: Take ---> runs --- Done, if it repeats ---> waiting
//               |                         |
//               +-------- Cancel ---------+---> never again
//
// A state machine without threads and clocks: the time is an argument. Those that are due at the
// same time run in the order in which they were set.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_TIMERS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_TIMERS_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "grid/actor/actor_context.h"
#include "grid/base/clock.h"

namespace grid::internal {

class ActorTimers {
 public:
  using Function = TimerBody;
  using Repeat = TimerRepeat;

  // Due `step` from now. kPeriod: then every `step`, counted from when it was due; times that have
  // already passed are left out. kPause: then `step` after each run has ended.
  ActorTimer Add(TimePoint now, std::chrono::milliseconds step, Repeat repeat, Function function);
  // False: the timer has ended.
  bool Cancel(ActorTimer timer);

  size_t size() const { return timers_.size(); }
  std::optional<TimePoint> NextDue() const;

  // Whether Take would return a coroutine.
  bool CoroutineIsDue(TimePoint now) const;

  struct Due {
    uint64_t id = 0;
    Function function = {};
  };
  // The next one that is due at `now`. It is not due again before Done.
  std::optional<Due> Take(TimePoint now);
  void Done(Due due, TimePoint now);

 private:
  struct Timer {
    TimePoint due;
    std::chrono::milliseconds step;
    Repeat repeat;
    Function function;  // not while it runs
  };

  uint64_t last_id_ = 0;
  std::map<uint64_t, Timer> timers_;
  std::set<std::pair<TimePoint, uint64_t>> order_;  // those that wait
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_ACTOR_TIMERS_H_
