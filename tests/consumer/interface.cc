// A user's program with an interface from a .proto file.
#include <shop/cart.grid.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <deque>
#include <iostream>
#include <memory>
#include <string>

#include "grid/manager.h"

namespace {

// A name whose port the system gives to nobody who asks for any: a socket keeps it, and lets only
// those have it who ask for it by its number.
std::string FreeName() {
  using boost::asio::ip::tcp;
  static boost::asio::io_context io;
  static std::deque<tcp::socket> kept;
  kept.emplace_back(io, tcp::endpoint(boost::asio::ip::make_address("127.0.0.1"), 0));
  kept.back().set_option(tcp::socket::reuse_address(true));
  return "http://127.0.0.1:" + std::to_string(kept.back().local_endpoint().port());
}

class Cart final : public shop::CartRpc::Service {
 public:
  absl::Status Add(const shop::Item& item, shop::Count& count, grid::RequestContext&) override {
    count.set_count(static_cast<int64_t>(item.name().size()));
    return absl::OkStatus();
  }
};

}  // namespace

int main() {
  static_assert(shop::CartRpc::kClear.id() == grid::HandlerId{9});
  grid::Manager server({.local = FreeName()});
  grid::Manager client({.local = "customer", .client = true});
  absl::Status status = shop::CartRpc::Register(server, std::make_shared<Cart>());
  status.Update(server.Start());
  status.Update(server.Listen().status());
  status.Update(client.AddPeer(server.local()));
  status.Update(client.Start());

  shop::Item apple;
  apple.set_name("apple");
  const shop::CartRpc::Client cart(client.Connection(server.local()));
  const absl::StatusOr<shop::Count> count = cart.AddBlocking(apple, {.wait_for_ready = true});
  status.Update(count.status());
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() && count->count() == 5 ? 0 : 1;
}
