// A cluster of three members with an actor. The members share one process here; a real program is
// one member. The first call to a cart starts it on one of them, and later calls find it there.

#include <cstdlib>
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

void Check(const absl::Status& status) {
  if (status.ok()) return;
  std::cerr << status << "\n";
  std::quick_exit(1);
}

int main() {
  const std::vector<std::string> members = {"127.0.0.1:7431", "127.0.0.2:7431", "127.0.0.3:7431"};
  std::deque<grid::Node> nodes;
  for (const std::string& member : members) {
    grid::NodeOptions options{.local = member, .members = members, .cluster = "shop"};
    if (member != members.back()) options.start_timeout = {};  // only the last waits for the others
    grid::Node& node = nodes.emplace_back(options);
    node.Host("shop/cart", [] { return std::make_unique<Cart>(); });  // a call starts a cart
    Check(node.Start());
  }

  const grid::Recipients cart = nodes.back().To("shop/cart/4711");  // on whichever member it runs
  for (const char* item : {"apple", "pear"}) {
    const auto items = cart.CallBlocking(kAdd, item);
    Check(items.status());
    std::cout << items->value << " in the cart at " << items->from.member << "\n";
  }

  for (; !nodes.empty(); nodes.pop_back()) Check(nodes.back().Stop());
}
