// Responses that a blocking caller reads itself, beside all that the I/O thread must still do.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "grid/client.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/input_loan.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/testing/seeds.h"
#include "handlers/stream_handler.h"
#include "tests/live/free_port.h"
#include "tests/live/test_certificates.h"
#include "tests/live/wait_until.h"
#include "tests/temp_dir.h"

namespace grid::live {
namespace {

// Counts the responses that arrive on the thread that has made the request.
class DirectReadCounter final : public Requester {
 public:
  explicit DirectReadCounter(const Requester& target) : target_(target) {}

  void StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) const override {
    internal::ReplyReader* const reader = completion.reader();
    ReplyHandler counting(
        [this, caller = std::this_thread::get_id(),
         completion = std::move(completion)](absl::StatusOr<Buffer> reply) mutable {
          reads += std::this_thread::get_id() == caller;
          if (!reply.ok()) return completion.Fail(&unused_, reply.status());
          completion.Reply(unused_, *pool_, *std::move(reply));
        });
    counting.set_reader(reader);
    target_.StartRequest(handler, payload, options, std::move(counting));
  }

  mutable std::atomic<int> reads{0};

 private:
  const Requester& target_;
  mutable asio::io_context unused_;  // a blocking call completes on the system executor
  const std::shared_ptr<BufferPool> pool_ = BufferPool::Create();
};

enum class Socket { kTcp, kTls, kUnix };

class DirectReadsThreads : public ::testing::TestWithParam<Socket> {
 protected:
  static constexpr SingleHandler<std::string, std::string> kEcho{HandlerId{9}};
  static constexpr SingleHandler<std::string, std::string> kEchoOnIoThread{HandlerId{10}};
  static constexpr HandlerId kSilent{11};
  static constexpr StreamHandler<int, NoPayload, int> kOneItem{HandlerId{12}};

  DirectReadsThreads() { InputLoan::slowdown = 100; }
  ~DirectReadsThreads() override { InputLoan::slowdown = 1; }

  // Each piece of the program's code calls this, except for the blocking caller's own.
  void CheckThread(std::string_view piece) {
    EXPECT_NE(std::this_thread::get_id(), caller_.load()) << piece << " ran on the caller's thread";
  }

  void Start(ManagerOptions of_client = {}) {
    class CheckingLog final : public LogSink {
     public:
      explicit CheckingLog(DirectReadsThreads& test) : test_(test) {}
      void Log(LogLevel, std::string_view) override { test_.CheckThread("the log"); }

     private:
      DirectReadsThreads& test_;
    };
    const std::string address = "127.0.0.1:" + std::to_string(FreePort());
    ManagerOptions of_server{.local = "http://" + address, .log = NullLog()};
    of_client.sockets.send_buffer_bytes = 8192;  // leaves the caller's larger writes incomplete
    if (GetParam() == Socket::kUnix) of_server.local = "unix:" + folder_.File("socket");
    if (GetParam() == Socket::kTls) {
      const CertificateFiles files = certificates_.Issue("server", "IP:127.0.0.1");
      of_server.local = "https://" + address;
      of_server.tls = {.certificate_file = files.certificate, .key_file = files.key};
      of_client.tls = {.ca_file = certificates_.ca_file()};
    }
    of_client.log = std::make_shared<CheckingLog>(*this);
    client_.reset();
    server_.emplace(std::move(of_server));
    Serve(*server_);
    ASSERT_TRUE(server_->StartListening().ok());
    client_.emplace(server_->local(), std::move(of_client));
    Serve(client_->manager());
    ASSERT_EQ(kEcho.CallBlocking(*client_, "first").value_or("failed"), "first");
  }

