// Managers on the host program's one io_context that several threads run: calls, streams, lost
// connections, Drain and Stop, all at once. For the thread sanitizer as much as for what it checks.
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tests/live/embedding_kit.h"
#include "tests/live/free_port.h"
#include "tests/live/shared_io_kit.h"

namespace grid::live {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr HandlerId kTakeTurn{10};       // on the I/O thread
constexpr HandlerId kTakeTurnLater{11};  // a coroutine that waits in between
constexpr HandlerId kEchoStream{12};

class SharedIoThreads : public ::testing::TestWithParam<const char*> {
 protected:
  SharedIoThreads() {
    const bool tls = GetParam() == std::string("Tls");
    hosts_ = {NameOf(FreePort(), tls), NameOf(FreePort(), tls)};
  }

  std::unique_ptr<Manager> NewManager(size_t number) {
    ManagerOptions options = NodeOptions(hosts_[number]);
    options.io_contexts = {&host_->io()};
    auto manager = NewNode(options, hosts_[1 - number], /*start=*/false);
    EXPECT_TRUE(manager
                    ->RegisterSingle({.id = kTakeTurn, .run_on = RunOn::kIoThread},
                                     SingleFunction([this](BytesView, RequestContext&) {
                                       turns_.Take();
                                       return absl::StatusOr<Buffer>(Buffer());
                                     }))
                    .ok());
    EXPECT_TRUE(manager
                    ->RegisterSingle({.id = kTakeTurnLater},
                                     SingleCoroutine([this](Buffer, RequestContext&) {
                                       return TakeTurnLater();
                                     }))
                    .ok());
    EXPECT_TRUE(manager
                    ->RegisterStream({.id = kEchoStream, .in_capacity = 4, .out_capacity = 4},
                                     StreamCoroutine([this](Stream& stream, RequestContext&) {
                                       return EchoAll(stream);
                                     }))
                    .ok());
    EXPECT_TRUE(manager->Start().ok());
    const auto port = manager->Listen(hosts_[number].substr(hosts_[number].rfind('/') + 1));
    EXPECT_TRUE(port.ok()) << port.status();
    return manager;
  }

  asio::awaitable<absl::StatusOr<Buffer>> TakeTurnLater() {
    turns_.Take();
    asio::steady_timer pause(host_->io(), milliseconds(1));
    co_await pause.async_wait(asio::use_awaitable);
    turns_.Take();
    co_return Buffer();
  }
  asio::awaitable<absl::Status> EchoAll(Stream& stream) {
    for (;;) {
      ReadResult message = co_await stream.Read();
      turns_.Take();
      if (!message.ok()) co_return message.status();
      if (!message->has_value()) co_return absl::OkStatus();
      const absl::Status sent = co_await stream.Write((*message)->view());
      if (!sent.ok()) co_return sent;
    }
  }

  // A call whose completion has no executor of its own.
  void Call(Manager& from, const std::string& to, HandlerId handler, bool wait = true) {
    ++started_;
    from.Connection(to).Request(handler, AsBytes("x"),
                                {.timeout = seconds(60), .wait_for_ready = wait},
                                [this](const absl::StatusOr<Buffer>& reply) {
                                  turns_.Take();
                                  ++(reply.ok() ? answered_ : failed_);
                                });
  }
  bool AllCompleted() {
    return WaitFor([this] { return answered_ + failed_ == started_; });
  }

