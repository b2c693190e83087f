// Messages that a caller or a worker writes itself, beside those of the I/O thread.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <functional>
#include <future>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/caller_pace.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/with_timeout.h"
#include "handlers/stream_handler.h"
#include "tests/live/default_pair.h"
#include "tests/live/embedding_kit.h"

namespace grid::live {
namespace {

TEST(TimedWritesThreads, ShareSocketWrites) {
  static constexpr int kRows = 10'000;
  static constexpr StreamHandler<int, NoPayload, int> kScan{HandlerId{9}};
  const auto scan = [](const int&, decltype(kScan)::HandlerStream& stream,
                       RequestContext&) -> asio::awaitable<absl::Status> {
    absl::Status status;
    for (int row = 0; row < kRows && status.ok(); ++row)
      status = co_await WithTimeout(std::chrono::seconds(60), stream.Write(row));
    co_return status;
  };
  DefaultPair pair;
  ASSERT_TRUE(kScan.Register(*pair.server, scan).ok());
  pair.Connect();
  auto stream = kScan.Open(pair.peer, 0).value();
  for (int row = 0; row < kRows; ++row) ASSERT_EQ(stream.ReadBlocking().value(), row);
  EXPECT_LT(pair.server->Connection(pair.client->local()).Stats().writes, kRows / 10u);
}

class DirectWritesThreads : public ::testing::Test {
 protected:
  static constexpr SingleHandler<std::string, std::string> kText{HandlerId{9}};
  static constexpr HandlerId kSilent{10};

  void Start(const ManagerOptions& both = {}) {
    pair_.emplace(both, both);
    absl::Status status =
        kText.Register(*pair_->server, [](const std::string& text) { return text; });
    status.Update(pair_->server->RegisterSingle(
        {.id = kSilent}, SingleStarter([this](Buffer, RequestContext&, SingleReply reply) {
          unanswered_.push_back(std::move(reply));
          ++silent_calls_;
        })));
    ASSERT_TRUE(status.ok()) << status;
    pair_->Connect();
    for (int i = 0; i < 10; ++i) ASSERT_TRUE(kText.CallBlocking(pair_->peer, "warm").ok());
  }

  // Whether `call` writes its request while the client's I/O thread is blocked.
  bool WritesWithoutTheIoThread(const std::function<void()>& call) {
    std::atomic<bool> blocked{false};
    std::promise<void> release;
    IoLoop& loop = internal::CoreAccess::Of(*pair_->client)->context().loops->at(0);
    loop.Post([&blocked, released = release.get_future()] {
      blocked = true;
      released.wait();
    });
    EXPECT_TRUE(WaitFor([&] { return blocked.load(); }));
    const uint64_t writes = pair_->peer.Stats().writes;
    call();
    const bool written = pair_->peer.Stats().writes > writes;
    release.set_value();
    return written;
  }

