#include "grid/runtime/io/loop_runner.h"

#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <system_error>
#include <utility>

#include "handlers/internal/resources.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace {

constexpr Duration kAtOnce{1};

constinit std::atomic<int> polling_threads = 0;  // of the process

bool IsAway(uint64_t trips) { return trips % 2 == 1; }

// In a longer round of polling, another thread has had the core for the rest of the time.
constexpr Duration kLongestPollRound = std::chrono::microseconds(10);

struct PollResult {
  bool found = false;
  TimePoint end;  // when the last poll began, so without the time of the events
};

// Polls until it has run events, or `budget` has passed since `begin`. Before each poll, `pause` gets the
// number of earlier ones, and returns the time.
template <typename Pause>
PollResult PollForEvents(boost::asio::io_context& io, TimePoint begin, Duration budget,
                         LoopMeter& meter, Pause pause) {
  PollResult result{.end = begin};
  for (int round = 0; !result.found && !io.stopped() && result.end - begin < budget; ++round) {
    const TimePoint now = pause(round);
    meter.AddPolling(std::min(now - std::exchange(result.end, now), kLongestPollRound));
    result.found = io.poll() > 0;
  }
  return result;
}

}  // namespace

LoopRunner::PollingThread::PollingThread() { ++polling_threads; }
LoopRunner::PollingThread::~PollingThread() { --polling_threads; }

LoopRunner::LoopRunner(boost::asio::io_context& io, std::chrono::microseconds poll_budget,
                       double quota_cores, std::function<void(std::string_view)> log)
    : io_(io), poll_budget_(poll_budget), quota_cores_(quota_cores), log_(std::move(log)) {}

void LoopRunner::Start() {
  guard_.emplace(io_.get_executor());
  first_ = internal::NamedThread("grid-io", [this] { Serve(/*has_loop=*/true); });
  counted_.emplace();
}

void LoopRunner::Stop() {
  {
    const std::lock_guard lock(mutex_);
    if (stopping_.exchange(true)) return;
  }
  io_.stop();
  if (first_.joinable()) first_.join();
  counted_.reset();
  if (second_.joinable()) second_.join();
  if (timer_ >= 0) close(timer_);
  guard_.reset();
}

bool LoopRunner::CanLeave() {
  if (std::exchange(needs_standby_, false)) CreateStandby();
  return work_ == nullptr && has_standby_.load(std::memory_order_acquire) && !stopping_;
}

void LoopRunner::CreateStandby() {
  const std::lock_guard lock(mutex_);
  if (stopping_) return;
  timer_ = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
  needs_standby_ = timer_ < 0;  // descriptors may be free again later
  if (needs_standby_) return;
  try {
    second_ = internal::NamedThread("grid-io", [this] { Serve(/*has_loop=*/false); });
  } catch (const std::system_error&) {
    // The loop works without it: its thread never leaves.
  }
}

void LoopRunner::SetTimer(Duration after) const {
  const itimerspec time{.it_interval = {}, .it_value = {.tv_sec = 0, .tv_nsec = after.count()}};
  if (timer_ >= 0) timerfd_settime(timer_, 0, &time, nullptr);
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
  SetTimer(kAtOnce);  // ends the other thread
}

bool LoopRunner::RunLoop() {
  thread_id_ = gettid();
  for (;;) {
    if (work_ != nullptr && !RunWork()) return true;
    // In this order, the io_context's stop by Stop can't be lost.
    io_.restart();
    runs_.store(runs() + 1, std::memory_order_relaxed);
    if (stopping_) return false;
    Polls() ? RunAwake() : RunPolling(io_, poll_budget_, poll_history_, meter_);
  }
}

bool LoopRunner::HasQuotaToPoll() const {
  return polling_threads.load(std::memory_order_relaxed) + 1 <= quota_cores_;
}

void LoopRunner::CountRead(uint64_t bytes) {
  if (poll_budget_.count() != 0 || !HasQuotaToPoll()) return;
  const bool polled = poll_trial_.polls();
  poll_trial_.AddRead(bytes);
  poll_trial_.Advance(std::chrono::steady_clock::now());
  if (poll_trial_.polls() && !polled) io_.stop();  // RunLoop goes on with RunAwake
}

void LoopRunner::RunAwake() {
  const auto pause = [this](int round) { return poll_trial_.Pause(round); };
  while (Polls() && !io_.stopped()) {
    const TimePoint begin = std::chrono::steady_clock::now();
    if (!PollForEvents(io_, begin, PollTrial::kBudget, meter_, pause).found) io_.run_one();
  }
}

bool LoopRunner::RunWork() {
  Work& work = *work_;
  uint64_t trip = ++trips_;
  // Frequent trips postpone the timer once per kPatience. A rare one sets and clears it.
  const TimePoint now = std::chrono::steady_clock::now();
  const bool rare = now - std::exchange(left_at_, now) > 2 * kPatience;
  if (timer_at_ < now + kPatience) {
    timer_at_ = now + 2 * kPatience;
    SetTimer(2 * kPatience);
  }
  BlockingTurns::Here() = this;
  work.Run();
  BlockingTurns::Here() = nullptr;
  if (!trips_.compare_exchange_strong(trip, trip + 1)) return false;
  if (rare) {
    timer_at_ = now;
    SetTimer(Duration(0));
  }
  work_ = nullptr;
  return true;
}

void LoopRunner::Wait() {
  timer_at_ = left_at_;
  SetTimer(kAtOnce);
}

bool LoopRunner::StandBy() {
  if (!AwaitTakeOver()) return false;
  takeovers_.fetch_add(1, std::memory_order_relaxed);
  std::exchange(work_, nullptr)->OnTakeOver();
  return true;
}

bool LoopRunner::AwaitTakeOver() {
  has_standby_.store(true, std::memory_order_release);
  while (!stopping_) {
    uint64_t expirations = 0;
    if (read(timer_, &expirations, sizeof(expirations)) < 0) continue;  // a signal
    if (uint64_t trip = trips_; IsAway(trip) && trips_.compare_exchange_strong(trip, trip + 1)) {
      has_standby_.store(false, std::memory_order_relaxed);
      return true;
    }
  }
  return false;
}

void RunPolling(boost::asio::io_context& io, std::chrono::microseconds budget, PollHistory& history,
                LoopMeter& meter) {
  if (budget.count() == 0) {
    io.run();
    return;
  }
  while (!io.stopped()) {
    const TimePoint begin = std::chrono::steady_clock::now();
    if (history.ShouldPoll(begin)) {
      const auto [found, end] = PollForEvents(io, begin, budget, meter,
                                              [](int) { return std::chrono::steady_clock::now(); });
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
