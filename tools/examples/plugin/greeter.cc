// A plugin for gridnode, with a handler and a kind of actors (grid/docs/plugins.md).
//
//   install -D -t plugins/shop libgreeter.so
//   gridnode --local 127.0.0.1:7420 --plugins plugins
//   gridctl call greet --payload '"Ada"' --remote 127.0.0.1:7420
//   gridctl ask shop/visits/ada 1 --type visit --remote 127.0.0.1:7420
#include <memory>
#include <string>

#include "grid/plugin.h"
#include "handlers/single_handler.h"

namespace {

constexpr grid::SingleHandler<std::string, std::string> kGreet{grid::HandlerId{1000}, "greet"};
constexpr grid::MessageType<int, int> kVisit{"visit"};

class Visits : public grid::Actor {
 public:
  Visits() {
    On(kVisit, [this](const int& guests, grid::ActorContext&) { return count_ += guests; });
  }

 private:
  int count_ = 0;
};

// [plugin]
absl::Status AddGreeter(grid::Node& node, const std::string& realm) {
  node.Host(realm + "/visits", [] { return std::make_unique<Visits>(); });
  return kGreet.Register(node.manager(), [realm](const std::string& name) {
    return "Welcome to " + realm + ", " + name;
  });
}

}  // namespace

GRID_PLUGIN(AddGreeter);
// [plugin]
