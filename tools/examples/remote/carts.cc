// The listings of actors.md and topics.md that need no other program: a plain class as an actor, a message to
// several actors, and the options of subscribers and publishers. One member has all ends.
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <iostream>
#include <set>

#include "grid/node.h"
#include "grid/remote_actor.h"
#include "tools/examples/demonstration.h"

// [cart-class]
struct Cart {
  virtual ~Cart() = default;
  virtual int64_t Add(int64_t count) = 0;
};

class MemoryCart : public grid::ActorOf<Cart> {
  int64_t Add(int64_t count) override { return items_ += count; }
  int64_t items_ = 0;
};
// [cart-class]

namespace {

using demonstration::Require;

constexpr grid::MessageType<std::string> kPrice{"shop.price"};

grid::asio::awaitable<size_t> AddToAll(grid::Node& node) {
  // [cart-gather]
  const auto carts = grid::Selector::Under(*grid::Path::Parse("shop/cart"));
  const auto all = grid::As<Cart>(node.To(carts, grid::Routing::All()));
  const auto results = co_await all.Add.GatherAll(1);
  // [cart-gather]
  Require(results.status().ok(), results.status().ToString());
  co_return results.size();
}

void UseCarts(grid::Node& node) {
  // [cart-call]
  const auto cart = grid::As<Cart>(node.To("shop/cart/7"));
  absl::StatusOr<int64_t> items = cart.Add.Blocking(3);  // in a coroutine: co_await cart.Add(3)
  // [cart-call]
  Require(items.value_or(0) == 3, items.status().ToString());
  grid::asio::io_context loop;
  auto reached = grid::asio::co_spawn(loop, AddToAll(node), grid::asio::use_future);
  loop.run();
  Require(reached.get() == 1, "one cart runs");
}

void UseTopics(grid::Node& node, std::set<std::string>& prices) {
  const auto update = [&prices](const std::string& price) { prices.insert(price); };
  // [topic-gap]
  auto handle = node.Subscribe("shop/prices", kPrice, update, {.on_gap = [&] { prices.clear(); }});
  // [topic-gap]
  Require(handle.ok() && node.Topic("shop/prices").SendBlocking(kPrice, "1").ok(), "no price");

  const grid::Name name = *grid::Name::Parse("shop/orders/billing/1");
  const grid::ActorFactory make = grid::Hears(kPrice, update);
  const auto token = grid::asio::use_future;
  // [topic-single-use]
  const grid::ActorOptions options{.attributes = {{grid::kSingleUseName, "true"}}};
  auto started = node.actors().Start(name, make, options, token);
  // [topic-single-use]
  Require(started.get().ok(), "the worker has not started");

  // [topic-jobs]
  const auto orders = grid::Selector::Under(*grid::Path::Parse("shop/orders"));
  const grid::Publisher jobs(node.To(orders, grid::Routing::OnePerNextSegment()),
                             {.max_under_way = 64});
  // [topic-jobs]
  Require(jobs.SendBlocking(kPrice, "2").ok() && prices.size() == 2, "the job has not arrived");
}

}  // namespace

int main() {
  return demonstration::Run("carts", [] {
    std::set<std::string> prices;
    grid::Node node({.local = demonstration::LoopbackNames(1, 7441).front()});
    // [cart-host]
    node.Host("shop/cart", [] { return std::make_unique<MemoryCart>(); });
    // [cart-host]
    const absl::Status started = node.Start();
    Require(started.ok(), started.ToString());
    UseCarts(node);
    UseTopics(node, prices);
    Require(node.Stop().ok(), "the stop has failed");
    std::cout << "the cart and the subscribers have got their messages\n";
  });
}
