// The code that clusters.md, actors.md and topics.md of grid/docs show: their blocks "cpp NAME" stand
// here between the markers [NAME].
#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <memory>
#include <string>
#include <vector>

#include "grid/actor/publisher.h"
#include "grid/node.h"
#include "tests/live/free_port.h"

namespace grid::manual_cluster {
namespace {

using namespace std::chrono_literals;

std::string FreeName() { return "http://127.0.0.1:" + std::to_string(live::FreePort()); }

// [cluster-member]
// self: "10.0.0.1:7420". members: {"10.0.0.1:7420", "10.0.0.2:7420", "10.0.0.3:7420"}.
absl::Status ListMembers(const std::string& self, const std::vector<std::string>& members) {
  grid::Node node({.local = self, .members = members, .cluster = "shop"});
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
  const std::string self = FreeName();
  const absl::Status status = ListMembers(self, {self});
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

// [topic-orders]
constexpr grid::MessageType<std::string> kOrder{"shop.order"};

absl::Status Subscribe(grid::Node& node, std::atomic<int>& orders) {
  return node.Subscribe("shop/orders", kOrder, [&](const std::string&) { ++orders; }).status();
}

absl::Status PublishOrders(grid::Node& node) {
  const grid::Selector topic = grid::Selector::Under(*grid::Path::Parse("shop/orders"));
  const grid::Publisher publisher(node.To(topic, grid::Routing::All()));
  absl::Status status;
  for (const char* order : {"apples", "pears"}) {
    status.Update(publisher.Send(kOrder, order, boost::asio::use_future).get());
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

}  // namespace
}  // namespace grid::manual_cluster
