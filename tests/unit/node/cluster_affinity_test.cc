#include "grid/node/members/cluster_affinity.h"

#include <gtest/gtest.h>

namespace grid::internal {
namespace {

using std::chrono::seconds;

class ClusterAffinityTest : public ::testing::Test {
 protected:
  bool Admits(const std::string& host, const ClusterClaim& claim) {
    return affinity_.Admit(host, host, claim, now_).ok();
  }

  const ClusterClaim ours_{1, {"a", "d", "e"}};
  TimePoint now_{std::chrono::hours(1)};
  ClusterAffinity affinity_;
};

TEST_F(ClusterAffinityTest, KeepsToItsIdWhileAVoterResponds) {
  affinity_.SetAddresses({"a"}, {});
  ASSERT_TRUE(Admits("a", ours_) && Admits("d", ours_));
  EXPECT_FALSE(Admits("a", {2, {"a", "b", "c"}}));
  EXPECT_FALSE(Admits("a", {0, {"a", "b", "c"}})) << "that cluster is being founded";
  EXPECT_TRUE(Admits("a", {0, ours_.voters})) << "a member that has restarted";
  affinity_.OnDisconnected("d");
  EXPECT_TRUE(Admits("a", {2, {"a", "b", "c"}})) << "it has the only configured address";
}

TEST_F(ClusterAffinityTest, AcceptsANewIdFromItsVotersOrFromDiscovery) {
  affinity_.SetAddresses({"a", "d", "e"}, {"x"});
  ASSERT_TRUE(Admits("d", ours_));
  now_ += seconds(60);
  EXPECT_FALSE(Admits("a", {2, {"a", "b", "c"}}));
  EXPECT_TRUE(Admits("a", {3, ours_.voters}));
  now_ += seconds(60);
  EXPECT_TRUE(Admits("x", {4, {"x", "y", "z"}}));
}

TEST_F(ClusterAffinityTest, ANewClientPrefersTheClusterWithMostOfItsAddresses) {
  affinity_.SetAddresses({"a", "d", "e"}, {});
  EXPECT_FALSE(Admits("a", {2, {"a", "b", "c"}}));
  EXPECT_TRUE(Admits("d", ours_));
}

TEST_F(ClusterAffinityTest, ANewClientWithAnOutdatedListTakesTheOnlyClusterThatResponds) {
  affinity_.SetAddresses({"a", "x", "y"}, {});
  EXPECT_FALSE(Admits("a", ours_));
  now_ += seconds(1);
  EXPECT_TRUE(Admits("a", ours_));
}

}  // namespace
}  // namespace grid::internal
