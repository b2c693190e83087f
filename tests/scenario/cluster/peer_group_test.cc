// Groups of peers: any one, hedged, all and a quorum. Node 0 calls nodes 0 to 2.
#include "grid/peer_group.h"

#include <gmock/gmock.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <map>
#include <set>

#include "absl/strings/cord.h"
#include "grid/membership/member_group.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/testing/simulation.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAre;

constexpr SingleHandler<int, int> kWhich{HandlerId{120}, "group.which"};  // returns its node
constexpr StreamHandler<NoPayload, NoPayload, int> kWhichStream{HandlerId{121}};

class PeerGroupTest : public ScenarioTest {
 protected:
  struct Replica {
    Duration takes{0};
    absl::Status error = {};
    int begun = 0, cancelled = 0, finished = 0;
  };

  void SetUp() override {
    MakeAndStart(
        {.nodes = 3, .setup = [this](int node, Manager& manager) {
           const auto which = [this, node](const int&, RequestContext& context) {
             return Serve(node, context);
           };
           ASSERT_TRUE(kWhich.Register(manager, which).ok());
           ASSERT_TRUE(
               kWhich.Register(manager, [node](int) { return 10 + node; }, {.subroute = "a/b"})
                   .ok());
           ASSERT_TRUE(kWhichStream
                           .Register(manager,
                                     [node](auto& stream, RequestContext&) {
                                       return stream.WriteBlocking(node);
                                     })
                           .ok());
         }});
    group_ = PeerGroup::Of(cluster().manager(0), Names({0, 1, 2})).value();
  }
  void TearDown() override {
    cluster().RunFor(minutes(2));
    ScenarioTest::TearDown();
  }

  asio::awaitable<absl::StatusOr<int>> Serve(int node, RequestContext& context) {
    Replica& replica = replicas_[node];
    ++replica.begun;
    context.OnCancel([&replica] { ++replica.cancelled; });
    context.response_metadata().Add("node", std::to_string(node)).IgnoreError();
    if (replica.takes > Duration(0)) {
      asio::awaitable<void> pause = cluster().Sleep(replica.takes);
      co_await std::move(pause);
    }
    ++replica.finished;
    if (!replica.error.ok()) co_return replica.error;
    co_return node;
  }
  std::vector<std::string> Names(const std::vector<int>& nodes) {
    std::vector<std::string> names;
    for (const int node : nodes) names.push_back(cluster().name(node));
    return names;
  }
  template <typename T>
  T Await(testing::Probe<T>& probe) {
    EXPECT_TRUE(cluster().RunUntil([&] { return probe.done(); }, minutes(2)));
    return std::move(probe.value());
  }
  absl::StatusOr<int> Call(const AnyPeer& to, const RequestOptions& options = {}) {
    testing::Probe<absl::StatusOr<int>> probe;
    kWhich.Call(to, 0, options, probe.Handler());
    return Await(probe);
  }
  PeerGroup::Responses<int> Quorum(QuorumOptions quorum, const RequestOptions& options = {}) {
    testing::Probe<PeerGroup::Responses<int>> probe;
    group_->Quorum(kWhich, 0, quorum, options, probe.Handler());
    return Await(probe);
  }
  // Appends the result of each peer to events_, as "node:value" or "node:CODE".
  auto Recorder() {
    return [this](const PeerResult<int>& result) {
      events_.push_back(result.peer.substr(result.peer.rfind(':') - 1, 2) +
                        (result.response.ok()
                             ? std::to_string(*result.response)
                             : absl::StatusCodeToString(result.response.status().code())));
    };
  }
  void StartRecordedQuorum(QuorumOptions quorum, const RequestOptions& options = {}) {
    events_.clear();
    group_->Quorum(kWhich, 0, quorum, Recorder(), options,
                   [this](const PeerGroup::Responses<int>& responses) {
                     events_.emplace_back(responses.ok() ? "reached" : "failed");
                   });
    EXPECT_TRUE(events_.empty());
  }
  size_t QuorumWarnings(const std::string& peer = "",
                        const std::string& handler = "120 (group.which)") {
    return cluster().log(0).Count(peer +
                                      " has failed a request that a quorum has accepted, and may "
                                      "lack data of handler " +
                                      handler,
                                  LogLevel::kWarning);
  }
  std::optional<PeerResult<int>> Next(PeerResults<int>& results) {
    testing::Probe<std::optional<PeerResult<int>>> probe;
    results.Next(probe.Handler());
    return Await(probe);
  }
  // Starts that many hedged calls at once, and returns how many of them succeed.
  int HedgedBurst(int calls, milliseconds timeout) {
    int ended = 0, succeeded = 0;
    for (int i = 0; i < calls; ++i) {
      kWhich.Call(group_->Hedged(), 0, {.timeout = timeout},
                  [&](const absl::StatusOr<int>& result) {
                    ++ended;
                    succeeded += result.ok();
                  });
    }
    EXPECT_TRUE(cluster().RunUntil([&] { return ended == calls; }, minutes(2)));
    return succeeded;
  }
  void Kill(int node) {
    cluster().Kill(node);
    cluster().RunFor(milliseconds(10));
  }

  std::map<int, Replica> replicas_;
  std::optional<PeerGroup> group_;
  std::vector<std::string> events_;
};

TEST_F(PeerGroupTest, Of_RefusesAHostThatOccursTwice_AndWhatIsNoHost) {
  EXPECT_THAT(std::string(group_->SetPeers({"node1:9000", "HTTP://node1:9000/"}).message()),
              HasSubstr("occurs twice"));
  EXPECT_TRUE(absl::IsInvalidArgument(group_->SetPeers({"node1"})));
  EXPECT_EQ(group_->Peers(), Names({0, 1, 2}));
}

TEST_F(PeerGroupTest, Any_TakesTurns_AndSkipsAPeerThatIsDown_UntilItIsBack) {
  const auto counts = [&] {
    std::map<int, int> calls;
    for (int i = 0; i < 30; ++i) ++calls[Call(group_->Any()).value_or(-1)];
    return calls;
  };
  EXPECT_EQ(counts(), (std::map<int, int>{{0, 10}, {1, 10}, {2, 10}}));
  Kill(1);
  std::map<int, int> calls = counts();
  EXPECT_EQ(calls[0] + calls[2], 30);
  EXPECT_NEAR(calls[0], 15, 1);
  ASSERT_TRUE(cluster().Start(1).ok());
  ASSERT_TRUE(cluster().RunUntilConnected(0, 1));
  cluster().RunFor(milliseconds(250));
  EXPECT_EQ(counts()[1], 10);
}

