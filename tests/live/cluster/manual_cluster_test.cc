// The code that clusters.md, actors.md and topics.md of grid/docs show: their blocks "cpp NAME" stand
// here between the markers [NAME].
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdint>
#include <fstream>
#include <future>
#include <iostream>
#include <memory>
#include <string>
#include <vector>

#include "grid/actor/producer.h"
#include "grid/actor/publisher.h"
#include "grid/node.h"
#include "tests/live/free_port.h"
#include "tests/temp_dir.h"

namespace grid::manual_cluster {
namespace {

using namespace std::chrono_literals;

std::string FreeName() { return "http://127.0.0.1:" + std::to_string(live::FreePort()); }

// [cluster-member]
// self: "10.0.0.1:7420". The token file has the same secret on each member.
grid::NodeOptions ShopMember(const std::string& self, const std::string& token_file) {
  return {.local = self,
          .members = {"10.0.0.1:7420", "10.0.0.2:7420", "10.0.0.3:7420"},
          .token_file = token_file,
          .cluster = "shop"};
}

absl::Status ListMembers(const grid::NodeOptions& options) {
  grid::Node node(options);
  const absl::Status started = node.Start();  // listens and joins
  if (!started.ok()) return started;

  const auto view = node.members().View();
  for (const grid::Member& member : view->members) {
    std::cout << member.name << " is " << grid::MemberStateName(member.state) << "\n";
  }
  return node.Stop();  // finishes calls, releases names, leaves
}
// [cluster-member]

TEST(ManualCluster, AMemberStartsAndStops) {
  const test::TempDir folder;
  std::ofstream(folder.File("token")) << "0123456789abcdef0123456789abcdef";
  grid::NodeOptions options = ShopMember("10.0.0.1:7420", folder.File("token"));
  // Only check the page's own addresses, which this machine does not have.
  EXPECT_EQ(grid::Node(options).Check(), absl::OkStatus());
  options.local = FreeName();
  options.members = {options.local};
  const absl::Status status = ListMembers(options);
  EXPECT_TRUE(status.ok()) << status;
}

// [actor-counter]
struct Add {
  int64_t by = 0;
  MSGPACK_DEFINE_MAP(by);
};
// Caller and actor share this definition: the request, the response and the name of the type.
constexpr grid::MessageType<Add, int64_t> kAdd{"counter.add"};

class Counter final : public grid::Actor {
 public:
  Counter() {
    On(kAdd, [this](const Add& add, grid::ActorContext&) { return total_ += add.by; });
  }

