// Readers whose messages have already arrived: their credit, and their share of the executor.
#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/strand.hpp>
#include <functional>
#include <optional>

#include "handlers/typed_stream.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

// The parameter says whether the handler's end reads. The other end fills a window of 400 messages.
class StreamReaders : public ScenarioTest, public ::testing::WithParamInterface<bool> {
 protected:
  using End = TypedStream<int, int>;
  static constexpr int kWindow = 400;

  void SetUp() override {
    static constexpr HandlerId kKeep{90};
    MakeAndStart({.setup = [this](int, Manager& manager) {
      const auto keep = [this](Stream stream, RequestContext&) {
        handler_.emplace(std::move(stream));
      };
      ASSERT_TRUE(
          manager
              .RegisterStream({.id = kKeep, .in_capacity = 4, .window = {.messages = kWindow}},
                              StreamStarter(keep))
              .ok());
    }});
    caller_.emplace(
        cluster()
            .Peer(0, 1)
            .OpenStream(kKeep, BytesView(),
                        {.has_input = true, .in_capacity = 4, .window = {.messages = kWindow}})
            .value());
    ASSERT_TRUE(cluster().RunUntil([&] { return handler_.has_value(); }, seconds(1)));
    cluster().Spawn(WriteNumbers());
    ASSERT_EQ(Granted(), 0);
  }
  void TearDown() override {
    caller_->Cancel();
    cluster().RunFor(seconds(1));
    caller_.reset();
    handler_.reset();
    ScenarioTest::TearDown();
  }

  End& reader() { return GetParam() ? *handler_ : *caller_; }
  asio::awaitable<void> WriteNumbers() {
    End& writer = GetParam() ? *caller_ : *handler_;
    for (;; ++written_) {
      const absl::Status status = co_await writer.Write(written_);
      if (!status.ok()) break;
    }
  }
  int Granted() {
    cluster().RunFor(seconds(1));
    return written_ - kWindow;
  }
  void Read(int count) {
    for (const int end = read_ + count; read_ < end; ++read_) {
      testing::Probe<End::Result> next("Read");
      reader().Read(next.Handler());
      ASSERT_TRUE(cluster().RunUntil([&] { return next.done(); }, seconds(1)));
      ASSERT_EQ(next.value().value(), read_);
    }
  }
  // Runs Results on the I/O thread, until `each` has cancelled it.
  void RunResults(const std::function<void()>& each) {
    bool ended = false;
    const auto take = [&](int number) {
      EXPECT_EQ(number, read_++);
      each();
      return absl::OkStatus();
    };
    asio::co_spawn(
        cluster().io(), reader().Results(take),
        asio::bind_cancellation_slot(
            signal_.slot(), [&](const std::exception_ptr&, const absl::Status&) { ended = true; }));
    ASSERT_TRUE(cluster().RunUntil([&] { return ended; }, seconds(10)));
  }
  // The messages that a reader on `own` takes before it yields.
  int NextSlice(asio::io_context& own) {
    const int before = read_;
    while (read_ == before && own.poll_one() > 0) cluster().Drain();
    return read_ - before;
  }
  asio::awaitable<void> AwaitReads(int count) {
    for (; count > 0; --count) {
      const End::Result next = co_await reader().Read();
      EXPECT_EQ(next.value(), read_++);
      CancelAt(cancel_at_);
    }
  }
  int MostWritesWithoutYielding();
  void CancelAt(int count) {
    if (read_ == count) signal_.emit(asio::cancellation_type::terminal);
  }

  std::optional<End> caller_, handler_;
  asio::cancellation_signal signal_;
  int written_ = 0, read_ = 0, cancel_at_ = -1;
};

TEST_P(StreamReaders, CreditFollowsExactlyHalfOfTheWindow) {
  for (int half = 0; half < 3; ++half) {
    Read(kWindow / 2 - 1);
    EXPECT_EQ(Granted(), half * kWindow / 2);
    Read(1);
    EXPECT_EQ(Granted(), read_);
  }
}

TEST_P(StreamReaders, WriteCarriesTheCreditOfEarlierReads) {
  Read(kWindow / 4 + 7);
  EXPECT_EQ(Granted(), 0);
  reader().Write(1, [](const absl::Status& status) { EXPECT_TRUE(status.ok()); });
  EXPECT_EQ(Granted(), read_);
}

TEST_P(StreamReaders, CancelledResultsLeavesTheNextMessageAndGivesItsCredit) {
  RunResults([&] { CancelAt(kWindow / 2 + 3); });
  EXPECT_EQ(read_, kWindow / 2 + 3);
  EXPECT_EQ(Granted(), kWindow / 2);
  Read(1);
}

