// The worker pool's threads: nothing is lost, and nothing waits behind a handler that blocks.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <functional>
#include <future>
#include <latch>
#include <memory>
#include <thread>
#include <vector>

#include "grid/manager.h"
#include "grid/runtime/scheduler/worker_pool.h"
#include "grid/testing/capture_log.h"
#include "tests/live/refused_threads.h"

namespace grid {
namespace {

const HandlerEntry kOneRoute = {.id = HandlerId{9}, .function = {}};
const HandlerEntry kAnotherRoute = {.id = HandlerId{10}, .function = {}};

class FunctionTask final : public WorkerTask {
 public:
  FunctionTask(const HandlerEntry& route, std::function<void()> function)
      : WorkerTask({.entry = &route}), function_(std::move(function)) {}
  void RunOnWorker(const Permit&) override { function_(); }
  void Reject(std::unique_ptr<WorkerTask>, Shed why) override { ADD_FAILURE() << ShedName(why); }
  absl::Status cancellation() const override { return absl::OkStatus(); }

 private:
  const std::function<void()> function_;
};

void Add(WorkerTasks& tasks, std::function<void()> function) {
  tasks.push_back(std::make_unique<FunctionTask>(kOneRoute, std::move(function)));
}

void Submit(WorkerPool& pool, std::function<void()> function,
            const HandlerEntry& route = kOneRoute) {
  WorkerTasks one;
  one.push_back(std::make_unique<FunctionTask>(route, std::move(function)));
  pool.Submit(one);
}

constexpr int kWorkers = 4;

class WorkerPoolThreads : public ::testing::Test {
 protected:
  void SetUp() override { pool_.Start(); }

