// The state of attempts that are repeated after growing pauses.
#ifndef GRID_GRID_LOOP_RETRIES_H_
#define GRID_GRID_LOOP_RETRIES_H_

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstdint>
#include <optional>
#include <random>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/loop/loop_timer.h"
#include "handlers/delivery.h"
#include "handlers/retry.h"

namespace grid::internal {

// RetryProgress: the attempts of one call so far, the pause before the next one, and the error
// after the last. Requests, peer groups and messages to actors all use it. Not thread-safe.
struct RetryProgress {
  uint32_t made = 0;  // attempts
  // Of all attempts: a call that may have been executed once keeps that, whatever comes after it.
  Delivery worst = Delivery::kNotSent;

  void Failed(Delivery delivery) { worst = std::max(worst, delivery); }
  bool MayHaveRun() const { return worst > Delivery::kRejected; }
  // The pause before the next attempt. Nothing if `attempts` were made, or if the pause would use
  // up the time that is `left`. `random` returns 0 to 1.
  std::optional<std::chrono::milliseconds> Pause(uint32_t attempts, const BackOff& back_off,
                                                 Duration left,
                                                 absl::FunctionRef<double()> random) const;
  // The error for the caller: `last` with the worst delivery class, the number of attempts, and the
  // destination of the last one (may be empty).
  absl::Status Error(const absl::Status& last, std::string_view destination) const;
};

// RetryTimer: a LoopTimer for what is attempted until it succeeds: the pause grows with each failure
// in a row.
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

#endif  // GRID_GRID_LOOP_RETRIES_H_
