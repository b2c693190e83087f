// LoopRunner: runs one of the manager's own io_contexts, and lets its thread leave the loop for a
// moment to do work that may block.
//
// The model is Go's scheduler at a system call. The thread lets go of the loop without waking
// another. A standby thread takes the loop over if the first is not back within one or two kPatience,
// or at once if the work makes a blocking call. The first thread then finishes its work, and becomes the standby.
//
// The invariant: at most one thread is inside io_context::run, and it sees all writes of the thread
// that was there before it. `trips_` is odd while the loop has no thread. The thread that changes it
// to even, by compare-and-swap, has the loop.
//
// The standby thread is created when it is first needed. It sleeps on a timer of the kernel, which the
// other thread postpones or clears without waking it. So it costs no thread switch while work is short.
//
// The thread of a loop can change, so the loop's state must not be thread_local across events.
#ifndef GRID_GRID_RUNTIME_IO_LOOP_RUNNER_H_
#define GRID_GRID_RUNTIME_IO_LOOP_RUNNER_H_

#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string_view>
#include <thread>

#include "grid/base/clock.h"
#include "grid/runtime/io/loop_meter.h"
#include "grid/runtime/io/poll_trial.h"
#include "handlers/blocking_call.h"

namespace grid {

// Whether the next idle time is worth polling through. One thread.
class PollHistory {
 public:
  using Clock = std::chrono::steady_clock;

  // Idle times that are slept through between two tries.
  static constexpr int kTryEvery = 16;
  // Misses in a row after which polling is given up; hits are remembered as long.
  static constexpr int kMost = 4;
  // Polling for longer costs more than it saves, which is some two and a half wake-ups.
  static constexpr std::chrono::microseconds kWorthwhile{100};
  // After polling for longer, the thread does not poll for so many times as long.
  static constexpr int kRest = 10;

  bool ShouldPoll(Clock::time_point now) {
    if (now < rest_until_) return false;
    if (hits_ > 0) return true;
    if (++slept_ < kTryEvery) return false;
    slept_ = 0;
    return true;
  }
  // To be called after a poll: it began at `begin`, and found something or was given up at `end`.
  void Found(Clock::time_point begin, Clock::time_point end) {
    hits_ = hits_ < kMost ? hits_ + 1 : kMost;
    RestAfter(begin, end);
  }
  void Missed(Clock::time_point begin, Clock::time_point end) {
    hits_ = hits_ > 0 ? hits_ - 1 : 0;
    RestAfter(begin, end);
  }

 private:
  void RestAfter(Clock::time_point begin, Clock::time_point end) {
    if (end - begin > kWorthwhile) rest_until_ = end + kRest * (end - begin);
  }

  int hits_ = 0;
  int slept_ = 0;
  Clock::time_point rest_until_ = Clock::time_point::min();
};

// Runs an io_context, and looks for new work for a while before it blocks.
//
// Waking a blocked thread costs some 35 µs each way, as much as several round trips between threads
// that are awake. So a thread that has just worked polls for up to `budget`. It learns whether that
// pays: polling that found nothing is given up after a few times, and tried again now and then
// only; and polling for longer than kWorthwhile takes at most an eleventh of the time, whether it
// finds something or not. So a thread with nothing to do, or with a request every millisecond,
// blocks.
//
// Returns when the io_context is stopped or out of work. `budget` 0: without polling. `meter` gets the
// time of the polls.
void RunPolling(boost::asio::io_context& io, std::chrono::microseconds budget, PollHistory& history,
                LoopMeter& meter);
inline void RunPolling(boost::asio::io_context& io, std::chrono::microseconds budget) {
  PollHistory history;
  LoopMeter meter;
  RunPolling(io, budget, history, meter);
}

class LoopRunner final : private BlockingTurns {
 public:
  static constexpr std::chrono::milliseconds kPatience{1};

