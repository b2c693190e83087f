// ManagerOptions::allow_join. No node lists another at its start.
#include <gmock/gmock.h>

#include <deque>
#include <functional>

#include "grid/authenticator.h"
#include "grid/peer_group.h"
#include "tests/scenario/scenario.h"

namespace grid::unlisted_members_test {

class UnlistedMembersTest : public ScenarioTest {
 protected:
  void Start(int nodes, const std::function<void(int, ManagerOptions&)>& adjust = {}) {
    Make(
        {.nodes = nodes, .add_peers = false, .adjust = [adjust](int node, ManagerOptions& options) {
           options.token = "secret";
           options.cluster = "store";
           options.allow_join = {"node*:9000"};
           if (adjust) adjust(node, options);
         }});
    for (int node = 0; node < nodes; ++node) ASSERT_EQ(cluster().Start(node), absl::OkStatus());
  }
  bool Joins(int from, int to) {
    EXPECT_EQ(cluster().manager(from).AddPeer(cluster().name(to)), absl::OkStatus());
    return cluster()
        .Call(from, to, kEcho, {}, {.timeout = seconds(5), .wait_for_ready = true})
        .ok();
  }
};

TEST_F(UnlistedMembersTest, IsCalledAsAMemberAndForgottenWithItsConnection) {
  for (const int leader : {0, 1}) {
    Start(2);
    Manager& fresh = cluster().manager(1 - leader);
    ASSERT_TRUE(Joins(leader, 1 - leader));
    cluster().Sever(0, 1);
    cluster().RunFor(seconds(3));
    EXPECT_TRUE(cluster().Call(1 - leader, leader, kEcho, {}).ok());
    EXPECT_FALSE(fresh.Connections().at(0).is_client);
    EXPECT_TRUE(fresh.Peers().empty());
    ASSERT_TRUE(cluster().Restart(leader).ok());
    cluster().RunFor(seconds(10));
    EXPECT_TRUE(fresh.Stats().peers.empty());
    EXPECT_EQ(cluster().manager(leader).Stats().accepted, 0u);
  }
}

TEST_F(UnlistedMembersTest, AddPeerAdoptsItWithItsConnectionAndThenDialsIt) {
  for (const int leader : {0, 1}) {
    Start(2);
    ASSERT_TRUE(Joins(leader, 1 - leader) && Joins(1 - leader, leader));
    cluster().RunFor(seconds(10));
    EXPECT_EQ(Stats(leader, 1 - leader).connects, 1u);
    EXPECT_EQ(cluster().manager(1 - leader).Peers().size(), 1u);
    ASSERT_TRUE(cluster().Restart(leader).ok());
    EXPECT_TRUE(cluster().RunUntilConnected(0, 1));
  }
}

TEST_F(UnlistedMembersTest, APipelineRightAfterAddPeerEndsWithTheFirstDial) {
  for (const int leader : {0, 1}) {
    for (const bool runs : {true, false}) {
      Start(2);
      if (!runs) cluster().Stop(1 - leader);
      ASSERT_TRUE(cluster().manager(leader).AddPeer(cluster().name(1 - leader)).ok());
      std::deque<ReplyProbe> replies(100);
      for (ReplyProbe& reply : replies)
        cluster().Peer(leader, 1 - leader).Request(kEcho.Ordered(), Buffer(), {}, reply.Handler());
      cluster().RunFor(milliseconds(50));
      for (ReplyProbe& reply : replies) {
        ASSERT_TRUE(reply.done());
        EXPECT_EQ(reply.value().status().code(),
                  runs ? absl::StatusCode::kOk : absl::StatusCode::kUnavailable);
      }
    }
  }
}

TEST_F(UnlistedMembersTest, AnOrderedCallToAnyPeerDoesNotAwaitTheFirstDialOfASilentOne) {
  Start(3);
  ASSERT_TRUE(Joins(0, 1));
  cluster().Partition(0, 2);
  const PeerGroup group =
      PeerGroup::Of(cluster().manager(0), {cluster().name(1), cluster().name(2)}).value();
  std::deque<ReplyProbe> replies(4);
  for (ReplyProbe& reply : replies)
    group.Any().Request(kEcho.Ordered(), Buffer(), {.timeout = milliseconds(200)}, reply.Handler());
  cluster().RunFor(seconds(1));
  for (ReplyProbe& reply : replies) {
    ASSERT_TRUE(reply.done());
    EXPECT_EQ(reply.value().status(), absl::OkStatus());
  }
}

TEST_F(UnlistedMembersTest, AnOrderedCallToAPeerThatIsNeverDialedFailsAtOnce) {
  Start(2, [](int, ManagerOptions& options) { options.allow_join.clear(); });
  const int waits = ShouldDial(cluster().name(0), cluster().name(1)) ? 1 : 0;
  ASSERT_TRUE(cluster().manager(waits).AddPeer(cluster().name(1 - waits)).ok());
  const TimePoint begin = cluster().Now();
  EXPECT_TRUE(absl::IsUnavailable(cluster().Call(waits, 1 - waits, kEcho.Ordered(), {}).status()));
  EXPECT_EQ(cluster().Now(), begin);
}

TEST_F(UnlistedMembersTest, StrangersAreRefused) {
  Start(6, [](int node, ManagerOptions& options) {
    if (node == 0) {
      options.allow_join = {"node1:*", "node2:*", "node3:*", "http://node5:9000"};
      options.client_authenticator = MakeStaticAuthenticator({"of-clients"});
    }
    if (node == 1) options.token = "other";
    if (node == 2) options.token = "of-clients";
    if (node == 3) options.cluster = "other";
  });
  for (int node = 1; node < 6; ++node) EXPECT_EQ(Joins(node, 0), node == 5) << node;
}

TEST_F(UnlistedMembersTest, AtMost256Exist) {
  Start(258);
  for (int node = 1; node <= 257; ++node) ASSERT_EQ(Joins(node, 0), node <= 256) << node;
  EXPECT_GT(cluster().manager(0).Stats().refused["unlisted-limit"], 0u);
  cluster().Kill(1);
  EXPECT_TRUE(cluster().RunUntilConnected(0, 257));
}

TEST(AllowJoin, NeedsAClusterAndCredentials) {
  EXPECT_TRUE(absl::IsInvalidArgument(
      Manager({.local = "http://a:1", .cluster = "store", .allow_join = {"*"}}).Start()));
  EXPECT_TRUE(absl::IsInvalidArgument(
      Manager({.local = "http://a:1", .token = "secret", .allow_join = {"*"}}).Start()));
}

}  // namespace grid::unlisted_members_test