TEST_F(PeerGroupTest, Any_ByKey_MovesOnlyTheKeysOfAFailedPeer) {
  std::vector<int> owners;
  const auto owner = [&](int key) {
    return Call(group_->Any(Routing::Hash(std::to_string(key)))).value();
  };
  for (int key = 0; key < 30; ++key) owners.push_back(owner(key));
  EXPECT_EQ(std::set<int>(owners.begin(), owners.end()).size(), 3u);
  Kill(2);
  for (int key = 0; key < 30; ++key) EXPECT_EQ(owner(key) == owners[key], owners[key] != 2);
}

TEST_F(PeerGroupTest, Any_LeastOutstanding_AvoidsTheSlowPeer) {
  replicas_[1].takes = seconds(10);
  for (int i = 0; i < 30; ++i) {
    kWhich.Call(group_->Any(Routing::LeastOutstanding()), 0, {}, [](const absl::StatusOr<int>&) {});
    cluster().RunFor(milliseconds(20));
  }
  EXPECT_EQ(replicas_[1].begun, 1);
}

TEST_F(PeerGroupTest, Any_ACallThatMayHaveRun_MovesOnOnlyIfThatIsAllowed) {
  for (const bool allowed : {false, true}) {
    ASSERT_TRUE(cluster().RunUntilConnected(0, 1));
    const PeerGroup group = PeerGroup::Of(cluster().manager(0), Names({1, 2})).value();
    replicas_[1].takes = seconds(10);
    testing::Probe<absl::StatusOr<int>> probe;
    kWhich.Call(group.Any(), 0, {.retry = {.maybe_executed = allowed}}, probe.Handler());
    cluster().RunFor(seconds(1));
    cluster().Sever(0, 1);
    const absl::StatusOr<int> result = Await(probe);
    EXPECT_EQ(result.value_or(-1), allowed ? 2 : -1);
    if (allowed) continue;
    EXPECT_EQ(DeliveryOf(result.status()), Delivery::kMaybeExecuted);
    EXPECT_THAT(std::string(result.status().message()),
                HasSubstr("(http://node1:9000) (group.which)"));
  }
}

TEST_F(PeerGroupTest, Any_AnErrorOfTheHandlerIsTheResult_UnlessErrorsAreSkipped) {
  replicas_[0].error = replicas_[1].error = absl::NotFoundError("not here");
  const AnyPeer local = group_->Any(Routing::LocalFirst());
  EXPECT_TRUE(absl::IsNotFound(Call(local).status()));
  EXPECT_EQ(replicas_[1].begun + replicas_[2].begun, 0);
  Metadata metadata;
  EXPECT_EQ(Call(local.SkippingErrors(), {.response_metadata = &metadata}).value_or(-1), 2);
  EXPECT_EQ(metadata.view().Find("node"), "2");
  Kill(2);
  EXPECT_TRUE(absl::IsUnavailable(Call(local.SkippingErrors()).status())) << "it may be on node 2";
}

TEST_F(PeerGroupTest, Any_WithoutAConnectedPeer_FailsAtOnce_OrWaitsForAny) {
  ASSERT_TRUE(group_->SetPeers(Names({1, 2})).ok());
  Kill(1);
  Kill(2);
  EXPECT_EQ(DeliveryOf(Call(group_->Any()).status()), Delivery::kNotSent);
  EXPECT_TRUE(absl::IsDeadlineExceeded(
      Call(group_->Any(), {.timeout = seconds(1), .wait_for_ready = true}).status()));
  testing::Probe<absl::StatusOr<int>> first, second;
  testing::Probe<absl::Status> connected;
  kWhich.Call(group_->Any(), 0, {.wait_for_ready = true}, first.Handler());
  kWhich.Call(group_->Any(), 0, {.wait_for_ready = true}, second.Handler());
  group_->WaitConnected(minutes(1), connected.Handler());
  cluster().RunFor(seconds(5));
  ASSERT_TRUE(cluster().Start(2).ok());
  EXPECT_EQ(Await(first).value_or(-1), 2);
  EXPECT_EQ(Await(second).value_or(-1), 2);
  EXPECT_TRUE(Await(connected).ok());

  ASSERT_TRUE(group_->SetPeers({}).ok());
  EXPECT_THAT(std::string(Call(group_->Any()).status().message()), HasSubstr("no peers"));
  EXPECT_TRUE(absl::IsInvalidArgument(Call(group_->Any(Routing::All())).status()));
}

TEST_F(PeerGroupTest, Any_WaitsOnlyWhileNoPeerIsReached_AlsoIfOneWasRemoved) {
  ASSERT_TRUE(group_->SetPeers(Names({1, 2})).ok());
  Kill(1);
  replicas_[2].error = absl::NotFoundError("not here");
  EXPECT_TRUE(
      absl::IsUnavailable(Call(group_->Any().SkippingErrors(), {.wait_for_ready = true}).status()));
  EXPECT_EQ(replicas_[2].begun, 1);

  Kill(2);
  testing::Probe<absl::StatusOr<int>> first, second;
  kWhich.Call(group_->Any(), 0, {.wait_for_ready = true}, first.Handler());
  kWhich.Call(group_->Any(), 0, {.wait_for_ready = true}, second.Handler());
  cluster().RunFor(milliseconds(10));
  ASSERT_TRUE(cluster().manager(0).RemovePeer(cluster().name(2)).ok());
  cluster().RunFor(seconds(1));
  ASSERT_TRUE(cluster().Start(1).ok());
  EXPECT_EQ(Await(first).value_or(-1), 1);
  EXPECT_EQ(Await(second).value_or(-1), 1);
}

