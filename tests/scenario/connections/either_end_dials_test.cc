// The extension `identity`: connections to the wrong node, reverse dials, aliases, and the watch of
// a manager's peers.
#include <gmock/gmock.h>

#include "absl/strings/str_cat.h"
#include "grid/runtime/manager/peer_events.h"
#include "grid/testing/seeds.h"
#include "tests/scenario/scenario.h"

namespace grid {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

// Node 0 dials node 1 by the protocol's rule.
class EitherEndTest : public ScenarioTest {
 protected:
  void MakePair(testing::ClusterOptions options = {}) {
    options.names = testing::NamesForDialDirection(true);
    Make(std::move(options));
  }
  int Open(int a, int b) {
    return cluster().network().Connections(cluster().name(a), cluster().name(b));
  }
  PeerWatch Record(int node) {
    return cluster().manager(node).WatchPeers([this](const PeerEvent& event) {
      constexpr const char* kKinds[] = {"connected", "restarted", "disconnected"};
      EXPECT_EQ(event.reason.ok(), event.kind != PeerEvent::Kind::kDisconnected);
      events_.emplace_back(kKinds[static_cast<size_t>(event.kind)]);
    });
  }

  std::vector<std::string> events_;
};

TEST_F(EitherEndTest, AcceptorDialsWhenTheDialerCannotReachIt) {
  MakePair();
  ASSERT_TRUE(cluster().StartAll());
  cluster().network().RefuseDials(cluster().name(1), true);
  cluster().Sever(0, 1);
  cluster().RunFor(milliseconds(300));
  EXPECT_EQ(Text(cluster().Call(0, 1, kEcho, AsBytes("x"))), "x");
  cluster().network().RefuseDials(cluster().name(1), false);
  cluster().RunFor(minutes(1));
  EXPECT_EQ(Stats(0, 1).connects, 2u);
  EXPECT_EQ(Open(0, 1), 1);
}

TEST_F(EitherEndTest, PeerWithoutTheExtensionGetsNoReverseDial) {
  MakePair({.adjust = [](int node, ManagerOptions& options) {
    options.extensions.identity = node == 1;
  }});
  ASSERT_TRUE(cluster().StartAll());
  cluster().Kill(0);
  const uint64_t dials = cluster().network().stats().dials;
  cluster().RunFor(seconds(11));
  EXPECT_EQ(cluster().network().stats().dials, dials);
  EXPECT_EQ(cluster().log(1).Count("it is the end that dials", LogLevel::kWarning), 1u);
  EXPECT_THAT(Text(cluster().Call(1, 0, kEcho, {})), HasSubstr("lists " + cluster().name(1)));
}

TEST_F(EitherEndTest, CrossingDialsLeaveExactlyOneConnection) {
  for (const uint64_t seed : testing::Seeds(60)) {
    // The reverse dial begins 250 ms after the loss, which these latencies reach.
    MakePair({.seed = seed,
              .network = {.min_latency = milliseconds(1), .max_latency = milliseconds(400)},
              .interleave = true});
    ASSERT_TRUE(cluster().StartAll());
    for (int round = 0; round < 5; ++round) {
      cluster().Sever(0, 1);
      cluster().RunFor(seconds(8));
      const uint64_t connects = Stats(0, 1).connects;
      cluster().RunFor(seconds(5));
      ASSERT_TRUE(cluster().Connected(0, 1)) << seed;
      ASSERT_EQ(Open(0, 1), 1) << seed;
      ASSERT_EQ(Stats(0, 1).connects, connects) << seed;
    }
    cluster_.reset();
  }
}

TEST_F(EitherEndTest, ConnectionThatWorkedIsDialedAgainAtOnce) {
  MakePair();
  ASSERT_TRUE(cluster().StartAll());
  for (int reset = 0; reset < 20; ++reset) {
    cluster().RunFor(milliseconds(500));
    cluster().Sever(0, 1);
    cluster().RunFor(milliseconds(5));
    ASSERT_TRUE(cluster().Connected(0, 1)) << reset;
  }
}

TEST_F(EitherEndTest, NodeThatClosesEachConnectionAtOnceIsNotDialedInALoop) {
  MakePair();
  ASSERT_TRUE(cluster().StartAll());
  Manager& closer = cluster().manager(1);
  const PeerWatch watch = closer.WatchPeers(
      [&](const PeerEvent& event) { closer.Disconnect(event.peer.connection).IgnoreError(); });
  cluster().RunFor(seconds(20));
  EXPECT_LT(cluster().network().stats().dials, 50u);
}

TEST_F(EitherEndTest, WrongNodeIsRefusedAndReplacesNoConnection) {
  MakeAndStart({.nodes = 3});
  cluster().Kill(2);
  cluster().network().SetDns("node2", {{"node1"}});
  cluster().RunFor(seconds(10));
  EXPECT_EQ(Stats(0, 1).connects, 1u);
  for (const int node : {0, 1}) {
    EXPECT_THAT(Text(cluster().Call(node, 2, kEcho, {})),
                HasSubstr("the node at this address is http://node1:9000, not http://node2:9000"));
  }
}

TEST_F(EitherEndTest, NodesOfDifferentlyNamedClustersRefuseEachOther) {
  Make({.nodes = 3, .adjust = [](int node, ManagerOptions& options) {
          if (node < 2) options.cluster = absl::StrCat("shop-", node);
        }});
  for (const int node : {0, 1, 2}) ASSERT_TRUE(cluster().Start(node).ok());
  cluster().RunFor(seconds(5));
  EXPECT_TRUE(cluster().Connected(0, 2) && cluster().Connected(1, 2));
  EXPECT_FALSE(cluster().Connected(0, 1));
  EXPECT_THAT(Stats(0, 1).error + Stats(1, 0).error, HasSubstr("belongs to the cluster shop-"));
}

TEST_F(EitherEndTest, ClientKeepsOneConnectionToANodeWithSeveralNames) {
  const std::vector<std::string> names = {"http://service:9000", "http://node0:9000",
                                          "http://balancer:9000"};
  for (const size_t first : {0U, 1U}) {
    Make({.add_peers = false, .clients = {1}});
    for (const char* alias : {"service", "balancer"})
      cluster().network().SetDns(alias, {{"node0"}});
    ASSERT_TRUE(cluster().Start(0).ok() && cluster().Start(1).ok());
    for (size_t i = 0; i < names.size(); ++i) {
      ASSERT_TRUE(cluster().manager(1).AddPeer(names[(first + i) % names.size()]).ok());
      cluster().RunFor(seconds(1));
    }
    for (const int round : {0, 1}) {
      EXPECT_EQ(Open(0, 1), 1);
      EXPECT_EQ(cluster().manager(1).Connections().size(), 1u);
      EXPECT_EQ(cluster().manager(1).Stats().total.connects, 1u + round);
      for (const std::string& name : names) {
        ReplyProbe probe;
        cluster().manager(1).Connection(name).Request(kEcho, AsBytes("x"), {}, probe.Handler());
        cluster().RunFor(milliseconds(10));
        EXPECT_EQ(Text(probe.value()), "x") << name;
      }
      cluster().Sever(0, 1);
      cluster().RunFor(seconds(5));
    }
    cluster_.reset();
  }
}

TEST_F(EitherEndTest, WatchReportsConnectionsLossesAndRestarts) {
  MakePair();
  ASSERT_TRUE(cluster().StartAll());
  PeerWatch watch = Record(1);
  cluster().Sever(0, 1);
  cluster().RunFor(seconds(3));
  ASSERT_TRUE(cluster().Restart(0).ok());
  cluster().RunFor(seconds(3));
  cluster().Stop(1);
  EXPECT_THAT(events_, ElementsAre("connected", "disconnected", "connected", "disconnected",
                                   "restarted", "disconnected"));
}

TEST_F(EitherEndTest, WatchReportsAClientThatComesBackAsANewProcess) {
  MakeAndStart({.clients = {1}});
  const PeerWatch watch = Record(0);
  ASSERT_TRUE(cluster().Restart(1).ok());
  cluster().RunFor(seconds(3));
  EXPECT_THAT(events_, ElementsAre("connected", "disconnected", "restarted"));
}

TEST_F(EitherEndTest, WatchMayBeEndedByItsOwnFunction) {
  MakeAndStart({.nodes = 3});
  PeerWatch watch;
  int calls = 0;
  watch = cluster().manager(0).WatchPeers([&](const PeerEvent&) {
    watch = {};
    ++calls;
  });
  cluster().RunFor(seconds(1));
  EXPECT_EQ(calls, 1);
}

// Without a cluster, which would need 20,000 clients or several I/O threads for these cases.
class PeerEventsTest : public ::testing::Test {
 protected:
  using EventKind = PeerEvent::Kind;
  using Events = std::vector<std::pair<EventKind, uint64_t>>;  // with the connection's number

