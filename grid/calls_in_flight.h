// The calls that a node serves or awaits at one moment, and its handlers that hang: plain values,
// from Manager::ListCalls and Manager::Stuck.
//
//   for (const grid::StuckHandlers& stuck : manager.Stuck()) TakeOffline(stuck.subroute);
#ifndef GRID_GRID_CALLS_IN_FLIGHT_H_
#define GRID_GRID_CALLS_IN_FLIGHT_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "grid/base/clock.h"
#include "handlers/handler_id.h"

namespace grid {

// A request or a stream.
struct CallInFlight {
  enum class State {
    kQueued,   // for a worker or a permit; an outgoing call, for a connection or a retry
    kHeld,     // until the caller has read earlier responses, or WatchPeers has reported it
    kRunning,  // also an outgoing call that was passed to its connection
    kWaitingForCredit
  };

  bool incoming = false;
  bool stream = false;
  HandlerId handler{0};
  std::string handler_name = {}, subroute = {}, peer = {};
  Duration age = {};
  std::optional<Duration> time_left = {};  // to the deadline, if any; negative once it has passed
  State state = State::kRunning;
  bool ended = false;  // the call has ended, but its handler still runs
  bool stuck = false;  // see Manager::Stuck
};

// "queued", "held", "running" or "waiting for credit".
std::string_view NameOf(CallInFlight::State state);

struct CallsInFlight {
  std::vector<CallInFlight> oldest = {};  // stuck ones first, then by age
  size_t total = 0;                       // including those beyond the limit
  size_t silent_io_threads = 0;           // did not respond in time, so their calls are missing
};

// The stuck calls of one handler and subroute.
struct StuckHandlers {
  HandlerId handler{0};
  std::string handler_name = {}, subroute = {};
  size_t calls = 0;
  Duration longest = {};  // past the deadline; without one, since the end of the call
};

}  // namespace grid

#endif  // GRID_GRID_CALLS_IN_FLIGHT_H_
