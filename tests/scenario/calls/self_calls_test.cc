// A manager that calls its own handlers, and clients without a name.
#include <gmock/gmock.h>

#include <boost/asio/bind_cancellation_slot.hpp>

#include "grid/peer_group.h"
#include "grid/testing/host_clock.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

class SelfCallsTest : public ScenarioTest {};

TEST_F(SelfCallsTest, RequestsOfAnySize_NeedNoConnectionAndNoWaiting) {
  Make({.nodes = 1});
  ASSERT_TRUE(cluster().Start(0).ok());
  for (const size_t size : {size_t{1}, size_t{5} << 20}) {
    const std::string payload(size, 'x');
    for (const HandlerId handler : {kEcho, kWorkerEcho}) {
      EXPECT_TRUE(Text(cluster().Call(0, 0, handler, AsBytes(payload))) == payload);
    }
  }
  EXPECT_THAT(Text(cluster().Call(0, 0, kCaller, {})), ::testing::StartsWith(cluster().name(0)));
  EXPECT_TRUE(absl::IsUnimplemented(cluster().Call(0, 0, kUnknown, {}).status()));
  EXPECT_TRUE(IsRemote(cluster().Call(0, 0, kError, {}).status()));
  Manager& manager = cluster().manager(0);
  EXPECT_EQ(manager.Connection("NODE0:9000").state(), ConnectionState::kConnected);
  EXPECT_TRUE(manager.Peers().empty() && manager.Connections().empty() &&
              manager.Stats().peers.empty());
  cluster().RunFor(minutes(5));
  EXPECT_EQ(Stats(0, 0).connects, 1u);
}

TEST_F(SelfCallsTest, DeadlinesAndCancellation_ReachTheHandler) {
  MakeAndStart();
  EXPECT_TRUE(
      absl::IsDeadlineExceeded(cluster().Call(0, 0, kHang, {}, {.timeout = seconds(1)}).status()));
  asio::cancellation_signal cancel;
  ReplyProbe probe;
  cluster().Peer(0, 0).Request(kHang, {}, {},
                               asio::bind_cancellation_slot(cancel.slot(), probe.Handler()));
  cluster().RunFor(seconds(1));
  cancel.emit(asio::cancellation_type::terminal);
  cluster().RunFor(seconds(1));
  EXPECT_TRUE(absl::IsCancelled(probe.value().status()));
  EXPECT_EQ(record(0).hangs_cancelled, 2);
}

