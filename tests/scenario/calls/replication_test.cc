// Ordered calls, later responses and the removal of handlers. Node 0 calls node 1.
#include <gmock/gmock.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "grid/run_on_worker.h"
#include "grid/testing/random.h"
#include "handlers/single_handler.h"
#include "tests/scenario/scenario.h"

namespace grid::replication_test {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr HandlerId kAppend = HandlerId{130}.Ordered();

// An entry is its number and some padding. The handler takes as many milliseconds as `delays_` says.
class ReplicationTest : public ScenarioTest {
 protected:
  void Start(testing::ClusterOptions options = {}) {
    MakeAndStart(std::move(options));
    applied_.clear();
    const SingleCoroutine append = [this](const Buffer& entry, RequestContext& context) {
      last_deadline_ = context.deadline();
      return Apply(std::stoi(std::string(entry.text().substr(0, 10))));
    };
    ASSERT_EQ(server().RegisterSingle({.id = kAppend, .subroutes = {"a", "b"}}, append),
              absl::OkStatus());
  }
  asio::awaitable<RawReply> Apply(int number) {
    asio::awaitable<void> disk =
        cluster().Sleep(milliseconds(delays_.empty() ? 0 : delays_.front()));
    if (!delays_.empty()) delays_.pop_front();
    co_await std::move(disk);
    applied_.push_back(number);
    co_return Buffer();
  }
  ReplyProbe& Append(int number, size_t padding = 0, const RequestOptions& options = {},
                     HandlerId id = kAppend, const std::string& group = "a") {
    cluster().Peer(0, 1).Subroute(group).Request(
        id, Buffer::CopyOf(std::to_string(number) + std::string(padding, ' ')), options,
        replies_.emplace_back().Handler());
    return replies_.back();
  }
  absl::Status Await(ReplyProbe& reply) {
    return cluster().RunUntil([&] { return reply.done(); }, minutes(2))
               ? reply.value().status()
               : absl::UnknownError("the call has not ended");
  }
  Manager& server() { return cluster().manager(1); }

