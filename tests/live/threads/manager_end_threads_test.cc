// A Manager's own threads: it can be destroyed on them, and they survive the program's exceptions.
#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <memory>
#include <stdexcept>

#include "absl/strings/str_cat.h"
#include "grid/manager.h"
#include "grid/testing/capture_log.h"
#include "handlers/single_handler.h"
#include "tests/live/free_port.h"

namespace grid::manager_end_test {
namespace {

constexpr SingleHandler<int, int> kSame{HandlerId{9}}, kEndServer{HandlerId{10}};
constexpr RequestOptions kWaiting = {.timeout = std::chrono::seconds(30), .wait_for_ready = true};

class ManagerEndThreads : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(kSame.Register(*server_, [](int n) { return n; }).ok());
    ASSERT_TRUE(server_->StartListening().ok());
    ASSERT_TRUE(client_->AddPeer(server_->local()).ok());
    ASSERT_TRUE(client_->Start().ok());
    peer_ = client_->Connection(server_->local());
    ASSERT_TRUE(kSame.CallBlocking(peer_, 1, kWaiting).ok());
  }
  // Ready when `manager` has ended completely: it destroys its handlers last.
  static std::future<void> EndOf(Manager& manager) {
    const auto ended = std::make_shared<std::promise<void>>();
    const std::shared_ptr<void> sign(nullptr, [ended](void*) { ended->set_value(); });
    EXPECT_TRUE((SingleHandler<int, int>(HandlerId{11})
                     .Register(manager, [sign](int n) { return n; })
                     .ok()));
    return ended->get_future();
  }

  const std::shared_ptr<testing::CaptureLog> log_ =
      std::make_shared<testing::CaptureLog>(RealClock());
  std::unique_ptr<Manager> server_ = std::make_unique<Manager>(
      ManagerOptions{.local = absl::StrCat("http://127.0.0.1:", live::FreePort())});
  std::unique_ptr<Manager> client_ =
      std::make_unique<Manager>(ManagerOptions{.local = "caller", .client = true, .log = log_});
  Connection peer_;
};

TEST_F(ManagerEndThreads, DestroyedInItsOwnCompletion) {
  const std::future<void> ended = EndOf(*client_);
  kSame.Call(peer_, 1, {}, [client = std::move(client_)](const absl::StatusOr<int>&) {});
  ended.wait();
  EXPECT_TRUE(IsDisconnected(kSame.CallBlocking(peer_, 1).status()));
}

TEST_F(ManagerEndThreads, DestroyedInItsOwnHandler) {
  const std::future<void> ended = EndOf(*server_);
  Manager& server = *server_;
  const auto owner = std::make_shared<std::unique_ptr<Manager>>(std::move(server_));
  ASSERT_TRUE(kEndServer.Register(server, [owner](int n) { return owner->reset(), n; }).ok());
  kEndServer.CallBlocking(peer_, 1).IgnoreError();
  ended.wait();
  EXPECT_FALSE(kSame.CallBlocking(peer_, 1).ok());
}

TEST_F(ManagerEndThreads, DestroyedInStopped) {
  const std::future<void> server_ended = EndOf(*server_), client_ended = EndOf(*client_);
  Manager* const server = server_.release();
  Manager* const client = client_.release();
  server->Drain(std::chrono::seconds(10), [server] { delete server; });
  server_ended.wait();
  client->StopAsync([client] { delete client; });
  client_ended.wait();
  EXPECT_EQ(peer_.state(), ConnectionState::kShutdown);
}

TEST_F(ManagerEndThreads, ACompletionsException_IsLoggedAndCounted) {
  std::promise<void> thrown;
  kSame.Call(peer_, 1, {}, [&](const absl::StatusOr<int>&) {
    thrown.set_value();
    throw std::runtime_error("the program's\nfault");
  });
  thrown.get_future().wait();
  EXPECT_EQ(kSame.CallBlocking(peer_, 2).value_or(0), 2);
  client_->Stop();
  EXPECT_EQ(client_->Stats().callback_exceptions, 1u);
  EXPECT_EQ(log_->Count("the program\\'s\\nfault", LogLevel::kError), 1u);
}

}  // namespace
}  // namespace grid::manager_end_test