  WorkerPool pool_{{.scheduler = {.threads = kWorkers}}};
};

TEST(WorkerPoolCpu, TasksThatComputeGetALimit_WhichEndsOnceTheyWait) {
  WorkerPool pool({.scheduler = {.threads = kWorkers, .max_threads = 4096}});
  pool.Start();
  constexpr int kTasks = 600;  // more than the limit on a machine with 128 cores
  std::atomic<bool> computes{true};
  std::latch all_run(kTasks);
  for (int i = 0; i < kTasks; ++i) {
    Submit(pool, [&] {
      while (computes) std::this_thread::yield();
      all_run.arrive_and_wait();
    });
  }
  while (pool.Routes().at(0).limit == SIZE_MAX && pool.waiting() > 0) std::this_thread::yield();
  EXPECT_GT(pool.waiting(), 0u);
  computes = false;
  all_run.wait();
  pool.Stop();
}

TEST_F(WorkerPoolThreads, EveryTaskRunsOnce_SubmittedByManyInBatchesOfAnySize) {
  constexpr int kSubmitters = 3;
  constexpr int kTasks = 20000;
  std::vector<std::atomic<int>> runs(kSubmitters * kTasks);
  std::atomic<int> left = kSubmitters * kTasks;
  std::promise<void> all;
  std::vector<std::thread> submitters;
  for (int s = 0; s < kSubmitters; ++s) {
    submitters.emplace_back([&, s] {
      size_t batch = 1;
      WorkerTasks tasks;
      for (int i = 0; i < kTasks;) {
        Add(tasks, [&, n = s * kTasks + i] {
          ++runs[n];
          if (--left == 0) all.set_value();
        });
        if (++i < kTasks && tasks.size() < batch) continue;
        pool_.Submit(tasks);
        batch = batch % 37 + 1;
      }
    });
  }
  for (std::thread& submitter : submitters) submitter.join();
  all.get_future().wait();
  for (const auto& count : runs) ASSERT_EQ(count, 1);
  EXPECT_EQ(pool_.waiting(), 0u);
}

// All but one worker are blocked by the first tasks of a batch: the last worker gets the rest.
TEST_F(WorkerPoolThreads, BlockedTasks_DelayNothingWhileAWorkerIsIdle) {
  struct Round {
    std::promise<void> go;
    std::shared_future<void> released = go.get_future().share();
    std::latch blocked{kWorkers - 1}, quick{20};
  };
  std::deque<Round> rounds;
  for (int i = 0; i < 300; ++i) {
    SCOPED_TRACE(i);
    Round& round = rounds.emplace_back();
    WorkerTasks tasks;
    for (int j = 1; j < kWorkers; ++j) {
      Add(tasks, [&round] {
        round.blocked.count_down();
        round.released.wait();
      });
    }
    for (int j = 0; j < 10; ++j) {
      Add(tasks, [&round] { round.quick.count_down(); });
    }
    pool_.Submit(tasks);
    round.blocked.wait();
    for (int j = 0; j < 10; ++j) {
      Submit(pool_, [&round] { round.quick.count_down(); });
    }
    round.quick.wait();  // for ever, if one waits behind a blocked task
    round.go.set_value();
  }
  pool_.Stop();
}

// Each task submits the next and then blocks until the last one runs.
TEST_F(WorkerPoolThreads, TaskSubmittedByOneThatBlocks_FindsAnotherWorker) {
  std::deque<std::latch> rounds;
  const std::function<void(std::latch&, int)> start = [&](std::latch& all, int n) {
    Submit(pool_, [&start, &all, n] {
      if (n > 1) start(all, n - 1);
      all.arrive_and_wait();
    });
  };
  for (int i = 0; i < 300; ++i) {
    SCOPED_TRACE(i);
    std::latch& all = rounds.emplace_back(kWorkers + 1);
    start(all, kWorkers);
    all.arrive_and_wait();
  }
  pool_.Stop();
}

TEST_F(WorkerPoolThreads, Stop_WaitsForWhatRunsAndDropsTheRest) {
  std::latch running(kWorkers);
  std::promise<void> go;
  const std::shared_future<void> released = go.get_future().share();
  std::atomic<int> finished = 0;
  for (int i = 0; i < 3 * kWorkers; ++i) {
    Submit(pool_, [&] {
      running.count_down();
      released.wait();
      ++finished;
    });
  }
  running.wait();
  EXPECT_EQ(pool_.waiting(), 2u * kWorkers);
  std::atomic<bool> stopped = false;
  std::thread stopping([&] {
    pool_.Stop();
    stopped = true;
  });
  while (pool_.threads() > 0) std::this_thread::yield();  // until it has begun
  EXPECT_FALSE(stopped);
  go.set_value();
  stopping.join();
  EXPECT_EQ(finished, kWorkers);
}

// Until `condition` holds; false when that takes too long.
bool Await(const std::function<bool()>& condition) {
  const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  while (!condition()) {
    if (std::chrono::steady_clock::now() > until) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return true;
}

// A pool that may grow, and what keeps its workers.
class GrowingPoolThreads : public ::testing::Test {
 protected:
  static constexpr size_t kMost = 20;

  void SetUp() override { pool_.Start(); }
  void Block(int tasks) {
    for (int i = 0; i < tasks; ++i) {
      Submit(pool_, [this] {
        ++blocked_;
        released_.wait();
        --blocked_;
      });
    }
  }

  std::promise<void> go_;
  const std::shared_future<void> released_ = go_.get_future().share();
  std::atomic<int> blocked_ = 0;
  const std::shared_ptr<testing::CaptureLog> log_ =
      std::make_shared<testing::CaptureLog>(RealClock());
  WorkerPool pool_{{.scheduler = {.threads = 2, .max_threads = kMost},
                    .log = log_,
                    .keep_idle = std::chrono::milliseconds(50)}};
};

TEST_F(GrowingPoolThreads, TasksThatBlock_GetThreadsAndLeaveSomeForOthers) {
  EXPECT_EQ(pool_.threads(), 2u);
  Block(15);
  std::promise<void> quick;
  Submit(pool_, [&] { quick.set_value(); });
  quick.get_future().wait();
  EXPECT_TRUE(Await([&] { return blocked_ == 15; }));
  EXPECT_LE(pool_.threads(), 17u);
  EXPECT_EQ(pool_.exhausted(), 0u);
  go_.set_value();
  EXPECT_TRUE(Await([&] { return pool_.threads() == 2; })) << "those that are idle end";
  std::promise<void> later;
  Submit(pool_, [&] { later.set_value(); });
  later.get_future().wait();
}

TEST_F(GrowingPoolThreads, AStuckRoute_IsNamedOnce_AndLeavesTheReserveToOthers) {
  constexpr int kBeforeReserve = kMost - kMost / 8;
  Block(kBeforeReserve + 5);
  EXPECT_TRUE(Await([&] { return blocked_ == kBeforeReserve && pool_.exhausted() == 1; }));
  std::promise<void> other;
  Submit(
      pool_, [&] { other.set_value(); }, kAnotherRoute);
  other.get_future().wait();
  EXPECT_EQ(blocked_, kBeforeReserve);
  EXPECT_LE(pool_.threads(), kMost);
  EXPECT_EQ(pool_.waiting(), 5u);
  EXPECT_EQ(pool_.exhausted(), 1u);
  EXPECT_TRUE(
      Await([&] { return log_->Count("calls of handler 9 wait", LogLevel::kWarning) == 1; }));
  go_.set_value();
  EXPECT_TRUE(Await([&] { return pool_.waiting() == 0 && blocked_ == 0; }));
}

TEST_F(WorkerPoolThreads, RunningHere_OnAWorkerOnly) {
  EXPECT_FALSE(pool_.RunningHere());
  std::promise<bool> there;
  Submit(pool_, [&] { there.set_value(pool_.RunningHere()); });
  EXPECT_TRUE(there.get_future().get());
}

TEST(ThreadLimit, AHungHandlerLeavesAReserveAndThePoolGrowsAgainOnceTheLimitIsLifted) {
  WorkerPool pool({.scheduler = {.threads = kWorkers, .max_threads = 512}});
  pool.Start();
  std::promise<void> disk;
  const std::shared_future<void> responds = disk.get_future();
  std::atomic<int> hung{0};
  const auto hang = [&](int calls) {
    for (int i = 0; i < calls; ++i) Submit(pool, [&, responds] { ++hung, responds.wait(); });
  };
  hang(60);
  while (hung < 60) std::this_thread::yield();
  std::promise<void> healthy;
  {
    const live::RefusedThreads refused;
    hang(60);
    while (pool.exhausted() == 0) std::this_thread::yield();
    Submit(
        pool, [&] { healthy.set_value(); }, kAnotherRoute);
    EXPECT_EQ(healthy.get_future().wait_for(std::chrono::seconds(60)), std::future_status::ready);
  }
  while (hung < 120) std::this_thread::yield();
  disk.set_value();
  pool.Stop();
}

// In a new process, which has no background thread yet.
TEST(ThreadLimit, WarningArrivesWithoutANewThread) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto exhaust = [] {
    const auto log = std::make_shared<testing::CaptureLog>(RealClock());
    WorkerPool pool({.scheduler = {.threads = kWorkers, .max_threads = 512}, .log = log});
    pool.Start();
    std::promise<void> disk;
    const std::shared_future<void> responds = disk.get_future();
    const live::RefusedThreads refused;
    for (int i = 0; i < 60; ++i) Submit(pool, [responds] { responds.wait(); });
    for (int i = 0; i < 6'000 && log->Count("wait for a worker thread") == 0; ++i)
      responds.wait_for(std::chrono::milliseconds(10));
    std::_Exit(log->Count("wait for a worker thread") > 0 ? 0 : 1);
  };
  EXPECT_EXIT(exhaust(), ::testing::ExitedWithCode(0), "");
}

TEST(ThreadLimit, StartReturnsAnError) {
  asio::io_context executor;
  // With an executor, the first thread is that for I/O.
  for (const bool own_workers : {true, false}) {
    ManagerOptions options{.client = true};
    if (!own_workers) options.worker_executor = executor.get_executor();
    Manager manager(options);
    ASSERT_TRUE(manager.AddPeer("127.0.0.1:1").ok());
    const live::RefusedThreads refused;
    const absl::Status started = manager.Start();
    EXPECT_TRUE(absl::IsResourceExhausted(started)) << started;
    EXPECT_NE(started.message().find("threads"), std::string::npos);
  }
}

}  // namespace
}  // namespace grid
