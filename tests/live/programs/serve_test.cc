// Programs without plumbing: Serve, and calls that block.
#include "grid/serve.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <csignal>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/admin.h"
#include "grid/node.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/testing/capture_log.h"
#include "handlers/delivery.h"
#include "handlers/single_handler.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

constexpr SingleHandler<std::string, std::string> kGreet{HandlerId{9}};

ManagerOptions ClientOptions() { return {.local = "client", .client = true, .log = NullLog()}; }

TEST(Serve, ServesUntilASignal_AndLetsWhatRunsFinish) {
  const Names names;
  std::promise<void> begun;
  Manager server({.local = names.node, .log = NullLog()});
  ASSERT_TRUE(kGreet
                  .Register(server,
                            [&begun](const std::string& name) {
                              begun.set_value();
                              std::this_thread::sleep_for(std::chrono::milliseconds(300));
                              return "hello " + name;
                            })
                  .ok());
  auto served = std::async(std::launch::async, [&] { return Serve(server); });

  Manager client(ClientOptions());
  ASSERT_TRUE(client.AddPeer(names.node).ok());
  ASSERT_TRUE(client.Start().ok());
  auto greeting = std::async(std::launch::async, [&] {
    return kGreet.CallBlocking(client.Connection(names.node), "you", {.wait_for_ready = true});
  });
  begun.get_future().wait();
  ASSERT_EQ(kill(getpid(), SIGTERM), 0);
  const absl::StatusOr<std::string> answer = greeting.get();
  ASSERT_TRUE(answer.ok()) << answer.status();
  EXPECT_EQ(*answer, "hello you");
  EXPECT_TRUE(served.get().ok());
  EXPECT_EQ(kGreet.CallBlocking(client.Connection(names.node), "you").status().code(),
            absl::StatusCode::kUnavailable);
}

// Sends SIGTERM once Serve handles it.
absl::Status ServeUntilSignalled(const std::function<absl::Status()>& serve,
                                 const std::function<void()>& meanwhile) {
  std::signal(SIGTERM, SIG_DFL);
  // Open Asio's signal pipe on this thread, because ThreadSanitizer sees no order through sigaction.
  asio::io_context io;
  const asio::signal_set opens_pipe(io);
  auto served = std::async(std::launch::async, serve);
  EXPECT_TRUE(WaitUntil([] {
    struct sigaction action = {};
    return sigaction(SIGTERM, nullptr, &action) == 0 && action.sa_handler != SIG_DFL;
  }));
  meanwhile();
  kill(getpid(), SIGTERM);
  return served.get();
}

TEST(Serve, AcceptsARunningManager_WithOrWithoutAListener) {
  for (const bool listens : {false, true}) {
    const Names names;
    Manager server({.local = names.node, .log = NullLog()});
    ASSERT_TRUE(listens ? server.StartListening().ok() : server.Start().ok());
    const auto connect = [&] {
      Manager client(ClientOptions());
      EXPECT_TRUE(client.AddPeer(names.node).ok() && client.Start().ok());
      EXPECT_TRUE(client.Connection(names.node).WaitConnectedBlocking(kLimit).ok());
    };
    EXPECT_EQ(ServeUntilSignalled([&] { return Serve(server); }, connect), absl::OkStatus());
  }
}

TEST(Serve, AcceptsANodeThatHasSubscribed) {
  constexpr MessageType<int> kNews{"serve.news"};
  std::atomic<int> received = 0;
  Node node({.local = Names().node, .manager = {.log = NullLog()}});
  ASSERT_TRUE(node.Start().ok());
  ASSERT_TRUE(node.Subscribe("shop/news", kNews, [&](const int& news) { received = news; }).ok());
  const auto publish = [&] { EXPECT_TRUE(node.Topic("shop/news").SendBlocking(kNews, 7).ok()); };
  EXPECT_EQ(ServeUntilSignalled([&] { return Serve(node); }, publish), absl::OkStatus());
  EXPECT_EQ(received, 7);
}

TEST(Serve, AManagerIsNotReadyDuringItsDrainDelay) {
  const Names names;
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  Manager server({.local = names.node, .log = log});
  const auto admin = Admin::Start(server, {.address = AddressOf(names.other)}).value();
  auto served = std::async(std::launch::async, [&] {
    return Serve(server, {.drain_delay = std::chrono::milliseconds(100)});
  });
  ASSERT_TRUE(WaitUntil([&] { return Body(Http(names.other, "GET", "/readyz")) == "ready\n"; }));
  ASSERT_EQ(kill(getpid(), SIGTERM), 0);
  ASSERT_TRUE(WaitUntil([&] { return log->Count("leaving: no longer ready") == 1; }));
  EXPECT_EQ(Body(Http(names.other, "GET", "/readyz")), "not ready: leaving\n");
  EXPECT_TRUE(served.get().ok());
  const std::vector<testing::LogLine> lines = log->lines();
  const auto time_of = [&](const char* start) {
    return std::ranges::find_if(lines,
                                [&](const auto& line) { return line.text.starts_with(start); })
        ->time;
  };
  EXPECT_GE(time_of("draining") - time_of("leaving"), std::chrono::milliseconds(100));
}

