// A plugin for tools/dev/metrics: a handler that never returns, as on a disk that hangs.
#include <unistd.h>

#include <string>

#include "grid/plugin.h"
#include "handlers/single_handler.h"

namespace {

constexpr grid::SingleHandler<int, int> kHang{grid::HandlerId{1002}, "hang"};

absl::Status AddHangingHandler(grid::Node& node, const std::string&) {
  return kHang.Register(node.manager(), [](const int&) -> int {
    while (true) pause();
  });
}

}  // namespace

GRID_PLUGIN(AddHangingHandler);
