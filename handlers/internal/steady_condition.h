// SteadyCondition: a condition variable whose timeouts follow the steady clock. Use it for every timed wait.
//
// Some builds of libstdc++ convert the timeouts of std::condition_variable to the wall clock, so a step
// back prolongs them. A compiler flag can't prevent that, because the linker may take the program's copy
// of those templates.
#ifndef GRID_HANDLERS_INTERNAL_STEADY_CONDITION_H_
#define GRID_HANDLERS_INTERNAL_STEADY_CONDITION_H_

#include <pthread.h>

#include <chrono>
#include <mutex>

namespace grid::internal {

// The methods are those of std::condition_variable.
class SteadyCondition {
 public:
  using Clock = std::chrono::steady_clock;
  using Lock = std::unique_lock<std::mutex>;

  SteadyCondition();
  ~SteadyCondition() { pthread_cond_destroy(&native_); }
  SteadyCondition(const SteadyCondition&) = delete;
  SteadyCondition& operator=(const SteadyCondition&) = delete;

  void notify_one() { pthread_cond_signal(&native_); }
  void notify_all() { pthread_cond_broadcast(&native_); }

  template <typename Predicate>
  void wait(Lock& lock, Predicate done) {
    while (!done()) pthread_cond_wait(&native_, lock.mutex()->native_handle());
  }
  // These two return false after a timeout, and may return true without a notification.
  bool wait_until(Lock& lock, Clock::time_point end);
  bool wait_for(Lock& lock, Clock::duration limit) { return wait_until(lock, After(limit)); }

  template <typename Predicate>
  bool wait_until(Lock& lock, Clock::time_point end, Predicate done) {
    while (!done()) {
      if (!wait_until(lock, end)) return done();
    }
    return true;
  }
  template <typename Predicate>
  bool wait_for(Lock& lock, Clock::duration limit, Predicate done) {
    return wait_until(lock, After(limit), done);
  }

 private:
  static Clock::time_point After(Clock::duration limit);

  pthread_cond_t native_;
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_STEADY_CONDITION_H_
