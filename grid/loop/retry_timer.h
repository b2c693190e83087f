// RetryTimer: a LoopTimer for what is attempted until it succeeds: the pause grows with each failure
// in a row.
#ifndef GRID_GRID_LOOP_RETRY_TIMER_H_
#define GRID_GRID_LOOP_RETRY_TIMER_H_

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstdint>
#include <random>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "grid/base/clock.h"
#include "grid/loop/loop_timer.h"
#include "handlers/retry.h"

namespace grid::internal {

class RetryTimer final : public LoopTimer {
 public:
  // `clock` and `random` must outlive the timer; `random` is used on its thread only.
  RetryTimer(boost::asio::io_context& io, Clock& clock, const BackOff& back_off,
             std::mt19937_64& random, absl::AnyInvocable<void()> fire)
      : LoopTimer(io, clock, std::move(fire)),
        clock_(clock),
        back_off_(back_off),
        random_(random) {}

  // Fires after the pause that follows one more failure, but not later than `latest`.
  void SetAfterFailure(TimePoint latest = TimePoint::max()) {
    ++failures_;
    const double random = std::uniform_real_distribution<double>(0, 1)(random_);
    // A pause of nothing would go round without time passing.
    const Duration pause = std::max(back_off_.Pause(failures_ + 1, random), kShortest);
    Set(std::min(clock_.Now() + pause, latest));
  }
  void Succeeded() { failures_ = 0; }
  uint32_t failures() const { return failures_; }  // in a row

 private:
  static constexpr std::chrono::milliseconds kShortest{1};

  Clock& clock_;
  const BackOff back_off_;
  std::mt19937_64& random_;
  uint32_t failures_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_RETRY_TIMER_H_
