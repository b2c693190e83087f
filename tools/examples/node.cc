// A cluster of three members with an actor. The members share one process here; a real program is
// one member. README.md shows the lines between the markers.

// [cluster]
#include <boost/asio/use_future.hpp>
#include <deque>
#include <iostream>

#include "grid/node.h"

constexpr grid::MessageType<std::string, int64_t> kAdd{"cart.add"};

struct Cart : grid::Actor {
  Cart() {
    On(kAdd, [this](const std::string&, grid::ActorContext&) { return ++items; });
  }
  int64_t items = 0;
};

int main() {
  const std::vector<std::string> members = {"127.0.0.1:7431", "127.0.0.2:7431", "127.0.0.3:7431"};
  std::deque<grid::Node> nodes;
  absl::Status status;
  for (const std::string& member : members) {
    grid::NodeOptions options{.local = member, .members = members, .cluster = "shop"};
    if (member != members.back()) options.start_timeout = {};  // only the last waits for the others
    grid::Node& node = nodes.emplace_back(options);
    node.Host("shop/cart", [] { return std::make_unique<Cart>(); });  // a call starts a cart
    status.Update(node.Start());
  }

  const grid::Recipients cart = nodes.back().To("shop/cart/4711");  // on whichever member it runs
  for (const char* item : {"apple", "pear"}) {
    const auto items = cart.Call(kAdd, item, boost::asio::use_future).get();
    status.Update(items.status());
    if (items.ok()) std::cout << items->value << " in the cart at " << items->from.member << "\n";
  }

  for (; !nodes.empty(); nodes.pop_back()) status.Update(nodes.back().Stop());
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
// [cluster]
