// A server under more load than it can take: limits, shares, calls that have ended, and retries.
#include <gmock/gmock.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <deque>
#include <map>

#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/scenario.h"

namespace grid::overload_test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Pair;

constexpr HandlerId kHeld{120};
constexpr StreamHandler<NoPayload, std::string, std::string> kSession{HandlerId{121}};

// Node 0 serves; 1 and 2 call. Its handler kHeld keeps each reply until the test answers it.
class OverloadTest : public ScenarioTest {
 protected:
  void StartWith(HandlerLimits limits, std::function<void(ManagerOptions&)> adjust = {}) {
    MakeAndStart({.nodes = 3, .adjust = [adjust](int node, ManagerOptions& options) {
                    if (node == 0 && adjust) adjust(options);
                  }});
    ASSERT_TRUE(server()
                    .RegisterSingle(
                        {.id = kHeld, .limits = limits},
                        SingleStarter([this](Buffer request, RequestContext&, SingleReply reply) {
                          started_ += request.text().substr(0, 1);
                          held_.emplace_back(std::move(request), std::move(reply));
                        }))
                    .ok());
  }
  void TearDown() override {
    held_.clear();
    ScenarioTest::TearDown();
  }
  Manager& server() { return cluster().manager(0); }

  // Its status is at the returned place, once it has one.
  std::optional<absl::Status>& Send(int from, std::string_view payload, RequestOptions options = {},
                                    asio::cancellation_slot slot = {}) {
    std::optional<absl::Status>& outcome = outcomes_->emplace_back();
    cluster().Peer(from, 0).Request(
        kHeld, AsBytes(payload), options,
        asio::bind_cancellation_slot(slot, [&outcome, keep = outcomes_](const RawReply& reply) {
          outcome = reply.status();
        }));
    return outcome;
  }
  void Settle() { cluster().RunFor(milliseconds(10)); }
  void AnswerOldest() {
    held_.front().second(Buffer());
    held_.pop_front();
    Settle();
  }
  static HandlerStats Of(const std::vector<HandlerStats>& all, HandlerId id = kHeld) {
    for (const HandlerStats& stats : all) {
      if (stats.handler == id.value()) return stats;
    }
    return {};
  }
  HandlerStats Served(HandlerId id = kHeld) { return Of(server().Stats().served, id); }

  std::string started_;
  std::deque<std::pair<Buffer, SingleReply>> held_;
  const std::shared_ptr<std::deque<std::optional<absl::Status>>> outcomes_ =
      std::make_shared<std::deque<std::optional<absl::Status>>>();
};

TEST_F(OverloadTest, HandlerLimits_QueueByPriority_AndRejectAsSafeToRetry) {
  StartWith({.max_concurrent = 1, .max_queued = 2});
  Send(1, "a");
  Settle();
  Send(1, "b");
  Send(1, "u", {.priority = Priority::kUrgent});
  const auto& rejected = Send(1, "c");
  Settle();
  ASSERT_TRUE(rejected.has_value());
  EXPECT_TRUE(IsOverload(*rejected) && IsSafeToRetry(*rejected) && IsRemote(*rejected));
  EXPECT_THAT(std::string(rejected->message()), HasSubstr("handler 120 is full: max_queued is 2"));
  EXPECT_EQ(Served().waiting, 2u);
  EXPECT_EQ(Served().concurrency_limit, 1u);
  EXPECT_THAT(Served().shed, ElementsAre(Pair("handler-queue-limit", 1)));
  for (int i = 0; i < 3; ++i) AnswerOldest();
  EXPECT_EQ(started_, "aub");
  ExpectIdle();
}

TEST_F(OverloadTest, HandlerLimits_HoldForEveryFormOfHandler) {
  StartWith({});
  int running = 0, most = 0, ended = 0;
  const auto work = [&]() -> asio::awaitable<absl::Status> {
    most = std::max(most, ++running);
    co_await cluster().Sleep(milliseconds(100));
    --running;
    ++ended;
    co_return absl::OkStatus();
  };
  const RegisterOptions shared = {.subroute = "disk",
                                  .limits = {.max_concurrent = 2, .whole_subroute = true}};
  constexpr SingleHandler<NoPayload, NoPayload> kCoroutine{HandlerId{122}}, kPlain{HandlerId{123}};
  constexpr StreamHandler<NoPayload, NoPayload, int> kCoroutineStream{HandlerId{124}};
  absl::Status status = kCoroutine.Register(
      server(), [&](NoPayload) { return work(); }, shared);
  status.Update(kCoroutineStream.Register(
      server(), [&](auto&, RequestContext&) { return work(); }, shared));
  status.Update(kSession.Register(
      server(),
      [&](auto& stream, RequestContext&) {
        most = std::max(most, ++running);
        const absl::Status read = stream.ReadBlocking().status();
        --running;
        ++ended;
        return read;
      },
      shared));
  RegisterOptions on_io_thread = shared;
  on_io_thread.run_on = RunOn::kIoThread;
  status.Update(kPlain.Register(
      server(),
      [&](NoPayload) {
        most = std::max(most, running + 1);
        ++ended;
        return absl::OkStatus();
      },
      on_io_thread));
  ASSERT_TRUE(status.ok()) << status;

  const Subroute disk = cluster().Peer(1, 0).Subroute("disk");
  std::vector<TypedStream<NoPayload, int>> streams;
  std::vector<TypedStream<std::string, std::string>> sessions;
  for (int i = 0; i < 3; ++i) {
    for (const auto& handler : {kCoroutine, kPlain}) {
      handler.Call(disk, {}, {}, [](const auto& reply) { EXPECT_TRUE(reply.ok()); });
    }
    streams.push_back(*kCoroutineStream.Open(disk));
    sessions.push_back(*kSession.Open(disk));
    sessions.back().CloseSend();
  }
  cluster().RunFor(seconds(1));
  EXPECT_EQ(ended, 12);
  EXPECT_EQ(most, 2);
  ExpectIdle();
}

