#include "grid/runtime/io/loop_runner.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include "handlers/internal/user_code.h"

namespace grid {
namespace {

bool IsAway(uint64_t trips) { return trips % 2 == 1; }

}  // namespace

LoopRunner::LoopRunner(boost::asio::io_context& io, std::chrono::microseconds poll_budget,
                       std::function<void(std::string_view)> log)
    : io_(io), poll_budget_(poll_budget), log_(std::move(log)) {}

void LoopRunner::Start() {
  guard_.emplace(io_.get_executor());
  first_ = std::thread([this] { Serve(/*has_loop=*/true); });
}

void LoopRunner::Stop() {
  {
    const std::lock_guard lock(mutex_);
    if (stopping_.exchange(true)) return;
  }
  wake_.notify_one();
  io_.stop();
  if (first_.joinable()) first_.join();
  if (second_.joinable()) second_.join();
  guard_.reset();
}

bool LoopRunner::CanLeave(TimePoint now) {
  const Duration gap = std::min<Duration>(now - std::exchange(asked_at_, now), 2 * kPatience);
  mean_gap_ += (gap - mean_gap_) / 8;
  if (mean_gap_ > kPatience) return false;
  if (std::exchange(needs_standby_, false)) CreateStandby();
  return work_ == nullptr && has_standby_.load(std::memory_order_acquire) && !stopping_;
}

void LoopRunner::CreateStandby() {
  const std::lock_guard lock(mutex_);
  if (stopping_) return;
  try {
    second_ = std::thread([this] { Serve(/*has_loop=*/false); });
  } catch (const std::system_error&) {
    // The loop works without it: its thread never leaves.
  }
}

void LoopRunner::Leave(Work& work) {
  work_ = &work;
  io_.stop();  // on the loop's own thread, this makes no system call
}

void LoopRunner::Serve(bool has_loop) {
  meter_.AddThisThread();
  internal::KeepRunning(
      [&] {
        while (has_loop || StandBy()) {
          has_loop = true;  // also after an exception, which comes from the loop
          if (!RunLoop()) return;
          has_loop = false;
        }
      },
      log_);
}

bool LoopRunner::RunLoop() {
  for (;;) {
    if (work_ != nullptr && !RunWork()) return true;
    // In this order, the io_context's stop by Stop can't be lost.
    io_.restart();
    if (stopping_) return false;
    RunPolling(io_, poll_budget_, poll_history_);
  }
}

bool LoopRunner::RunWork() {
  Work& work = *work_;
  uint64_t trip = ++trips_;
  // Either this thread sees that the standby sleeps, or the standby sees the new trip.
  if (standby_sleeps_ && standby_sleeps_.exchange(false)) {
    { const std::lock_guard lock(mutex_); }
    wake_.notify_one();
  }
  BlockingTurns::Here() = this;
  work.Run();
  BlockingTurns::Here() = nullptr;
  if (!trips_.compare_exchange_strong(trip, trip + 1)) return false;
  work_ = nullptr;
  return true;
}

void LoopRunner::Wait() {
  {
    const std::lock_guard lock(mutex_);
    blocked_trip_ = trips_;
  }
  wake_.notify_one();
}

bool LoopRunner::StandBy() {
  if (!AwaitTakeOver()) return false;
  takeovers_.fetch_add(1, std::memory_order_relaxed);
  std::exchange(work_, nullptr)->OnTakeOver();
  return true;
}

bool LoopRunner::AwaitTakeOver() {
  std::unique_lock lock(mutex_);
  has_standby_.store(true, std::memory_order_release);
  while (!stopping_) {
    const uint64_t seen = trips_;
    wake_.wait_for(lock, kPatience, [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return stopping_ || (IsAway(blocked_trip_) && blocked_trip_ == trips_);
    });
    uint64_t trip = trips_;
    if (IsAway(trip) && (trip == seen || trip == blocked_trip_)) {
      if (!trips_.compare_exchange_strong(trip, trip + 1)) continue;
      has_standby_.store(false, std::memory_order_relaxed);
      return true;
    }
    if (trip != seen) continue;
    standby_sleeps_ = true;
    wake_.wait(lock, [&] { return stopping_ || trips_ != seen; });
    standby_sleeps_ = false;
  }
  return false;
}

void RunPolling(boost::asio::io_context& io, std::chrono::microseconds budget,
                PollHistory& history) {
  using Clock = PollHistory::Clock;
  if (budget.count() == 0) {
    io.run();
    return;
  }
  while (!io.stopped()) {
    const Clock::time_point begin = Clock::now();
    if (history.ShouldPoll(begin)) {
      // Not the time that its handlers take: until the poll that found something began.
      Clock::time_point end = begin;
      bool found = io.poll() > 0;
      while (!found && !io.stopped() && end - begin < budget) {
        end = Clock::now();
        found = io.poll() > 0;
      }
      if (found) {
        history.Found(begin, end);
        continue;
      }
      history.Missed(begin, end);
    }
    io.run_one();
    io.poll();  // what has become ready with it
  }
}

}  // namespace grid