TEST_F(PeerGroupTest, Quorum_CancellingItAfterItHasCompleted_LeavesTheRestAlone) {
  replicas_[2].takes = seconds(1);
  asio::cancellation_signal late;
  testing::Probe<PeerGroup::Responses<int>> quorum;
  group_->Quorum(kWhich, 0, {}, {}, asio::bind_cancellation_slot(late.slot(), quorum.Handler()));
  ASSERT_TRUE(Await(quorum).ok());
  late.emit(asio::cancellation_type::terminal);
  cluster().RunFor(seconds(2));
  EXPECT_EQ(replicas_[2].cancelled, 0);
}

TEST_F(PeerGroupTest, Coroutines_AwaitEachForm) {
  const auto run = [this]() -> asio::awaitable<void> {
    const absl::StatusOr<int> one =
        co_await kWhich.Call(group_->Any(Routing::Hash(std::string(40, 'k'))), 0);
    const absl::StatusOr<int> hedged =
        co_await kWhich.Call(group_->Hedged(), 0, {.timeout = seconds(1)});
    const auto quorum = co_await group_->Quorum(kWhich, 0, {.count = 3});
    EXPECT_TRUE(one.ok() && hedged.ok() && quorum.ok());
    int sum = 0;
    auto results = group_->All(kWhich, 0);
    while (auto result = co_await results.Next()) sum += result->response.value();
    EXPECT_EQ(sum, 3);
  };
  EXPECT_TRUE(cluster().Run(run()));
}

TEST_F(PeerGroupTest, SubroutesAndStreams) {
  ASSERT_TRUE(group_->SetPeers(Names({1, 2})).ok());
  Kill(1);
  group_ = group_->Subroute("a").Subroute("b");
  EXPECT_EQ(Call(group_->Any()).value_or(-1), 12);
  EXPECT_EQ(Quorum({.count = 1}).value().at(0).value, 12);
  const PeerGroup group = PeerGroup::Of(cluster().manager(0), Names({1, 2})).value();
  auto stream = kWhichStream.Open(group.Any()).value();
  testing::Probe<absl::StatusOr<std::optional<int>>> read;
  stream.Read(read.Handler());
  EXPECT_EQ(Await(read).value(), 2);
}

TEST_F(PeerGroupTest, ManySubroutesEvictTheHealthyOnesFirst) {
  constexpr int kSubroutes = 22'000;  // with three peers, just above the limit of 65,536 endpoints
  internal::PeerSet peers(internal::CoreAccess::Of(cluster().manager(0)));
  peers.Assign(Names({0, 1, 2}));
  const auto use = [&](const std::string& path, bool avoids_a_peer) {
    const internal::ChosenPeer chosen = peers.Pick(&path, Routing::RoundRobin(), {});
    chosen.subroute->any_left = avoids_a_peer;
    return std::weak_ptr<internal::GroupSubroute>(chosen.subroute);
  };
  const auto healthy = use("healthy", false), failing = use("failing", true);
  for (int i = 0; i < kSubroutes; ++i) use("healthy" + std::to_string(i), false);
  EXPECT_TRUE(healthy.expired());
  EXPECT_FALSE(failing.expired());
  for (int i = 0; i < kSubroutes; ++i) use("failing" + std::to_string(i), true);
  EXPECT_TRUE(failing.expired());
}

TEST_F(PeerGroupTest, Hedged_AsksASecondPeerAfterTheDelay_AndCancelsTheFirst) {
  replicas_[0].takes = seconds(1);
  const TimePoint start = cluster().Now();
  EXPECT_NE(Call(group_->Hedged({.percentile = 0, .delay = milliseconds(30)})).value(), 0);
  EXPECT_GE(cluster().Now() - start, milliseconds(30));
  EXPECT_LT(cluster().Now() - start, milliseconds(40));
  cluster().RunFor(milliseconds(10));
  EXPECT_EQ(replicas_[0].cancelled, 1);
  EXPECT_EQ(group_->Stats().hedges, 1u);
}

TEST_F(PeerGroupTest, Hedged_LearnsTheUsualLatency_AndAvoidsAStalledPeer) {
  for (int node = 0; node < 3; ++node) replicas_[node].takes = milliseconds(100 + node);
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(Call(group_->Hedged({.delay = seconds(5)})).ok());
  const uint64_t healthy = group_->Stats().hedges;
  replicas_[1].takes = minutes(1);
  for (int i = 0; i < 300; ++i) {
    const TimePoint start = cluster().Now();
    ASSERT_TRUE(Call(group_->Hedged({.delay = seconds(5)})).ok());
    ASSERT_LT(cluster().Now() - start, milliseconds(400));
  }
  EXPECT_LT(group_->Stats().hedges - healthy, 75u);
  EXPECT_LT(replicas_[1].cancelled, 30) << "of 100 that were its turn";
}

TEST_F(PeerGroupTest, Hedged_DoesNotDoubleTheLoadOfASlowCluster) {
  for (int node = 0; node < 3; ++node) replicas_[node].takes = seconds(1);
  int ended = 0;
  for (int i = 0; i < 1000; ++i) {
    kWhich.Call(group_->Hedged(), 0, {},
                [&](const absl::StatusOr<int>& result) { ended += result.ok(); });
  }
  cluster().RunFor(seconds(5));
  EXPECT_EQ(ended, 1000);
  EXPECT_EQ(group_->Stats().hedges, 100u);
  EXPECT_EQ(group_->Stats().hedges_prevented, 900u);
}

TEST_F(PeerGroupTest, Hedged_AGroupOfOneMakesOneAttempt) {
  group_ = PeerGroup::Of(cluster().manager(0), Names({1})).value();
  replicas_[1].takes = seconds(1);
  EXPECT_EQ(Call(group_->Hedged()).value(), 1);
  EXPECT_EQ(replicas_[1].begun, 1);
  EXPECT_EQ(group_->Stats().hedges + group_->Stats().hedges_prevented, 0u);
}

TEST_F(PeerGroupTest, Hedged_AnErrorAtOnePeer_DoesNotFailACallThatSucceedsAtTheOther) {
  ASSERT_TRUE(group_->SetPeers(Names({0, 1})).ok());
  const AnyPeer hedged = group_->Hedged({}, Routing::LocalFirst());
  replicas_[0].takes = seconds(1);
  for (const absl::Status& error : {absl::InternalError("disk"), absl::NotFoundError("not yet")}) {
    replicas_[1].error = error;
    EXPECT_EQ(Call(hedged).value_or(-1), 0);
  }
  replicas_[0].error = absl::DataLossError("bad block");
  std::string peer;
  EXPECT_TRUE(absl::IsDataLoss(Call(hedged, {.answered_by = &peer}).status()));
  EXPECT_EQ(peer, cluster().name(0));
  replicas_[1] = {.takes = seconds(2)};
  EXPECT_EQ(Call(hedged).value_or(-1), 1);
}