 private:
  int64_t total_ = 0;
};

absl::StatusOr<int64_t> StartAndCount(grid::Node& node) {
  node.Host("shop/counter", [] { return std::make_unique<Counter>(); });
  const absl::Status started = node.Start();
  if (!started.ok()) return started;

  // The first call starts the actor, on one of the members that host shop/counter.
  const auto total = node.To("shop/counter/7").Call(kAdd, {.by = 2}, boost::asio::use_future).get();
  if (!total.ok()) return total.status();
  return total->value;
}
// [actor-counter]

TEST(ManualCluster, ACallStartsAnActor) {
  grid::Node node({.local = FreeName(), .manager = {.log = NullLog()}});
  // [actor-kind]
  node.Host({.path = *grid::Path::Parse("shop/stock"),
             .factory = [](const grid::StartArguments&) { return std::make_unique<Counter>(); },
             .placement = grid::Placement::Hash(),
             .activation = grid::Activation::OnCall(1min),  // stops after an idle minute
             .options = {.mailbox = {.capacity = 100}}});
  // [actor-kind]
  const absl::StatusOr<int64_t> total = StartAndCount(node);
  ASSERT_TRUE(total.ok()) << total.status();
  EXPECT_EQ(*total, 2);

  const auto stock = node.To("shop/stock/1").Call(kAdd, {.by = 5}, boost::asio::use_future).get();
  ASSERT_TRUE(stock.ok()) << stock.status();
  EXPECT_EQ(stock->value, 5);
  EXPECT_TRUE(node.Stop().ok());
}

// Adds 1 to every running actor below shop/shard, and returns the sum of their totals.
absl::StatusOr<int64_t> AddToAll(grid::Node& node) {
  const grid::Selector shards = grid::Selector::Under(*grid::Path::Parse("shop/shard"));
  const grid::Recipients all = node.To(shards, grid::Routing::All());
  grid::Gathering<int64_t> results = all.Gather(kAdd, {.by = 1});
  int64_t sum = 0;
  while (true) {
    const auto next = results.Next(boost::asio::use_future).get();
    if (!next.ok()) return next.status();  // the whole operation has failed
    if (!next->has_value()) return sum;    // there are no more results
    const grid::TargetResult<int64_t>& result = **next;
    if (!result.value.ok()) return result.value.status();  // result.target has failed
    sum += *result.value;
  }
}

TEST(ManualCluster, GatherReachesTheActorsThatAreKeptRunning) {
  grid::Node node({.local = FreeName(), .manager = {.log = NullLog()}});
  // Every member runs this code, and the cluster as a whole has three shards.
  node.KeepRunning("shop/shard", 3, [] { return std::make_unique<Counter>(); });
  absl::Status status = node.Start();
  for (const char* shard : {"shop/shard/0", "shop/shard/1", "shop/shard/2"}) {
    // The call waits until the supervisor has started this shard.
    status.Update(node.To(shard).CallBlocking(kAdd, {.by = 10}).status());
  }
  ASSERT_TRUE(status.ok()) << status;
  const absl::StatusOr<int64_t> sum = AddToAll(node);
  ASSERT_TRUE(sum.ok()) << sum.status();
  EXPECT_EQ(*sum, 33);
  EXPECT_TRUE(node.Stop().ok());
}

// [topic-orders]
constexpr grid::MessageType<std::string> kOrder{"shop.order"};

absl::Status Subscribe(grid::Node& node, std::atomic<int>& orders) {
  return node.Subscribe("shop/orders", kOrder, [&](const std::string&) { ++orders; }).status();
}

absl::Status PublishOrders(grid::Node& node) {
  absl::Status status;
  for (const char* order : {"apples", "pears"}) {
    status.Update(node.Topic("shop/orders").SendBlocking(kOrder, order));
  }
  return status;
}
// [topic-orders]

TEST(ManualCluster, ASubscriberReceivesWhatIsPublished) {
  std::atomic<int> orders = 0;
  grid::Node node({.local = FreeName(), .manager = {.log = NullLog()}});
  absl::Status status = node.Start();
  ASSERT_TRUE(status.ok()) << status;
  status = Subscribe(node, orders);
  status.Update(PublishOrders(node));
  EXPECT_TRUE(status.ok()) << status;
  EXPECT_EQ(orders.load(), 2);
  EXPECT_TRUE(node.Stop().ok());
}

// [topic-producer]
constexpr grid::MessageType<std::vector<std::string>> kLines{"log.lines"};  // one batch

// Run this coroutine on `io`, which must outlive the node.
asio::awaitable<absl::Status> PublishLines(grid::Node& node, asio::io_context& io) {
  const grid::Publisher publisher = node.Topic("shop/log");
  const auto producer = grid::Producer<std::string>::Make(publisher, kLines, {.io = &io});
  if (!producer.ok()) co_return producer.status();

  // Waiting for each item here would leave only one item in each batch.
  for (int i = 0; i < 100; ++i) {
    const std::string line = "line " + std::to_string(i);
    (*producer)->Produce(line, [](const absl::Status& sent) {
      if (!sent.ok()) std::cerr << sent << "\n";
    });
  }
  const grid::ProducerRest rest = co_await (*producer)->Stop();  // sends the remaining items
  co_return rest.status;
}
// [topic-producer]

TEST(ManualCluster, AProducerSendsItsItemsInBatches) {
  std::atomic<size_t> lines = 0, batches = 0;
  asio::io_context io;
  grid::Node node({.local = FreeName(), .manager = {.log = NullLog()}});
  ASSERT_TRUE(node.Start().ok());
  const auto count = [&](const std::vector<std::string>& batch) {
    lines += batch.size();
    ++batches;
  };
  ASSERT_TRUE(node.Subscribe("shop/log", kLines, count).ok());
  std::future<absl::Status> sent = asio::co_spawn(io, PublishLines(node, io), asio::use_future);
  while (sent.wait_for(0s) != std::future_status::ready) ASSERT_EQ(io.run_one(), 1u);
  io.poll();
  EXPECT_EQ(sent.get(), absl::OkStatus());
  EXPECT_EQ(lines.load(), 100u);
  EXPECT_LT(batches.load(), 100u);
  EXPECT_TRUE(node.Stop().ok());
}

}  // namespace
}  // namespace grid::manual_cluster
