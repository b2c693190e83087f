// Programs without plumbing: Serve, and calls that block.
#include "grid/serve.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <boost/asio/use_future.hpp>
#include <chrono>
#include <csignal>
#include <future>
#include <string>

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
