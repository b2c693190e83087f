// Streams and TLS as a program uses them from its own threads, and the report on the I/O threads.
#include <gmock/gmock.h>
#include <openssl/err.h>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/co_spawn.hpp>
#include <future>

#include "grid/testing/random.h"
#include "handlers/internal/resources.h"
#include "handlers/stream_handler.h"
#include "tests/live/default_pair.h"
#include "tests/live/test_certificates.h"
#include "tests/live/tools_fixture.h"

namespace grid::own_threads_test {

constexpr SingleHandler<std::string, std::string> kEcho{HandlerId{1}};
// Reads as many numbered messages as it is told, writes them back, and ends with an error.
constexpr StreamHandler<int, std::string, std::string> kNumbers{HandlerId{2}};

// Some are too large for the outbox.
std::string Numbered(int i) {
  return absl::StrCat(i, std::string(i % 97 == 96 ? 20'000 : 100, 'x'));
}

absl::Status ServeNumbers(int count, TypedStream<std::string, std::string>& stream,
                          RequestContext&) {
  for (int i = 0; i < count; ++i) EXPECT_EQ(stream.ReadBlocking().value(), Numbered(i));
  for (int i = 0; i < count; ++i) stream.WriteBlocking(Numbered(i)).IgnoreError();
  return absl::AbortedError("the end");
}

asio::awaitable<void> ExchangeNumbers(Connection peer, int count, int surplus) {
  auto stream = kNumbers.Open(peer, count).value();
  const auto thread = std::this_thread::get_id();
  for (int i = 0; i < count + surplus; ++i) {
    const std::string message = Numbered(i);
    const absl::Status written = co_await stream.Write(message);
    if (!written.ok()) break;
  }
  stream.CloseSend();
  int read = 0;
  const absl::Status ended = co_await stream.Results([&](const std::string& message) {
    EXPECT_EQ(message, Numbered(read++));
    EXPECT_EQ(std::this_thread::get_id(), thread);
    return absl::OkStatus();
  });
  EXPECT_EQ(read, count);
  EXPECT_TRUE(absl::IsAborted(ended)) << ended;
}

TEST(AwaitedStreams, KeepTheirOrderAndTheHandlersError) {
  asio::io_context io;  // must outlive the managers
  live::DefaultPair pair;
  ASSERT_TRUE(kNumbers.Register(*pair.server, ServeNumbers).ok());
  pair.Connect();
  for (const auto& [count, surplus] :
       {std::pair(1, 0), std::pair(10'000, 0), std::pair(3, 100'000)}) {
    io.restart();
    auto done = asio::co_spawn(io, ExchangeNumbers(pair.peer, count, surplus), asio::use_future);
    io.run();
    done.get();
  }
}

TEST(AwaitedStreams, AWriteWithCreditCompletesWhileTheIoThreadIsBusy) {
  asio::io_context io;  // must outlive the managers
  live::DefaultPair pair;
  ASSERT_TRUE(kNumbers
                  .Register(*pair.server,
                            [](int, auto& stream, RequestContext&) {
                              return stream.ResultsBlocking([&](const std::string& text) {
                                return stream.WriteBlocking(text);
                              });
                            })
                  .ok());
  pair.Connect();
  auto stream = kNumbers.Open(pair.peer, 0).value();
  for (int i = 0; i < 2; ++i)
    ASSERT_TRUE(stream.WriteBlocking("a").ok() && stream.ReadBlocking().ok());
  std::promise<void> release;
  std::atomic<bool> busy{false};
  kEcho.Call(pair.peer, "", {}, [&busy, released = release.get_future()](const auto&) {
    busy = true;
    released.wait();
  });
  EXPECT_TRUE(live::WaitUntil([&] { return busy.load(); }));
  absl::Status written = absl::UnknownError("not completed");
  stream.Write("b", asio::bind_executor(io, [&](const absl::Status& status) { written = status; }));
  io.poll();
  EXPECT_EQ(written, absl::OkStatus());
  release.set_value();
  io.run();
  EXPECT_EQ(stream.ReadBlocking().value(), "b");
}

TEST(TlsFromSeveralThreads, CallsPass_AlsoAfterAnErrorOfOpenSsl) {
  live::TestCertificates authority("ca");
  const live::CertificateFiles files = authority.Issue("server", "IP:127.0.0.1");
  Manager server({.local = absl::StrCat("https://127.0.0.1:", live::FreePort()),
                  .tls = {.certificate_file = files.certificate, .key_file = files.key},
                  .log = NullLog()});
  ManagerOptions options{.client = true, .tls = {.ca_file = authority.ca_file()}, .log = NullLog()};
  Manager client(options);
  ASSERT_TRUE(kEcho.Register(server, [](const std::string& text) { return text; }).ok());
  ASSERT_TRUE(server.StartListening().ok() && client.AddPeer(server.local()).ok() &&
              client.Start().ok());
  const auto call = [&](uint64_t seed) {
    testing::Random random(seed);
    for (int i = 0; i < 300; ++i) {
      ERR_raise(ERR_LIB_USER, 1);
      const std::string text(std::array{1u, 500u, 16'385u, 130'000u}[random.Below(4)],
                             static_cast<char>(random.Next()));
      ASSERT_TRUE(
          kEcho.CallBlocking(client.Connection(server.local()), text, {.wait_for_ready = true})
              .value() == text);
    }
  };
  call(0);
  std::thread second(call, 1), third(call, 2);
  second.join();
  third.join();
  EXPECT_EQ(client.Stats().total.connects, 1u);
}

TEST(IoThreads, FollowTheCores_AndReportTheirCpuTime) {
  live::DefaultPair pair({.io_threads = ManagerOptions::kOnePerCore});
  pair.Connect();
  const ManagerStats stats = pair.server->Stats();
  ASSERT_EQ(stats.io_threads.size(), std::min<size_t>(internal::Resources().Cores(), 256));
  EXPECT_GT(stats.io_threads[0].cpu_seconds, 0);
  EXPECT_THAT(stats.setting_problems, ::testing::IsEmpty());
}

TEST(Futures, CompleteOnTheIoThreadWithoutAsiosSystemThreads) {
  live::DefaultPair pair;
  ASSERT_TRUE(kEcho.Register(*pair.server, [](const std::string& text) { return text; }).ok());
  pair.Connect();
  const auto thread = [](const auto&) { return std::this_thread::get_id(); };
  EXPECT_EQ(pair.peer.WaitConnected(std::chrono::seconds(10), asio::use_future(thread)).get(),
            kEcho.Call(pair.peer, "x", {}, asio::use_future(thread)).get());
}

}  // namespace grid::own_threads_test