  void Serve(Manager& manager) {
    const auto echo = [this](const std::string& text) -> absl::StatusOr<std::string> {
      CheckThread("a handler");
      if (text == "fail") return absl::NotFoundError("as asked");
      return text == "large" ? std::string(300'000, 'x') : text;
    };
    const auto one_item = [this](const int& item, decltype(kOneItem)::HandlerStream& stream,
                                 RequestContext&) -> asio::awaitable<absl::Status> {
      CheckThread("a stream's handler");
      co_return co_await stream.Write(item);
    };
    absl::Status status = kEcho.Register(manager, echo);
    status.Update(kEchoOnIoThread.Register(manager, echo, {.run_on = RunOn::kIoThread}));
    status.Update(kOneItem.Register(manager, one_item));
    status.Update(
        manager.RegisterSingle({.id = kSilent, .run_on = RunOn::kIoThread},
                               SingleStarter([this](Buffer, RequestContext&, SingleReply reply) {
                                 unanswered_.push_back(std::move(reply));
                               })));
    ASSERT_TRUE(status.ok()) << status;
  }

  // Calls until a response has been read by this thread.
  static bool CallUntilDirect(DirectReadCounter& to, const RequestOptions& options = {}) {
    const int before = to.reads;
    const auto call = [&] {
      EXPECT_EQ(kEchoOnIoThread.CallBlocking(to, "text", options).value_or("failed"), "text");
      return to.reads > before || HasFailure();
    };
    return WaitUntil(call, kLimit, std::chrono::milliseconds(0));
  }

  Connection ToClient() { return server_->Connection(client_->manager().local()); }

  std::atomic<std::thread::id> caller_;
  test::TempDir folder_;
  TestCertificates certificates_{"ca"};
  std::vector<SingleReply> unanswered_;
  std::optional<Manager> server_;
  std::optional<Client> client_;
};

TEST_P(DirectReadsThreads, EachKindOfTargetLetsItsCallerRead) {
  Start();
  const Connection connection = client_->manager().Connection(server_->local());
  const AnyPeer any = client_->Group()->Any(), hedged = client_->Group()->Hedged();
  for (const Requester* target :
       std::vector<const Requester*>{&*client_, &connection, &any, &hedged}) {
    DirectReadCounter to(*target);
    Metadata metadata;
    EXPECT_TRUE(CallUntilDirect(to));
    EXPECT_TRUE(CallUntilDirect(to, {.retry = {.attempts = 3}, .response_metadata = &metadata}));
  }
  const ManagerStats stats = client_->manager().Stats();
  EXPECT_EQ(stats.total.outgoing_requests, 0u);
  EXPECT_EQ(stats.total.bytes_out, server_->Stats().total.bytes_in);
}

TEST_P(DirectReadsThreads, RequestAfterTheLastCallIsServed) {
  Start({.timeouts = {.ping = std::chrono::hours(1)}});
  DirectReadCounter to(*client_);
  ASSERT_TRUE(CallUntilDirect(to));
  const auto echo = kEcho.CallBlocking(ToClient(), "back", {.timeout = std::chrono::seconds(5)});
  EXPECT_EQ(echo.value_or("failed"), "back");
}

TEST_P(DirectReadsThreads, CallThatGetsNoResponseEndsAtItsDeadline) {
  Start();
  DirectReadCounter to(*client_);
  ASSERT_TRUE(CallUntilDirect(to));
  const auto result = to.RequestBlocking(kSilent, {}, {.timeout = std::chrono::milliseconds(20)});
  EXPECT_EQ(result.status().code(), absl::StatusCode::kDeadlineExceeded);
}

TEST_P(DirectReadsThreads, ReportOfAnInterceptorNeverRunsOnTheCaller) {
  const auto intercept = [this](InterceptedCall& call) {
    call.OnOutcome([this](const absl::Status&) { CheckThread("an interceptor's report"); });
    return absl::OkStatus();
  };
  Start({.client_interceptors = {intercept}});
  const AnyPeer any = client_->Group()->Any();
  caller_ = std::this_thread::get_id();
  for (const Requester* to : std::vector<const Requester*>{&*client_, &any}) {
    for (int i = 0; i < InputLoan::kPenalty; ++i)
      ASSERT_TRUE(kEchoOnIoThread.CallBlocking(*to, "").ok());
  }
  caller_ = std::thread::id();
}

// Each event is drawn from the seed, and meets a caller that has the input.
TEST_P(DirectReadsThreads, ProgramsOtherCodeNeverRunsOnTheCaller) {
  for (const uint64_t seed : testing::Seeds(3)) {
    SCOPED_TRACE(seed);
    Start();
    Manager& manager = client_->manager();
    const PeerWatch watch =
        manager.WatchPeers([this](const PeerEvent&) { CheckThread("a peer's event"); });
    DirectReadCounter to(*client_);
    std::atomic<bool> may_fail{false}, stopped{false};
    std::atomic<std::function<void()>*> own_call{nullptr};
    std::jthread caller([&](const std::stop_token& stop) {
      caller_ = std::this_thread::get_id();
      for (int i = 0; !stop.stop_requested() && !stopped; ++i) {
        if (own_call != nullptr) {
          (*own_call)();
          own_call = nullptr;
        }
        const std::string text = std::to_string(i);
        const auto echo = kEchoOnIoThread.CallBlocking(
            to, text, {.connect_timeout = std::chrono::milliseconds(1)});
        EXPECT_TRUE(echo.ok() ? *echo == text : may_fail.load()) << echo.status();
      }
      caller_ = std::thread::id();
    });
    const auto await = [](const std::function<bool()>& holds) {
      return WaitUntil(holds, kLimit, std::chrono::milliseconds(1));
    };
    const auto on_caller = [&](std::function<void()> call) {
      own_call = &call;
      EXPECT_TRUE(await([&] { return own_call == nullptr; }));
    };
    std::atomic<int> pending{0};
    const auto finish = [&](std::string_view piece) {
      CheckThread(piece);
      --pending;
    };
    const auto call_async = [&] {
      ++pending;
      kEcho.Call(*client_, "async", {}, [&](const absl::StatusOr<std::string>& echo) {
        EXPECT_EQ(echo.value_or("failed"), "async");
        finish("a completion");
      });
    };
    const std::string block(20'000, 'b');
    asio::steady_timer timer(internal::CoreAccess::Of(manager)->context().loops->at(0).io());
    std::vector<std::function<void()>> events = {
        [&] { EXPECT_EQ(kEcho.CallBlocking(ToClient(), "in").value_or("failed"), "in"); },
        [&] { EXPECT_EQ(kEchoOnIoThread.CallBlocking(ToClient(), "io").value_or("failed"), "io"); },
        [&] { EXPECT_EQ(kOneItem.Open(ToClient(), 7)->ReadBlocking().value(), 7); },
        [&] { EXPECT_EQ(kOneItem.Open(*client_, 8)->ReadBlocking().value(), 8); },
        [&] { EXPECT_EQ(kEcho.CallBlocking(*client_, "two").value_or("failed"), "two"); },
        call_async,
        [&] { on_caller(call_async); },
        [&] {
          on_caller(
              [&] { EXPECT_TRUE(absl::IsNotFound(kEcho.CallBlocking(to, "fail").status())); });
        },
        [&] {
          on_caller(
              [&] { EXPECT_EQ(kEcho.CallBlocking(to, "large").value_or("").size(), 300'000u); });
        },
        [&] {
          on_caller([&] {
            EXPECT_EQ(kEcho.CallBlocking(to, block + block).value_or(""), block + block);
          });
        },
        [&] {
          ++pending;
          on_caller([&] {
            Buffer request = Buffer::CopyOf("\xa0");
            request.Attach(Attachment(AsBytes(block), [&] { finish("an attachment's release"); }));
            client_->manager()
                .Connection(server_->local())
                .RequestBlocking(kEcho.id(), std::move(request))
                .IgnoreError();
          });
        },
        [&] {
          ++pending;
          timer.expires_after(std::chrono::microseconds(100));
          timer.async_wait([&](boost::system::error_code) { finish("a timer"); });
        },
        [&] {
          may_fail = true;
          const uint64_t connects = manager.Stats().total.connects;
          EXPECT_TRUE(server_->Disconnect(server_->Connections().at(0).connection).ok());
          EXPECT_TRUE(await([&] { return manager.Stats().total.connects > connects; }));
        },
    };
    const auto await_direct_read = [&] {
      const int before = to.reads;
      return await([&] { return to.reads > before; });
    };
    std::shuffle(events.begin(), events.end(), std::mt19937_64(seed));
    for (const auto& event : events) {
      ASSERT_TRUE(await_direct_read());
      may_fail = false;
      event();
      ASSERT_TRUE(await([&] { return pending == 0; }));
    }
    ASSERT_TRUE(await_direct_read());
    may_fail = true;
    if (seed % 3 == 0) manager.Stop();
    if (seed % 3 == 1) server_->Stop();
    if (seed % 3 == 2) server_->Drain(std::chrono::hours(1), [] {});
    stopped = true;
  }
}

INSTANTIATE_TEST_SUITE_P(Sockets, DirectReadsThreads,
                         ::testing::Values(Socket::kTcp, Socket::kTls, Socket::kUnix));

}  // namespace
}  // namespace grid::live
