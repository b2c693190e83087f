// Many peers that together want more memory than a server's max_buffered_bytes. Node 0 is the server.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "tests/scenario/scenario.h"

namespace grid {
namespace {

class SharedBudgetTest : public ScenarioTest {
 protected:
  static constexpr HandlerId kRead{130}, kUpload{131}, kDownload{132};
  static constexpr size_t kBudget = size_t{16} << 20;
  static constexpr int kBusyPeers = 8, kQuietPeer = kBusyPeers + 1;

  void Start() {
    MakeAndStart({.nodes = kQuietPeer + 1,
                  .network = {.bytes_per_second = 2'000'000},
                  .adjust =
                      [](int node, ManagerOptions& options) {
                        if (node == 0) options.limits.max_buffered_bytes = kBudget;
                      },
                  .setup = [this](int, Manager& manager) { Register(manager); }});
  }
  void Register(Manager& manager) {
    absl::Status status =
        manager.RegisterSingle({.id = kRead}, [](BytesView, RequestContext& context) -> RawReply {
          Buffer response = context.NewBuffer(0);
          response.Append(AsBytes(std::string(256 << 10, 'r')));
          return response;
        });
    status.Update(manager.RegisterStream({.id = kUpload, .in_capacity = 1},
                                         StreamCoroutine([this](Stream& stream, RequestContext&) {
                                           return ReadAfter(stream, seconds(5));
                                         })));
    status.Update(manager.RegisterStream({.id = kDownload},
                                         StreamCoroutine([](Stream& stream, RequestContext&) {
                                           return Write(stream, 16 << 10, 4 << 20);
                                         })));
    ASSERT_EQ(status, absl::OkStatus());
  }

  asio::awaitable<absl::Status> ReadAfter(Stream& stream, Duration pause) {
    asio::awaitable<void> sleep = cluster().Sleep(pause);
    co_await std::move(sleep);
    for (;;) {
      const ReadResult read = co_await stream.Read();
      if (!read.ok() || !read->has_value()) co_return read.status();
    }
  }
  static asio::awaitable<absl::Status> Write(Stream& stream, size_t each, size_t total) {
    const std::string message(each, 'w');
    absl::Status status;
    for (size_t sent = 0; sent < total && status.ok(); sent += each) {
      status = co_await stream.Write(AsBytes(message));
    }
    co_return status;
  }
  asio::awaitable<void> Transfer(Stream stream, size_t each, size_t total) {
    absl::Status status = co_await Write(stream, each, total);
    stream.CloseSend();
    if (status.ok()) status = co_await ReadAfter(stream, {});
    Ended(status);
  }
  void Ended(const absl::Status& status) {
    EXPECT_EQ(status, absl::OkStatus());
    ++ended_;
  }

  // Runs until so many operations have ended, while another peer makes small calls. Returns the most
  // bytes that the server has held.
  uint64_t PeakUntilEnded(int operations) {
    uint64_t peak = 0;
    for (int i = 0; i < 300 && ended_ < operations; ++i) {
      cluster().RunFor(milliseconds(100));
      EXPECT_EQ(Text(cluster().Call(kQuietPeer, 0, kWorkerEcho, AsBytes("small"))), "small");
      peak = std::max(peak, cluster().manager(0).Stats().buffer_bytes_in_use);
    }
    EXPECT_EQ(ended_, operations);
    return peak;
  }
  uint64_t PeakOfUploads(size_t message_bytes) {
    Start();
    for (int i = 0; i < 12 * kBusyPeers; ++i) {
      const Connection server = cluster().Peer(1 + i % kBusyPeers, 0);
      cluster().Spawn(Transfer(server.OpenStream(kUpload, {}, {.has_input = true}).value(),
                               message_bytes, 512 << 10));
    }
    return PeakUntilEnded(12 * kBusyPeers);
  }

  int ended_ = 0;
};

TEST_F(SharedBudgetTest, LargeReadsOfManyPeersWait) {
  Start();
  for (int i = 0; i < 24 * kBusyPeers; ++i) {
    cluster()
        .Peer(1 + i % kBusyPeers, 0)
        .Request(kRead, AsBytes("block"), {},
                 [this](const RawReply& reply) { Ended(reply.status()); });
    cluster().RunFor(microseconds(100));
  }
  EXPECT_LT(PeakUntilEnded(24 * kBusyPeers), kBudget);
}

TEST_F(SharedBudgetTest, UploadsWaitWhileTheirHandlersStall) {
  EXPECT_LT(PeakOfUploads(16 << 10), kBudget);
}

TEST_F(SharedBudgetTest, UploadsWhoseFirstMessagesExceedTheBudgetAreNotBrokenOff) {
  EXPECT_EQ(PeakOfUploads(256 << 10) >> 20, 24u);
}

TEST_F(SharedBudgetTest, DownloadsWithLargeWindowsWait) {
  Start();
  for (int peer = 1; peer <= kBusyPeers; ++peer) {
    const StreamOptions options{.window = {.bytes = 4 << 20}};
    cluster().Spawn(
        Transfer(cluster().Peer(peer, 0).OpenStream(kDownload, {}, options).value(), 0, 0));
  }
  EXPECT_LT(PeakUntilEnded(kBusyPeers), kBudget);
}

TEST_F(SharedBudgetTest, IdleStreamsThatAllResumeIntoStoppedReadersDoNotBreak) {
  constexpr HandlerId kResumed{140};
  constexpr int kStreams = 100;
  constexpr size_t kMessage = 8 << 10, kSnapshot = 1 << 20;
  for (const int peers : {1, 4}) {
    TimePoint resumption;
    const auto read = [&](Stream& stream, RequestContext&) -> asio::awaitable<absl::Status> {
      for (size_t bytes = 0; bytes < kSnapshot; bytes += kMessage) {
        const ReadResult message = co_await stream.Read();
        if (!message.ok()) co_return message.status();
      }
      co_return co_await ReadAfter(stream, resumption + seconds(5) - cluster().Now());
    };
    const auto write = [&](Stream stream) -> asio::awaitable<void> {
      const absl::Status snapshot = co_await Write(stream, kMessage, kSnapshot);
      EXPECT_EQ(snapshot, absl::OkStatus());
      asio::awaitable<void> next = cluster().Sleep(resumption - cluster().Now());
      co_await std::move(next);
      asio::awaitable<void> rest = Transfer(std::move(stream), kMessage, kSnapshot);
      co_await std::move(rest);
    };
    MakeAndStart({.nodes = kQuietPeer + 1,
                  .network = {.min_latency = milliseconds(5), .max_latency = milliseconds(5)},
                  .adjust = [](int node, ManagerOptions& options) {
                    if (node != 0) return;
                    options.limits.max_buffered_bytes = 2 * kBudget;
                    options.limits.max_window_bytes = kBudget / 2;  // a quarter, as by default
                  }});
    ASSERT_EQ(cluster().manager(0).RegisterStream(
                  {.id = kResumed, .in_capacity = 1, .window = {.max_bytes = 512 << 10}},
                  StreamCoroutine(read)),
              absl::OkStatus());
    ended_ = 0;
    resumption = cluster().Now() + seconds(kStreams + 5);
    for (int i = 0; i < kStreams; ++i) {
      cluster().Spawn(write(
          cluster().Peer(1 + i % peers, 0).OpenStream(kResumed, {}, {.has_input = true}).value()));
      cluster().RunFor(seconds(1));
    }
    const uint64_t peak = PeakUntilEnded(kStreams);
    EXPECT_GT(peak, kBudget / 2);
    EXPECT_LT(peak, 2 * kBudget);
  }
}

}  // namespace
}  // namespace grid
