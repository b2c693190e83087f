// The warnings about a drain that waits for a silent peer, and about streams that wait for permits.
#include <deque>
#include <vector>

#include "tests/scenario/scenario.h"

namespace grid::wait_warnings_test {
namespace {

class WaitWarningsTest : public ScenarioTest {
 protected:
  void SetUp() override { MakeAndStart({.nodes = 3}); }
  size_t Warnings(const std::string& part) {
    return cluster().log(0).Count(part, LogLevel::kWarning);
  }
};

TEST_F(WaitWarningsTest, DrainNamesASilentPeerOnceAndWaitsUntilItsLimit) {
  cluster().Partition(0, 1);
  const TimePoint start = cluster().Now();
  cluster().StopGracefully(0, seconds(8));
  EXPECT_GE(cluster().Now() - start, seconds(8));
  EXPECT_EQ(Warnings("the drain waits for "), 1u);
  EXPECT_EQ(Warnings("the drain waits for " + cluster().name(1)), 1u) << cluster().LogText();
}

TEST_F(WaitWarningsTest, DrainDoesNotBlameThePeerOfASlowCall) {
  ReplyProbe reply;
  cluster().Peer(1, 0).Request(kHang, {}, {.timeout = seconds(7)}, reply.Handler());
  cluster().RunFor(seconds(1));
  cluster().StopGracefully(0, seconds(8));
  cluster().RunFor(seconds(1));
  EXPECT_EQ(Warnings("which does not respond"), 0u);
}

TEST_F(WaitWarningsTest, StreamsWarnOnceAMinuteWhileNoPermitIsFreed) {
  std::deque<Stream> served;
  const StreamStarter keep = [&](Stream stream, RequestContext&) {
    served.push_back(std::move(stream));
  };
  const StreamSpec spec{.id = HandlerId{130}, .limits = {.max_concurrent = 1}};
  ASSERT_TRUE(cluster().manager(0).RegisterStream(spec, keep).ok());
  std::vector<Stream> streams(6);
  for (Stream& stream : streams) stream = cluster().Peer(1, 0).OpenStream(spec.id, {}, {}).value();
  const auto finish_one_after = [&](Duration pause) {
    cluster().RunFor(pause);
    ASSERT_EQ(served.size(), 1u);
    served.front().Finish(absl::OkStatus());
    served.pop_front();
  };
  for (int i = 0; i < 3; ++i) finish_one_after(seconds(9));
  EXPECT_EQ(Warnings("streams wait for"), 0u);
  for (const size_t warnings : {1u, 2u}) {
    cluster().RunFor(seconds(50));
    EXPECT_EQ(Warnings("none of its max_concurrent (1) calls has ended for 10 s"), warnings);
  }
  // The waiting streams have neither started nor expired.
  for (int i = 0; i < 3; ++i) finish_one_after(seconds(1));
  cluster().RunFor(minutes(2));
  EXPECT_EQ(Warnings("streams wait for"), 2u);
}

}  // namespace
}  // namespace grid::wait_warnings_test
