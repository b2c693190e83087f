#include "grid/stats.h"

#include "grid/calls_in_flight.h"

namespace grid {

std::string_view ConnectionStateName(ConnectionState state) {
  switch (state) {
    case ConnectionState::kUnconnected:
      return "unconnected";
    case ConnectionState::kConnecting:
      return "connecting";
    case ConnectionState::kConnected:
      return "connected";
    case ConnectionState::kConnectionError:
      return "connection-error";
    case ConnectionState::kShutdown:
      return "shutdown";
  }
  return "unknown";
}

std::string_view NameOf(CallInFlight::State state) {
  constexpr std::string_view kNames[] = {"queued", "held", "running", "waiting for credit"};
  return kNames[static_cast<size_t>(state)];
}

}  // namespace grid
