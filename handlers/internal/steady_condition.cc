#include "handlers/internal/steady_condition.h"

#include <algorithm>
#include <cerrno>
#include <ctime>

namespace grid::internal {

SteadyCondition::SteadyCondition() {
  pthread_condattr_t attributes;
  pthread_condattr_init(&attributes);
  pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
  pthread_cond_init(&native_, &attributes);
  pthread_condattr_destroy(&attributes);
}

bool SteadyCondition::wait_until(Lock& lock, Clock::time_point end) {
  const std::chrono::nanoseconds since_boot = std::max(end, Clock::time_point()).time_since_epoch();
  const timespec time = {.tv_sec = since_boot / std::chrono::seconds(1),
                         .tv_nsec = (since_boot % std::chrono::seconds(1)).count()};
  return pthread_cond_timedwait(&native_, lock.mutex()->native_handle(), &time) != ETIMEDOUT;
}

SteadyCondition::Clock::time_point SteadyCondition::After(Clock::duration limit) {
  const Clock::time_point now = Clock::now();
  return now + std::min(limit, Clock::time_point::max() - now);
}

}  // namespace grid::internal
