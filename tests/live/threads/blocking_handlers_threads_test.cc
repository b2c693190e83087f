// Handlers of a test kit's cluster that wait for what the kit does not see, or on threads that the
// test has brought.
#include <gtest/gtest.h>

#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <memory>
#include <thread>

#include "grid/testing/cluster.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

namespace grid {
namespace {

using namespace std::chrono_literals;

constexpr SingleHandler<int, int> kAskOther{HandlerId{110}};
constexpr SingleHandler<int, int> kTwice{HandlerId{111}};
constexpr StreamHandler<int, NoPayload, int> kCountTo{HandlerId{112}};

void Register(Manager& manager, testing::Cluster*& cluster) {
  absl::Status status = kTwice.Register(
      manager,
      [](const int& number, RequestContext&) -> absl::StatusOr<int> { return 2 * number; });
  // Blocks in a future, after a sleep.
  status.Update(kAskOther.Register(
      manager, [&cluster](const int& number, RequestContext&) -> absl::StatusOr<int> {
        std::this_thread::sleep_for(50ms);
        return kTwice.Call(cluster->Peer(1, 0), number, {}, asio::use_future).get();
      }));
  status.Update(
      kCountTo.Register(manager, [](const int& last, auto& out, RequestContext&) -> absl::Status {
        absl::Status written;
        for (int i = 1; written.ok() && i <= last; ++i) {
          if (i % 10 == 0) std::this_thread::sleep_for(1ms);
          written = out.WriteBlocking(i);
        }
        return written;
      }));
  EXPECT_TRUE(status.ok()) << status;
}

class BlockingHandlersThreads : public ::testing::TestWithParam<bool> {
 protected:
  BlockingHandlersThreads() {
    testing::ClusterOptions options;
    options.setup = [this](int, Manager& manager) { Register(manager, all_); };
    if (GetParam()) {
      options.adjust = [this](int, ManagerOptions& node) {
        node.worker_executor = pool_.get_executor();
      };
    }
    cluster_ = std::make_unique<testing::Cluster>(options);
    all_ = cluster_.get();
  }

  asio::thread_pool pool_{2};
  testing::Cluster* all_ = nullptr;
  std::unique_ptr<testing::Cluster> cluster_;
};

INSTANTIATE_TEST_SUITE_P(Both, BlockingHandlersThreads, ::testing::Bool(), [](const auto& lent) {
  return lent.param ? "ThreadsOfTheTest" : "ThreadsOfTheCluster";
});

TEST_P(BlockingHandlersThreads, WaitInAFuture_AndAnswerInTime) {
  ASSERT_TRUE(cluster_->StartAll());
  for (int i = 0; i < 5; ++i) {
    absl::StatusOr<int> reply = absl::UnknownError("never");
    EXPECT_TRUE(cluster_->Run(
        [](Connection to, int number, absl::StatusOr<int>& out) -> asio::awaitable<void> {
          out = co_await kAskOther.Call(to, number, {.timeout = 10s});
        }(cluster_->Peer(0, 1), i, reply)));
    ASSERT_TRUE(reply.ok()) << reply.status();
    EXPECT_EQ(*reply, 2 * i);
  }
}

TEST_P(BlockingHandlersThreads, MoreStreamsThanThreads_AllEnd) {
  ASSERT_TRUE(cluster_->StartAll());
  int ended = 0;
  for (int i = 0; i < 6; ++i) {
    cluster_->Spawn([](Connection to, int& count) -> asio::awaitable<void> {
      auto counting = kCountTo.Open(to, 50);
      EXPECT_TRUE(counting.ok()) << counting.status();
      if (!counting.ok()) co_return;
      int sum = 0;
      const absl::Status status = co_await counting->Results([&](int number) {
        sum += number;
        return absl::OkStatus();
      });
      EXPECT_TRUE(status.ok()) << status;
      EXPECT_EQ(sum, 50 * 51 / 2);
      ++count;
    }(cluster_->Peer(0, 1), ended));
  }
  EXPECT_TRUE(cluster_->RunUntil([&] { return ended == 6; }, 30s));
}

TEST_P(BlockingHandlersThreads, EndOfTheCluster_WaitsForAHandlerThatIsBusy) {
  ASSERT_TRUE(cluster_->StartAll());
  cluster_->Peer(0, 1).Request(kAskOther.id(), {}, {}, [](const absl::StatusOr<Buffer>&) {});
  cluster_->RunFor(10ms);
  cluster_.reset();
}

}  // namespace
}  // namespace grid