TEST_F(OverloadTest, LimitsThatMakeNoSense_AreRefusedAtRegistration) {
  StartWith({});
  const auto with = [&](int id, HandlerLimits limits) {
    return SingleHandler<int, int>(HandlerId{id})
        .Register(server(), [](int n) { return n; }, {.subroute = "disk", .limits = limits});
  };
  EXPECT_TRUE(absl::IsInvalidArgument(with(130, {.max_concurrent = 0})));
  EXPECT_TRUE(with(130, {.max_concurrent = 2, .whole_subroute = true}).ok());
  EXPECT_TRUE(absl::IsInvalidArgument(with(131, {.max_concurrent = 3, .whole_subroute = true})));
}

TEST_F(OverloadTest, ACallThatHasEnded_LeavesTheQueueAndNeverStarts) {
  StartWith({.max_concurrent = 1});
  Send(1, "a");
  Settle();
  asio::cancellation_signal cancel;
  Send(1, "e", {.timeout = seconds(1)});
  Send(1, "c", {}, cancel.slot());
  Send(2, "d");
  Send(1, "z");
  Settle();
  cancel.emit(asio::cancellation_type::terminal);
  cluster().Kill(2);
  cluster().RunFor(seconds(2));
  EXPECT_EQ(Served().waiting, 1u);
  EXPECT_THAT(Served().shed,
              ElementsAre(Pair("cancelled", 1), Pair("disconnected", 1), Pair("expired", 1)));
  AnswerOldest();
  AnswerOldest();
  EXPECT_EQ(started_, "az");
  ExpectIdle();
}

TEST_F(OverloadTest, AStreamThatHasEnded_LeavesTheQueue_AndOneTooManyIsRejected) {
  StartWith({});
  int started = 0;
  ASSERT_TRUE(kSession
                  .Register(server(),
                            [&](auto& stream, RequestContext&) {
                              ++started;
                              return stream.ReadBlocking().status();
                            },
                            {.limits = {.max_concurrent = 1, .max_queued = 1}})
                  .ok());
  auto first = *kSession.Open(cluster().Peer(1, 0));
  auto second = *kSession.Open(cluster().Peer(1, 0));
  auto third = *kSession.Open(cluster().Peer(1, 0));
  testing::Probe<decltype(third)::Result> read;
  third.Read(read.Handler());
  Settle();
  ASSERT_TRUE(read.done());
  EXPECT_TRUE(IsOverload(read.value().status())) << read.value().status();
  second.Cancel();
  Settle();
  first.CloseSend();
  Settle();
  EXPECT_EQ(started, 1);
  EXPECT_THAT(Served(kSession.id()).shed,
              ElementsAre(Pair("cancelled", 1), Pair("handler-queue-limit", 1)));
  ExpectIdle();
}

TEST_F(OverloadTest, MaxBufferedBytes_RefusesThePeerWithTheBacklog) {
  // Whole, and in fragments.
  for (const size_t size : {30'000, 200'000}) {
    held_.clear();
    StartWith({}, [](ManagerOptions& options) { options.limits.max_buffered_bytes = 8 << 20; });
    const std::string payload(size, 'g');
    for (size_t sent = 0; sent < 16 << 20; sent += size) {
      Send(1, payload);
      Settle();
    }
    ASSERT_TRUE(outcomes_->back().has_value());
    EXPECT_TRUE(IsOverload(*outcomes_->back())) << *outcomes_->back();
    EXPECT_THAT(std::string(outcomes_->back()->message()), HasSubstr("share"));
    EXPECT_TRUE(cluster().Call(2, 0, kWorkerEcho, AsBytes(payload)).ok());
  }
}

