// InputLoan: decides when a link lends its input to the threads that make lone blocking calls on it.
//
//            kStreak quick calls: Lend        OnCall
//   kOwn ─────────────────────────────▶ kLent ──────▶ kReading
//     ▲                                   │   ◀──────    │
//     └───────────── OnRecall ────────────┴─ OnResponse ─┘
//
// A loan that other input has ended, or that was too short to pay for itself, postpones the next one by
// kPenalty calls. In kLent no thread reads, so such input can wait until the expiry. The penalty for that
// doubles each time, and falls by a quarter with each loan that ends well.
//
// Not thread-safe, except for `expiry`.
#ifndef GRID_GRID_RUNTIME_LINK_INPUT_LOAN_H_
#define GRID_GRID_RUNTIME_LINK_INPUT_LOAN_H_

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <utility>

#include "grid/base/clock.h"
#include "grid/base/invariant.h"

namespace grid {

class InputLoan {
 public:
  enum class State : uint8_t { kOwn, kLent, kReading };
  // What the thread that starts a call does.
  enum class Step : uint8_t {
    kWrite,         // the I/O thread reads the response
    kWriteAndRead,  // then OnResponse, unless it leaves the response to the I/O thread
    kPost,          // the I/O thread starts the call, and recalls the input
  };

  static constexpr int kStreak = 32;
  static constexpr int kPenalty = 1024, kMostPenalty = 256 * kPenalty;
  // From the start of one quick call to that of the next. At a lower rate, the timer of the expiry costs
  // more than the loan saves.
  static constexpr Duration kQuickGap = std::chrono::microseconds(300);
  // From the start of the last call to the expiry.
  static constexpr Duration kTerm = std::chrono::milliseconds(1);

  // For tests, which must not depend on the machine's speed: a factor for both times in new objects.
  static inline std::atomic<int> slowdown{1};

  State state() const { return state_; }
  // When the I/O thread recalls the input at the latest.
  TimePoint expiry() const {
    return called_at_.load(std::memory_order_relaxed) + slowdown_ * kTerm;
  }

  // `may_read`: the call is the link's only one, and its thread could read the response.
  Step OnCall(bool may_read, TimePoint now) {
    const bool quick =
        may_read && now <= called_at_.load(std::memory_order_relaxed) + slowdown_ * kQuickGap;
    if (may_read) called_at_.store(now, std::memory_order_relaxed);
    if (state_ == State::kOwn) {
      calls_ = quick ? std::min(calls_ + 1, kStreak) : std::min(calls_, 0);
      return Step::kWrite;
    }
    if (state_ == State::kReading || !quick) return Step::kPost;
    state_ = State::kReading;
    return Step::kWriteAndRead;
  }

  bool IsWanted() const { return state_ == State::kOwn && calls_ == kStreak; }
  // The input has been lent, or that has failed and OnRecall follows.
  void Lend() {
    GRID_INVARIANT(IsWanted());
    state_ = State::kLent;
    calls_ = 0;
  }

  void OnResponse() {
    GRID_INVARIANT(state_ == State::kReading);
    state_ = State::kLent;
    calls_ = std::min(calls_ + 1, kStreak);
  }

  void OnRecall(bool has_input) {
    GRID_INVARIANT(state_ != State::kOwn);
    if (has_input && state_ == State::kLent) {
      calls_ = -std::exchange(penalty_of_wait_, std::min(2 * penalty_of_wait_, kMostPenalty));
    } else if (has_input || calls_ < kStreak) {
      calls_ = -kPenalty;
    } else {
      calls_ = 0;
      penalty_of_wait_ = std::max(penalty_of_wait_ / 4 * 3, kPenalty);
    }
    state_ = State::kOwn;
  }

 private:
  const int slowdown_ = slowdown;
  int penalty_of_wait_ = kPenalty;
  State state_ = State::kOwn;
  // In kOwn the quick calls in a row, less any penalty; otherwise those of the loan.
  int calls_ = 0;
  std::atomic<TimePoint> called_at_{};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_INPUT_LOAN_H_
