// Calls across a lost connection or a short outage, and the pace of dialing.
#include <gmock/gmock.h>

#include "grid/peer_group.h"
#include "grid/testing/cluster.h"
#include "handlers/single_handler.h"
#include "tests/scenario/leak_checks.h"

namespace grid::reconnects_test {

using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace)

constexpr SingleHandler<std::string, int> kPlain{HandlerId{1}};
constexpr SingleHandler<std::string, int> kIdempotent{HandlerId{1}.Idempotent()};

// The handler takes 10 ms, and responds with the number of its node.
class ReconnectsTest : public ::testing::Test {
 protected:
  using Result = std::shared_ptr<std::optional<absl::StatusOr<int>>>;

  void SetUp() override {
    ASSERT_TRUE(cluster_.StartAll());
    cluster_.RunFor(1s);
  }
  asio::awaitable<absl::StatusOr<int>> Serve(int node) {
    ++executions_;
    co_await cluster_.Sleep(10ms);
    co_return node;
  }
  static Result Begin(const SingleHandler<std::string, int>& handler, const Requester& to,
                      const RequestOptions& options = {}, size_t bytes = 1) {
    Result result = std::make_shared<Result::element_type>();
    handler.Call(to, std::string(bytes, 'x'), options,
                 [result](const absl::StatusOr<int>& response) { *result = response; });
    return result;
  }
  absl::StatusOr<int> Await(const Result& result, Duration limit) {
    cluster_.RunUntil([&] { return result->has_value(); }, limit);
    return result->value_or(absl::UnknownError("the call has not ended"));
  }
  void ResetDuringExecution(int number) {
    ASSERT_TRUE(cluster_.RunUntil([&] { return executions_ == number; }, 5s));
    cluster_.Sever(0, 1);
  }
  Connection peer() { return cluster_.Peer(0, 1); }
  PeerGroup Group() {
    return PeerGroup::Of(cluster_.manager(0), {cluster_.name(1), cluster_.name(2)}).value();
  }

  int executions_ = 0;
  CheckedCluster cluster_{
      {.nodes = 3,
       .network = {.min_latency = 20ms, .max_latency = 20ms},
       .setup = [this](int node, Manager& manager) {
         EXPECT_TRUE(
             kPlain.Register(manager, [this, node](const std::string&) { return Serve(node); })
                 .ok());
       }}};
};

TEST_F(ReconnectsTest, APlainCallFailsAtOnce) {
  const Result call = Begin(kPlain, peer());
  ResetDuringExecution(1);
  EXPECT_EQ(DeliveryOf(Await(call, 21ms).status()), Delivery::kMaybeExecuted);
  EXPECT_TRUE(absl::IsUnavailable(Await(Begin(kPlain, peer()), 1ms).status()));
}

TEST_F(ReconnectsTest, AnIdempotentCallIsRepeatedOnlyOnce) {
  const Result once = Begin(kIdempotent, peer());
  ResetDuringExecution(1);
  EXPECT_TRUE(Await(once, 1s).ok());
  const Result twice = Begin(kIdempotent, peer());
  ResetDuringExecution(3);
  ResetDuringExecution(4);
  EXPECT_TRUE(absl::IsUnavailable(Await(twice, 21ms).status()));
}

TEST_F(ReconnectsTest, NoIdempotentOrRetriedCallFailsAtAResetEvery500Ms) {
  std::vector<Result> calls;
  for (int step = 0; step < 1'000; ++step) {
    if (step % 100 == 0) cluster_.Sever(0, 1);
    calls.push_back(Begin(kIdempotent, peer()));
    calls.push_back(Begin(kIdempotent, cluster_.Peer(1, 0)));
    calls.push_back(Begin(kPlain, peer(), {.retry = {.attempts = 2, .maybe_executed = true}}));
    cluster_.RunFor(5ms);
  }
  for (const Result& call : calls) ASSERT_EQ(Await(call, 1s).status(), absl::OkStatus());
}

TEST_F(ReconnectsTest, CallsToADeadPeerEndWithTheFailedDials) {
  cluster_.Kill(1);
  EXPECT_TRUE(absl::IsUnavailable(Await(Begin(kIdempotent, peer()), 1s).status()));
  EXPECT_TRUE(absl::IsUnavailable(Await(Begin(kIdempotent, peer()), 1ms).status()));
  EXPECT_TRUE(
      absl::IsUnavailable(Await(Begin(kPlain, peer(), {.retry = {.attempts = 3}}), 5s).status()));
}