TEST_F(OverloadTest, RetriesAfterOverload_HaveABudget) {
  StartWith({.max_concurrent = 1, .max_queued = 0});
  for (int i = 0; i < 2000; ++i) {
    Send(1, "x", {.retry = {.attempts = 5}});
    cluster().RunFor(milliseconds(1));
  }
  cluster().RunFor(seconds(3));
  // 100 at first, 200 for the calls, and 10 for each second.
  EXPECT_NEAR(static_cast<double>(Served().calls), 2000 + 320, 20);
  EXPECT_GT(Of(cluster().manager(1).Stats().called).shed.at("retry-budget"), 1900u);
  EXPECT_TRUE(IsOverload(**(outcomes_->end() - 1)));
  EXPECT_THAT(std::string(outcomes_->back()->message()), HasSubstr("retry budget"));
}

TEST_F(OverloadTest, OtherRetries_HaveNone) {
  StartWith({});
  int ended = 0;
  for (int i = 0; i < 500; ++i) {
    cluster().Peer(1, 0).Request(kUnknown, {}, {.retry = {.attempts = 3}},
                                 [&](const RawReply&) { ++ended; });
  }
  cluster().RunFor(seconds(3));
  EXPECT_EQ(ended, 500);
  EXPECT_EQ(Drops(0, 1, "unknown-handler"), 1500u);
}

TEST_F(OverloadTest, CancellingAnyNumberOfCalls_CostsNothing) {
  StartWith({}, [](ManagerOptions& options) {
    options.limits.max_resets = 50;
    options.limits.resets_per_second = 10;
  });
  std::vector<Stream> streams;
  for (int i = 0; i < 500; ++i) {
    streams.push_back(*cluster().Peer(1, 0).OpenStream(kStreamEcho, {}, {.has_input = true}));
    asio::cancellation_signal cancel;
    cluster().Peer(1, 0).Request(
        kHang, {}, {}, asio::bind_cancellation_slot(cancel.slot(), [](const RawReply&) {}));
    cluster().RunFor(milliseconds(1));
    cancel.emit(asio::cancellation_type::terminal);
    cluster().RunFor(milliseconds(1));
  }
  streams.clear();
  EXPECT_EQ(Text(cluster().Call(1, 0, kEcho, AsBytes("x"))), "x");
  Settle();
  EXPECT_EQ(Stats(0, 1).resets, 1000u);
  EXPECT_EQ(Stats(1, 0).connects, 1u);
  ExpectIdle();
}

TEST_F(OverloadTest, CancelledCallsThatRunOn_CloseTheirHandlerToThatPeer) {
  StartWith({}, [](ManagerOptions& options) { options.limits.max_resets = 3; });
  for (int i = 0; i < 3; ++i) {
    asio::cancellation_signal cancel;
    Send(1, "x", {}, cancel.slot());
    Settle();
    cancel.emit(asio::cancellation_type::terminal);
    Settle();
  }
  cluster().RunFor(seconds(1));
  const auto& refused = Send(1, "r");
  Send(2, "o");
  EXPECT_EQ(Text(cluster().Call(1, 0, kEcho, AsBytes("x"))), "x");
  ASSERT_TRUE(refused.has_value());
  EXPECT_TRUE(IsOverload(*refused));
  EXPECT_THAT(std::string(refused->message()), HasSubstr("max_resets (3)"));
  EXPECT_THAT(Served().shed, ElementsAre(Pair("cancelled-limit", 1)));
  AnswerOldest();
  Send(1, "a");
  Settle();
  EXPECT_EQ(started_, "xxxoa");
}

// The caller writes and does not read, so the handler has no credit left when it fails.
TEST_F(OverloadTest, AHandlersError_ReachesAWriterWhoseWindowIsFull) {
  for (const bool credits : {true, false}) {
    for (const bool write_waits : {false, true}) {
      SCOPED_TRACE(absl::StrCat("credits ", credits, ", a write waits ", write_waits));
      StartWith({}, [=](ManagerOptions& options) { options.extensions.credits = credits; });
      using Served = decltype(kSession)::HandlerStream;
      ASSERT_TRUE(kSession
                      .Register(server(),
                                [=](Served stream, RequestContext&) {
                                  const auto kept = std::make_shared<Served>(std::move(stream));
                                  kept->Write(std::string(300'000, 'r'), [=](absl::Status) {
                                    if (write_waits) kept->Write("more", [](absl::Status) {});
                                    kept->Finish(absl::DataLossError("the drive has failed"));
                                  });
                                })
                      .ok());
      absl::Status written;
      ASSERT_TRUE(cluster().Run(
          [](Connection peer, absl::Status& status) -> asio::awaitable<void> {
            auto stream = kSession.Open(peer);
            const std::string part(60'000, 'w');
            while (status.ok()) status = co_await stream->Write(part);
          }(cluster().Peer(1, 0), written),
          seconds(1)));
      EXPECT_TRUE(absl::IsDataLoss(written)) << written;
      EXPECT_EQ(DeliveryOf(written), Delivery::kExecuted);
    }
  }
}

}  // namespace
}  // namespace grid::overload_test
