// The examples of testing.md and of the test kit's headers. tools/dev/check_docs.py compares them.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>

#include "grid/actor/kind_factory.h"
#include "grid/testing/probe.h"
#include "grid/testing/seeds.h"
#include "grid/testing/simulation.h"
#include "grid/testing/tcp_proxy.h"
#include "handlers/single_handler.h"

namespace manual_kit_test {
namespace {

using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace): as in the examples

constexpr grid::SingleHandler<std::string, std::string> kEcho{grid::HandlerId{78}};
constexpr grid::MessageType<std::string, int64_t> kAdd{"cart.add"};

void RegisterHandlers(int /*node*/, grid::Manager& manager) {
  EXPECT_TRUE(kEcho.Register(manager, [](const std::string& text) { return text; }).ok());
}

struct Cart : grid::Actor {
  Cart() {
    On(kAdd, [this](const std::string&, grid::ActorContext&) { return ++items; });
  }
  int64_t items = 0;
};

// [test-an-actor]
grid::KindTable MyKinds() {
  grid::KindTable kinds;
  const grid::Kind cart{.path = *grid::Path::Parse("shop/cart"),
                        .factory = grid::KindFactory([] { return std::make_unique<Cart>(); }),
                        .activation = grid::Activation::OnCall()};
  EXPECT_TRUE(kinds.Add(cart).ok());
  return kinds;
}

TEST(CartTest, StartsOnItsFirstCall) {
  grid::testing::Simulation simulation({.nodes = 3, .kinds = MyKinds});
  grid::testing::Probe<absl::StatusOr<grid::Answer<int64_t>>> items;
  simulation.actors(0).To("shop/cart/7").Call(kAdd, "apple", items.Handler());
  ASSERT_TRUE(simulation.RunUntil([&] { return items.done(); }, 60s));
  ASSERT_TRUE(items.value().ok()) << simulation.cluster().LogText();
  EXPECT_EQ(items.value()->value, 1);
}
// [test-an-actor]

TEST(KitExamples, Simulation) {
  int served = 0;
  const auto count = [&](const auto& result) { served += result.ok(); };
  // [kit-simulation]
  grid::testing::Simulation simulation({.nodes = 5, .seed = 1, .kinds = MyKinds});
  for (int i = 0; i < 1000; ++i) {
    if (simulation.random().OneIn(50)) simulation.ChangeFaults();
    simulation.RunFor(20ms);
    if (simulation.runs(0)) simulation.actors(0).To("shop/cart/7").Call(kAdd, "apple", count);
  }
  simulation.Heal();
  // [kit-simulation]
  EXPECT_GT(served, 0);
}

TEST(KitExamples, ClusterProbeAndLog) {
  // [kit-cluster]
  grid::testing::Cluster cluster({.nodes = 2, .seed = 7, .setup = RegisterHandlers});
  ASSERT_TRUE(cluster.StartAll()) << cluster.LogText();
  const grid::Connection peer = cluster.Peer(0, 1);
  // [kit-cluster]
  // [kit-probe]
  grid::testing::Probe<absl::StatusOr<std::string>> reply("echo");
  kEcho.Call(peer, "hello", {}, reply.Handler());
  ASSERT_TRUE(cluster.RunUntil([&] { return reply.done(); }, 1s));
  EXPECT_TRUE(reply.value().ok());
  // [kit-probe]
  // [kit-memory-network]
  grid::testing::MemoryNetwork& network = cluster.network();
  network.Sever("http://node0:9000", "http://node1:9000");
  // [kit-memory-network]
  cluster.RunFor(1s);
  // [kit-capture-log]
  const grid::testing::CaptureLog& log = cluster.log(0);
  EXPECT_EQ(log.Count("lost the connection"), 1u);
  // [kit-capture-log]
}

TEST(KitExamples, ClockAndRandom) {
  // [kit-virtual-clock]
  grid::testing::VirtualClock clock;
  boost::asio::io_context io;
  const grid::TimePoint start = clock.Now();
  grid::testing::RunFor(io, clock, 5s);
  EXPECT_EQ(clock.Now() - start, 5s);
  // [kit-virtual-clock]
  // [kit-seeds]
  for (const uint64_t seed : grid::testing::Seeds(50)) {
    SCOPED_TRACE(seed);
    EXPECT_LT(grid::testing::Random(seed).Below(6), 6u);
  }
  // [kit-seeds]
  // [kit-random]
  grid::testing::Random random(/*seed=*/7);
  const size_t size = random.Below(4096);
  // [kit-random]
  EXPECT_EQ(size, grid::testing::Random(7).Below(4096));
}

TEST(KitExamples, TcpProxy) {
  // [kit-tcp-proxy]
  grid::testing::TcpProxy proxy({.delay = 25ms, .bytes_per_second = 100'000'000});
  grid::Manager server({.local = "http://" + proxy.address()});  // peers dial the proxy
  proxy.Forward(server.StartListening("127.0.0.1:0").value());
  // [kit-tcp-proxy]
  grid::Manager client({.client = true});
  ASSERT_TRUE(client.AddPeer(server.local()).ok() && client.Start().ok());
  EXPECT_EQ(client.Connection(server.local()).WaitConnectedBlocking(60s), absl::OkStatus());
}

}  // namespace
}  // namespace manual_kit_test