TEST_F(PeerGroupTest, AFailingPeer_IsAvoidedOnThatSubrouteOnly_AndGetsOneProbeAtATime) {
  const auto failures = [&](int calls) {
    int failed = 0;
    for (int i = 0; i < calls; ++i) {
      kWhich.Call(group_->Any(), 0, {.timeout = seconds(5)},
                  [&](const absl::StatusOr<int>& result) { failed += !result.ok(); });
      cluster().RunFor(milliseconds(20));
    }
    cluster().RunFor(seconds(6));
    return failed;
  };
  replicas_[1].takes = minutes(1);
  failures(30);
  EXPECT_EQ(group_->Stats().skipped, 1u);
  EXPECT_EQ(failures(200), 1);

  std::set<int> on_subroute;
  for (int i = 0; i < 3; ++i) on_subroute.insert(Call(group_->Subroute("a/b").Any()).value());
  EXPECT_THAT(on_subroute, ElementsAre(10, 11, 12));

  replicas_[1] = {};
  EXPECT_EQ(failures(300), 0);
  EXPECT_GT(replicas_[1].begun, 90);
}

TEST_F(PeerGroupTest, ErrorsThatAllPeersReturn_AndAnswersSuchAsNotFound_MoveNoCalls) {
  replicas_[1].error = absl::NotFoundError("not here");
  for (int i = 0; i < 60; ++i) Call(group_->Any()).IgnoreError();
  EXPECT_EQ(group_->Stats().skipped, 0u);
  for (int node = 0; node < 3; ++node) replicas_[node] = {.error = absl::InternalError("a bug")};
  for (int i = 0; i < 300; ++i) EXPECT_TRUE(absl::IsInternal(Call(group_->Any()).status()));
  for (int node = 0; node < 3; ++node) EXPECT_NEAR(replicas_[node].begun, 100, 20);
}

TEST_F(PeerGroupTest, ARemovedPeerIsUnavailable_AndNeverLooksLikeNotFound) {
  ASSERT_TRUE(group_->SetPeers(Names({1, 2})).ok());
  replicas_[2].error = absl::NotFoundError("not here");
  ASSERT_TRUE(cluster().manager(0).RemovePeer(cluster().name(1)).ok());
  for (int i = 0; i < 4; ++i)
    EXPECT_TRUE(absl::IsUnavailable(Call(group_->Any().SkippingErrors()).status()));
  PeerResults<int> results = group_->All(kWhich, 0);
  EXPECT_TRUE(absl::IsUnavailable(Next(results).value().response.status()));
  EXPECT_TRUE(absl::IsUnavailable(Quorum({.count = 1}).status()));

  const absl::Status direct = cluster().Call(0, 1, kWhich.id(), {}).status();
  EXPECT_TRUE(absl::IsNotFound(direct));
  EXPECT_EQ(DeliveryOf(direct), Delivery::kNotSent);
}

TEST_F(ScenarioTest, AnInterceptorThatRefusesOnePeerOfAGroup_LeavesTheOthers) {
  MakeAndStart({.nodes = 3, .adjust = [](int, ManagerOptions& options) {
                  options.client_interceptors.emplace_back([](InterceptedCall& call) {
                    return call.peer().host == "http://node1:9000"
                               ? absl::PermissionDeniedError("not there")
                               : absl::OkStatus();
                  });
                }});
  const PeerGroup group =
      PeerGroup::Of(cluster().manager(0), {cluster().name(1), cluster().name(2)}).value();
  for (int i = 0; i < 4; ++i) {
    std::string peer;
    ReplyProbe reply;
    group.Any().Request(kEcho, AsBytes("x"), {.answered_by = &peer}, reply.Handler());
    cluster().RunFor(seconds(1));
    EXPECT_EQ(Text(reply.value()), "x");
    EXPECT_EQ(peer, cluster().name(2));
    EXPECT_TRUE(
        group.Any().OpenStream(kStreamEcho, {}, {.has_input = true, .answered_by = &peer}).ok());
    EXPECT_EQ(peer, cluster().name(2));
  }
  cluster().RunFor(seconds(1));
}

TEST_F(PeerGroupTest, All_DeliversEachResultAsItArrives) {
  replicas_[0].takes = seconds(2);
  replicas_[1] = {.takes = seconds(1), .error = absl::DataLossError("bad disk")};
  PeerResults<int> results = group_->All(kWhich, 0);
  const std::optional<PeerResult<int>> first = Next(results);
  EXPECT_EQ(replicas_[1].finished, 0);
  EXPECT_EQ(first.value().peer, cluster().name(2));
  EXPECT_EQ(first.value().metadata.view().Find("node"), "2");
  EXPECT_TRUE(absl::IsDataLoss(Next(results).value().response.status()));
  EXPECT_EQ(Next(results).value().response.value_or(-1), 0);
  EXPECT_FALSE(Next(results).has_value());
}

TEST_F(PeerGroupTest, All_DroppingTheResultsCancelsTheRest) {
  replicas_[1].takes = seconds(1);
  {
    const PeerResults<int> results = group_->All(kWhich, 0);
    cluster().RunFor(milliseconds(100));
  }
  cluster().RunFor(milliseconds(100));
  EXPECT_EQ(replicas_[1].cancelled, 1);
}

TEST_F(PeerGroupTest, Quorum_TheRestFinishesOrIsCancelled) {
  replicas_[2].takes = seconds(1);
  for (const auto rest : {QuorumOptions::Rest::kFinish, QuorumOptions::Rest::kCancel}) {
    const TimePoint start = cluster().Now();
    const auto responses = Quorum({.rest = rest}).value();
    EXPECT_LT(cluster().Now() - start, milliseconds(100));
    ASSERT_EQ(responses.size(), 2u);
    EXPECT_THAT((std::vector{responses[0].value, responses[1].value}), UnorderedElementsAre(0, 1));
    cluster().RunFor(seconds(2));
    EXPECT_EQ(replicas_[2].cancelled, rest == QuorumOptions::Rest::kCancel ? 1 : 0);
  }
}