  // Neither function may throw.
  class Work {
   public:
    // On the thread that has left the loop.
    virtual void Run() = 0;
    // On the standby thread, before it runs the loop. Run may still be running.
    virtual void OnTakeOver() = 0;

   protected:
    ~Work() = default;
  };

  // Counts a thread that may poll, for as long as it exists.
  struct PollingThread {
    PollingThread();
    PollingThread(const PollingThread&) = delete;
    PollingThread& operator=(const PollingThread&) = delete;
    ~PollingThread();
  };

  // `log` gets a line for each exception that leaves io_context::run, on either thread.
  // `quota_cores` is the CPU quota of the process.
  LoopRunner(boost::asio::io_context& io, std::chrono::microseconds poll_budget, double quota_cores,
             std::function<void(std::string_view)> log);
  ~LoopRunner() { Stop(); }

  void Start();
  // Ends both threads, and waits for work that runs. Not on either of them. Idempotent.
  void Stop();

  // On the loop. False while there is no standby thread, or while work waits already.
  bool CanLeave();
  // Only after CanLeave. Runs `work` outside io_context::run, once the present handler has returned.
  void Leave(Work& work);

  // On the loop, after each read of a connection. The throughput shows whether polling pays.
  void CountRead(uint64_t bytes);
  // On the loop. Whether the thread is about to leave it, and will poll when it is back.
  bool LeavesWhilePolling() const { return work_ != nullptr && Polls(); }
  // Any thread. Whether the quota has a core for each PollingThread of the process, and one more. Otherwise
  // polls could use it up, and the kernel would stall the process for longer than a trial can notice.
  bool HasQuotaToPoll() const;

  // Any thread. Makes the loop count a run once its present event is over, ahead of all that wait.
  void Probe() { io_.stop(); }
  uint64_t runs() const { return runs_.load(std::memory_order_relaxed); }
  // The kernel's id of the thread that has the loop. Any thread.
  int thread_id() const { return thread_id_; }

  LoopMeter& meter() { return meter_; }
  uint64_t takeovers() const { return takeovers_.load(std::memory_order_relaxed); }

 private:
  void Serve(bool has_loop);
  // False: the runner stops. Otherwise the other thread has taken the loop.
  bool RunLoop();
  bool Polls() const { return poll_trial_.polls() && HasQuotaToPoll(); }
  // Returns when the io_context is stopped, or the trial has ended its polling.
  void RunAwake();
  // False: the other thread has taken the loop.
  bool RunWork();
  // False: the runner stops. Otherwise this thread has taken the loop.
  bool StandBy();
  bool AwaitTakeOver();
  void CreateStandby();
  // Wakes the standby thread after that time, which is less than a second; 0: never.
  void SetTimer(Duration after) const;

  // BlockingTurns
  void Wait() override;
  void Wake() override {}

  boost::asio::io_context& io_;
  const std::chrono::microseconds poll_budget_;
  const double quota_cores_;
  const std::function<void(std::string_view)> log_;
  std::optional<boost::asio::executor_work_guard<boost::asio::io_context::executor_type>> guard_;
  LoopMeter meter_;
  std::optional<PollingThread> counted_;
  std::thread first_, second_;
  std::atomic<int> thread_id_{0};

  // Of the thread that has the loop.
  PollHistory poll_history_;  // with a poll_budget_
  PollTrial poll_trial_;      // without one
  Work* work_ = nullptr;
  bool needs_standby_ = true;  // its creation has not been tried
  // Of the thread that leaves it.
  TimePoint left_at_, timer_at_;

  std::atomic<uint64_t> trips_{0};  // departures from the loop, and returns to it
  std::atomic<bool> has_standby_{false};
  std::atomic<bool> stopping_{false};
  std::atomic<uint64_t> takeovers_{0};
  std::atomic<uint64_t> runs_{0};  // written by the thread that has the loop

  std::mutex mutex_;  // keeps Stop and the creation of the standby thread apart
  int timer_ = -1;    // a timerfd, created with that thread
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_IO_LOOP_RUNNER_H_
