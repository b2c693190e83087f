// WithTimeout on the virtual clock, and the other ways to await a stream.
#include "grid/with_timeout.h"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/use_future.hpp>
#include <exception>
#include <future>
#include <stdexcept>

#include "grid/sleep.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/run_timed.h"
#include "tests/scenario/scenario.h"

namespace grid::with_timeout_test {
namespace {

using Code = absl::StatusCode;

class AwaitedStreamTest : public ScenarioTest {
 protected:
  void SetUp() override {
    MakeAndStart({.network = {.max_latency = microseconds(50), .max_write = microseconds(1)}});
  }
  Stream Open(HandlerId handler = kStreamEcho) {
    return cluster()
        .Peer(0, 1)
        .OpenStream(handler, {}, {.has_input = true, .wait_for_ready = true})
        .value();
  }
  Code Write(Stream& stream, std::string_view text) {
    return RunTimed(cluster(), seconds(5), stream.Write(AsBytes(text))).code();
  }
  // Returns the message, "end" or the error's code.
  std::string Read(Stream& stream, Duration timeout = seconds(5)) {
    const ReadResult read = RunTimed(cluster(), timeout, stream.Read());
    if (!read.ok()) return absl::StatusCodeToString(read.status().code());
    return std::string(read->has_value() ? (*read)->text() : "end");
  }
};

TEST_F(AwaitedStreamTest, ReadEndsAtItsTimeoutAndTheStreamStaysOpen) {
  Stream stream = Open();
  for (const seconds timeout : {seconds(5), seconds(0)}) {
    const TimePoint start = cluster().Now();
    EXPECT_EQ(Read(stream, timeout), "DEADLINE_EXCEEDED");
    EXPECT_EQ(Write(stream, "ready"), Code::kOk);
    cluster().RunFor(seconds(1));
    EXPECT_EQ(Read(stream, timeout), "ready");
    EXPECT_EQ(cluster().Now() - start, timeout + seconds(1));
  }
  stream.Cancel();
  EXPECT_EQ(Read(stream), "CANCELLED");
}

TEST_F(AwaitedStreamTest, GreatestDurationSetsNoLimit) {
  EXPECT_EQ(RunTimed(cluster(), Duration::max(), grid::Sleep(seconds(30))), absl::OkStatus());
}

TEST_F(AwaitedStreamTest, CancellationAtAnyStepThrowsOnlyInsideTheCoroutine) {
  for (int steps = 1; steps < 8; ++steps) {
    asio::cancellation_signal signal;
    bool ended = false;
    asio::co_spawn(
        cluster().io(), WithTimeout(hours(1), WithTimeout(hours(1), grid::Sleep(hours(2)))),
        asio::bind_cancellation_slot(
            signal.slot(), [&](const std::exception_ptr& thrown, const absl::Status& status) {
              ended = thrown != nullptr || absl::IsCancelled(status);
            }));
    cluster().io().restart();
    for (int i = 0; i < steps; ++i) cluster().io().poll_one();
    signal.emit(asio::cancellation_type::terminal);
    EXPECT_NO_THROW(cluster().Drain());
    EXPECT_TRUE(ended) << steps;
  }
}

// All delays are whole microseconds, so one of these timeouts expires as the message arrives.
TEST_F(AwaitedStreamTest, MessageThatArrivesWithTheTimeoutIsKept) {
  Stream stream = Open();
  for (int i = 90; i < 120; ++i) {
    ASSERT_EQ(Write(stream, std::to_string(i)), Code::kOk);
    const std::string first = Read(stream, microseconds(i));
    ASSERT_EQ(first == "DEADLINE_EXCEEDED" ? Read(stream) : first, std::to_string(i));
  }
}

TEST_F(AwaitedStreamTest, ResultOrExceptionAfterTheTimeoutIsPassedOn) {
  const auto late = [](bool throws) -> asio::awaitable<absl::StatusOr<int>> {
    auto sleep = grid::Sleep(hours(1));
    const absl::Status slept = co_await std::move(sleep);
    EXPECT_EQ(slept.code(), Code::kCancelled);
    if (throws) throw std::logic_error("late");
    co_return 7;
  };
  EXPECT_EQ(RunTimed(cluster(), seconds(1), late(false)).value(), 7);
  EXPECT_THROW(RunTimed(cluster(), seconds(1), late(true)).IgnoreError(), std::logic_error);
}

TEST_F(AwaitedStreamTest, OuterCancellationIsNoTimeout) {
  Stream stream = Open();
  asio::cancellation_signal cancel;
  Code code = Code::kOk;
  asio::co_spawn(cluster().io(), grid::WithTimeout(seconds(5), stream.Read()),
                 asio::bind_cancellation_slot(
                     cancel.slot(), [&](const std::exception_ptr&, const ReadResult& read) {
                       code = read.status().code();
                     }));
  cluster().RunFor(seconds(1));
  cancel.emit(asio::cancellation_type::terminal);
  cluster().Drain();
  EXPECT_EQ(code, Code::kCancelled);
  EXPECT_EQ(Write(stream, "open"), Code::kOk);
  EXPECT_EQ(Read(stream), "open");
}

asio::awaitable<absl::Status> WithTotalCancellation(asio::awaitable<absl::Status> operation) {
  co_await asio::this_coro::reset_cancellation_state(asio::enable_total_cancellation());
  co_return co_await std::move(operation);
}

TEST_F(AwaitedStreamTest, WeakerCancellationReachesOnlyAnOperationThatEnablesIt) {
  for (const bool enables : {true, false}) {
    asio::awaitable<absl::Status> sleep = grid::Sleep(hours(1));
    asio::cancellation_signal cancel;
    Code code = Code::kOk;
    asio::co_spawn(
        cluster().io(),
        WithTotalCancellation(WithTimeout(
            seconds(5), enables ? WithTotalCancellation(std::move(sleep)) : std::move(sleep))),
        asio::bind_cancellation_slot(
            cancel.slot(), [&](const std::exception_ptr& thrown, const absl::Status& status) {
              code = thrown != nullptr ? Code::kCancelled : status.code();
            }));
    cluster().RunFor(seconds(1));
    cancel.emit(asio::cancellation_type::total);
    cluster().RunFor(seconds(5));
    EXPECT_EQ(code, enables ? Code::kCancelled : Code::kDeadlineExceeded);
  }
}

TEST_F(AwaitedStreamTest, WeakerCancellationDoesNotUndoTheTimeout) {
  asio::cancellation_signal cancel;
  const auto operation = [&]() -> asio::awaitable<absl::Status> {
    auto first = grid::Sleep(hours(1)), second = grid::Sleep(hours(1));
    const absl::Status slept = co_await std::move(first);
    EXPECT_EQ(slept.code(), Code::kCancelled);
    cancel.emit(asio::cancellation_type::total);
    co_return co_await std::move(second);
  };
  bool ended = false;
  asio::co_spawn(
      cluster().io(), WithTotalCancellation(WithTimeout(seconds(1), operation())),
      asio::bind_cancellation_slot(
          cancel.slot(), [&](const std::exception_ptr&, const absl::Status&) { ended = true; }));
  EXPECT_TRUE(cluster().RunUntil([&] { return ended; }, seconds(2)));
}

TEST_F(AwaitedStreamTest, WriteThatTimesOutWithoutCreditSendsNothing) {
  Stream served;
  const StreamStarter keep = [&](Stream stream, RequestContext&) { served = std::move(stream); };
  const StreamSpec spec{
      .id = HandlerId{130}, .in_capacity = 1, .window = {.messages = 1, .max_bytes = 0}};
  ASSERT_TRUE(cluster().manager(1).RegisterStream(spec, keep).ok());
  Stream stream = Open(spec.id);
  cluster().RunFor(seconds(1));
  EXPECT_EQ(Write(stream, "first"), Code::kOk);
  EXPECT_EQ(Write(stream, "unsent"), Code::kDeadlineExceeded);
  EXPECT_EQ(Read(served), "first");
  EXPECT_EQ(Write(stream, "second"), Code::kOk);
  EXPECT_EQ(Read(served), "second");
}

TEST_F(AwaitedStreamTest, WriteIsCancelledWhileItsStreamAwaitsTheConnection) {
  cluster().Stop(1);
  cluster().RunFor(seconds(1));
  Stream stream = Open();
  EXPECT_EQ(Write(stream, "unsent"), Code::kDeadlineExceeded);
  testing::Probe<absl::Status> written;
  stream.Write(AsBytes("sent"), written.Handler());
  ASSERT_TRUE(cluster().Start(1).ok());
  EXPECT_EQ(Read(stream, seconds(30)), "sent");
  stream.CloseSend();
  EXPECT_EQ(Read(stream), "end");
}

TEST_F(AwaitedStreamTest, BlockingWriteThatTimesOutWithoutAConnectionEndsTheStream) {
  cluster().Stop(1);
  cluster().RunFor(seconds(1));
  Stream stream = Open();
  const SingleFunction write = [&](BytesView, RequestContext&) -> RawReply {
    EXPECT_EQ(stream.WriteBlocking(AsBytes("x"), seconds(1)).code(), Code::kDeadlineExceeded);
    EXPECT_EQ(stream.ReadBlocking().status().code(), Code::kDeadlineExceeded);
    return Buffer();
  };
  ASSERT_TRUE(cluster().manager(0).RegisterSingle({.id = HandlerId{130}}, write).ok());
  EXPECT_EQ(cluster().Call(0, 0, HandlerId{130}, {}).status(), absl::OkStatus());
}

TEST_F(AwaitedStreamTest, ReadAndResultsAwaitTheStatusOfAStreamWithoutResponses) {
  static constexpr StreamHandler<NoPayload, int, NoPayload> kPutNumbers{HandlerId{130}};
  absl::Status status;
  const auto finish = [&](TypedStream<NoPayload, int>&, RequestContext&) { return status; };
  ASSERT_TRUE(kPutNumbers.Register(cluster().manager(1), finish).ok());
  const auto never = [](const NoPayload&) { return absl::InternalError("a response"); };
  for (const Code code : {Code::kOk, Code::kDataLoss}) {
    status = absl::Status(code, "disk");
    auto first = kPutNumbers.Open(cluster().Peer(0, 1)).value();
    const auto end = RunTimed(cluster(), seconds(1), first.Read());
    EXPECT_EQ(end.status().code(), code);
    EXPECT_FALSE(end.ok() && end->has_value());
    auto second = kPutNumbers.Open(cluster().Peer(0, 1)).value();
    EXPECT_EQ(RunTimed(cluster(), seconds(1), second.Results(never)).code(), code);
  }
}

TEST_F(AwaitedStreamTest, CompletionsReachAStrandWithoutTheIoThreadButNeverInline) {
  asio::io_context foreign;
  const auto strand = asio::make_strand(foreign);
  Stream stream = Open();
  EXPECT_EQ(Write(stream, "ready"), Code::kOk);
  stream.CloseSend();
  cluster().RunFor(seconds(1));
  testing::Probe<ReadResult> read;
  testing::Probe<absl::Status> written;
  ReplyProbe reply;
  asio::post(strand, [&] {
    stream.Read(asio::bind_executor(strand, read.Handler()));
    stream.Write(AsBytes("closed"), asio::bind_executor(strand, written.Handler()));
    cluster().Peer(0, 1).Request(HandlerId{0}, {}, {},
                                 asio::bind_executor(strand, reply.Handler()));
    EXPECT_EQ(read.calls() + written.calls(), 0);
  });
  foreign.poll();
  EXPECT_EQ(read.calls() + written.calls(), 2);

  // Requests and futures still complete through the I/O thread.
  const std::future<ReadResult> end = stream.Read(asio::use_future);
  EXPECT_FALSE(reply.done());
  EXPECT_EQ(end.wait_for(seconds(0)), std::future_status::timeout);
  cluster().Drain();
  foreign.restart();
  foreign.poll();
  EXPECT_TRUE(reply.done());
  EXPECT_EQ(end.wait_for(seconds(0)), std::future_status::ready);
}

}  // namespace
}  // namespace grid::with_timeout_test
