// Handlers that block, in a cluster of the test kit.
#include <atomic>

#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/leak_checks.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

constexpr StreamHandler<int, NoPayload, int> kBlockingCountTo{HandlerId{110}};
constexpr StreamHandler<NoPayload, int, int> kAddUp{HandlerId{111}};
constexpr SingleHandler<int, int> kTwice{HandlerId{112}};

absl::Status CountTo(int last, auto& out, RequestContext&) {
  absl::Status written;
  for (int i = 1; written.ok() && i <= last; ++i) written = out.WriteBlocking(i);
  return written;
}

// Answers each number with the sum so far.
absl::Status AddUp(auto& stream, RequestContext&) {
  for (int sum = 0;;) {
    const auto number = stream.ReadBlocking();
    if (!number.ok()) return number.status();
    if (!number->has_value()) return absl::OkStatus();
    sum += **number;
    if (absl::Status written = stream.WriteBlocking(sum); !written.ok()) return written;
  }
}

class BlockingHandlersTest : public ::testing::Test {
 protected:
  static testing::ClusterOptions Options(uint64_t seed = 1) {
    return {
        .seed = seed, .setup = [](int, Manager& manager) {
          ASSERT_TRUE(kBlockingCountTo
                          .Register(manager,
                                    [](const int& last, auto& out, RequestContext& context)
                                        -> absl::Status { return CountTo(last, out, context); })
                          .ok());
          ASSERT_TRUE(kAddUp
                          .Register(manager,
                                    [](auto& stream, RequestContext& context) -> absl::Status {
                                      return AddUp(stream, context);
                                    })
                          .ok());
          ASSERT_TRUE(kTwice
                          .Register(manager,
                                    [](const int& number, RequestContext&) -> absl::StatusOr<int> {
                                      return 2 * number;
                                    })
                          .ok());
        }};
  }
};

asio::awaitable<void> Collect(Connection peer, int last, std::vector<int>& numbers,
                              absl::Status& ended) {
  auto counting = kBlockingCountTo.Open(peer, last);
  ended = counting.status();
  if (!counting.ok()) co_return;
  ended = co_await counting->Results([&](int number) {
    numbers.push_back(number);
    return absl::OkStatus();
  });
}

TEST_F(BlockingHandlersTest, WhatIsWrittenBlocking_ComesInOrderAndEnds) {
  CheckedCluster cluster(Options());
  ASSERT_TRUE(cluster.StartAll());
  std::vector<int> numbers;
  absl::Status ended = absl::UnknownError("never");
  EXPECT_TRUE(cluster.Run(Collect(cluster.Peer(0, 1), 5, numbers, ended)));
  EXPECT_TRUE(ended.ok()) << ended;
  EXPECT_EQ(numbers, (std::vector<int>{1, 2, 3, 4, 5}));
}

TEST_F(BlockingHandlersTest, TheSameSeed_TakesTheSameTimeAndLogsTheSame) {
  std::vector<std::pair<TimePoint, std::string>> runs;
  for (int run = 0; run < 3; ++run) {
    CheckedCluster cluster(Options(7));
    ASSERT_TRUE(cluster.StartAll());
    std::vector<int> numbers[3];
    absl::Status ended[3];
    for (int i = 0; i < 3; ++i) {
      cluster.Spawn(Collect(cluster.Peer(0, 1), 20, numbers[i], ended[i]));
    }
    EXPECT_TRUE(cluster.RunUntil(
        [&] { return numbers[0].size() + numbers[1].size() + numbers[2].size() == 60; },
        seconds(10)));
    runs.emplace_back(cluster.Now(), cluster.LogText());
  }
  EXPECT_EQ(runs[0], runs[1]);
  EXPECT_EQ(runs[0], runs[2]);
}