  std::vector<SingleReply> unanswered_;
  std::atomic<int> silent_calls_{0};
  std::optional<DefaultPair> pair_;
};

TEST_F(DirectWritesThreads, CallsOfOneThreadKeepTheirOrderAndTheirBytesInPartialWrites) {
  Start({.sockets = {.send_buffer_bytes = 4096}});
  constexpr SingleHandler<std::pair<int, std::string>, int> kNumbered{HandlerId{11}};
  int expected = 0;
  const auto check = [&](const std::pair<int, std::string>& request) {
    EXPECT_EQ(request.first, expected++);
    EXPECT_EQ(request.second.find_first_not_of(static_cast<char>(request.first)),
              std::string::npos);
    return 0;
  };
  ASSERT_TRUE(kNumbered.Register(*pair_->server, check, {.run_on = RunOn::kIoThread}).ok());
  std::mt19937 random(1);
  std::vector<std::future<absl::StatusOr<int>>> results;
  for (int i = 0; i < 3'000; ++i) {
    const std::pair request(i, std::string(random() % 8 == 0 ? random() % 60'000 : 9, char(i)));
    results.push_back(kNumbered.Call(pair_->peer, request, {}, asio::use_future));
    if (random() % 3 == 0) results.back().wait();
  }
  for (auto& result : results) ASSERT_TRUE(result.get().ok());
}

TEST_F(DirectWritesThreads, BlockingCallersGetTheirOwnResponses) {
  Start({.sockets = {.send_buffer_bytes = 4096}});
  std::vector<std::thread> callers;
  for (unsigned seed = 0; seed < 3; ++seed) {
    callers.emplace_back([this, seed] {
      std::mt19937 random(seed);
      for (int i = 0; i < 2'000; ++i) {
        const std::string text(random() % 16 == 0 ? random() % 140'000 : 9, char(random()));
        ASSERT_EQ(kText.CallBlocking(pair_->peer, text).value_or("failed"), text);
      }
    });
  }
  for (std::thread& caller : callers) caller.join();
  const ManagerStats stats = pair_->client->Stats();
  EXPECT_EQ(stats.total.outgoing_requests, 0u);
  ASSERT_EQ(stats.called.size(), 1u);
  EXPECT_EQ(stats.called[0].calls, 6'010u);
}

TEST_F(DirectWritesThreads, AfterALargeResponseARequestDoesNotWaitForTheIoThread) {
  Start();
  const auto call_silent = [&] {
    pair_->peer.Request(kSilent, BytesView(), {}, [](const absl::StatusOr<Buffer>&) {});
  };
  call_silent();  // stays in flight
  const std::string large(CallerPace::kLargeResponseBytes, 'x');
  // Repeat it, because the loop keeps its lock after the event of a timer.
  EXPECT_TRUE(WaitFor([&] {
    EXPECT_EQ(kText.CallBlocking(pair_->peer, large).value_or("failed"), large);
    return WritesWithoutTheIoThread(call_silent);
  }));
}

TEST_F(DirectWritesThreads, ALoneBlockDoesNotWaitForTheIoThread) {
  Start();
  constexpr SingleHandler<WithAttachment<std::string>, size_t> kPut{HandlerId{11}};
  const auto put = [](const WithAttachment<std::string>& block) {
    return block.value.size() + block.attachment.size();
  };
  ASSERT_TRUE(kPut.Register(*pair_->server, put).ok());
  for (const size_t size : {16 << 10, 64 << 10, 128 << 10}) {
    const std::string bytes(size, 'x');
    for (const auto& block : {WithAttachment<std::string>{bytes},
                              WithAttachment<std::string>{"", Buffer::CopyOf(bytes)}}) {
      ASSERT_TRUE(WaitFor([&] {
        std::future<absl::StatusOr<size_t>> result;
        const bool written = WritesWithoutTheIoThread(
            [&] { result = kPut.Call(pair_->peer, block, {}, asio::use_future); });
        EXPECT_EQ(result.get().value_or(0), size);
        return written;
      })) << size;
    }
  }
}

TEST_F(DirectWritesThreads, DeadlineFiresThoughTheIoThreadSleepsUntilTheNextPing) {
  Start({.timeouts = {.ping = std::chrono::hours(1)}});
  const auto result =
      pair_->peer.RequestBlocking(kSilent, {}, {.timeout = std::chrono::milliseconds(20)});
  EXPECT_EQ(result.status().code(), absl::StatusCode::kDeadlineExceeded);
}

TEST_F(DirectWritesThreads, CallCanBeCancelled) {
  Start();
  asio::cancellation_signal signal;
  auto result = pair_->peer.Request(kSilent, BytesView(), {},
                                    asio::bind_cancellation_slot(signal.slot(), asio::use_future));
  ASSERT_TRUE(WaitFor([&] { return silent_calls_ == 1; }));
  signal.emit(asio::cancellation_type::terminal);
  EXPECT_EQ(result.get().status().code(), absl::StatusCode::kCancelled);
}

TEST_F(DirectWritesThreads, RefusedCallFailsAsNotSent) {
  Start();
  const auto result = kText.CallBlocking(pair_->peer, "late", {.deadline = TimePoint()});
  EXPECT_EQ(result.status().code(), absl::StatusCode::kDeadlineExceeded);
  EXPECT_EQ(DeliveryOf(result.status()), Delivery::kNotSent);
}

TEST_F(DirectWritesThreads, RequestIsReleasedOutsideTheCallAndWithoutAResponse) {
  Start({.timeouts = {.ping = std::chrono::hours(1)}});
  std::atomic<int> released{0};
  const auto send = [&](const RequestOptions& options) {
    Buffer request;
    request.Attach(Attachment(AsBytes("block"), [&, caller = std::this_thread::get_id()] {
      EXPECT_NE(std::this_thread::get_id(), caller);
      ++released;
    }));
    pair_->peer.Request(kSilent, std::move(request), options, [](const absl::StatusOr<Buffer>&) {});
  };
  send({.deadline = TimePoint()});  // refused
  ASSERT_TRUE(WaitFor([&] { return released == 1; }));
  send({.timeout = std::chrono::hours(1)});
  ASSERT_TRUE(WaitFor([&] { return released == 2 && silent_calls_ == 1; }));
}

TEST_F(DirectWritesThreads, ReleaseMayOverwriteTheBytesAndStartACall) {
  Start({.sockets = {.send_buffer_bytes = 4096}});
  constexpr SingleHandler<WithAttachment<int>, WithAttachment<int>> kBlock{HandlerId{11}};
  std::atomic<int> released{0};
  const auto lend = [&](int size) {
    auto bytes = std::make_shared<std::string>(size, 'b');
    return WithAttachment<int>{
        size, Attachment(AsBytes(*bytes), [&, bytes] {
          bytes->assign(bytes->size(), 'x');
          kText.Call(pair_->peer, "", {},
                     [&](const absl::StatusOr<std::string>& text) { released += text.ok(); });
        })};
  };
  const auto answer = [&](const WithAttachment<int>& block) {
    EXPECT_EQ(block.attachment.text(), std::string(block.attachment.size(), 'b'));
    return lend(static_cast<int>(block.attachment.size()));
  };
  ASSERT_TRUE(kBlock.Register(*pair_->server, answer).ok());
  std::mt19937 random(1);
  for (int i = 1; i <= 200; ++i) {
    const size_t size =
        i % 2 == 0 ? 16'376 + random() % 16 : 1 + random() % (i % 4 == 1 ? 16'384 : 140'000);
    const auto response = kBlock.CallBlocking(pair_->peer, lend(static_cast<int>(size)));
    ASSERT_EQ(response.value().attachment.text(), std::string(size, 'b'));
    ASSERT_TRUE(WaitFor([&] { return released == 2 * i; }));
  }
}

// The log line comes when the link can be found, but has not written its ConnectResponse yet.
TEST_F(DirectWritesThreads, CallThatFindsANewConnectionDoesNotOvertakeItsHandshake) {
  class CallingLog final : public LogSink {
   public:
    void Log(LogLevel, std::string_view line) override {
      if (line.starts_with("connected to second")) std::thread(call).join();
    }
    std::function<void()> call;
  };
  const auto log = std::make_shared<CallingLog>();
  std::future<absl::StatusOr<std::string>> echo;
  log->call = [&] {
    echo = kText.Call(pair_->server->Connection("second"), "early", {}, asio::use_future);
  };
  Start({.log = log});
  Manager second({.local = "second", .client = true, .log = NullLog()});
  absl::Status status = kText.Register(second, [](const std::string& text) { return text; });
  status.Update(second.AddPeer(pair_->server->local()));
  status.Update(second.Start());
  status.Update(
      kText.CallBlocking(second.Connection(pair_->server->local()), "", {.wait_for_ready = true})
          .status());
  ASSERT_TRUE(status.ok()) << status;
  EXPECT_EQ(echo.get().value_or("failed"), "early");
  EXPECT_EQ(pair_->server->Stats().accepted, 2u);
}

TEST_F(DirectWritesThreads, EitherManagerMayStopOrDrainDuringTheCalls) {
  for (int round = 0; round < 60; ++round) {
    Start();
    std::atomic<int> calls{0};
    std::thread caller([&] {
      const std::string text(round % 2 == 0 ? 5 : 100'000, 'x');
      while (kText.CallBlocking(pair_->peer, text).ok()) ++calls;
    });
    while (calls < round) std::this_thread::yield();
    if (round % 3 == 0) pair_->client->Stop();
    if (round % 3 == 1) pair_->server->Stop();
    if (round % 3 == 2) pair_->server->Drain(std::chrono::hours(1), [] {});
    caller.join();
  }
}

}  // namespace
}  // namespace grid::live
