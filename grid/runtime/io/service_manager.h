// What a server's `main` exchanges with the system that runs it: signals, and notifications for systemd.
#ifndef GRID_GRID_RUNTIME_IO_SERVICE_MANAGER_H_
#define GRID_GRID_RUNTIME_IO_SERVICE_MANAGER_H_

#include <functional>
#include <optional>
#include <string_view>

#include "absl/status/status.h"

namespace grid::internal {

struct ServiceSteps {
  std::function<absl::Status()> start;
  std::function<absl::Status()> stop;
  std::function<void()> reload = nullptr;  // null: SIGHUP is not handled
  // The exit status after a SIGTERM or SIGINT during `stop`. Without one, the signal has its default effect.
  std::optional<int> interrupted_status = {};
};

// Calls `start`, waits for SIGTERM or SIGINT, and calls `stop`. Returns the first error. Signals
// that arrive during `start` are not lost. Reports each phase to systemd.
absl::Status RunUntilSignal(const ServiceSteps& steps);

// Sends `state`, such as "READY=1", to the socket that NOTIFY_SOCKET names; see sd_notify(3). Does
// nothing if the variable is not set or the socket does not take it.
void NotifySystemd(std::string_view state);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_IO_SERVICE_MANAGER_H_