TEST_F(PeerGroupTest, Quorum_FailsAsSoonAsItIsOutOfReach) {
  replicas_[0].takes = seconds(30);
  replicas_[1].error = replicas_[2].error = absl::FailedPreconditionError("stale term");
  replicas_[1].error.SetPayload("t/term", absl::Cord("7"));
  replicas_[2].takes = seconds(1);
  const absl::Status stale = Quorum({}).status();
  EXPECT_EQ(replicas_[0].finished, 0);
  EXPECT_TRUE(absl::IsFailedPrecondition(stale));
  EXPECT_EQ(stale.GetPayload("t/term"), absl::Cord("7"));
  EXPECT_EQ(stale.message(),
            "no quorum: 2 of 3 peers are needed, but 2 failed; http://node1:9000: stale term; "
            "http://node2:9000: stale term (group.which)");
  Kill(2);
  EXPECT_TRUE(absl::IsUnavailable(Quorum({}).status()));
  Kill(1);
  EXPECT_EQ(DeliveryOf(Quorum({}).status()), Delivery::kMaybeExecuted) << "node 0 still runs it";
  EXPECT_EQ(DeliveryOf(Quorum({.count = 4}).status()), Delivery::kNotSent);
}

TEST_F(PeerGroupTest, CancellingACall_OrStoppingTheManager_EndsAllItsAttempts) {
  for (int node = 0; node < 3; ++node) replicas_[node].takes = seconds(30);
  asio::cancellation_signal of_quorum, of_hedged;
  testing::Probe<PeerGroup::Responses<int>> quorum, stopped_quorum;
  testing::Probe<absl::StatusOr<int>> hedged, stopped_hedged;
  group_->Quorum(kWhich, 0, {}, {},
                 asio::bind_cancellation_slot(of_quorum.slot(), quorum.Handler()));
  kWhich.Call(group_->Hedged(), 0, {},
              asio::bind_cancellation_slot(of_hedged.slot(), hedged.Handler()));
  cluster().RunFor(seconds(1));
  of_quorum.emit(asio::cancellation_type::terminal);
  of_hedged.emit(asio::cancellation_type::terminal);
  EXPECT_TRUE(absl::IsCancelled(Await(quorum).status()));
  EXPECT_TRUE(absl::IsCancelled(Await(hedged).status()));
  cluster().RunFor(seconds(1));
  EXPECT_EQ(replicas_[0].cancelled + replicas_[1].cancelled + replicas_[2].cancelled, 5);

  group_->Quorum(kWhich, 0, {}, {}, stopped_quorum.Handler());
  kWhich.Call(group_->Hedged(), 0, {}, stopped_hedged.Handler());
  cluster().RunFor(milliseconds(5));
  cluster().Stop(0);
  EXPECT_TRUE(absl::IsUnavailable(Await(stopped_quorum).status()));
  EXPECT_TRUE(absl::IsUnavailable(Await(stopped_hedged).status()));
}

TEST_F(PeerGroupTest, ViewCallsOnlyItsPeersWithEachRouting) {
  for (const char* const name : {"round robin", "random", "least", "local", "hash"}) {
    std::set<int> nodes;
    for (int i = 0; i < 30; ++i) {
      const std::map<std::string, Routing> routings = {{"round robin", Routing::RoundRobin()},
                                                       {"random", Routing::Random()},
                                                       {"least", Routing::LeastOutstanding()},
                                                       {"local", Routing::LocalFirst()},
                                                       {"hash", Routing::Hash(std::to_string(i))}};
      nodes.insert(Call(group_->View(Names({1, 2}))->Any(routings.at(name))).value());
    }
    EXPECT_THAT(nodes, ElementsAre(1, 2)) << name;
  }
  const PeerGroup view = group_->View({"NODE2:9000"}).value();
  EXPECT_EQ(view.Peers(), Names({2}));
  EXPECT_EQ(Call(view.Subroute("a/b").Any()).value(), 12);
  EXPECT_EQ(Call(group_->Subroute("a/b").View(Names({1}))->Any()).value(), 11);
  PeerResults<int> results = view.All(kWhich, 0);
  EXPECT_EQ(Next(results).value().response.value(), 2);
  EXPECT_FALSE(Next(results).has_value());

  Kill(2);
  EXPECT_TRUE(absl::IsUnavailable(Call(view.Hedged()).status()));
  EXPECT_TRUE(absl::IsUnavailable(kWhichStream.Open(view.Any()).status()));
  testing::Probe<absl::Status> connected;
  view.WaitConnected(seconds(1), connected.Handler());
  EXPECT_FALSE(Await(connected).ok());
}

TEST_F(PeerGroupTest, AlternatingViewsEachUseAllTheirPeers) {
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(Call(group_->View(Names({1, 2}))->Any()).ok());
    ASSERT_TRUE(Call(group_->View(Names({0}))->Any()).ok());
  }
  EXPECT_EQ(replicas_[1].begun, 10);
  EXPECT_EQ(replicas_[2].begun, 10);
}

TEST_F(PeerGroupTest, ViewsShareKnowledgeAndCountersWithTheGroup) {
  replicas_[0].takes = seconds(1);
  EXPECT_EQ(Call(group_->View(Names({0}))->Hedged()).value(), 0);
  EXPECT_EQ(Call(group_->View(Names({0, 2}))->Hedged({}, Routing::LocalFirst())).value(), 2);
  EXPECT_EQ(group_->Stats().hedges, 1u);

  replicas_[0] = {};
  replicas_[1].error = absl::InternalError("disk");
  for (int i = 0; i < 12; ++i) Call(group_->View(Names({1, 2}))->Any()).IgnoreError();
  EXPECT_EQ(group_->Stats().skipped, 1u);
  for (int i = 0; i < 3; ++i) {
    EXPECT_TRUE(Call(group_->Any()).ok());
    EXPECT_TRUE(Call(group_->View(Names({0, 1}))->Any()).ok());
  }
}

