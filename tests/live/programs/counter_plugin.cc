// A plugin for plugins_test.cc: counters that save only in their stop hook, in $COUNTER_STATE.
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <string>
#include <utility>

#include "grid/directory/state_store.h"
#include "grid/plugin.h"
#include "handlers/single_handler.h"

namespace {

// The tests change the digit in copies of the file, which saves a build for each version.
volatile char version_text[] = "counter plugin version 1";
int Version() { return version_text[sizeof(version_text) - 2] - '0'; }

constexpr grid::MessageType<int, int> kAdd{"add"};
constexpr grid::MessageType<int, int> kVersion{"version"};
constexpr grid::MessageType<int, int> kCrash{"crash"};
constexpr grid::SingleHandler<int, int> kHandlerVersion{grid::HandlerId{1001}, "counter_version"};

class Counter final : public grid::Actor {
 public:
  explicit Counter(std::shared_ptr<grid::StateStore> store) : store_(std::move(store)) {
    On(kAdd, [this](int by, grid::ActorContext&) { return count_ += by; });
    On(kVersion, [](int, grid::ActorContext&) { return Version(); });
    On(kCrash, [](int, grid::ActorContext&) { return std::raise(SIGKILL); });
    // [stop-hook]
    BeforeStop([this](grid::ActorContext& context) {
      return store_->Save(context.name(), context.epoch(), std::to_string(count_));
    });
    // [stop-hook]
  }
  boost::asio::awaitable<absl::Status> OnStart(grid::ActorContext& context) override {
    const auto state = co_await store_->Load(context.name(), context.epoch());
    if (!state.ok()) co_return state.status();
    count_ = state->has_value() ? std::stoi(**state) : 0;
    co_return absl::OkStatus();
  }

 private:
  const std::shared_ptr<grid::StateStore> store_;
  int count_ = 0;
};

absl::Status AddCounters(grid::Node& node, const std::string& realm) {
  const char* const folder = std::getenv("COUNTER_STATE");
  if (folder == nullptr) return absl::FailedPreconditionError("COUNTER_STATE is not set");
  const auto store = grid::MakeFolderStateStore(folder);
  if (!store.ok()) return store.status();
  const auto add_handler = [&node] {
    // The request 1 makes the handler try to remove itself, and return the status code.
    return kHandlerVersion.Register(node.manager(), [&node](const int& request) {
      return request == 1 ? node.manager().Unregister(kHandlerVersion.id()).raw_code() : Version();
    });
  };
  // Version 0 was written without a successor in mind.
  absl::Status registered = Version() == 0 ? add_handler() : absl::OkStatus();
  grid::Kind kind{
      .path = *grid::Path::Parse(realm + "/counter"),
      .factory = grid::KindFactory([state = *store] { return std::make_unique<Counter>(state); }),
      .activation = grid::Activation::OnCall(),
      .version = static_cast<uint64_t>(Version())};
  // [fenced-stop-hook]
  kind.options.fenced_stop_hook = true;
  // [fenced-stop-hook]
  for (const char* const key : {"0", "1", "2"}) {
    kind.subscriptions.push_back({realm + "/orders", realm + "/counter/" + key});
  }
  node.Host(kind);
  kind.path = *grid::Path::Parse(realm + "/isolated");
  kind.placement = grid::Placement::Spread().Isolated();
  kind.subscriptions.clear();
  node.Host(kind);
  if (Version() > 0) registered = add_handler();
  return Version() == 9 ? absl::InternalError("version 9 is broken") : registered;
}

}  // namespace

GRID_PLUGIN(AddCounters);