  void Report(EventKind kind, const std::string& host, uint64_t connection, uint8_t process = 1) {
    PeerEvent event;
    event.kind = kind;
    event.peer.host = host;
    event.peer.instance[0] = process;
    event.peer.connection = connection;
    events_.Report(std::move(event), /*of_guest=*/false, activity_);
  }
  PeerWatch Watch() {
    return events_.Watch(
        [this](const PeerEvent& event) { seen_.emplace_back(event.kind, event.peer.connection); },
        internal::PeerEvents::Guests::kWithout, activity_);
  }

  asio::io_context io_;
  const Activity activity_ = MakeActivity([] {});
  internal::PeerEvents events_{std::make_shared<IoLoops>(std::vector<asio::io_context*>{&io_})};
  Events seen_;
};

TEST_F(PeerEventsTest, ManyNamesEvictOnlyThoseThatAreDisconnected) {
  Report(EventKind::kConnected, "stays", 1);
  for (uint64_t connection = 2; connection < 21'000; ++connection) {
    const std::string name = "client" + std::to_string(connection);
    Report(EventKind::kConnected, name, connection);
    Report(EventKind::kDisconnected, name, connection);
  }
  Report(EventKind::kDisconnected, "stays", 1);
  const PeerWatch watch = Watch();
  // Only a name that is still remembered can count as restarted.
  Report(EventKind::kConnected, "client2", 30'000, /*process=*/2);
  Report(EventKind::kConnected, "stays", 30'001, /*process=*/2);
  io_.poll();
  EXPECT_EQ(seen_, (Events{{EventKind::kConnected, 30'000}, {EventKind::kRestarted, 30'001}}));
}

TEST_F(PeerEventsTest, EventsAlternateEvenIfConnectionsReportOutOfOrder) {
  const PeerWatch watch = Watch();
  Report(EventKind::kConnected, "client", 1);
  Report(EventKind::kConnected, "client", 3);
  Report(EventKind::kConnected, "client", 2);
  Report(EventKind::kDisconnected, "client", 1);
  Report(EventKind::kDisconnected, "client", 2);
  io_.poll();
  EXPECT_EQ(seen_, (Events{{EventKind::kConnected, 1},
                           {EventKind::kDisconnected, 1},
                           {EventKind::kConnected, 3}}));
}

}  // namespace
}  // namespace grid
