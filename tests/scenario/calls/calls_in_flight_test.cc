// Manager::ListCalls and Manager::Stuck.
#include <boost/asio/bind_cancellation_slot.hpp>
#include <map>

#include "grid/runtime/link/call_list.h"
#include "handlers/internal/reserved_ids.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

class CallsInFlightTest : public ScenarioTest {
 protected:
  using State = CallInFlight::State;
  static constexpr HandlerId kRead = HandlerId(120).Named("read"), kScan{121}, kPoll{122};

  // Ignores its cancellation.
  template <typename Result>
  asio::awaitable<Result> UseDisk() {
    co_await cluster().Sleep(seconds(30));
    co_return absl::DataLossError("disk");
  }
  void SetUp() override {
    MakeAndStart();
    absl::Status status = server().RegisterSingle(
        {.id = kRead, .subroute = "disk1", .limits = {.max_concurrent = 2}},
        SingleCoroutine([this](Buffer, RequestContext&) { return UseDisk<RawReply>(); }));
    status.Update(server().RegisterStream(
        {.id = kScan},
        StreamCoroutine([this](Stream&, RequestContext&) { return UseDisk<absl::Status>(); })));
    status.Update(server().RegisterSingle(
        {.id = kPoll}, SingleStarter([this](Buffer, RequestContext&, SingleReply reply) {
          polls_.push_back(std::move(reply));
        })));
    ASSERT_TRUE(status.ok()) << status;
  }
  void TearDown() override {
    polls_.clear();
    cluster().RunFor(seconds(40));
    EXPECT_EQ(server().Stats().stuck_handlers, 0u);
    EXPECT_EQ(List(0).total + List(1).total, 0u);
    ScenarioTest::TearDown();
  }

  Manager& server() { return cluster().manager(1); }
  using Errors = std::map<std::string, uint64_t>;
  HandlerStats Served(HandlerId id) {
    for (const HandlerStats& of : server().Stats().served) {
      if (of.handler == id.value()) return of;
    }
    return {};
  }
  // Takes a second.
  void Read(int from = 0, asio::cancellation_slot slot = {}) {
    cluster().Peer(from, 1).Subroute("disk1").Request(
        kRead, BytesView(), {.timeout = seconds(10), .wait_for_ready = true},
        asio::bind_cancellation_slot(slot, [](RawReply) {}));
    cluster().RunFor(seconds(1));
  }
  CallsInFlight List(int node, size_t limit = 10) {
    testing::Probe<CallsInFlight> list;
    cluster().manager(node).ListCalls(limit, list.Handler());
    EXPECT_TRUE(cluster().RunUntil([&] { return list.done(); }, seconds(1)));
    return list.value();
  }
  void ExpectStuckAfter(Duration time, size_t calls) {
    cluster().RunFor(time - seconds(1));
    EXPECT_TRUE(server().Stuck().empty());
    cluster().RunFor(seconds(3));
    EXPECT_EQ(server().Stuck().at(0).calls, calls);
    EXPECT_EQ(server().Stats().stuck_handlers, calls);
    EXPECT_EQ(cluster().log(1).Count("is stuck"), 1u);
    const CallsInFlight list = List(1);
    EXPECT_EQ(list.total, calls);
    EXPECT_TRUE(list.oldest.at(0).stuck && list.oldest.at(0).ended);
  }

  std::vector<SingleReply> polls_;
};

TEST_F(CallsInFlightTest, BothEndsListTheOldestCalls) {
  for (int i = 0; i < 3; ++i) Read();
  for (const int node : {0, 1}) {
    const CallsInFlight list = List(node, 1);
    EXPECT_EQ(list.total, 3u);
    ASSERT_EQ(list.oldest.size(), 1u);
    const CallInFlight& call = list.oldest[0];
    EXPECT_EQ(call.incoming, node == 1);
    EXPECT_EQ(call.handler_name + " " + call.subroute, "read disk1");
    EXPECT_EQ(call.peer, cluster().name(1 - node));
    EXPECT_EQ(call.state, State::kRunning);
    EXPECT_EQ(std::chrono::round<seconds>(call.age), seconds(3));
    EXPECT_EQ(std::chrono::round<seconds>(call.time_left.value()), seconds(7));
  }
  EXPECT_EQ(List(1).oldest.at(2).state, State::kQueued);
  EXPECT_TRUE(List(1, 0).oldest.empty());
}

TEST_F(CallsInFlightTest, ACallWithoutAConnectionIsQueued) {
  cluster().Kill(1);
  cluster().RunFor(seconds(1));
  Read();
  const CallInFlight call = List(0).oldest.at(0);
  EXPECT_EQ(call.state, State::kQueued);
  EXPECT_EQ(call.subroute, "disk1");
  ASSERT_TRUE(cluster().Start(1).ok());
}

TEST_F(CallsInFlightTest, AStreamThatIsCancelledBeforeItConnectsLeavesTheList) {
  cluster().Kill(1);
  cluster().RunFor(seconds(1));
  Stream stream = cluster().Peer(0, 1).OpenStream(kScan, {}, {.wait_for_ready = true}).value();
  EXPECT_EQ(List(0).total, 1u);
  stream.Cancel();
  EXPECT_EQ(List(0).total, 0u);
  ASSERT_TRUE(cluster().Start(1).ok());
}

