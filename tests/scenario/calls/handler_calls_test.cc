// What a manager tells of its calls, by handler.
#include <algorithm>

#include "tests/scenario/scenario.h"

namespace grid {
namespace {

class HandlerCallsTest : public ScenarioTest {
 protected:
  // The only line of `handler`; empty if there is none.
  static HandlerStats Of(const std::vector<HandlerStats>& lines, HandlerId handler) {
    const auto found = std::find_if(lines.begin(), lines.end(), [&](const HandlerStats& line) {
      return line.handler == handler.value();
    });
    return found == lines.end() ? HandlerStats() : *found;
  }
  HandlerStats Called(HandlerId handler) {
    return Of(cluster().manager(0).Stats().called, handler);
  }
  HandlerStats Served(HandlerId handler) {
    return Of(cluster().manager(1).Stats().served, handler);
  }
};

TEST_F(HandlerCallsTest, BothEndsTell) {
  MakeAndStart();
  for (const HandlerId handler : {kEcho, kWorkerEcho}) {
    ASSERT_TRUE(cluster().Call(0, 1, handler, AsBytes("hello")).ok());
    for (const HandlerStats& stats : {Called(handler), Served(handler)}) {
      EXPECT_EQ(stats.calls, 1u);
      EXPECT_EQ(stats.running, 0u);
      EXPECT_EQ(stats.request_bytes, 5u);
      EXPECT_EQ(stats.response_bytes, 5u);
      EXPECT_EQ(stats.duration.count(), 1u);
      EXPECT_TRUE(stats.errors.empty());
    }
  }
  ASSERT_FALSE(cluster().Call(0, 1, kError, {}).ok());
  EXPECT_EQ(Served(kError).errors.size(), 1u);
}

TEST_F(HandlerCallsTest, LostWithTheConnection_TookUntilThen) {
  MakeAndStart();
  ReplyProbe probe;
  cluster().Peer(0, 1).Request(kHang, {}, {}, probe.Handler());
  cluster().RunFor(seconds(4));
  cluster().Sever(0, 1);
  cluster().RunFor(milliseconds(1));
  ASSERT_TRUE(probe.done());
  for (const HandlerStats& stats : {Called(kHang), Served(kHang)}) {
    EXPECT_EQ(stats.running, 0u);
    EXPECT_GE(stats.duration.sum, seconds(4));
    EXPECT_EQ(stats.errors.at("UNAVAILABLE"), 1u);
  }
}

TEST_F(HandlerCallsTest, ThatNeverLeft) {
  Make();
  ASSERT_TRUE(cluster().Start(0).ok());
  const Subroute disk = cluster().Peer(0, 1).Subroute("disk1");
  EXPECT_FALSE(cluster().Call(0, 1, kEcho, {}).ok());
  EXPECT_FALSE(disk.OpenStream(kNumbers, {}, {}).ok());
  EXPECT_EQ(Called(kEcho).errors.at("UNAVAILABLE"), 1u);
  EXPECT_EQ(Called(kNumbers).errors.at("UNAVAILABLE"), 1u);
  EXPECT_EQ(Called(kNumbers).subroute, "disk1");
  EXPECT_EQ(Called(kNumbers).duration.count(), 0u);
}

TEST_F(HandlerCallsTest, NobodyCounts) {
  MakeAndStart({.adjust = [](int, ManagerOptions& options) { options.count_calls = false; }});
  ASSERT_TRUE(cluster().Call(0, 1, kEcho, AsBytes("x")).ok());
  EXPECT_TRUE(cluster().manager(0).Stats().called.empty());
  EXPECT_TRUE(cluster().manager(1).Stats().served.empty());
}

}  // namespace
}  // namespace grid