TEST_F(ReconnectsTest, RetriesDoNotWaitForDialsToAPeerThatIsLongDead) {
  cluster_.Kill(1);
  cluster_.RunFor(11s);
  for (int i = 0; i < 10; ++i) {
    EXPECT_TRUE(absl::IsUnavailable(
        Await(Begin(kPlain, peer(), {.retry = {.attempts = 3}}), 160ms).status()));
  }
}

TEST_F(ReconnectsTest, FiveAttemptsSurviveARestartOf1500Ms) {
  for (int round = 0; round < 20; ++round) {
    const int dead = round % 2;
    cluster_.Kill(dead);
    cluster_.RunFor(25ms);
    const Result call = Begin(kPlain, cluster_.Peer(1 - dead, dead), {.retry = {.attempts = 5}});
    cluster_.RunFor(1475ms);
    ASSERT_EQ(cluster_.Start(dead), absl::OkStatus());
    EXPECT_EQ(Await(call, 5s).status(), absl::OkStatus()) << round;
    cluster_.RunFor(5s);
  }
}

TEST(ExtraDials, ReachARestartedPeerSoonButOnlyWhileCallsNeedIt) {
  CheckedCluster cluster({.clients = {0}});
  ASSERT_TRUE(cluster.StartAll());
  for (const std::string calls : {"fail", "wait", "none"}) {
    Duration longest{0};
    for (int round = 0; round < 10; ++round) {
      cluster.Kill(1);
      for (int tick = 0; tick < 100 + 7 * round; ++tick) {
        if (calls == "fail" || (calls == "wait" && tick == 80)) {
          kPlain.Call(cluster.Peer(0, 1), "beat", {.wait_for_ready = calls == "wait"},
                      [](const absl::StatusOr<int>&) {});
        }
        cluster.RunFor(50ms);
      }
      ASSERT_EQ(cluster.Start(1), absl::OkStatus());
      const TimePoint back = cluster.Now();
      if (calls == "fail") cluster.Call(0, 1, kPlain.id(), {}).IgnoreError();
      ASSERT_TRUE(cluster.RunUntilConnected(0, 1));
      longest = std::max(longest, cluster.Now() - back);
      cluster.RunFor(1s);
    }
    EXPECT_EQ(longest < 260ms, calls != "none") << calls << ": " << longest / 1ms << " ms";
  }
}

TEST_F(ReconnectsTest, AGroupRepeatsAnIdempotentCallAtItsNextPeer) {
  const Result call = Begin(kIdempotent, Group().Any());
  ResetDuringExecution(1);
  EXPECT_EQ(Await(call, 75ms).value_or(0), 2);
}

TEST_F(ReconnectsTest, AShortOutageOfABusyLinkFailsNothing_AndGroupsAvoidItMeanwhile) {
  const AnyPeer any = Group().Any();
  const auto two_calls = [&] {
    return Await(Begin(kPlain, any), 1s).value_or(0) + Await(Begin(kPlain, any), 1s).value_or(0);
  };
  cluster_.Partition(0, 1);
  const Result put = Begin(kPlain, peer(), {}, 8 << 20);
  cluster_.RunFor(4s);
  EXPECT_EQ(two_calls(), 2 + 2);
  cluster_.RunFor(4s);
  cluster_.Heal(0, 1);
  EXPECT_EQ(Await(put, 10s).status(), absl::OkStatus());
  EXPECT_EQ(two_calls(), 1 + 2);
}

TEST_F(ReconnectsTest, ManyAbsentPeersAreDialedLessOften) {
  for (int i = 0; i < 1'000; ++i)
    ASSERT_TRUE(cluster_.manager(0).AddPeer(absl::StrCat("http://absent", i, ":9000")).ok());
  cluster_.RunFor(30s);
  const uint64_t before = cluster_.network().stats().dials;
  cluster_.RunFor(60s);
  EXPECT_LT((cluster_.network().stats().dials - before) / 60, 60u);
}

}  // namespace grid::reconnects_test
