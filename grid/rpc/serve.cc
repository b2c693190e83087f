#include "grid/serve.h"

#include <future>

#include "grid/runtime/manager/manager_core.h"

namespace grid {

absl::Status Serve(Manager& manager, const ServeOptions& options) {
  const auto core = internal::CoreAccess::Of(manager);
  core->SetDrainDelay(options.drain_delay);
  const auto start = [&] {
    if (core->IsRunning()) {
      if (manager.is_client() || core->acceptor().Listens(options.address)) return absl::OkStatus();
      return manager.Listen(options.address).status();
    }
    return manager.is_client() ? manager.Start() : manager.StartListening(options.address).status();
  };
  const auto drain = [&] {
    core->LeaveBalancer(options.drain_delay);
    std::promise<void> drained;
    manager.Drain(options.drain, [&drained] { drained.set_value(); });
    drained.get_future().wait();
    return absl::OkStatus();
  };
  const absl::Status status = core->ServeUntilSignal({.start = start, .stop = drain});
  manager.Stop();
  return status;
}

}  // namespace grid
