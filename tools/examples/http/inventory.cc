// A server that scripts call with HTTP and JSON; grid/docs/http.md shows how.
//
//   example_http_inventory 127.0.0.1:7420
#include <iostream>
#include <map>
#include <memory>
#include <string>

#include "grid/http_calls.h"
#include "grid/node.h"
#include "grid/serve.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

struct Item {
  std::string name;
  int32_t count = 0;
  MSGPACK_DEFINE_MAP(name, count);
};

constexpr grid::SingleHandler<std::string, Item> kFind{grid::HandlerId{1}, "stock.find"};
constexpr grid::StreamHandler<grid::NoPayload, grid::NoPayload, Item> kList{grid::HandlerId{2},
                                                                            "stock.list"};
constexpr grid::MessageType<Item, int32_t> kAdd{"cart.add"};

struct Cart : grid::Actor {
  Cart() {
    On(kAdd, [this](const Item& item, grid::ActorContext&) { return items += item.count; });
  }
  int32_t items = 0;
};

absl::Status Offer(grid::Node& node, const std::map<std::string, int32_t>& stock) {
  absl::Status status =
      kFind.Register(node.manager(), [&](const std::string& name) -> absl::StatusOr<Item> {
        if (!stock.contains(name)) return absl::NotFoundError("no " + name);
        return Item{name, stock.at(name)};
      });
  status.Update(kList.Register(node.manager(), [&](auto& stream, grid::RequestContext&) {
    absl::Status written;
    for (const auto& [name, count] : stock) written.Update(stream.WriteBlocking(Item{name, count}));
    return written;
  }));
  node.Host("shop/cart", [] { return std::make_unique<Cart>(); }, {kAdd});  // declares kAdd
  // [http-server]
  status.Update(grid::EnableHttpCalls(node));
  // [http-server]
  return status;
}

int main(int argc, char** argv) {
  const std::map<std::string, int32_t> stock = {{"apple", 10}, {"pear", 4}};
  grid::Node node({.local = argc > 1 ? argv[1] : "127.0.0.1:7420"});
  absl::Status status = Offer(node, stock);
  if (status.ok()) status = grid::Serve(node);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
