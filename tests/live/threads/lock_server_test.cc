// The lock server of grid/docs/replication.md.
#include "tools/examples/lock_server.h"

#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "grid/manager.h"
#include "grid/peer_watch.h"
#include "tests/live/free_port.h"

namespace grid::manual_locks {
namespace {

using namespace std::chrono_literals;
using locks::kLock;
using locks::kUnlock;
using locks::LockServer;

// A grace period is either zero or longer than any test, so no result depends on the time.
class ManualLockServer : public ::testing::Test {
 protected:
  void StartServer(std::chrono::seconds grace) {
    locks_.emplace(grace);
    EXPECT_EQ(locks_->Register(server_), absl::OkStatus());
    EXPECT_EQ(server_.StartListening().status(), absl::OkStatus());
  }
  std::unique_ptr<Manager> StartClient(const std::string& name = "") {
    ManagerOptions options;
    options.local = name;
    options.client = true;
    options.log = NullLog();
    auto client = std::make_unique<Manager>(options);
    EXPECT_EQ(client->AddPeer(server_.local()), absl::OkStatus());
    EXPECT_EQ(client->Start(), absl::OkStatus());
    return client;
  }
  // Repeats a call that has lost its connection.
  absl::StatusOr<uint64_t> Lock(Manager& client) {
    const grid::Connection peer = client.Connection(server_.local());
    absl::StatusOr<uint64_t> token;
    Await([&] {
      token = kLock.CallBlocking(peer, "file", {.wait_for_ready = true});
      return !absl::IsUnavailable(token.status());
    });
    return token;
  }
  void Unlock(Manager& client, uint64_t token) {
    const grid::Connection peer = client.Connection(server_.local());
    EXPECT_EQ(kUnlock.CallBlocking(peer, token, {.wait_for_ready = true}).status(),
              absl::OkStatus());
  }
  static void Await(const std::function<bool()>& holds) {
    const auto end = std::chrono::steady_clock::now() + 60s;
    while (!holds()) {
      ASSERT_TRUE(std::chrono::steady_clock::now() < end) << "the condition never held";
      std::this_thread::sleep_for(1ms);
    }
  }

  std::atomic<bool> entered_{false}, returned_{false};
  std::optional<LockServer> locks_;
  Manager server_{ManagerOptions{.local = "http://127.0.0.1:" + std::to_string(live::FreePort()),
                                 .log = NullLog()}};
};

TEST_F(ManualLockServer, UnlockNeedsTheHolderAndItsCurrentToken) {
  StartServer(1h);
  const auto holder = StartClient(), other = StartClient();
  EXPECT_EQ(Lock(*holder).value_or(0), 1u);
  Unlock(*holder, 1);
  EXPECT_EQ(Lock(*holder).value_or(0), 2u);
  Unlock(*holder, 1);
  Unlock(*other, 2);
  EXPECT_EQ(Lock(*other).status().code(), absl::StatusCode::kAborted);
}

TEST_F(ManualLockServer, LockSurvivesAReconnectWithinTheGracePeriod) {
  StartServer(1h);
  const auto holder = StartClient();
  EXPECT_EQ(Lock(*holder).value_or(0), 1u);
  EXPECT_EQ(server_.Disconnect(server_.Connections().at(0).connection), absl::OkStatus());
  Await([&] { return holder->Stats().total.connects >= 2; });
  EXPECT_EQ(Lock(*holder).value_or(0), 1u);
}

TEST_F(ManualLockServer, UnnamedClientLosesItsLockAfterTheGracePeriod) {
  StartServer(0s);
  const auto holder = StartClient(), other = StartClient();
  EXPECT_EQ(Lock(*holder).value_or(0), 1u);
  EXPECT_EQ(Lock(*other).status().code(), absl::StatusCode::kAborted);
  holder->Stop();
  Await([&] { return Lock(*other).value_or(0) == 2; });
}

TEST_F(ManualLockServer, RestartedClientKeepsTheLockOfItsFirstCall) {
  StartServer(0s);
  const auto other = StartClient();
  for (uint64_t token = 1; token <= 5; ++token) {
    const auto holder = StartClient("db");
    EXPECT_EQ(Lock(*holder).value_or(0), token);
    EXPECT_EQ(Lock(*other).status().code(), absl::StatusCode::kAborted);
  }
}

TEST_F(ManualLockServer, SecondProcessOfTheSameNameDoesNotGetTheLock) {
  StartServer(1h);
  const auto holder = StartClient("db");
  EXPECT_EQ(Lock(*holder).value_or(0), 1u);
  const auto twin = StartClient("db");
  EXPECT_EQ(Lock(*twin).status().code(), absl::StatusCode::kAborted);
  twin->Stop();
  EXPECT_EQ(Lock(*holder).value_or(0), 1u);
}

TEST_F(ManualLockServer, HandlerThatOutlivesItsCallerTakesNoLock) {
  static constexpr SingleHandler<std::string, uint64_t> kLateLock{HandlerId{3}};
  const auto late_lock = [this](const std::string& name, RequestContext& context) {
    entered_ = true;
    Await([&] { return context.cancelled(); });
    absl::StatusOr<uint64_t> token = locks_->Lock(name, context);
    returned_ = true;
    return token;
  };
  ASSERT_EQ(kLateLock.Register(server_, late_lock), absl::OkStatus());
  StartServer(1h);
  const auto caller = StartClient(), other = StartClient();
  const std::string file = "file";
  auto call = kLateLock.Call(caller->Connection(server_.local()), file, {.wait_for_ready = true},
                             boost::asio::use_future);
  Await([&] { return entered_.load(); });
  caller->Stop();
  EXPECT_FALSE(call.get().ok());
  Await([&] { return returned_.load(); });
  EXPECT_EQ(Lock(*other).value_or(0), 1u);
}

TEST_F(ManualLockServer, CallerWithoutEventsGetsNoLock) {
  StartServer(1h);
  EXPECT_EQ(Lock(server_).status().code(), absl::StatusCode::kFailedPrecondition);
}

}  // namespace
}  // namespace grid::manual_locks
