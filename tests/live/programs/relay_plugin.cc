// A plugin for isolated_plugin_test.cc: isolated actors that send to ordinary ones, and call them.
#include <memory>
#include <string>

#include "grid/actor/actor_system.h"
#include "grid/plugin.h"

namespace {

constexpr grid::MessageType<int, int> kAdd{"add"};

class Total final : public grid::Actor {
 public:
  Total() {
    On(kAdd, [this](int by, grid::ActorContext&) { return sum_ += by; });
  }

 private:
  int sum_ = 0;
};

// Adds twice to each of ten totals, and responds with their sum.
class Relay final : public grid::Actor {
 public:
  Relay() {
    On(kAdd,
       [](int by, grid::ActorContext& context) -> boost::asio::awaitable<absl::StatusOr<int>> {
         int sum = 0;
         for (int key = 0; key < 10; ++key) {
           const grid::Recipients total = context.system().To("shop/total/" + std::to_string(key));
           const absl::Status sent = co_await total.Send(kAdd, by);
           if (!sent.ok()) co_return sent;
           const auto answer = co_await total.Call(kAdd, by);
           if (!answer.ok()) co_return answer.status();
           sum += answer->value;
         }
         co_return sum;
       });
  }
};

absl::Status AddRelays(grid::Node& node, const std::string& realm) {
  node.Host(realm + "/total", [] { return std::make_unique<Total>(); });
  grid::Kind relay{.path = *grid::Path::Parse(realm + "/relay"),
                   .factory = grid::KindFactory([] { return std::make_unique<Relay>(); }),
                   .activation = grid::Activation::OnCall()};
  relay.placement = grid::Placement::Spread().Isolated();
  node.Host(relay);
  return absl::OkStatus();
}

}  // namespace

GRID_PLUGIN(AddRelays);
