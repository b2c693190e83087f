// Several I/O threads that dispatch short calls to one pool. The pool's clock stands still unless a test
// moves it, so every handler is short, also on a busy machine.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "grid/runtime/scheduler/dispatcher.h"
#include "grid/testing/virtual_clock.h"
#include "tests/live/embedding_kit.h"

namespace grid::live {
namespace {

class DispatcherThreads : public ::testing::Test {
 protected:
  struct Call {
    const HandlerEntry* entry;
    std::function<void()> handler;
    Priority priority = Priority::kDefault;
  };

  static bool Inline() { return BlockingTurns::Here() != nullptr; }

  void Start(size_t loops, SchedulerOptions scheduler, size_t cores = 2) {
    pool_ = std::make_shared<WorkerPool>(
        WorkerPoolOptions{.scheduler = scheduler, .clock = clock_, .cores = cores});
    pool_->Start();
    loops_.emplace(static_cast<int>(loops));
    loops_->Start();
    for (size_t i = 0; i < loops; ++i) {
      dispatchers_.emplace_back(loops_->at(i), &loops_->runner(i), *pool_);
      callers_.push_back(std::to_string(i));
    }
  }
  void TearDown() override {
    pool_->Stop();
    loops_->Stop();
  }

  // As one event of that loop.
  void Submit(size_t loop, const std::vector<Call>& calls, bool alone = true) {
    open_ += calls.size();
    loops_->PostIfRunning(loop, [=, this] {
      WorkerTasks tasks;
      for (const Call& call : calls) tasks.push_back(std::make_unique<Task>(*this, loop, call));
      dispatchers_[loop].Submit(tasks, clock_->Now(), alone);
    });
  }
  void AwaitCalls(size_t left = 0) {
    while (open_ > left) std::this_thread::yield();
  }
  bool RunsInline(size_t loop, const HandlerEntry& entry, Duration after) {
    clock_->Advance(after);
    const size_t others = open_;
    bool ran_inline = false;
    Submit(loop, {{&entry, [&] { ran_inline = Inline(); }}});
    AwaitCalls(others);
    return ran_inline;
  }
  void WarmUp(size_t loop, const HandlerEntry& entry) {
    ASSERT_TRUE(WaitFor([&] { return RunsInline(loop, entry, std::chrono::microseconds(200)); }));
  }

  const HandlerEntry plain_{.id = HandlerId{9}, .function = {}};
  const HandlerEntry limited_{.id = HandlerId{10}, .function = {}, .limits = {.max_concurrent = 1}};
  const HandlerEntry ordered_{.id = HandlerId{11}.Ordered(), .function = {}};
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  std::shared_ptr<WorkerPool> pool_;
  std::optional<IoLoops> loops_;
  std::deque<Dispatcher> dispatchers_;

 private:
  struct Task final : WorkerTask {
    Task(DispatcherThreads& of, size_t loop, const Call& call)
        : WorkerTask({.entry = call.entry,
                      .peer = loop,
                      .priority = call.priority,
                      .received = of.clock_->Now(),
                      .caller = &of.callers_[loop]}),
          test(of),
          handler(call.handler) {}
    ~Task() override { --test.open_; }
    void RunOnWorker(const Permit&) override { handler(); }
    void Reject(std::unique_ptr<WorkerTask>, Shed why) override { ADD_FAILURE() << ShedName(why); }
    absl::Status cancellation() const override { return absl::OkStatus(); }

    DispatcherThreads& test;
    const std::function<void()> handler;
  };

