// Three ways to call: blocking calls, coroutines on the program's own io_context, and callbacks on
// the I/O thread. Each repeats one call until the end of the window. `Call` provides that call:
//
//   absl::StatusOr<Response> Blocking() const;
//   asio::awaitable<absl::StatusOr<Response>> Awaited() const;
//   void Start(Callback) const;
//   absl::Status Check(const absl::StatusOr<Response>&) const;
#ifndef GRID_BENCH_E2E_CALLERS_H_
#define GRID_BENCH_E2E_CALLERS_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <condition_variable>
#include <future>
#include <mutex>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "bench/common/load.h"

namespace grid::bench {

// Blocking calls from this thread, one at a time.
template <typename Call>
Tally CallFromThisThread(const Call& call, const Workload& workload, const Window& window) {
  Load load(workload, window);
  for (Clock::time_point now = Clock::now(); !load.Over(now) && !load.Over(load.due());) {
    if (now < load.due()) std::this_thread::sleep_until(load.due());
    const Clock::time_point sent = load.Begin(now);
    if (const absl::Status status = call.Check(call.Blocking()); !status.ok()) {
      load.Failed(status);
      break;
    }
    now = Clock::now();
    load.Answered(sent, now);
  }
  return load.tally();
}

// One thread for each call in flight, including this one. They share the rate of an open loop.
template <typename Call>
Tally CallFromThreads(const Call& call, Workload workload, const Window& window) {
  workload.rate /= static_cast<double>(workload.inflight);
  const auto run = [&] { return CallFromThisThread(call, workload, window); };
  std::vector<std::future<Tally>> others;
  others.reserve(workload.inflight);
  for (size_t i = 1; i < workload.inflight; ++i) {
    others.push_back(std::async(std::launch::async, run));
  }
  Tally sum = run();
  for (std::future<Tally>& other : others) sum.Add(other.get());
  return sum;
}

// Coroutines on an io_context that the calling thread runs.
template <typename Call>
class CoroutineCallers {
 public:
  CoroutineCallers(const Call& call, const Workload& workload, const Window& window)
      : call_(call), load_(workload, window) {}

  Tally Run() {
    if (load_.workload().rate > 0) {
      Spawn(Pace());
    } else {
      while (in_flight_ < load_.workload().inflight) StartCaller();
    }
    io_.run();
    return load_.tally();
  }

 private:
  void Spawn(boost::asio::awaitable<void> coroutine) {
    boost::asio::co_spawn(io_, std::move(coroutine), boost::asio::detached);
  }
  void StartCaller() {
    ++in_flight_;
    Spawn(CallWhileDue(load_.Begin(Clock::now())));
  }

  // In a closed loop a call is always due.
  boost::asio::awaitable<void> CallWhileDue(Clock::time_point sent) {
    for (;;) {
      const auto response = co_await call_.Awaited();
      if (const absl::Status status = call_.Check(response); !status.ok()) {
        load_.Failed(status);
        break;
      }
      const Clock::time_point now = Clock::now();
      load_.Answered(sent, now);
      if (!load_.Due(now)) break;
      sent = load_.Begin(now);
    }
    --in_flight_;
  }

  // Starts the calls of an open loop when they are due.
  boost::asio::awaitable<void> Pace() {
    // With the most calls in flight, the callers start the overdue ones, and this only looks again.
    constexpr auto kWhenFull = std::chrono::milliseconds(1);
    boost::asio::steady_timer timer(io_);
    while (!load_.Over(Clock::now()) && !load_.Over(load_.due())) {
      const auto full = [this] { return in_flight_ == load_.workload().inflight; };
      while (!full() && load_.Due(Clock::now())) StartCaller();
      timer.expires_at(full() ? std::max(load_.due(), Clock::now() + kWhenFull) : load_.due());
      co_await timer.async_wait(boost::asio::use_awaitable);
    }
  }

  const Call& call_;
  Load load_;
  size_t in_flight_ = 0;
  boost::asio::io_context io_;
};

// A closed loop in which each completion starts the next call, on the manager's I/O thread.
template <typename Call>
class CallbackCallers {
 public:
  CallbackCallers(const Call& call, const Workload& workload, const Window& window)
      : call_(call), load_(workload, window) {}

  Tally Run() {
    const size_t callers = load_.workload().inflight;
    for (size_t i = 0; i < callers; ++i) Start(Clock::now());
    std::unique_lock lock(mutex_);
    caller_ended_.wait(lock, [&] { return ended_ == callers; });
    return load_.tally();
  }

 private:
  void Start(Clock::time_point sent) {
    call_.Start(
        [this, sent](const auto& response) { this->Complete(sent, call_.Check(response)); });
  }

  void Complete(Clock::time_point sent, const absl::Status& status) {
    const Clock::time_point now = Clock::now();
    {
      const std::lock_guard lock(mutex_);
      status.ok() ? load_.Answered(sent, now) : load_.Failed(status);
      if (!status.ok() || load_.Over(now)) {
        ++ended_;
        caller_ended_.notify_one();
        return;
      }
    }
    Start(now);
  }

  const Call& call_;
  std::mutex mutex_;
  std::condition_variable caller_ended_;
  Load load_;         // guarded by mutex_
  size_t ended_ = 0;  // guarded by mutex_
};

}  // namespace grid::bench

#endif  // GRID_BENCH_E2E_CALLERS_H_