  std::deque<int> delays_;
  std::vector<int> applied_;
  TimePoint last_deadline_;
  std::deque<ReplyProbe> replies_;
};

TEST_F(ReplicationTest, CallsOfAnySizeAndDurationRunInTheirOrder) {
  Start({.network = {.bytes_per_second = 50'000'000}});
  testing::Random random(1);
  for (int i = 0; i < 300; ++i) {
    delays_.push_back(static_cast<int>(random.Below(3)));
    Append(i, random.Below(random.OneIn(8) ? 1'500'000 : 300),
           {.compression = {.enabled = random.OneIn(4)}});
    if (random.OneIn(10)) cluster().RunFor(milliseconds(20));
  }
  for (ReplyProbe& reply : replies_) ASSERT_EQ(Await(reply), absl::OkStatus());
  EXPECT_TRUE(std::is_sorted(applied_.begin(), applied_.end()));
  ExpectIdle();
}

TEST_F(ReplicationTest, AnOrderedCoroutineNeedsNoWorker) {
  Start({.adjust = [](int, ManagerOptions& options) {
    static asio::io_context never_run;
    options.worker_executor = never_run.get_executor();
  }});
  delays_ = {30, 20, 10};
  for (int i = 0; i < 5; ++i) Append(i);
  for (ReplyProbe& reply : replies_) EXPECT_EQ(Await(reply), absl::OkStatus());
  EXPECT_THAT(applied_, ElementsAre(0, 1, 2, 3, 4));
}

TEST_F(ReplicationTest, ABurstOfOrderedCoroutinesThatComputeLetsOtherCallsPass) {
  constexpr HandlerId kCompute = HandlerId{131}.Ordered();
  Start();
  const SingleCoroutine compute = [this](Buffer, RequestContext&) -> asio::awaitable<RawReply> {
    cluster().clock().MoveTo(cluster().Now() + milliseconds(1));
    applied_.push_back(0);
    co_return Buffer();
  };
  ASSERT_TRUE(server().RegisterSingle({.id = kCompute, .subroute = "a"}, compute).ok());
  size_t computed_before = 0;
  const SingleFunction beat = [&](BytesView, RequestContext&) -> RawReply {
    computed_before = applied_.size();
    return Buffer();
  };
  constexpr HandlerId kBeat = HandlerId{132}.Ordered();
  ASSERT_TRUE(server()
                  .RegisterSingle({.id = kBeat, .subroute = "a", .run_on = RunOn::kIoThread}, beat)
                  .ok());
  for (int i = 0; i < 20; ++i) Append(i, 0, {}, kCompute);
  Append(0, 0, {}, kBeat);
  for (ReplyProbe& reply : replies_) EXPECT_EQ(Await(reply), absl::OkStatus());
  EXPECT_EQ(computed_before, 1u);
}

TEST_F(ReplicationTest, AnExpiredCallLeavesAGapAndOtherLinesDoNotWait) {
  Start({.network = {.bytes_per_second = 2'000'000}});
  const TimePoint begin = cluster().Now();
  Append(1, 8'000'000);
  ReplyProbe& expires = Append(2, 0, {.timeout = seconds(1)});
  ReplyProbe& last = Append(3, 0, {.timeout = seconds(10)});
  Append(4, 0, {.priority = Priority::kUrgent});
  Append(5, 100'000, {}, kAppend, "b");
  EXPECT_EQ(DeliveryOf(Await(expires)), Delivery::kNotSent);
  EXPECT_EQ(Await(last), absl::OkStatus());
  EXPECT_THAT(applied_, ElementsAre(4, 5, 1, 3));
  EXPECT_LT(last_deadline_ - begin, seconds(11));
}

TEST_F(ReplicationTest, ASlowFirstAttemptDoesNotLandAfterANewerWrite) {
  for (const bool client : {false, true}) {
    Start({.clients = client ? std::vector{0} : std::vector<int>()});
    delays_ = {5'000};
    ReplyProbe& older = Append(1, 0, {}, kAppend.Idempotent());
    cluster().RunFor(seconds(1));
    cluster().Sever(0, 1);
    EXPECT_EQ(Await(older), absl::OkStatus());
    EXPECT_EQ(Await(Append(2)), absl::OkStatus());
    EXPECT_THAT(applied_, ElementsAre(1, 1, 2));
  }
}

TEST_F(ReplicationTest, ACallIsNotRetriedAfterItsSuccessorWasMade) {
  Start();
  delays_ = {1'500};
  ReplyProbe& first = Append(1, 0, {.retry = {.attempts = 3, .maybe_executed = true}});
  cluster().RunFor(seconds(1));
  cluster().Sever(0, 1);
  cluster().Partition(0, 1);
  cluster().RunFor(milliseconds(10));
  ReplyProbe& second =
      Append(2, 0, {.wait_for_ready = true, .retry = {.attempts = 3, .maybe_executed = true}});
  cluster().Heal(0, 1);
  EXPECT_TRUE(absl::IsUnavailable(Await(first)));
  EXPECT_EQ(DeliveryOf(Await(first)), Delivery::kMaybeExecuted);
  EXPECT_EQ(Await(second), absl::OkStatus());
  EXPECT_THAT(applied_, ElementsAre(1, 2));
}

TEST_F(ReplicationTest, ATypedHandlerRespondsLater) {
  using Handler = SingleHandler<int, int>;
  constexpr Handler kCommit{HandlerId{131}.Ordered()};
  Start();
  std::vector<Handler::Reply> batch;
  ASSERT_TRUE(kCommit
                  .RegisterStarter(server(),
                                   [&](int, RequestContext&, Handler::Reply reply) {
                                     batch.push_back(std::move(reply));
                                   })
                  .ok());
  EXPECT_TRUE(
      absl::IsInvalidArgument(cluster().Call(0, 1, kCommit.id(), AsBytes("\xc1")).status()));
  std::deque<testing::Probe<absl::StatusOr<int>>> results(4);
  for (auto& result : results) kCommit.Call(cluster().Peer(0, 1), 0, {}, result.Handler());
  ASSERT_TRUE(cluster().RunUntil([&] { return batch.size() == 4; }, seconds(1)));
  batch[0](7);
  batch[1](absl::NotFoundError("no"));
  batch[2](absl::OkStatus());
  batch[0](absl::AbortedError("a second response has no effect"));
  batch[1](8);
  batch.clear();
  cluster().RunFor(seconds(1));
  EXPECT_EQ(results[0].value().value_or(0), 7);
  EXPECT_TRUE(absl::IsNotFound(results[1].value().status()));
  EXPECT_TRUE(absl::IsInternal(results[2].value().status()));
  EXPECT_TRUE(absl::IsInternal(results[3].value().status()));
}

TEST_F(ReplicationTest, RemovalRejectsWaitingCallsAndAwaitsTheRunningOne) {
  for (const bool disconnects : {false, true}) {
    Start();
    delays_ = {5'000};
    ReplyProbe &runs = Append(1), &waits = Append(2);
    cluster().RunFor(seconds(1));
    if (disconnects) cluster().Sever(0, 1);
    cluster().RunFor(seconds(1));
    ASSERT_EQ(server().Unregister(kAppend, "a", [&] { applied_.push_back(0); }), absl::OkStatus());
    EXPECT_TRUE(absl::IsNotFound(server().Unregister(kAppend, "a")));
    EXPECT_TRUE(absl::IsUnimplemented(Await(Append(3))));
    EXPECT_EQ(Await(Append(4, 0, {}, kAppend, "b")), absl::OkStatus());
    EXPECT_EQ(absl::IsUnimplemented(Await(waits)) && IsSafeToRetry(Await(waits)), !disconnects);
    EXPECT_EQ(Await(runs).ok(), !disconnects);
    cluster().RunFor(seconds(5));
    EXPECT_THAT(applied_, ElementsAre(4, 1, 0));
    const ManagerStats stats = server().Stats();
    ASSERT_EQ(stats.served.size(), 1u);
    EXPECT_EQ(stats.unregistered.at(0).calls, 2u);
  }
}

// A worker may start a line's oldest call at any moment, so no newer one may outlast it.
TEST_F(ReplicationTest, ALostConnectionOrARemovalReachesTheNewestCallFirst) {
  constexpr HandlerId kPoll = HandlerId{131}.Ordered();
  for (const bool disconnects : {false, true}) {
    Start();
    const SingleStarter poll = [&](Buffer entry, RequestContext& context, SingleReply reply) {
      auto end = [this, entry = std::move(entry), reply = std::move(reply)]() mutable {
        applied_.push_back(std::stoi(std::string(entry.text())));
        reply(Buffer());
      };
      disconnects ? context.OnCancel(std::move(end)) : context.OnDrain(std::move(end));
    };
    ASSERT_TRUE(server().RegisterSingle({.id = kPoll, .subroutes = {"a", "b"}}, poll).ok());
    for (int i = 0; i < 6; ++i) Append(i, 0, {}, kPoll, i % 2 == 0 ? "a" : "b");
    cluster().RunFor(seconds(1));
    if (disconnects) {
      cluster().Sever(0, 1);
    } else {
      ASSERT_TRUE(server().Unregister(kPoll, "a").ok() && server().Unregister(kPoll, "b").ok());
    }
    cluster().RunFor(seconds(1));
    EXPECT_THAT(applied_, ElementsAre(5, 4, 3, 2, 1, 0));
  }
}

TEST_F(ReplicationTest, AHandlerReplacesItselfAndItsDestructorMayUseTheManager) {
  constexpr HandlerId kOnce{131};
  Start();
  std::shared_ptr<void> state(
      nullptr, [this](void*) { EXPECT_TRUE(server().Unregister(kAppend, "a").ok()); });
  SingleFunction once = [&, state = std::move(state)](BytesView, RequestContext&) -> RawReply {
    EXPECT_TRUE(server().Unregister(kOnce).ok());
    EXPECT_TRUE(
        server()
            .RegisterSingle(
                {.id = kOnce, .limits = {.max_concurrent = 2, .whole_subroute = true}},
                [](BytesView, RequestContext&) -> RawReply { return Buffer::CopyOf("new"); })
            .ok());
    return Buffer::CopyOf("old");
  };
  ASSERT_TRUE(
      server()
          .RegisterSingle({.id = kOnce, .limits = {.max_concurrent = 1, .whole_subroute = true}},
                          std::move(once))
          .ok());
  EXPECT_EQ(Text(cluster().Call(0, 1, kOnce, {})), "old");
  EXPECT_EQ(Text(cluster().Call(0, 1, kOnce, {})), "new");
  EXPECT_TRUE(absl::IsUnimplemented(Await(Append(1))));
}

TEST_F(ReplicationTest, WorkOfACallRunsAfterItsDeadlineAndTheRemovalOfItsHandler) {
  constexpr HandlerId kLate = HandlerId{131}.Ordered();
  Start();
  const SingleCoroutine late = [this](Buffer,
                                      RequestContext& context) -> asio::awaitable<RawReply> {
    asio::awaitable<void> disk = cluster().Sleep(seconds(2));
    co_await std::move(disk);
    const auto work = [this] { applied_.push_back(1); };
    (co_await RunOnWorker(server(), context, work)).IgnoreError();
    co_return Buffer();
  };
  const SingleSpec spec{
      .id = kLate, .subroute = "a", .limits = {.max_concurrent = 1, .max_queued = 0}};
  ASSERT_TRUE(server().RegisterSingle(spec, late).ok());
  EXPECT_TRUE(absl::IsDeadlineExceeded(Await(Append(1, 0, {.timeout = seconds(1)}, kLate))));
  ASSERT_TRUE(server().Unregister(kLate, "a", [&] { applied_.push_back(0); }).ok());
  cluster().RunFor(seconds(5));
  EXPECT_THAT(applied_, ElementsAre(1, 0));
  EXPECT_TRUE(server().Stats().served.empty());
  EXPECT_EQ(server().Stats().unregistered.at(0).calls, 1u);
}

TEST_F(ReplicationTest, ACallThatLacksItsSubrouteSaysSo) {
  Start();
  for (const char* group : {"a", "b"}) {
    EXPECT_THAT(Text(cluster().Call(0, 1, kAppend, {})), HasSubstr("only on subroutes"));
    ASSERT_TRUE(server().Unregister(kAppend, group).ok());
  }
  EXPECT_THAT(Text(cluster().Call(0, 1, kAppend, {})), Not(HasSubstr("subroute")));
}

TEST_F(ReplicationTest, RemovalEndsAnIdleStream) {
  Start();
  Stream stream = cluster().Peer(0, 1).OpenStream(kStreamEcho, {}, {.has_input = true}).value();
  testing::Probe<ReadResult> read;
  stream.Read(read.Handler());
  cluster().RunFor(seconds(1));
  bool removed = false;
  ASSERT_TRUE(server().Unregister(kStreamEcho, {}, [&] { removed = true; }).ok());
  ASSERT_TRUE(cluster().RunUntil([&] { return removed && read.done(); }, seconds(1)));
  EXPECT_TRUE(absl::IsUnavailable(read.value().status()));
}

TEST_F(ReplicationTest, AKeptReplyDelaysTheRemovalButNotTheStop) {
  Start();
  SingleReply kept;
  constexpr HandlerId kKeeps{131};
  ASSERT_TRUE(
      server()
          .RegisterSingle({.id = kKeeps, .subroute = "a", .limits = {.max_concurrent = 1}},
                          SingleStarter([&](const Buffer&, RequestContext&, SingleReply reply) {
                            kept = std::move(reply);
                          }))
          .ok());
  Append(1, 0, {}, kKeeps);
  cluster().RunFor(seconds(1));
  int removed = 0;
  for (const HandlerId id : {kKeeps, kAppend})
    ASSERT_TRUE(server().Unregister(id, "a", [&] { ++removed; }).ok());
  cluster().Stop(1);
  EXPECT_EQ(removed, 1);
  kept(Buffer());
  EXPECT_EQ(removed, 2);
}

}  // namespace grid::replication_test
