// PollTrial: decides by measurement whether an I/O thread polls between events, or sleeps.
//
// A short gap between messages does not prove that polling pays. If the peer waits for each response,
// polling shortens the gap, and the rate rises. If messages come at a pace of their own, or the core is
// needed elsewhere, polling only burns the gap. So the thread measures its throughput in both ways:
//
//   kSleeping -> kPolling -> the rate has risen: kSleeping, and then a longer kPolling
//                         -> it has not: kResting, for longer each time, and then kSleeping
//
// It counts the bytes of both directions, because polling can break batches into more messages that
// carry less.
//
// It has no timer, so an idle thread pays nothing. Not thread-safe.
#ifndef GRID_GRID_RUNTIME_IO_POLL_TRIAL_H_
#define GRID_GRID_RUNTIME_IO_POLL_TRIAL_H_

#include <sched.h>

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "grid/base/clock.h"

namespace grid {

class PollTrial {
 public:
  // The thread sleeps if it has polled for this long without an event.
  static constexpr Duration kBudget = std::chrono::microseconds(50);
  // The shortest measurement.
  static constexpr Duration kWindow = std::chrono::milliseconds(4);
  // With a longer mean time between reads, wake-ups are too small a part of it to try polling.
  static constexpr Duration kLongestGap = std::chrono::microseconds(400);
  // Polling must raise the rate by this factor.
  static constexpr double kGain = 1.1;
  // If a yield lasts this long, a busy thread has taken the core for its time slice.
  static constexpr Duration kCoreLost = std::chrono::milliseconds(1);

  bool polls() const { return phase_ == Phase::kPolling; }

  // Counts one read of a connection, and the bytes that it has moved since the read before.
  void AddRead(uint64_t bytes) {
    ++reads_;
    bytes_ += bytes;
  }

  // Notes a yield between two polls. Beside a busy thread the rates vary too much for a comparison, so
  // losing the core fails the trial at once.
  void AddYield(TimePoint begin, TimePoint end) {
    if (polls() && end - begin >= kCoreLost) return Judge(/*gained=*/false, end);
    Advance(end);
  }

  // Between two polls, of which `round` have gone before. Returns the time. It yields, because the thread
  // that is waited for may need this core; but seldom, because a yield costs as much as a poll.
  TimePoint Pause(int round) {
    const TimePoint begin = std::chrono::steady_clock::now();
    if (round % kPollsPerYield != 0) {
      Advance(begin);
      return begin;
    }
    sched_yield();
    const TimePoint end = std::chrono::steady_clock::now();
    AddYield(begin, end);
    return end;
  }

  // Ends the present phase if its time is over.
  void Advance(TimePoint now) {
    if (now < end_) return;
    const Duration length = now - begin_;
    const double rate = static_cast<double>(bytes_) / static_cast<double>(length.count());
    if (phase_ == Phase::kPolling) return Judge(rate > kGain * sleeping_rate_, now);
    if (phase_ == Phase::kResting || length > reads_ * kLongestGap)
      return Begin(Phase::kSleeping, now, 0);
    sleeping_rate_ = rate;
    Begin(Phase::kPolling, now, std::max(score_, 0));
  }

 private:
  enum class Phase : uint8_t { kResting, kSleeping, kPolling };

  static constexpr int kPollsPerYield = 8;
  // A thread that gains polls for 32 windows of 33. One that does not polls for one in 256.
  static constexpr int kBestScore = 5, kWorstScore = -8;

  // The score moves in steps, because a single result may be chance.
  void Judge(bool gained, TimePoint now) {
    if (gained) {
      score_ = score_ < 0 ? std::min(score_ + 2, 0) : std::min(score_ + 1, kBestScore);
    } else {
      score_ = std::max(score_ - 2, kWorstScore);
    }
    if (gained || score_ >= 0) return Begin(Phase::kSleeping, now, 0);
    Begin(Phase::kResting, now, -score_);
  }

  void Begin(Phase phase, TimePoint now, int doublings) {
    phase_ = phase;
    begin_ = now;
    end_ = now + kWindow * (1 << doublings);
    reads_ = 0;
    bytes_ = 0;
  }

  Phase phase_ = Phase::kResting;
  TimePoint begin_, end_;
  int64_t reads_ = 0;   // since begin_
  uint64_t bytes_ = 0;  // since begin_
  double sleeping_rate_ = 0;
  int score_ = 0;  // how often kPolling doubles; if negative, how often kResting does
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_POLL_TRIAL_H_