TEST_F(SelfCallsTest, AStream_WorksBothWays_AndOutlastsSilence) {
  MakeAndStart();
  Stream stream = cluster().Peer(0, 0).OpenStream(kStreamEcho, {}, {.has_input = true}).value();
  for (const std::string& message : {std::string("one"), std::string(300'000, 'x')}) {
    testing::Probe<absl::Status> written;
    testing::Probe<ReadResult> read;
    stream.Write(AsBytes(message), written.Handler());
    stream.Read(read.Handler());
    cluster().RunFor(minutes(2));
    ASSERT_TRUE(written.done() && read.done());
    EXPECT_TRUE(read.value().value().value().text() == message);
  }
}

TEST_F(SelfCallsTest, AStreamAndACall_SurviveAPauseOfTheProcess) {
  std::shared_ptr<testing::HostClock> clock;
  Make({.nodes = 1, .adjust = [&](int, ManagerOptions& options) {
          options.clock = clock =
              std::make_shared<testing::HostClock>(options.clock, 1.0, Duration(0));
        }});
  ASSERT_TRUE(cluster().Start(0).ok());
  Stream stream = cluster().Peer(0, 0).OpenStream(kStreamEcho, {}, {.has_input = true}).value();
  ReplyProbe call;
  cluster().Peer(0, 0).Request(kHang, {}, {.timeout = minutes(600)}, call.Handler());
  for (const Duration pause :
       {Duration(seconds(22)), Duration(seconds(65)), Duration(minutes(90))}) {
    cluster().RunFor(seconds(1));
    clock->SetSuspended(true);
    cluster().RunFor(pause);
    clock->SetSuspended(false);
    cluster().RunFor(seconds(1));
    testing::Probe<absl::Status> written;
    testing::Probe<ReadResult> read;
    stream.Write(AsBytes("one"), written.Handler());
    stream.Read(read.Handler());
    cluster().RunFor(seconds(1));
    ASSERT_EQ(written.value(), absl::OkStatus());
    EXPECT_EQ(read.value().value().value().text(), "one");
    EXPECT_FALSE(call.done());
  }
  EXPECT_EQ(Stats(0, 0).connects, 1u);
  cluster().Stop(0);
}

TEST_F(SelfCallsTest, InterceptorsSeeThemAtBothEnds) {
  std::vector<std::string> seen;
  MakeAndStart({.adjust = [&](int, ManagerOptions& options) {
    options.client_interceptors = {
        [](InterceptedCall& call) { return call.SetMetadata("id", "7"); }};
    options.server_interceptors = {[&](InterceptedCall& call) {
      seen.push_back(call.peer().Describe() + std::string(call.metadata().Find("id").value_or("")));
      return absl::PermissionDeniedError("no");
    }};
  }});
  EXPECT_TRUE(absl::IsPermissionDenied(cluster().Call(0, 0, kEcho, {}).status()));
  EXPECT_THAT(seen, ::testing::ElementsAre("http://node0:9000 (member, self)7"));
}

TEST_F(SelfCallsTest, ADrain_LetsThemFinish_AndRejectsNewOnes) {
  MakeAndStart();
  const Connection self = cluster().Peer(0, 0);
  ReplyProbe running, late;
  self.Request(kHang, {}, {.timeout = seconds(5)}, running.Handler());
  cluster().RunFor(seconds(1));
  bool stopped = false;
  cluster().manager(0).Drain(minutes(1), [&] { stopped = true; });
  cluster().RunFor(seconds(1));
  self.Request(kEcho, {}, {}, late.Handler());
  cluster().RunFor(seconds(1));
  EXPECT_EQ(DeliveryOf(late.value().status()), Delivery::kRejected);
  EXPECT_FALSE(stopped);
  EXPECT_TRUE(cluster().RunUntil([&] { return stopped; }, seconds(5)));
  EXPECT_TRUE(absl::IsDeadlineExceeded(running.value().status()));
}

TEST_F(SelfCallsTest, ADrain_WaitsForANestedCallThatOutlivesItsParent_AndNotifiesIt) {
  MakeAndStart();
  constexpr HandlerId kParent{120}, kNested{121};
  RequestContext* contexts[2] = {};
  SingleReply replies[2];
  for (const int i : {0, 1}) {
    const auto keep = [&, i](Buffer, RequestContext& context, SingleReply reply) {
      contexts[i] = &context;
      replies[i] = std::move(reply);
    };
    ASSERT_TRUE(cluster()
                    .manager(0)
                    .RegisterSingle({.id = i == 0 ? kParent : kNested}, SingleStarter(keep))
                    .ok());
  }
  ReplyProbe parent, nested;
  cluster().Peer(1, 0).Request(kParent, {}, {}, parent.Handler());
  cluster().RunFor(seconds(1));
  bool stopped = false;
  cluster().manager(0).Drain(minutes(1), [&] { stopped = true; });
  cluster().RunFor(seconds(1));
  const PeerGroup own = PeerGroup::Of(cluster().manager(0), {cluster().name(0)}).value();
  own.Any().Request(kNested, {}, {.parent = *contexts[0]}, nested.Handler());
  replies[0](Buffer::Empty());
  cluster().RunFor(seconds(5));
  ASSERT_NE(contexts[1], nullptr);
  EXPECT_TRUE(contexts[1]->draining());
  EXPECT_FALSE(stopped);
  replies[1](Buffer::CopyOf("done"));
  EXPECT_TRUE(cluster().RunUntil([&] { return stopped; }, seconds(1)));
  EXPECT_EQ(Text(nested.value()), "done");
}

TEST_F(SelfCallsTest, ClientsWithoutAName_GetDifferentOnes_AlsoWithOneSeed) {
  Make({.nodes = 3, .clients = {1, 2}, .adjust = [](int node, ManagerOptions& options) {
          if (node > 0) options.local.clear();
          options.seed = 1;
        }});
  for (int node = 0; node < 3; ++node) ASSERT_TRUE(cluster().Start(node).ok());
  for (int node = 1; node < 3; ++node) {
    EXPECT_THAT(Text(cluster().Call(node, 0, kCaller, {}, {.wait_for_ready = true})),
                ::testing::StartsWith(cluster().manager(node).local() + " "));
  }
  EXPECT_EQ(cluster().manager(0).Stats().clients, 2u);
}

}  // namespace
}  // namespace grid