// The test's own thread goes on while handlers wait for it.
TEST_F(BlockingHandlersTest, ManyThatWaitForTheirCallers_HoldUpNothing) {
  CheckedCluster cluster(Options());
  ASSERT_TRUE(cluster.StartAll());
  const Connection peer = cluster.Peer(0, 1);
  using Adding = decltype(kAddUp)::CallerStream;
  std::vector<Adding> streams;
  for (int i = 0; i < 30; ++i) streams.push_back(*kAddUp.Open(peer));
  cluster.RunFor(hours(1));
  absl::StatusOr<int> doubled = 0;
  EXPECT_TRUE(cluster.Run(
      [](Connection to, absl::StatusOr<int>& out) -> asio::awaitable<void> {
        out = co_await kTwice.Call(to, 21);
      }(peer, doubled),
      seconds(1)));
  ASSERT_TRUE(doubled.ok()) << doubled.status();
  EXPECT_EQ(*doubled, 42);

  std::vector<int> sums;
  for (int i = 0; i < 30; ++i) {
    EXPECT_TRUE(
        cluster.Run([](Adding& stream, int number, std::vector<int>& out) -> asio::awaitable<void> {
          for (const int add : {number, 100}) {
            const absl::Status written = co_await stream.Write(add);
            EXPECT_TRUE(written.ok()) << written;
            const auto sum = co_await stream.Read();
            if (sum.ok() && sum->has_value()) out.push_back(**sum);
          }
          stream.CloseSend();
          const auto end = co_await stream.Read();
          EXPECT_TRUE(end.ok() && !end->has_value());
        }(streams[i], i, sums)));
  }
  ASSERT_EQ(sums.size(), 60u);
  for (int i = 0; i < 30; ++i) {
    EXPECT_EQ(sums[2 * i], i);
    EXPECT_EQ(sums[2 * i + 1], i + 100);
  }
}

TEST_F(BlockingHandlersTest, WhoWaitsWhenTheClusterEnds_IsToldSo) {
  std::vector<absl::Status> ended;
  {
    testing::ClusterOptions options = Options();
    options.setup = [&](int, Manager& manager) {
      ASSERT_TRUE(kAddUp
                      .Register(manager,
                                [&](auto& stream, RequestContext& context) -> absl::Status {
                                  ended.push_back(AddUp(stream, context));
                                  return ended.back();
                                })
                      .ok());
    };
    testing::Cluster cluster(options);
    ASSERT_TRUE(cluster.StartAll());
    auto first = kAddUp.Open(cluster.Peer(0, 1));
    auto second = kAddUp.Open(cluster.Peer(1, 0));
    cluster.RunFor(seconds(1));
    EXPECT_TRUE(ended.empty());
  }
  ASSERT_EQ(ended.size(), 2u);
  for (const absl::Status& status : ended) EXPECT_FALSE(status.ok());
}

// A test's fault, which must not take the other tests with it.
TEST_F(BlockingHandlersTest, CoroutineThatNeverReturns_DoesNotEndTheProgramWithTheCluster) {
  ::testing::internal::CaptureStderr();
  {
    testing::Cluster* all = nullptr;
    testing::ClusterOptions options;
    options.setup = [&all](int, Manager& manager) {
      ASSERT_TRUE(
          manager
              .RegisterSingle(
                  {.id = HandlerId{113}},
                  SingleCoroutine(
                      [&all](Buffer, RequestContext&) -> asio::awaitable<absl::StatusOr<Buffer>> {
                        co_await asio::this_coro::reset_cancellation_state(
                            asio::disable_cancellation());
                        co_await all->Sleep(hours(100));
                        co_return Buffer();
                      }))
              .ok());
    };
    testing::Cluster cluster(options);
    all = &cluster;
    ASSERT_TRUE(cluster.StartAll());
    cluster.Peer(0, 1).Request(HandlerId{113}, {}, {}, [](const absl::StatusOr<Buffer>&) {});
    cluster.RunFor(seconds(1));
  }
  EXPECT_NE(::testing::internal::GetCapturedStderr().find("node1:9000 does not stop"),
            std::string::npos);
}

// Node 0 opens the streams. The test itself holds the handler's end, in `served_`.
class BlockedWritesTest : public ScenarioTest {
 protected:
  static constexpr HandlerId kKeepsStream{113}, kRunsFunction{114};

  void SetUp() override {
    const auto setup = [this](int, Manager& manager) {
      const StreamStarter keep = [this](Stream stream, RequestContext&) {
        served_ = std::move(stream);
      };
      const StreamSpec spec{.id = kKeepsStream, .in_capacity = 1, .read_pieces = true};
      ASSERT_TRUE(manager.RegisterStream(spec, keep).ok());
    };
    MakeAndStart({.nodes = 3, .setup = setup});
  }
  void TearDown() override {
    opened_ = Stream();
    served_ = Stream();
    ScenarioTest::TearDown();
  }

