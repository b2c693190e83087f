// When calls of the worker pool run inline, on the thread that has read them (dispatcher.h).
//
// ShortHandler says whether a handler is known to be short. InlineBudget says how much time an I/O
// thread can spare for such handlers. No threads, no clock.
//
// Builds with a sanitizer allow five times as long, so that their tests reach this path.
#ifndef GRID_GRID_RUNTIME_SCHEDULER_INLINE_POLICY_H_
#define GRID_GRID_RUNTIME_SCHEDULER_INLINE_POLICY_H_

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "grid/base/clock.h"

namespace grid {

class ShortHandler {
 public:
  // The longest mean time of a short handler.
  static constexpr Duration kShort = std::chrono::microseconds(25);
  // An inline call that takes longer has overrun: it has held up the other calls of its thread.
  static constexpr Duration kOverrun = std::chrono::microseconds(100);
  // The loop is held up for at most this long, because the standby thread then takes it over.
  static constexpr Duration kLongestHoldUp = std::chrono::milliseconds(2);
  // After an overrun, the handler stays on the workers for at least this multiple of the hold-up. So it
  // holds up its loop for at most half a percent of the time.
  static constexpr int kPausePerHoldUp = 200;
  // So much pause is waived, so that a thread that is preempted now and then does not cause one.
  static constexpr Duration kWaivedPause = std::chrono::milliseconds(150);
  // The pause doubles if the next overrun comes within so many inline calls, and otherwise halves.
  // Preemptions look like overruns, but are rarer than this even on a busy machine.
  static constexpr uint64_t kSoon = 1'000;
  static constexpr int kMostGrowth = 32;

  // The mean time of its calls; nothing unless it is short, and has no pause.
  std::optional<Duration> Expected(TimePoint now) const {
    if (mean_ > kShort || now < paused_until_) return std::nullopt;
    return mean_;
  }

  void Add(Duration took, bool ran_inline, TimePoint now) {
    mean_ += (std::min(took, kOverrun) - mean_) / kSmoothing;
    if (!ran_inline) return;
    ++since_overrun_;
    if (took <= kOverrun) return;
    const bool soon = std::exchange(since_overrun_, 0) <= kSoon;
    growth_ = std::clamp(soon ? 2 * growth_ : growth_ / 2, 1, kMostGrowth);
    paused_until_ = std::max(paused_until_, now - kWaivedPause) +
                    growth_ * kPausePerHoldUp * std::min(took, kLongestHoldUp);
  }

  // For inline calls that were all short.
  void AddMany(uint64_t calls, Duration mean) {
    since_overrun_ += calls;
    for (uint64_t i = 0; i < calls && i < uint64_t{4} * kSmoothing; ++i)
      mean_ += (mean - mean_) / kSmoothing;
  }

 private:
  static constexpr int kSmoothing = 16;

  Duration mean_ = kOverrun;  // so a new handler is short after about 25 quick calls
  TimePoint paused_until_ = TimePoint::min();
  uint64_t since_overrun_ = kSoon;  // inline calls
  int growth_ = 1;
};

// How an I/O thread may treat the calls of a route without asking the scheduler again.
struct InlineTerms {
  std::optional<Duration> expected = {};  // of a call; nothing: the calls go to the workers
  bool needs_permit = false;              // a limit or an order may apply
  TimePoint until = TimePoint::min();
};

// The calls that have run under those terms without a permit. All but the last were short.
struct InlineTimes {
  void Add(Duration took) {
    ++calls;
    earlier += std::exchange(last, took);
  }

  uint64_t calls = 0;
  Duration earlier{0}, last{0};
};

// A token bucket of time.
class InlineBudget {
 public:
  // About what waking a worker and fetching its answers costs the I/O thread. So much is always free.
  static constexpr Duration kHandOff = std::chrono::microseconds(5);
  // The most for one event.
  static constexpr Duration kMost = std::chrono::microseconds(100);
  // If other cores could run the handlers, they get one part in so many of the I/O thread's time.
  static constexpr int kShare = 8;

  explicit InlineBudget(size_t cores) : share_(cores > 1 ? kShare : 1) {}

  // The time that the handlers of the present event may take together.
  Duration Available(TimePoint now) {
    const Duration passed = std::max(now - std::exchange(last_, now), Duration(0));
    credit_ = std::min(credit_ + passed / share_, kMost - kHandOff);
    return credit_ + kHandOff;
  }
  void Spend(Duration took) {
    credit_ -= std::clamp(took - kHandOff, Duration(0), ShortHandler::kLongestHoldUp);
  }

 private:
  const int share_;
  Duration credit_ = kMost - kHandOff;
  TimePoint last_ = {};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_SCHEDULER_INLINE_POLICY_H_
