// WaitingCalls: the calls that wait at one Peer, for a connection or for their next attempt. It bounds
// their number and their bytes. Not thread-safe.
//
// Bytes count as in the output queue. Large payloads, small ones and control calls each have the whole
// limit, and one payload counts as at most a quarter of it.
#ifndef GRID_GRID_RUNTIME_MANAGER_WAITING_CALLS_H_
#define GRID_GRID_RUNTIME_MANAGER_WAITING_CALLS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "grid/loop/waiting_list.h"
#include "grid/mux/lanes.h"
#include "grid/options.h"
#include "handlers/handler_id.h"
#include "handlers/priority.h"
#include "serialization/subroute_id.h"

namespace grid {
class Link;
}  // namespace grid

namespace grid::internal {

struct UnsentCall {
  static SubrouteId RouteFor(HandlerId id, const SubrouteId* on) {
    return (on != nullptr ? *on : SubrouteId()).ForHandler(id.value());
  }
  HandlerId handler() const { return HandlerId(route.handler()); }  // not valid for WaitConnected

  SubrouteId route = {};
  TimePoint deadline = {};
  size_t bytes = 0;  // of its payload and attachment
  Priority priority = Priority::kDefault;
  bool ordered = false;
  bool stream = false;
  bool is_new = true;  // false: it was sent or has waited before, and is not refused for its bytes
};

struct WaitingCall {
  using Ready = absl::AnyInvocable<void(absl::StatusOr<std::shared_ptr<Link>>)>;

  UnsentCall call;
  Ready ready;
  bool pauses = false;  // for its next attempt: the deadline is no error, but ready(null)
  bool ends_with_dial = false;
  bool awaits_first_dial = false;  // and fails with it
  bool demands = false;            // it is a call of the program, or waits for a successor
  TimePoint since = {};
  TimePoint until = {};  // set by WaitingCalls::Add
};

class WaitingCalls {
 public:
  // The references must outlive it.
  WaitingCalls(const Limits& limits, const std::string& host) : limits_(limits), host_(host) {}

  const WaitingLine<WaitingCall>& line() const { return line_; }

  // As in WaitingLine. Add fails with kResourceExhausted at a limit.
  absl::StatusOr<uint64_t> Add(TimePoint until, WaitingCall waiter);
  std::optional<WaitingCall> Take(uint64_t number);
  std::vector<WaitingCall> TakeDue(TimePoint now);
  std::vector<WaitingCall> TakeIf(absl::FunctionRef<bool(const WaitingCall&)> leaves);
  std::vector<WaitingCall> TakeAll();

 private:
  struct Room {
    size_t bytes = 0;
    size_t limit = 0;
    // For each line, the bytes of an ordered call that did not fit. Its successors fail until it would.
    absl::flat_hash_map<CallLine, size_t> refused;
  };

  Room& RoomOf(const WaitingCall& waiter);
  size_t LimitOf(const WaitingCall& waiter) const;
  size_t CountedBytes(const WaitingCall& waiter) const;
  bool AdmitBytes(const WaitingCall& waiter);
  void Release(const WaitingCall& waiter);
  std::vector<WaitingCall> Released(std::vector<WaitingCall> waiters);

  const Limits& limits_;
  const std::string& host_;
  WaitingLine<WaitingCall> line_;
  // Three for the calls that await the first dial, and three for the others.
  std::array<Room, 6> rooms_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_WAITING_CALLS_H_
