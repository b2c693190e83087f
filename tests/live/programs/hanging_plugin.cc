// A plugin for tests and tools/dev/metrics: handlers of several forms on a disk that hangs.
#include <unistd.h>

#include <memory>
#include <string>
#include <vector>

#include "grid/plugin.h"
#include "handlers/single_handler.h"

namespace {

using Call = grid::SingleHandler<int, int>;

constexpr Call kHang{grid::HandlerId{1002}, "hang"}, kCommit{grid::HandlerId{1003}, "commit"},
    kLookUp{grid::HandlerId{1004}, "lookup"};
constexpr grid::MessageType<int, int> kFlush{"volume.flush"};

int Hang(const int&) {
  while (true) pause();
}

struct Volume final : grid::Actor {
  Volume() {
    On(kFlush, [](const int& block, grid::ActorContext&) { return Hang(block); });
    BeforeStop([](grid::ActorContext&) -> boost::asio::awaitable<absl::Status> {
      co_return absl::UnavailableError("the disk is offline");
    });
  }
};

absl::Status AddHangingHandlers(grid::Node& node, const std::string& realm) {
  node.Host(realm + "/volume", [] { return std::make_unique<Volume>(); });
  absl::Status status = kHang.Register(node.manager(), Hang);
  status.Update(kLookUp.Register(node.manager(), Hang, {.run_on = grid::RunOn::kIoThread}));
  const auto kept = std::make_shared<std::vector<Call::Reply>>();  // of the only I/O thread
  status.Update(kCommit.RegisterStarter(node.manager(),
                                        [kept](int, grid::RequestContext&, Call::Reply reply) {
                                          kept->push_back(std::move(reply));
                                        }));
  return status;
}

}  // namespace

GRID_PLUGIN(AddHangingHandlers);
