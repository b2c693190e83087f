#include "grid/serve.h"

#include <future>

#include "grid/runtime/io/service_manager.h"

namespace grid {

absl::Status Serve(Manager& manager, const ServeOptions& options) {
  const auto start = [&] {
    return manager.is_client() ? manager.Start() : manager.StartListening(options.address).status();
  };
  const auto drain = [&] {
    std::promise<void> drained;
    manager.Drain(options.drain, [&drained] { drained.set_value(); });
    drained.get_future().wait();
    return absl::OkStatus();
  };
  const absl::Status status = internal::RunUntilSignal({.start = start, .stop = drain});
  manager.Stop();
  return status;
}

}  // namespace grid
