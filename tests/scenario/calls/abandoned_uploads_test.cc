// Uploads whose handlers wait for a disk with RunOnWorker, and whose callers give up. Node 0 calls node 1.
#include <gmock/gmock.h>

#include <boost/asio/io_context.hpp>
#include <functional>
#include <string>
#include <vector>

#include "grid/run_on_worker.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/scenario.h"

namespace grid::abandoned_uploads_test {

using ::testing::HasSubstr;

constexpr StreamHandler<NoPayload, std::string, NoPayload> kStore{HandlerId{145}, "store"};
constexpr size_t kBudget = 4 << 20, kMessage = 128 << 10;

// The workers are an io_context, so the disk hangs until the test runs that.
class AbandonedUploadsTest : public ScenarioTest {
 protected:
  void SetUp() override {
    MakeAndStart({.adjust = [this](int node, ManagerOptions& options) {
      if (node != 1) return;
      options.worker_executor = workers_.get_executor();
      options.limits.max_buffered_bytes = kBudget;
    }});
    const auto store = [this](decltype(kStore)::HandlerStream& stream, RequestContext& context) {
      return Store(stream, context);
    };
    ASSERT_TRUE(kStore.Register(cluster().manager(1), store, {.subroutes = {"a", "b"}}).ok());
  }
  void TearDown() override {
    RunWorkers(SIZE_MAX);
    EXPECT_EQ(written_, submitted_);
    ScenarioTest::TearDown();
    cluster_.reset();
  }

  asio::awaitable<absl::Status> Store(decltype(kStore)::HandlerStream& stream,
                                      RequestContext& context) {
    for (;;) {
      const auto message = co_await stream.Read();
      if (!message.ok() || !message->has_value()) co_return message.status();
      const auto write = [this] {
        ++written_;
        if (hangs_) during_write_();
      };
      ++submitted_;
      const absl::Status status = co_await RunOnWorker(cluster().manager(1), context, write);
      if (!status.ok()) co_return status;
    }
  }
  void RunWorkers(size_t functions) {
    workers_.restart();
    for (; functions > 0 && workers_.poll_one() > 0; --functions) cluster().Drain();
  }
  // Writes one message, and cancels the stream. Returns its end.
  absl::Status Abandon(const std::string& disk) {
    auto stream = kStore.Open(cluster().Peer(0, 1).Subroute(disk), {}).value();
    stream.Write(std::string(kMessage, 'x'), [](const absl::Status&) {});
    testing::Probe<decltype(stream)::Result> end;
    stream.Read(end.Handler());
    cluster().RunFor(milliseconds(20));
    stream.Cancel();
    cluster().RunFor(milliseconds(5));
    return end.value().status();
  }

  asio::io_context workers_;
  std::function<void()> during_write_ = [] {};
  bool hangs_ = true;
  size_t submitted_ = 0, written_ = 0;
};

TEST_F(AbandonedUploadsTest, HungDiskRejectsNewStreamsUntilAFunctionFinishes) {
  absl::Status end;
  for (int i = 0; i < 30; ++i) end = Abandon("a");
  EXPECT_EQ(submitted_, kBudget / 2 / kMessage + 3);  // with probes after 0, 100 and 300 ms
  EXPECT_TRUE(IsOverload(end)) << end;
  EXPECT_THAT(end.message(), HasSubstr("handler 145 (store) on subroute \"a\" finishes none"));
  EXPECT_EQ(cluster().log(1).Count("new streams are rejected", LogLevel::kWarning), 1u);
  EXPECT_TRUE(absl::IsCancelled(Abandon("b")));
  RunWorkers(5);
  EXPECT_TRUE(absl::IsCancelled(Abandon("a")));
}

// A write hangs by running the rest of the test, so each nested write stands for one more thread.
TEST_F(AbandonedUploadsTest, HungDiskIsBoundedInBytes_AndAHealthyDiskEndsTheRejections) {
  constexpr size_t kUploads = 100;
  size_t uploads = 0;
  during_write_ = [&] {
    while (uploads++ < kUploads) {
      Abandon("a").IgnoreError();
      workers_.poll_one();
    }
    if (uploads != kUploads + 1) return;
    EXPECT_LE(written_, kBudget / 2 / kMessage + 6);
    hangs_ = false;
    for (int i = 0; i < 10; ++i) {
      cluster().RunFor(i == 0 ? seconds(3) : milliseconds(150));
      auto stream = kStore.Open(cluster().Peer(0, 1).Subroute("a")).value();
      stream.Write("for a healthy disk", [](const absl::Status&) {});
      cluster().RunFor(milliseconds(20));
      EXPECT_EQ(workers_.poll_one(), 1u) << i;
    }
  };
  Abandon("a").IgnoreError();
  workers_.poll_one();
}

TEST_F(AbandonedUploadsTest, DiskThatFallsBehindRejectsNothing) {
  for (int i = 0; i < 45; ++i) {
    ASSERT_TRUE(absl::IsCancelled(Abandon("a"))) << i;
    if (i % 3 == 0) RunWorkers(1);
  }
  EXPECT_GT(submitted_ - written_, kBudget / 2 / kMessage);
}

TEST_F(AbandonedUploadsTest, LogSaysOnceThatTheBudgetEndsStreams) {
  std::vector<decltype(kStore)::CallerStream> streams;
  for (int i = 0; i < 12; ++i) {
    streams.push_back(kStore.Open(cluster().Peer(0, 1).Subroute("a")).value());
    streams.back().Write("for the disk", [](const absl::Status&) {});
  }
  cluster().RunFor(milliseconds(20));
  for (auto& stream : streams) stream.Write(std::string(1 << 20, 'x'), [](const absl::Status&) {});
  cluster().RunFor(seconds(1));
  EXPECT_LE(Stats(0, 1).outgoing_streams, 10u);
  EXPECT_EQ(cluster().log(1).Count("a limit has ended a stream of handler 145"), 1u);
  EXPECT_EQ(cluster().log(1).Count("max_buffered_bytes", LogLevel::kWarning), 1u)
      << cluster().LogText();
  EXPECT_EQ(cluster().log(0).Count("a limit has ended"), 0u);
}

}  // namespace grid::abandoned_uploads_test
