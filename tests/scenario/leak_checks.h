// The checks that fixtures run at the end of a scenario: no call and no buffer may be left.
// They do nothing in a test that has failed already.
#ifndef GRID_TESTS_SCENARIO_LEAK_CHECKS_H_
#define GRID_TESTS_SCENARIO_LEAK_CHECKS_H_

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/testing/cluster.h"

namespace grid {

// One line for each gauge of calls or unwritten bytes that is not zero. With `voters`, each node may
// have the stream of its copy of the directory.
inline std::string DescribeWorkLeft(testing::Cluster& cluster, bool voters = false) {
  std::string text;
  for (int node = 0; node < cluster.size(); ++node) {
    if (!cluster.running(node)) continue;
    const auto add = [&](const char* gauge, uint64_t value, int allowed = 0) {
      if (value > static_cast<uint64_t>(allowed))
        absl::StrAppend(&text, cluster.name(node), ": ", gauge, " ", value, "\n");
    };
    const ManagerStats stats = cluster.manager(node).Stats();
    add("outgoing_requests", stats.total.outgoing_requests);
    add("incoming_requests", stats.total.incoming_requests);
    add("outgoing_streams", stats.total.outgoing_streams, voters ? 1 : 0);
    add("incoming_streams", stats.total.incoming_streams, voters ? cluster.size() - 1 : 0);
    add("output_bytes", stats.total.output_bytes);
    add("worker_queue", stats.worker_queue);
  }
  return text;
}

// All calls end and all output is written without the help of a stop, which would hide a leak.
inline void ExpectWorkEnds(testing::Cluster& cluster, bool voters = false) {
  if (::testing::Test::HasFailure()) return;
  cluster.RunUntil([&] { return DescribeWorkLeft(cluster, voters).empty(); },
                   std::chrono::minutes(5));
  EXPECT_EQ(DescribeWorkLeft(cluster, voters), "") << "at the end of the test";
}

// The same, unless a caller still waits. Such a call must not continue, because its handler may
// refer to variables of the test's body.
inline void ExpectNoAbandonedWork(testing::Cluster& cluster) {
  if (::testing::Test::HasFailure()) return;
  cluster.Drain();  // cancels the streams whose handles were destroyed
  for (int node = 0; node < cluster.size(); ++node) {
    if (!cluster.running(node)) continue;
    const ConnectionStats total = cluster.manager(node).Stats().total;
    if (total.outgoing_requests + total.outgoing_streams != 0) return;
  }
  ExpectWorkEnds(cluster);
}

// Stops the nodes as Cluster::Kill does, which must end the calls that were left open and free
// every buffer. The test must have destroyed its responses and streams.
inline void ExpectStopFreesEverything(testing::Cluster& cluster) {
  if (::testing::Test::HasFailure()) return;
  for (int node = 0; node < cluster.size(); ++node) {
    if (!cluster.running(node)) continue;
    for (int peer = 0; peer < cluster.size(); ++peer) {
      if (peer != node) cluster.Sever(node, peer);
    }
    const auto stopped = std::make_shared<bool>(false);
    cluster.manager(node).StopAsync([stopped] { *stopped = true; });
    ASSERT_NO_THROW(cluster.RunUntil([&] { return *stopped; }, std::chrono::minutes(1)));
    ASSERT_TRUE(*stopped) << cluster.name(node) << " does not stop";
  }
  EXPECT_EQ(DescribeWorkLeft(cluster), "") << "after the stop";
  for (int node = 0; node < cluster.size(); ++node) {
    if (!cluster.running(node)) continue;
    EXPECT_EQ(cluster.manager(node).Stats().buffer_bytes_in_use, 0u) << cluster.name(node);
  }
}

// A Cluster that runs that check when it is destroyed.
class CheckedCluster : public testing::Cluster {
 public:
  using Cluster::Cluster;
  ~CheckedCluster() { ExpectStopFreesEverything(*this); }
};

}  // namespace grid

#endif  // GRID_TESTS_SCENARIO_LEAK_CHECKS_H_