  std::vector<std::string> callers_;
  std::atomic<size_t> open_{0};
};

TEST_F(DispatcherThreads, IdleIoThreadsKeepNoWorkerFromQueuedCalls) {
  Start(3, {.threads = 2});
  WarmUp(0, plain_);
  WarmUp(1, plain_);
  std::atomic<int> running{0};
  const auto meet = [&] {
    ++running;
    EXPECT_TRUE(WaitFor([&] { return running == 2; }));
  };
  Submit(2, {{&limited_, meet}, {&ordered_, meet}});
  AwaitCalls();
}

TEST_F(DispatcherThreads, ShortCallsRunInlineBesideAHungHandlerWhoseCallsWait) {
  Start(1, {});
  std::promise<void> release;
  Submit(0, {{&limited_, [&] { release.get_future().wait(); }}, {&limited_, [] {}}});
  WarmUp(0, plain_);
  release.set_value();
  AwaitCalls();
}

TEST_F(DispatcherThreads, PoolReplacesTheWorkerOfAnInlineCallThatBlocks) {
  Start(1, {.threads = 1, .max_threads = 16});
  WarmUp(0, plain_);
  std::atomic<bool> second_ran{false};
  Submit(0, {{&plain_, [&] { EXPECT_TRUE(WaitFor([&] { return second_ran.load(); })); }},
             {&plain_, [&] { second_ran = true; }}});
  AwaitCalls();
  EXPECT_GT(pool_->threads(), 1u);
}

TEST_F(DispatcherThreads, CallsOfOneEventStartByPriorityAndThenInTheirOrder) {
  Start(1, {.threads = 1});
  WarmUp(0, plain_);
  std::string order;
  Submit(0, {{&plain_, [&] { order += 'd'; }, Priority::kBulk},
             {&plain_, [&] { order += 'b'; }},
             {&plain_, [&] { order += 'a'; }, Priority::kControl},
             {&plain_, [&] { order += 'c'; }}});
  AwaitCalls();
  EXPECT_EQ(order, "abcd");
}

TEST_F(DispatcherThreads, QueuedCallsStartWhileTheirIoThreadIsHeldUp) {
  Start(1, {});
  RunsInline(0, plain_, {});
  std::promise<void> posted;
  std::atomic<bool> ran{false};
  loops_->PostIfRunning(0, [&] { posted.get_future().wait(); });
  Submit(0, {{&plain_, [&] { ran = true; }}}, /*alone=*/false);
  auto seen = asio::post(loops_->at(0).io(),
                         asio::use_future([&] { return WaitFor([&] { return ran.load(); }); }));
  posted.set_value();
  EXPECT_TRUE(seen.get());
  AwaitCalls();
}

TEST_F(DispatcherThreads, RandomCallsKeepTheirLimitsAndTheirOrder) {
  constexpr size_t kLoops = 4;
  constexpr int kThreads = 3;
  Start(kLoops, {.threads = kThreads});
  const HandlerEntry* const entries[] = {&plain_, &limited_, &ordered_};
  for (const HandlerEntry* entry : entries) WarmUp(0, *entry);
  std::atomic<int> running{0}, running_limited{0}, ran_inline{0};
  std::vector<int> sent(kLoops), seen(kLoops);
  std::mt19937 random(1);
  for (int event = 0; event < 4'000; ++event) {
    const size_t loop = random() % kLoops;
    std::vector<Call> calls(1 + random() % 3);
    for (Call& call : calls) {
      const HandlerEntry* const entry = call.entry = entries[random() % 3];
      const int number = entry == &ordered_ ? ++sent[loop] : 0;
      call.handler = [&, entry, loop, number, blocks = random() % 50 == 0] {
        const int is_limited = entry == &limited_ ? 1 : 0;
        ran_inline += Inline() ? 1 : 0;
        EXPECT_LE(++running, kThreads);
        EXPECT_LE(running_limited += is_limited, 1);
        if (blocks) asio::post(loops_->at(loop).io(), asio::use_future).wait();
        EXPECT_EQ(number != 0 ? ++seen[loop] : 0, number);
        running_limited -= is_limited;
        --running;
      };
    }
    Submit(loop, calls, /*alone=*/random() % 2 == 0);
    AwaitCalls(random() % 8);
  }
  AwaitCalls();
  EXPECT_EQ(seen, sent);
  EXPECT_GT(ran_inline, 0);
}

TEST_F(DispatcherThreads, PoolGrowsToTheCoresForShortCallsThatKeepItBusy) {
  Start(2, {.max_threads = 512}, /*cores=*/64);
  const std::vector<Call> calls(500, {&plain_, [] { std::this_thread::yield(); }});
  const auto limit = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  for (size_t i = 0; pool_->threads() < 64 && std::chrono::steady_clock::now() < limit; ++i) {
    Submit(i % 2, calls);
    AwaitCalls(20 * calls.size());
  }
  EXPECT_GE(pool_->threads(), 64u);
  AwaitCalls();
}

TEST_F(DispatcherThreads, PoolOfALargeMachineStaysSmallUnderALightLoad) {
  Start(2, {.max_threads = 512}, /*cores=*/64);
  for (size_t i = 0; i < 2'000; ++i) RunsInline(i % 2, plain_, std::chrono::microseconds(10));
  EXPECT_EQ(pool_->threads(), 8u);
}

}  // namespace
}  // namespace grid::live