  void OpenTo(int node, const StreamOptions& options) {
    opened_ = cluster().Peer(0, node).OpenStream(kKeepsStream, {}, options).value();
  }
  // Writes on a worker, because the test's own thread must not block. Once per test.
  absl::Status WriteWithinASecond(const std::string& message) {
    const SingleFunction write = [this, message](BytesView, RequestContext&) -> RawReply {
      written_ = opened_.WritePieceBlocking(AsBytes(message), true, seconds(1));
      return Buffer();
    };
    EXPECT_TRUE(cluster().manager(0).RegisterSingle({.id = kRunsFunction}, write).ok());
    EXPECT_EQ(cluster().Call(1, 0, kRunsFunction, {}, {.timeout = seconds(2)}).status(),
              absl::OkStatus());
    return written_;
  }
  PieceResult NextPiece(Stream& stream) {
    testing::Probe<PieceResult> piece;
    stream.ReadPiece(piece.Handler());
    if (!cluster().RunUntil([&] { return piece.done(); }, seconds(1)))
      return absl::UnknownError("the read has not ended");
    return std::move(piece.value());
  }
  // The handler writes two messages and finishes, but has credit only for the first.
  void FinishBehindABlockedWrite(testing::Probe<absl::Status>& second) {
    OpenTo(1, {.window = {.messages = 1}});
    ASSERT_TRUE(cluster().RunUntil([&] { return static_cast<bool>(served_); }, seconds(1)));
    testing::Probe<absl::Status> first;
    served_.Write(AsBytes("first"), first.Handler());
    ASSERT_TRUE(cluster().RunUntil([&] { return first.done(); }, seconds(1)));
    served_.Write(AsBytes("second"), second.Handler());
    served_.Finish(absl::OkStatus());
    cluster().Drain();
    ASSERT_FALSE(second.done());
  }

  Stream opened_, served_;
  absl::Status written_;
};

TEST_F(BlockedWritesTest, ATimeoutAfterAPartWasSentEndsTheStream) {
  OpenTo(1, {.has_input = true});
  const absl::Status written = WriteWithinASecond(std::string(2'000'000, 'x'));
  EXPECT_EQ(written.code(), absl::StatusCode::kDeadlineExceeded) << written;
  EXPECT_EQ(NextPiece(opened_).status().code(), absl::StatusCode::kCancelled);

  size_t received = 0;
  PieceResult piece = NextPiece(served_);
  for (; piece.ok() && piece->has_value(); piece = NextPiece(served_)) {
    EXPECT_FALSE((*piece)->last) << "a part looks like a whole message";
    received += (*piece)->bytes.size();
  }
  EXPECT_GT(received, 0u);
  EXPECT_EQ(piece.status().code(), absl::StatusCode::kCancelled);
}

TEST_F(BlockedWritesTest, ATimeoutBeforeTheConnectionEndsTheStreamUnsent) {
  cluster().Kill(2);
  ASSERT_FALSE(cluster().Call(0, 2, kEcho, {}).ok());  // node 0 notices the loss
  OpenTo(2, {.has_input = true, .wait_for_ready = true});
  const absl::Status written = WriteWithinASecond("late");
  EXPECT_EQ(written.code(), absl::StatusCode::kDeadlineExceeded) << written;
  EXPECT_EQ(DeliveryOf(written), Delivery::kNotSent);
  EXPECT_EQ(NextPiece(opened_).status(), written);

  ASSERT_TRUE(cluster().Start(2).ok());
  ASSERT_TRUE(cluster().RunUntilConnected(0, 2));
  EXPECT_EQ(Text(cluster().Call(0, 2, kEcho, AsBytes("x"))), "x");
  EXPECT_FALSE(static_cast<bool>(served_));
}

TEST_F(BlockedWritesTest, FinishWaitsForTheBlockedMessage) {
  testing::Probe<absl::Status> second;
  ASSERT_NO_FATAL_FAILURE(FinishBehindABlockedWrite(second));
  EXPECT_EQ(NextPiece(opened_).value().value().bytes.text(), "first");
  EXPECT_EQ(NextPiece(opened_).value().value().bytes.text(), "second");
  EXPECT_FALSE(NextPiece(opened_).value().has_value());
  ASSERT_TRUE(cluster().RunUntil([&] { return second.done(); }, seconds(1)));
  EXPECT_EQ(second.value(), absl::OkStatus());
}

TEST_F(BlockedWritesTest, CancellingFreesAStreamWhoseFinishWaits) {
  testing::Probe<absl::Status> second;
  ASSERT_NO_FATAL_FAILURE(FinishBehindABlockedWrite(second));
  opened_.Cancel();
  ASSERT_TRUE(cluster().RunUntil([&] { return second.done(); }, seconds(1)));
  EXPECT_EQ(second.value().code(), absl::StatusCode::kCancelled);
  EXPECT_EQ(Stats(1, 0).incoming_streams, 0u);
}

}  // namespace
}  // namespace grid