TEST_F(PeerGroupTest, ViewKeepsItsMajorityWhenAPeerLeavesTheGroup) {
  const PeerGroup whole = *group_;
  group_ = whole.View(Names({2})).value();
  EXPECT_EQ(Quorum({}).value().size(), 1u);
  group_ = whole.View(Names({1, 2})).value();
  ASSERT_TRUE(whole.SetPeers(Names({2, 0})).ok());
  const absl::Status failed = Quorum({}).status();
  EXPECT_TRUE(absl::IsUnavailable(failed));
  EXPECT_THAT(std::string(failed.message()), HasSubstr("node1:9000 is not in the group"));
  for (int i = 0; i < 2; ++i) EXPECT_EQ(Call(group_->Any()).value(), 2);
  ASSERT_TRUE(whole.SetPeers(Names({0, 1, 2})).ok());
  EXPECT_EQ(Quorum({}).value().size(), 2u);
  EXPECT_EQ(replicas_[0].begun, 0);
}

TEST_F(PeerGroupTest, ViewRefusesInvalidHostsAndChanges) {
  EXPECT_TRUE(absl::IsInvalidArgument(group_->View(Names({1, 1})).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(group_->View({"node1"}).status()));
  const PeerGroup view = group_->View(Names({1, 2})).value();
  EXPECT_TRUE(absl::IsInvalidArgument(view.View(Names({0})).status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(view.SetPeers(Names({1}))));
  EXPECT_EQ(Call(view.View(Names({1}))->Any()).value(), 1);
  EXPECT_TRUE(absl::IsUnavailable(Call(view.View({})->Hedged()).status()));
}

TEST_F(PeerGroupTest, HedgedCallsLeaveASilentPeerBeyondTheBudget) {
  replicas_[1].takes = minutes(1);
  for (const milliseconds timeout : {milliseconds(200), milliseconds(30'000)}) {
    group_ = PeerGroup::Of(cluster().manager(0), Names({0, 1, 2})).value();
    const TimePoint start = cluster().Now();
    EXPECT_EQ(HedgedBurst(900, timeout), 900);
    EXPECT_LT(cluster().Now() - start, milliseconds(1100));
    EXPECT_EQ(group_->Stats().hedges, 300u);
    EXPECT_EQ(group_->Stats().hedges_prevented, 200u);
  }
}

TEST_F(PeerGroupTest, HedgedCallsLeaveAPeerThatFallsSilentWhenTheBudgetIsEmpty) {
  for (int node = 0; node < 3; ++node) replicas_[node].takes = milliseconds(20);
  ASSERT_EQ(HedgedBurst(300, seconds(5)), 300);
  replicas_[1].takes = minutes(1);
  EXPECT_EQ(HedgedBurst(600, seconds(5)), 600);
}

TEST_F(PeerGroupTest, RefusedHedgesStayWithinTheBudgetIfAllPeersAreSlow) {
  for (int node = 0; node < 3; ++node) replicas_[node].takes = seconds(4 + 2 * node);
  EXPECT_EQ(HedgedBurst(900, seconds(30)), 900);
  EXPECT_NEAR(group_->Stats().hedges, 100 + 7 * 10, 1) << "the burst, and ten each second";
  EXPECT_EQ(group_->Stats().hedges_prevented, 800u) << "each call counts once";
}

class HedgesBesideWritesTest : public PeerGroupTest {
 protected:
  static constexpr SingleHandler<int, int> kCachedWrite{HandlerId{122}};

  // Starts 900 hedged reads, and writes to all peers until they have ended. Returns the successes.
  int ReadBesideWrites(milliseconds timeout) {
    for (int node = 0; node < 3; ++node) {
      EXPECT_TRUE(
          kCachedWrite.Register(cluster().manager(node), [](int value) { return value; }).ok());
    }
    int ended = 0, succeeded = 0;
    for (int i = 0; i < 900; ++i) {
      kWhich.Call(group_->Hedged(), 0, {.timeout = timeout}, [&](const absl::StatusOr<int>& read) {
        ++ended;
        succeeded += read.ok();
      });
    }
    while (ended < 900) {
      group_->Quorum(kCachedWrite, 0, {.count = 3}, {}, [](const PeerGroup::Responses<int>& acks) {
        EXPECT_EQ(acks.status(), absl::OkStatus());
      });
      cluster().RunFor(milliseconds(100));
    }
    return succeeded;
  }
};

TEST_F(HedgesBesideWritesTest, ReadsLeaveAPeerThatRespondsOnlyToWrites) {
  replicas_[1].takes = minutes(1);
  EXPECT_EQ(ReadBesideWrites(seconds(5)), 900);
  EXPECT_EQ(group_->Stats().hedges, 300u);
}

TEST_F(HedgesBesideWritesTest, HedgesStayWithinTheBudgetIfAllReadsAreSlow) {
  for (int node = 0; node < 3; ++node) replicas_[node].takes = seconds(4 + 2 * node);
  EXPECT_EQ(ReadBesideWrites(seconds(30)), 900);
  EXPECT_NEAR(group_->Stats().hedges, 100 + 7 * 10, 1) << "the burst, and ten each second";
}

TEST_F(PeerGroupTest, QuorumReportsEachPeerOnceAndTheDecidingOnesFirst) {
  constexpr QuorumOptions kTwo{.count = 2};
  replicas_[1].takes = seconds(1);
  replicas_[2].takes = seconds(3);
  StartRecordedQuorum(kTwo);
  cluster().RunFor(seconds(5));
  EXPECT_THAT(events_, ElementsAre("0:0", "1:1", "reached", "2:2"));
  StartRecordedQuorum(kTwo, {.timeout = seconds(2), .retry = {.attempts = 3}});
  cluster().RunFor(seconds(5));
  EXPECT_THAT(events_, ElementsAre("0:0", "1:1", "reached", "2:DEADLINE_EXCEEDED"));
  StartRecordedQuorum({.rest = QuorumOptions::Rest::kCancel});
  cluster().RunFor(seconds(5));
  EXPECT_THAT(events_, ElementsAre("0:0", "1:1", "reached", "2:CANCELLED"));
  replicas_[1].error = absl::DataLossError("disk");
  StartRecordedQuorum({.count = 3});
  cluster().RunFor(seconds(5));
  EXPECT_THAT(events_, ElementsAre("0:0", "1:DATA_LOSS", "failed", "2:2"));
  EXPECT_EQ(QuorumWarnings(), 0u);
}

TEST_F(PeerGroupTest, QuorumReportsEachPeerAtARefusalAndAtAStop) {
  StartRecordedQuorum({.count = 4});
  cluster().RunFor(seconds(1));
  EXPECT_THAT(events_, ElementsAre("0:UNAVAILABLE", "1:UNAVAILABLE", "2:UNAVAILABLE", "failed"));

  events_.clear();
  const auto block_on_io_thread = [this]() -> asio::awaitable<void> {
    EXPECT_TRUE(
        absl::IsFailedPrecondition(group_->QuorumBlocking(kWhich, 0, {}, Recorder()).status()));
    co_return;
  };
  ASSERT_TRUE(cluster().Run(block_on_io_thread()));
  EXPECT_THAT(events_, ElementsAre("0:FAILED_PRECONDITION", "1:FAILED_PRECONDITION",
                                   "2:FAILED_PRECONDITION"));

  replicas_[2].takes = seconds(30);
  StartRecordedQuorum({});
  cluster().RunFor(seconds(1));
  cluster().Stop(0);
  EXPECT_THAT(events_, UnorderedElementsAre("0:0", "1:1", "reached", "2:UNAVAILABLE"));
}

TEST_F(PeerGroupTest, QuorumCallbackMayUseTheGroupAndThrow) {
  const auto nodes = std::make_shared<std::string>();
  const auto on_result = [this, nodes](const PeerResult<int>& result) {
    *nodes += result.metadata.view().Find("node").value();
    EXPECT_EQ(group_->Peers().size(), 3u);
    throw std::runtime_error("a bug in the callback");
  };
  const auto run = [&]() -> asio::awaitable<void> {
    const auto responses = co_await group_->Quorum(kWhich, 0, {.count = 3}, on_result);
    EXPECT_EQ(responses.value().size(), 3u);
  };
  ASSERT_TRUE(cluster().Run(run()));
  EXPECT_THAT(*nodes, UnorderedElementsAre('0', '1', '2'));
  EXPECT_EQ(nodes.use_count(), 2) << "the library has released its copy of the callback";
}

TEST_F(PeerGroupTest, PeerThatMissesSuccessfulQuorumsIsLoggedOnceAMinute) {
  replicas_[2].takes = seconds(2);  // it fails after the quorum
  for (int i = 0; i < 10; ++i) {
    group_ = PeerGroup::Of(cluster().manager(0), Names({0, 1, 2})).value();
    ASSERT_TRUE(Quorum({}, {.timeout = seconds(1)}).ok());
  }
  cluster().RunFor(minutes(2));
  EXPECT_EQ(QuorumWarnings(cluster().name(2)), 1u);
  Kill(2);  // it fails before the quorum
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(Quorum({}).ok());
  EXPECT_EQ(QuorumWarnings(cluster().name(2)), 2u);
  EXPECT_EQ(QuorumWarnings(), 2u);
}

TEST_F(PeerGroupTest, FailedQuorumsReadsAndCancelledCallsDoNotWarn) {
  replicas_[2].error = absl::InternalError("disk");
  EXPECT_FALSE(Quorum({.count = 3}).ok());
  replicas_[2].error = absl::NotFoundError("not here");
  EXPECT_TRUE(Quorum({}).ok());
  cluster().RunFor(seconds(1));
  replicas_[2] = {.takes = seconds(30)};
  EXPECT_TRUE(Quorum({.rest = QuorumOptions::Rest::kCancel}).ok());
  EXPECT_TRUE(Quorum({}).ok());
  cluster().RunFor(seconds(1));
  cluster().Stop(0);
  EXPECT_EQ(QuorumWarnings(), 0u);
}

TEST_F(PeerGroupTest, QuorumResultsHaveThreeFieldsForStructuredBindings) {
  const auto on_result = [this](const auto& result) {
    const auto& [peer, response, metadata] = result;
    if (response.ok()) events_.push_back(peer);
  };
  testing::Probe<PeerGroup::Responses<int>> probe;
  group_->Quorum(kWhich, 0, {.count = 3}, on_result, {}, probe.Handler());
  const auto responses = Await(probe);
  for (const auto& [peer, value, metadata] : responses.value()) {
    EXPECT_EQ(peer, cluster().name(value));
  }
  EXPECT_EQ(events_.size(), 3u);
}

// Each node has the disks d/0 and d/1. Target i is disk i % 2 of node i / 2.
class QuorumEachTest : public PeerGroupTest {
 protected:
  using Shard = WithAttachment<int>;
  // Responds with "target:value:attachment". A negative value fails.
  static constexpr SingleHandler<Shard, std::string> kPutShard{HandlerId{123}};
  static constexpr std::string_view kShardBytes = "abcdef";

  void SetUp() override {
    PeerGroupTest::SetUp();
    for (int i = 0; i < 6; ++i) {
      const auto put = [this, i](const Shard& shard) -> absl::StatusOr<std::string> {
        ++puts_;
        if (shard.value < 0) return absl::DataLossError("bad disk");
        return std::to_string(i) + ":" + std::to_string(shard.value) + ":" +
               std::string(shard.attachment.text());
      };
      const std::string disk = std::to_string(i % 2);
      ASSERT_TRUE(
          kPutShard.Register(cluster().manager(i / 2), put, {.subroute = "d/" + disk}).ok());
      const Attachment bytes(AsBytes(kShardBytes.substr(shards_.size(), 1)),
                             [this] { ++released_; });
      shards_.push_back({cluster().name(i / 2), disk, {10 * i, bytes}});
    }
    group_ = group_->Subroute("d");
  }
  // Appends the result of each target to events_, as "index subroute response" or with its code.
  auto TargetRecorder() {
    return [this](const WithTarget<PeerResult<std::string>>& result) {
      events_.push_back(
          std::to_string(result.index) + " " + result.subroute + " " +
          result.response.value_or(absl::StatusCodeToString(result.response.status().code())));
    };
  }
  template <typename... Callback>
  PeerGroup::TargetResponses<std::string> Put(QuorumOptions quorum, const Callback&... on_result) {
    events_.clear();
    testing::Probe<PeerGroup::TargetResponses<std::string>> probe;
    group_->QuorumEach(kPutShard, shards_, quorum, on_result..., {}, probe.Handler());
    cluster().RunFor(seconds(1));
    return Await(probe);
  }

  int puts_ = 0, released_ = 0;
  std::vector<PeerRequest<Shard>> shards_;
};

TEST_F(QuorumEachTest, EachTargetGetsItsRequestAndIsNamedInItsResult) {
  const auto responses = Put({}, TargetRecorder());
  ASSERT_EQ(responses.value().size(), 4u) << "a majority of the targets";
  for (const WithTarget<PeerResponse<std::string>>& response : *responses) {
    EXPECT_EQ(response.peer, shards_.at(response.index).peer);
    EXPECT_EQ(response.subroute, "d/" + shards_.at(response.index).subroute);
    EXPECT_EQ(response.value.back(), kShardBytes[response.index]);
  }
  EXPECT_THAT(events_, UnorderedElementsAre("0 d/0 0:0:a", "1 d/1 1:10:b", "2 d/0 2:20:c",
                                            "3 d/1 3:30:d", "4 d/0 4:40:e", "5 d/1 5:50:f"));
}

TEST_F(QuorumEachTest, AwaitableKeepsTheAttachmentsInsteadOfCopyingThem) {
  const auto run = [&]() -> asio::awaitable<void> {
    auto call = group_->QuorumEach(kPutShard, shards_, {.count = 6});
    shards_.clear();
    EXPECT_EQ(released_, 0);
    const auto responses = co_await std::move(call);
    EXPECT_EQ(responses.value().size(), 6u);
  };
  ASSERT_TRUE(cluster().Run(run()));
  EXPECT_TRUE(cluster().RunUntil([&] { return released_ == 6; }, seconds(1)));
}

TEST_F(QuorumEachTest, ErrorAndWarningNameTheFailedTarget) {
  shards_[3].request.value = -1;
  const absl::Status failed = Put({.count = 6}).status();
  EXPECT_TRUE(absl::IsDataLoss(failed));
  EXPECT_THAT(
      std::string(failed.message()),
      HasSubstr("6 of 6 targets are needed, but 1 failed; http://node1:9000 (subroute d/1): "));
  EXPECT_EQ(QuorumWarnings("", "123"), 0u);
  EXPECT_TRUE(Put({.count = 5}).ok());
  EXPECT_EQ(QuorumWarnings("node1:9000 (subroute d/1)", "123"), 1u);
}

TEST_F(QuorumEachTest, DeadOrRemovedPeerFailsAllItsTargets) {
  Kill(2);
  EXPECT_TRUE(Put({}).ok());
  EXPECT_TRUE(absl::IsUnavailable(Put({.count = 5}).status()));
  ASSERT_TRUE(group_->SetPeers(Names({0})).ok());
  EXPECT_TRUE(absl::IsUnavailable(Put({}).status()));
  EXPECT_TRUE(Put({.count = 2}).ok());
}

TEST_F(QuorumEachTest, RefusedQuorumSendsNothingAndReportsEachTarget) {
  const auto refusal = [&](QuorumOptions quorum) {
    absl::Status status = Put(quorum, TargetRecorder()).status();
    EXPECT_EQ(DeliveryOf(status), Delivery::kNotSent);
    EXPECT_EQ(events_.size(), shards_.size());
    return status;
  };
  EXPECT_TRUE(absl::IsUnavailable(refusal({.count = 7})));
  shards_[5].peer = "HTTP://node1:9000/";
  EXPECT_THAT(std::string(refusal({}).message()), HasSubstr("(subroute d/1) occurs twice"));
  shards_[5].peer = "node1";
  EXPECT_TRUE(absl::IsInvalidArgument(refusal({})));
  shards_.pop_back();
  group_ = group_->View(Names({0, 1})).value();
  EXPECT_THAT(std::string(refusal({}).message()), HasSubstr("is not in this view"));
  shards_.clear();
  EXPECT_TRUE(absl::IsUnavailable(refusal({})));
  EXPECT_EQ(puts_, 0);
}

TEST_F(QuorumEachTest, BlockingFormReportsEachTargetOnAnIoThread) {
  shards_.resize(2);
  const auto run = [this]() -> asio::awaitable<void> {
    EXPECT_TRUE(absl::IsFailedPrecondition(
        group_->QuorumEachBlocking(kPutShard, shards_, {}, TargetRecorder()).status()));
    co_return;
  };
  ASSERT_TRUE(cluster().Run(run()));
  EXPECT_THAT(events_, ElementsAre("0 d/0 FAILED_PRECONDITION", "1 d/1 FAILED_PRECONDITION"));
}

TEST_F(PeerGroupTest, QuorumEachCancelsTheRemainingTargetsOnRequest) {
  replicas_[1].takes = seconds(1);
  replicas_[2].takes = seconds(30);
  const PeerRequest<int> requests[] = {{.peer = cluster().name(1)},
                                       {.peer = cluster().name(2)},
                                       {.peer = cluster().name(2), .subroute = "a/b"}};
  testing::Probe<PeerGroup::TargetResponses<int>> probe;
  group_->QuorumEach(kWhich, requests, {.rest = QuorumOptions::Rest::kCancel}, Recorder(), {},
                     probe.Handler());
  EXPECT_TRUE(Await(probe).ok());
  cluster().RunFor(seconds(1));
  EXPECT_THAT(events_, ElementsAre("2:12", "1:1", "2:CANCELLED"));
}

TEST(MemberGroupTest, FollowsTheMembersThatPassItsFilter) {
  CheckedSimulation simulation({.nodes = 4});
  simulation.RunFor(seconds(10));
  testing::Cluster& cluster = simulation.cluster();
  const PeerGroup group =
      MemberGroup(cluster.manager(0), simulation.members(0), [&](const Member& member) {
        if (member.name == cluster.name(1)) throw std::runtime_error("not this one");
        return true;
      }).value();
  EXPECT_THAT(group.Peers(), ElementsAre(cluster.name(0), cluster.name(2), cluster.name(3)));
  simulation.Stop(3);
  simulation.RunFor(seconds(30));
  EXPECT_THAT(group.Peers(), ElementsAre(cluster.name(0), cluster.name(2)));
  simulation.Start(3);
  simulation.RunFor(seconds(10));
  EXPECT_EQ(group.Peers().size(), 3u);
}

}  // namespace
}  // namespace grid