TEST(Serve, ADrainThatClosesThePortLetsHandshakesFinish) {
  const Names names;
  ManagerOptions options{.local = names.node, .log = NullLog()};
  options.timeouts.handshake = std::chrono::seconds(60);
  Manager server(std::move(options));
  ASSERT_TRUE(server.StartListening().ok());
  const auto core = grid::internal::CoreAccess::Of(server);
  core->SetDrainDelay(std::chrono::seconds(1));
  const auto running_call = core->serving();  // holds the drain open

  asio::ip::tcp::iostream early("127.0.0.1", PortOf(names.node));
  early.expires_after(kLimit);
  early << "GET /nothing HTTP/1.1\r\n" << std::flush;
  ASSERT_TRUE(WaitUntil([&] { return server.Stats().handshakes_pending == 1; }));
  server.Drain(std::chrono::seconds(60), [] {});
  ASSERT_TRUE(
      WaitUntil([&] { return asio::ip::tcp::iostream("127.0.0.1", PortOf(names.node)).fail(); }));
  early << "Host: localhost\r\n\r\n" << std::flush;
  std::string response;
  std::getline(early, response);
  EXPECT_THAT(response, ::testing::StartsWith("HTTP/1.1 404"));
}

TEST(Serve, ANodeKeepsItsDrainDelayWhileItsManagerIsServed) {
  const Names names;
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  NodeOptions options{.local = names.node, .manager = {.log = log}};
  options.drain_delay = std::chrono::milliseconds(100);
  Node node(std::move(options));
  ASSERT_TRUE(node.Start().ok());
  // The second port shows when Serve has finished its start.
  const ServeOptions second{.address = AddressOf(names.other)};
  const auto stop = [&] {
    const auto core = grid::internal::CoreAccess::Of(node.manager());
    EXPECT_TRUE(WaitUntil([&] { return core->acceptor().Listens(second.address); }));
    EXPECT_EQ(node.Stop(), absl::OkStatus());
  };
  EXPECT_EQ(ServeUntilSignalled([&] { return Serve(node.manager(), second); }, stop),
            absl::OkStatus());
  EXPECT_EQ(log->Count("serving for 100 ms before the drain"), 1u);
}

TEST(Serve, SaysWhyItCantBegin) {
  const Names names;
  Manager server({.local = names.node, .log = NullLog()});
  EXPECT_EQ(Serve(server, {.address = "nowhere"}).code(), absl::StatusCode::kInvalidArgument);
}

TEST(CallBlocking, IsRefusedOnAnIoThread) {
  const Names names;
  Manager server({.local = names.node, .log = NullLog()});
  ASSERT_TRUE(kGreet.Register(server, [](const std::string& name) { return name; }).ok());
  ASSERT_TRUE(server.Start().ok());
  ASSERT_TRUE(server.Listen().ok());
  Manager client(ClientOptions());
  ASSERT_TRUE(client.AddPeer(names.node).ok());
  ASSERT_TRUE(client.Start().ok());
  const Connection peer = client.Connection(names.node);
  std::promise<absl::Status> inside;
  kGreet.Call(peer, "first", {.wait_for_ready = true}, [&](const absl::StatusOr<std::string>&) {
    inside.set_value(kGreet.CallBlocking(peer, "second").status());
  });
  const absl::Status refused = inside.get_future().get();
  EXPECT_EQ(refused.code(), absl::StatusCode::kFailedPrecondition) << refused;
  EXPECT_EQ(DeliveryOf(refused), Delivery::kNotSent);
}

TEST(CallBlocking, IsRefusedByAManagerThatWasNotStarted) {
  const Names names;
  Manager client(ClientOptions());
  ASSERT_TRUE(client.AddPeer(names.node).ok());
  const absl::Status refused =
      kGreet.CallBlocking(client.Connection(names.node), "you", {.wait_for_ready = true}).status();
  EXPECT_EQ(refused.code(), absl::StatusCode::kFailedPrecondition) << refused;
  EXPECT_EQ(DeliveryOf(refused), Delivery::kNotSent);
}

}  // namespace
}  // namespace grid::live
