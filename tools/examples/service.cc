// Interfaces from shop.proto, between two nodes: Stock is served by handlers, Cart by actors, and both
// nodes call. grid/docs/interfaces.md shows the lines between the markers.
#include <atomic>
#include <boost/asio/use_future.hpp>
#include <future>
#include <iostream>
#include <vector>

#include "grid/node.h"
#include "tools/examples/demonstration.h"

// [proto-service]
#include <shop.grid.h>

struct Stock : shop::StockRpc::Service {
  absl::Status Take(const shop::Item& item, shop::Item& left, grid::RequestContext&) override {
    if (item.name() != "apple") return absl::NotFoundError("no " + item.name());
    left.set_count(apples -= item.count());
    return absl::OkStatus();
  }
  std::atomic<int64_t> apples = 10;
};
// [proto-service]

// An actor: called by one thread at a time; must not block.
struct Cart : shop::CartRpc::Actor {
  absl::Status Add(const shop::Item& item, shop::Item& all, grid::ActorContext&) override {
    all.set_count(items += item.count());
    return absl::OkStatus();
  }
  int64_t items = 0;
};

absl::Status Offer(grid::Node& node) {
  node.Host("shop/cart", [] { return std::make_unique<Cart>(); });
  return shop::StockRpc::Register(node.manager(), std::make_shared<Stock>());
}

absl::StatusOr<int64_t> Buy(grid::Node& node, const std::string& host, const shop::Item& item) {
  const shop::StockRpc::Client stock(node.manager().Connection(host));
  const absl::StatusOr<shop::Item> left = stock.TakeBlocking(item, {.wait_for_ready = true});
  if (!left.ok()) return left.status();

  const shop::CartRpc::ActorClient cart(node.To("shop/cart/4711"));
  const auto all = cart.Add(item, boost::asio::use_future).get();  // or co_await cart.Add(item)
  if (!all.ok()) return all.status();
  return all->value.count();
}

namespace {

using demonstration::Require;

void RequireOk(const absl::Status& status) { Require(status.ok(), status.ToString()); }

void Demonstrate() {
  const std::vector<std::string> names = demonstration::LoopbackNames(2, 7441);
  grid::Node first({.local = names[0], .members = names});
  grid::Node second({.local = names[1], .members = names});
  RequireOk(Offer(first));
  RequireOk(Offer(second));
  // Side by side, like two processes.
  std::future<absl::Status> started = std::async([&] { return first.Start(); });
  RequireOk(second.Start());
  RequireOk(started.get());

  shop::Item apples;
  apples.set_name("apple");
  apples.set_count(2);
  const absl::StatusOr<int64_t> two = Buy(first, names[1], apples);
  const absl::StatusOr<int64_t> four = Buy(second, names[0], apples);
  RequireOk(two.status());
  RequireOk(four.status());
  std::cout << *two << ", then " << *four << " items in the cart\n";
  Require(*two == 2 && *four == 4, "they are not in one cart");

  apples.set_name("pear");
  const absl::Status missing = Buy(first, names[1], apples).status();
  std::cout << "refused: " << missing.message() << "\n";
  Require(missing.message() == "no pear", "a pear was there");

  RequireOk(second.Stop());
  RequireOk(first.Stop());
}

}  // namespace

int main() { return demonstration::Run("example_service", Demonstrate); }