TEST_P(StreamReaders, ReadAndResultsYieldForEachMessage) {
  asio::io_context own;
  asio::co_spawn(own, AwaitReads(3), asio::detached);
  for (int i = 0; i < 3; ++i) EXPECT_EQ(NextSlice(own), 1);
  own.poll();
  own.restart();
  const auto take = [&](int) { return ++read_ < 6 ? absl::OkStatus() : absl::AbortedError(""); };
  asio::co_spawn(own, reader().Results(take), asio::detached);
  for (int i = 0; i < 3; ++i) EXPECT_EQ(NextSlice(own), 1);
  own.poll();
}

TEST_P(StreamReaders, BatchedResultsYieldsAfterItsSlice_AfterASlowCallback_AndAtAStop) {
  reader().EnableBatching();
  asio::io_context own;
  std::function<void()> each = [] {};
  absl::Status status;
  const auto take = [&](int number) {
    EXPECT_EQ(number, read_++);
    each();
    return status;
  };
  asio::co_spawn(own, reader().Results(take),
                 [](const std::exception_ptr&, const absl::Status& end) {
                   EXPECT_TRUE(absl::IsAborted(end)) << end;
                 });
  EXPECT_EQ(NextSlice(own), 65);
  each = [&] { cluster().RunFor(microseconds(50)); };
  EXPECT_EQ(NextSlice(own), 1);
  each = [&] { own.stop(); };
  EXPECT_EQ(NextSlice(own), 1);
  own.restart();
  each = [&] {
    if (read_ == 70) status = absl::AbortedError("enough");
  };
  EXPECT_EQ(NextSlice(own), 3);
  own.poll();
}

TEST_P(StreamReaders, CancellationEndsASlice) {
  reader().EnableBatching();
  asio::io_context own;
  cancel_at_ = 5;
  asio::co_spawn(own, AwaitReads(20), asio::bind_cancellation_slot(signal_.slot(), asio::detached));
  own.poll();
  EXPECT_EQ(read_, 5);
  Read(1);
}

TEST_P(StreamReaders, NewCoroutineReadsNothingInsideItsSpawn) {
  asio::io_context own;
  asio::co_spawn(own, AwaitReads(2), [&](const std::exception_ptr&) {
    asio::co_spawn(own, AwaitReads(2), asio::detached);
    EXPECT_EQ(read_, 2);
  });
  own.poll();
  EXPECT_EQ(read_, 4);
}

TEST_P(StreamReaders, ReaderOnAStrandYieldsForEachMessage) {
  reader().EnableBatching();
  asio::io_context own;
  asio::co_spawn(asio::make_strand(own), AwaitReads(3), asio::detached);
  for (int i = 0; i < 3; ++i) EXPECT_EQ(NextSlice(own), 1);
  own.poll();
}

TEST_P(StreamReaders, ReaderOnTheIoThreadYieldsWithinItsBacklog) {
  reader().EnableBatching();
  int seen = kWindow;
  RunResults([&] {
    if (read_ == 1) asio::post(cluster().io(), [&] { seen = read_; });
    CancelAt(kWindow);
  });
  EXPECT_LT(seen, kWindow);
}

TEST_P(StreamReaders, ReadThatIsNeverAwaitedTakesNoMessage) {
  reader().EnableBatching();
  for (int i = 0; i < 5; ++i) (void)reader().Read();
  Read(1);
}

// Awaits one write more than the window takes, and checks their order.
int StreamReaders::MostWritesWithoutYielding() {
  End& other = GetParam() ? *caller_ : *handler_;
  asio::io_context own;
  int sent = 0, longest = 0;
  const auto write = [&]() -> asio::awaitable<void> {
    for (; sent <= kWindow; ++sent) {
      const absl::Status status = co_await reader().Write(sent);
      EXPECT_TRUE(status.ok()) << status;
    }
  };
  asio::co_spawn(own, write, [](const std::exception_ptr&) {});
  for (int before = 0; own.poll_one() > 0; before = sent) {
    longest = std::max(longest, sent - before);
    cluster().Drain();
  }
  EXPECT_EQ(sent, kWindow);
  int expected = 0;
  const auto read = [&]() -> asio::awaitable<void> {
    for (; expected <= kWindow; ++expected) {
      const End::Result next = co_await other.Read();
      EXPECT_EQ(next.value(), expected);
    }
  };
  EXPECT_TRUE(cluster().Run(read()));
  own.poll();
  return longest;
}

TEST_P(StreamReaders, EachAwaitedWriteYields) { EXPECT_EQ(MostWritesWithoutYielding(), 1); }

TEST_P(StreamReaders, BatchedWritesShareASlice) {
  reader().EnableBatching();
  EXPECT_EQ(MostWritesWithoutYielding(), 65);
}

INSTANTIATE_TEST_SUITE_P(BothEnds, StreamReaders, ::testing::Bool());

}  // namespace
}  // namespace grid