  std::vector<std::string> hosts_;
  Turns turns_;
  std::atomic<int> started_{0}, answered_{0}, failed_{0};
  std::optional<SharedIo> host_{std::in_place};
};
INSTANTIATE_TEST_SUITE_P(Over, SharedIoThreads, ::testing::Values("Tcp", "Tls"),
                         [](const auto& info) { return std::string(info.param); });

TEST_P(SharedIoThreads, HandlersAndCompletionsTakeTurns) {
  auto a = NewManager(0);
  auto b = NewManager(1);
  constexpr int kCalls = 400;
  std::vector<std::thread> callers;
  for (int caller = 0; caller < 3; ++caller) {
    callers.emplace_back([&, caller] {
      for (int i = 0; i < kCalls; ++i) {
        const HandlerId handler = i % 2 == 0 ? kTakeTurn : kTakeTurnLater;
        caller == 0 ? Call(*a, hosts_[1], handler) : Call(*b, hosts_[0], handler);
      }
    });
  }
  for (std::thread& caller : callers) caller.join();
  EXPECT_TRUE(AllCompleted());
  EXPECT_EQ(answered_, 3 * kCalls);
  a->Stop();
  b->Stop();
  host_.reset();
  // Each call a completion; of the handlers one half takes one turn, the other two.
  EXPECT_EQ(turns_.count(), 3 * kCalls + 3 * kCalls * 3 / 2);
}

TEST_P(SharedIoThreads, StreamsOfTheProgramsCoroutines) {
  auto a = NewManager(0);
  auto b = NewManager(1);
  ASSERT_TRUE(Echo(*a, hosts_[1]).ok());
  ASSERT_TRUE(Echo(*b, hosts_[0]).ok());
  const auto talk = [](Manager& from, std::string to) -> asio::awaitable<int> {
    StreamOptions options{.has_input = true, .in_capacity = 4, .out_capacity = 4};
    absl::StatusOr<Stream> stream = from.Connection(to).OpenStream(kEchoStream, {}, options);
    if (!stream.ok()) co_return 0;
    int echoed = 0;
    for (; echoed < 100; ++echoed) {
      const std::string text = std::to_string(echoed);
      const absl::Status sent = co_await stream->Write(AsBytes(text));
      if (!sent.ok()) break;
      const ReadResult message = co_await stream->Read();
      if (!message.ok() || !message->has_value() || (*message)->text() != text) break;
    }
    stream->CloseSend();
    co_return echoed;
  };
  std::vector<std::future<int>> talks;
  for (int i = 0; i < 40; ++i) {
    talks.push_back(asio::co_spawn(
        host_->io(), i % 2 == 0 ? talk(*a, hosts_[1]) : talk(*b, hosts_[0]), asio::use_future));
  }
  for (std::future<int>& echoed : talks) EXPECT_EQ(echoed.get(), 100);
  // On any of its threads: they may be all that there are.
  host_->Run([&] {
    absl::StatusOr<Stream> stream = a->Connection(hosts_[1]).OpenStream(kEchoStream, {}, {});
    EXPECT_EQ(stream->ReadBlocking().status().code(), absl::StatusCode::kFailedPrecondition);
  });
  a->Stop();
  b->Stop();
}

TEST_P(SharedIoThreads, ConnectionsThatAreLostUnderLoad) {
  auto a = NewManager(0);
  auto b = NewManager(1);
  std::atomic<bool> over{false};
  std::thread caller([&] {
    while (!over) {
      // No faster than they end, however slow this machine is.
      for (int i = 0; i < 20 && started_ - answered_ - failed_ < 400; ++i) {
        Call(*a, hosts_[1], i % 2 == 0 ? kTakeTurn : kTakeTurnLater, i % 4 < 2);
        Call(*b, hosts_[0], kEchoHandler, i % 4 < 2);
      }
      std::this_thread::sleep_for(milliseconds(1));
    }
  });
  for (int round = 0; round < 20; ++round) {
    // Some connections are lost when they carry calls, the others wherever their making has got to.
    if (round % 4 < 2) {
      EXPECT_EQ(Echo(*a, hosts_[1]), absl::OkStatus());
      const int before = answered_;
      EXPECT_TRUE(WaitFor([&] { return answered_ > before; }));
    } else {
      std::this_thread::sleep_for(milliseconds(round));
    }
    const auto reconnect = [&] {
      EXPECT_TRUE(a->RemovePeer(hosts_[1]).ok());
      EXPECT_TRUE(a->AddPeer(hosts_[1]).ok());
    };
    round % 2 == 0 ? reconnect() : host_->Run(reconnect);
  }
  over = true;
  caller.join();
  EXPECT_EQ(Echo(*a, hosts_[1]), absl::OkStatus());
  EXPECT_TRUE(AllCompleted());
  a->Stop();
  b->Stop();
}

TEST_P(SharedIoThreads, TheyEndUnderLoad_AndTheIoContextMayGo) {
  for (int round = 0; round < 12; ++round) {
    SCOPED_TRACE("round " + std::to_string(round));
    host_.reset();
    host_.emplace();
    auto a = NewManager(0);
    auto b = NewManager(1);
    if (round % 3 > 0) {
      ASSERT_TRUE(Echo(*a, hosts_[1]).ok());
    }
    for (int i = 0; i < 100; ++i) {
      Call(*a, hosts_[1], i % 2 == 0 ? kTakeTurn : kTakeTurnLater);
      Call(*b, hosts_[0], kTakeTurnLater);
    }
    const Connection peer = a->Connection(hosts_[1]);
    std::promise<void> drained;
    const auto end = [&] { b->Drain(milliseconds(20), [&] { drained.set_value(); }); };
    round % 2 == 0 ? end() : host_->Run(end);
    if (round < 6) drained.get_future().wait();
    a->Stop();
    if (round >= 6) drained.get_future().wait();
    EXPECT_TRUE(AllCompleted()) << started_ << " " << answered_ << " " << failed_;
    host_.reset();
    EXPECT_EQ(peer.state(), ConnectionState::kShutdown);
  }
}

}  // namespace
}  // namespace grid::live
