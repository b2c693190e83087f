// Short worker handlers on the thread that has read their request: whatever such a handler does later,
// the connection and the other calls go on.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <functional>
#include <future>
#include <latch>
#include <random>
#include <stdexcept>
#include <thread>
#include <vector>

#include "grid/runtime/io/loop_runner.h"
#include "handlers/blocking_call.h"
#include "tests/live/default_pair.h"
#include "tests/live/embedding_kit.h"
#include "tests/sanitized.h"

namespace grid::live {
namespace {

bool RunsInline() { return BlockingTurns::Here() != nullptr; }

class InlineCallsThreads : public ::testing::Test {
 protected:
  static constexpr SingleHandler<int, int> kShort{HandlerId{9}}, kOther{HandlerId{10}},
      kOnIoThread{HandlerId{11}};

  void Start(ManagerOptions options = {}) {
    pair_.emplace(std::move(options));
    absl::Status status = kShort.Register(server(), [this](int value) {
      if (armed_ && RunsInline() && armed_.exchange(false)) surprise_();
      return value;
    });
    status.Update(kOther.Register(server(), [](int value) { return value; }));
    status.Update(kOnIoThread.Register(server(), [this](int) { return ++io_thread_calls_; },
                                       {.run_on = RunOn::kIoThread}));
    status.Update(kOther.Register(*pair_->client, [](int value) { return -value; }));
    ASSERT_TRUE(status.ok()) << status;
    pair_->Connect();
  }
  void StartAndWarmUp(ManagerOptions options = {}) {
    Start(std::move(options));
    pair_->Load(kShort, 1, 8, kSanitized ? 250 : 12'500);
  }

  // Calls kShort until one call has run `surprise` inline, and returns the result of that call.
  absl::StatusOr<int> Surprise(std::function<void()> surprise) {
    surprise_ = std::move(surprise);
    armed_ = true;
    absl::StatusOr<int> result;
    const auto limit = std::chrono::steady_clock::now() + std::chrono::minutes(1);
    while (armed_ && std::chrono::steady_clock::now() < limit) {
      result = kShort.CallBlocking(pair_->peer, 7);
    }
    EXPECT_FALSE(armed_) << "no call has run inline";
    return result;
  }

  Manager& server() { return *pair_->server; }
  Connection ClientAtServer() { return server().Connection(pair_->client->local()); }

  std::atomic<bool> armed_{false};
  std::function<void()> surprise_;
  int io_thread_calls_ = 0;  // without a lock, so that ThreadSanitizer checks the takeovers
  std::optional<DefaultPair> pair_;
};

TEST_F(InlineCallsThreads, OtherCallsAreServedWhileAnInlineCallBlocks) {
  StartAndWarmUp();
  const absl::StatusOr<int> result = Surprise([&] {
    std::thread([&] {
      EXPECT_EQ(kOnIoThread.CallBlocking(pair_->peer, 0).value_or(0), 1);
      EXPECT_EQ(kOther.CallBlocking(pair_->peer, 5).value_or(0), 5);
      EXPECT_EQ(kShort.CallBlocking(pair_->peer, 6).value_or(0), 6);
    }).join();
  });
  EXPECT_EQ(result.value_or(0), 7);
  EXPECT_GT(server().Stats().inline_calls, 0u);
  EXPECT_GT(server().Stats().io_thread_takeovers, 0u);
}

TEST_F(InlineCallsThreads, PingsAreAnsweredWhileAnInlineCallBlocks) {
  StartAndWarmUp({.timeouts = {.ping = std::chrono::milliseconds(1000)}});
  const auto received = [&] { return server().Stats().total.messages_in; };
  const absl::StatusOr<int> result = Surprise([&] {
    const uint64_t before = received();
    EXPECT_TRUE(WaitFor([&] { return received() > before; }));  // a pong
  });
  EXPECT_EQ(result.value_or(0), 7);
  EXPECT_EQ(server().Stats().total.connects, 1u);
}

TEST_F(InlineCallsThreads, CallsThatWereReadTogetherWithABlockedOneGoToTheWorkers) {
  StartAndWarmUp();
  constexpr int kCalls = 4;
  std::atomic<int> answered{0};
  surprise_ = [&] { EXPECT_TRUE(WaitFor([&] { return answered == kCalls - 1; })); };
  EXPECT_TRUE(WaitFor([&] {
    // With a sanitizer, the handler is short only while its caches are warm.
    pair_->Load(kShort, 1, 1, 100);
    answered = 0;
    armed_ = true;
    // From a completion, so that the calls share one write.
    kOnIoThread.Call(pair_->peer, 0, {}, [&](const absl::StatusOr<int>&) {
      for (int i = 0; i < kCalls; ++i) {
        kShort.Call(pair_->peer, i, {}, [&](const absl::StatusOr<int>&) { ++answered; });
      }
    });
    EXPECT_TRUE(WaitFor([&] { return answered == kCalls; }));
    return !armed_.exchange(false);
  }));
}

TEST_F(InlineCallsThreads, InlineCallMayWaitForAFuture) {
  StartAndWarmUp();
  const absl::StatusOr<int> result = Surprise([&] {
    EXPECT_EQ(kOther.Call(ClientAtServer(), 3, {}, asio::use_future).get().value_or(0), -3);
  });
  EXPECT_EQ(result.value_or(0), 7);
}

TEST_F(InlineCallsThreads, InlineCallMayMakeBlockingCalls) {
  StartAndWarmUp();
  const absl::StatusOr<int> result = Surprise([&] {
    EXPECT_EQ(kOther.CallBlocking(ClientAtServer(), 3).value_or(0), -3);
    EXPECT_EQ(kShort.CallBlocking(server().Connection(server().local()), 4).value_or(0), 4);
  });
  EXPECT_EQ(result.value_or(0), 7);
}

TEST_F(InlineCallsThreads, ExceptionOfAnInlineCallIsItsError) {
  StartAndWarmUp();
  const absl::StatusOr<int> result = Surprise([] { throw std::runtime_error("surprise"); });
  EXPECT_EQ(result.status().code(), absl::StatusCode::kInternal);
  EXPECT_EQ(kShort.CallBlocking(pair_->peer, 1).value_or(0), 1);
  EXPECT_EQ(server().Stats().callback_exceptions, 0u);
}

TEST_F(InlineCallsThreads, InlineCallMayStopItsManager) {
  StartAndWarmUp();
  std::promise<void> stopped;
  const absl::StatusOr<int> result = Surprise([&] {
    server().StopAsync([&] { stopped.set_value(); });
    server().Stop();
    EXPECT_FALSE(kOther.CallBlocking(ClientAtServer(), 3).ok());
  });
  EXPECT_FALSE(result.ok());
  stopped.get_future().wait();
}

TEST_F(InlineCallsThreads, InlineCallMayDestroyItsManager) {
  StartAndWarmUp();
  std::promise<void> stopped;
  static_cast<void>(Surprise([&] {
    server().StopAsync([&] { stopped.set_value(); });
    pair_->server.reset();
  }));
  stopped.get_future().wait();
}

TEST_F(InlineCallsThreads, StopWaitsForAnInlineCallThatWaitsForANestedCall) {
  Start();
  constexpr SingleHandler<int, int> kNeverAnswered{HandlerId{12}};
  std::promise<SingleReply> arrived;
  ASSERT_TRUE(pair_->client
                  ->RegisterSingle({.id = kNeverAnswered.id()},
                                   SingleStarter([&](Buffer, RequestContext&, SingleReply reply) {
                                     arrived.set_value(std::move(reply));
                                   }))
                  .ok());
  std::atomic<bool> returned{false};
  std::thread stopper([&] {
    const SingleReply kept = arrived.get_future().get();
    server().Stop();
    EXPECT_TRUE(returned);
  });
  static_cast<void>(Surprise([&] {
    EXPECT_FALSE(kNeverAnswered.CallBlocking(ClientAtServer(), 0).ok());
    returned = true;
  }));
  stopper.join();
}

TEST_F(InlineCallsThreads, PoolOfOneWorkerRunsOneHandlerAtATime) {
  Start({.io_threads = 2, .worker_threads = 1, .limits = {.max_worker_threads = 1}});
  static constexpr SingleHandler<int, int> kExclusive{HandlerId{12}};
  std::atomic<int> running{0};
  int calls = 0;
  ASSERT_TRUE(kExclusive
                  .Register(server(),
                            [&](int) {
                              EXPECT_EQ(running++, 0);
                              if (++calls % 5'000 == 0) {
                                std::this_thread::sleep_for(3 * LoopRunner::kPatience);
                              }
                              return --running;
                            })
                  .ok());
  std::vector<std::thread> callers;
  for (const Connection& to : {pair_->peer, pair_->peer, server().Connection(server().local())}) {
    callers.emplace_back([to] {
      for (int i = 0; i < 5'000; ++i) {
        ASSERT_TRUE(kExclusive.CallBlocking(to, 0, {.wait_for_ready = true}).ok());
      }
    });
  }
  for (std::thread& caller : callers) caller.join();
  EXPECT_EQ(server().Stats().worker_threads, 1u);
}

TEST_F(InlineCallsThreads, IoThreadCodeSeesItsEarlierWritesAcrossTakeovers) {
  Start();
  for (int round = 1; round <= 3; ++round) {
    static_cast<void>(
        Surprise([&] { EXPECT_TRUE(kOnIoThread.CallBlocking(pair_->peer, 0).ok()); }));
    EXPECT_EQ(kOnIoThread.CallBlocking(pair_->peer, 0).value_or(0), 2 * round);
  }
}

TEST_F(InlineCallsThreads, HandlerThatComputesForLongStaysOnTheWorkers) {
  Start();
  constexpr SingleHandler<int, int> kLong{HandlerId{12}};
  const auto compute = [](int value) {
    const auto end = std::chrono::steady_clock::now() + std::chrono::microseconds(200);
    while (std::chrono::steady_clock::now() < end) continue;
    return value;
  };
  ASSERT_TRUE(kLong.Register(server(), compute).ok());
  pair_->Load(kLong, 1, 1, 300);
  EXPECT_EQ(server().Stats().inline_calls, 0u);
}

TEST_F(InlineCallsThreads, NoCallRunsInlineWithTheOptionOffOrWithTheProgramsExecutor) {
  boost::asio::thread_pool threads(1);
  for (const ManagerOptions& options : {ManagerOptions{.inline_short_handlers = false},
                                        ManagerOptions{.worker_executor = threads.executor()}}) {
    Start(options);
    pair_->Load(kShort, 1, 1, 1'000);
    EXPECT_EQ(server().Stats().inline_calls, 0u);
    pair_.reset();
  }
}

// Leaves the loop again and again, for times around the standby thread's patience, and with pauses in
// which that thread goes to sleep.
class RandomTrips final : public LoopRunner::Work {
 public:
  explicit RandomTrips(int trips) : left_(trips) {
    runner_.Start();
    asio::post(io_, [this] { Next(); });
    ended_.wait();
    runner_.Stop();
  }

  int left() const { return left_; }
  uint64_t takeovers() const { return runner_.takeovers(); }
  uint64_t notified() const { return notified_; }

 private:
  void Next() {
    EXPECT_FALSE(std::exchange(inside_, true));
    if (left_ == 0) {
      ended_.count_down();
    } else {
      if (runner_.CanLeave()) {
        --left_;
        if (random_() % 16 == 0) std::this_thread::sleep_for(2 * LoopRunner::kPatience);
        kind_ = random_() % 16;
        away_ = std::chrono::microseconds(random_() % 2'500);
        runner_.Leave(*this);
      }
      asio::post(io_, [this] { Next(); });
    }
    inside_ = false;
  }

  void Run() override {
    EXPECT_FALSE(io_.get_executor().running_in_this_thread());
    if (kind_ == 0) asio::post(io_, asio::use_future).wait();
    if (kind_ == 1) {
      BlockingCall<int>(
          [&](auto handler) { asio::post(io_, [handler]() mutable { handler(1); }); });
    }
    if (kind_ == 2 || kind_ == 3) std::this_thread::sleep_for(away_);
  }
  void OnTakeOver() override { ++notified_; }

  asio::io_context io_{1};
  LoopRunner runner_{
      io_, {}, /*quota_cores=*/64, [](std::string_view line) { ADD_FAILURE() << line; }};
  std::latch ended_{1};
  std::mt19937 random_{1};
  int left_;
  bool inside_ = false;
  uint64_t notified_ = 0;
  uint32_t kind_ = 0;
  std::chrono::microseconds away_{0};
};

TEST(LoopRunnerThreads, ExactlyOneThreadHasTheLoopAfterEachTrip) {
  const RandomTrips trips(1'500);
  EXPECT_EQ(trips.left(), 0);
  EXPECT_GT(trips.takeovers(), 100u);
  EXPECT_EQ(trips.notified(), trips.takeovers());
}

TEST_F(InlineCallsThreads, PoolThatIsLimitedToOneWorkerRunsAllCallsOnOneThread) {
  pair_.emplace(ManagerOptions{.worker_threads = 1, .limits = {.max_worker_threads = 1}});
  const auto count = [](int) {
    thread_local int calls = 0;
    return ++calls;
  };
  ASSERT_EQ(kShort.Register(server(), count), absl::OkStatus());
  pair_->Connect();
  for (int i = 1; i <= 2000; ++i) ASSERT_EQ(kShort.CallBlocking(pair_->peer, 0).value(), i);
}

}  // namespace
}  // namespace grid::live