TEST(CallListTest, WatchesTakeNoPlaceFromTheProgramsCalls) {
  CallsInFlight calls;
  const TimePoint begun, now = begun + seconds(1);
  CallList list(1, /*library=*/false, now, 1, [&](CallsInFlight all) { calls = std::move(all); });
  list.Add({.stream = true, .handler = internal::reserved::kWatchNames}, begun, TimePoint::max());
  list.Add({.stream = true, .handler = HandlerId(1)}, now, TimePoint::max());
  list.OnLoopListed();
  EXPECT_EQ(calls.total, 1u);
  EXPECT_EQ(calls.oldest.at(0).handler.value(), 1);
}

TEST_F(CallsInFlightTest, StuckCallsOfOneRouteShareALogLine) {
  Read();
  Read(/*from=*/1);
  ExpectStuckAfter(seconds(13), 2);
  EXPECT_EQ(server().Stuck().at(0).subroute, "disk1");
}

TEST_F(CallsInFlightTest, ACancelledCallBecomesStuck) {
  asio::cancellation_signal signal;
  Read(0, signal.slot());
  signal.emit(asio::cancellation_type::terminal);
  ExpectStuckAfter(seconds(14), 1);
}

TEST_F(CallsInFlightTest, ACallOfALostConnectionBecomesStuck) {
  Read();
  cluster().Sever(0, 1);
  ExpectStuckAfter(seconds(14), 1);
}

TEST_F(CallsInFlightTest, AStreamBecomesStuck) {
  const auto stream = cluster().Peer(0, 1).OpenStream(kScan, {}, {.timeout = seconds(10)});
  ExpectStuckAfter(seconds(15), 1);
}

TEST_F(CallsInFlightTest, LongPollsAndIdleStreamsAreNotStuck) {
  const auto stream = cluster().Peer(0, 1).OpenStream(kScan, {}, {});
  EXPECT_FALSE(cluster().Call(0, 1, kPoll, {}, {.timeout = seconds(1)}).ok());
  cluster().RunFor(seconds(20));
  EXPECT_EQ(List(1).total, 2u);
  EXPECT_TRUE(server().Stuck().empty());
}

TEST_F(CallsInFlightTest, AStreamWithoutADeadlineIsStuckTwentySecondsAfterItsEnd) {
  Stream stream = cluster().Peer(0, 1).OpenStream(kScan, {}, {}).value();
  cluster().RunFor(seconds(3));
  stream.Cancel();
  ExpectStuckAfter(seconds(20), 1);
  EXPECT_EQ(std::chrono::round<seconds>(server().Stuck().at(0).longest), seconds(21));
  EXPECT_EQ(Served(kScan).errors, (Errors{{"CANCELLED", 1}}));
}

TEST_F(CallsInFlightTest, AKeptReplyIsOneErrorFromItsDeadlineOn) {
  EXPECT_FALSE(cluster().Call(0, 1, kPoll, {}, {.timeout = seconds(1)}).ok());
  cluster().RunFor(seconds(30));
  EXPECT_EQ(Served(kPoll).errors, (Errors{{"DEADLINE_EXCEEDED", 1}}));
  EXPECT_EQ(Served(kPoll).running, 1u);
  EXPECT_EQ(Served(kPoll).duration.count(), 0u);
  EXPECT_TRUE(server().Stuck().empty());
  polls_.clear();
  cluster().RunFor(seconds(1));
  EXPECT_EQ(Served(kPoll).errors, (Errors{{"DEADLINE_EXCEEDED", 1}}));
  EXPECT_EQ(Served(kPoll).running, 0u);
  EXPECT_EQ(std::chrono::round<seconds>(Served(kPoll).duration.sum), seconds(31));
}

TEST_F(CallsInFlightTest, CancelledRunningAndQueuedCallsCountOnce_AlsoIfTheConnectionEnds) {
  asio::cancellation_signal signal;
  Read(0, signal.slot());
  signal.emit(asio::cancellation_type::terminal);
  Read();
  Read();
  cluster().RunFor(seconds(10));
  const Errors expected = {{"CANCELLED", 1}, {"DEADLINE_EXCEEDED", 2}};
  EXPECT_EQ(Served(kRead).errors, expected);
  cluster().Sever(0, 1);
  cluster().RunFor(seconds(30));
  EXPECT_EQ(Served(kRead).errors, expected);
  EXPECT_FALSE(Served(kRead).stream);
}

TEST_F(CallsInFlightTest, ACancellationJustBeforeTheDeadlineIsATimeout) {
  Stream stream = cluster().Peer(0, 1).OpenStream(kScan, {}, {.timeout = seconds(1)}).value();
  cluster().RunFor(std::chrono::milliseconds(990));
  stream.Cancel();
  cluster().RunFor(seconds(1));
  EXPECT_EQ(Served(kScan).errors, (Errors{{"DEADLINE_EXCEEDED", 1}}));
  EXPECT_TRUE(Served(kScan).stream);
}

}  // namespace
}  // namespace grid
