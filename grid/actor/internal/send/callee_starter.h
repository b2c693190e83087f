// CalleeStarter: starts the actor that a message is for, if it does not run and its Kind has
// Activation::OnCall.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_CALLEE_STARTER_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_CALLEE_STARTER_H_

#include <chrono>
#include <functional>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/directory/entry.h"
#include "grid/directory/name.h"

namespace grid::internal {

struct ForwardedClient;

// How long a member may take to claim the name. It may be cut off from the directory, and the next not.
inline constexpr std::chrono::milliseconds kTimeToClaim{5'000};
// The payload that marks the error of a message whose actor has failed in its factory or OnStart.
inline constexpr char kFailedStartUrl[] = "grid/failed-start";

struct CalleeStart {
  // OK once the actor runs, also if it did already, or the reason why it does not. Nothing: calls
  // do not start the actors of that Kind.
  std::optional<absl::Status> outcome = {};
  // If the actor does not run, it can be expected for CallPolicy::hand_over from this time on, such
  // as the time at which the last host of its Kind has left. The maximum: it can be expected
  // without a limit. Nothing: it can't be expected.
  std::optional<TimePoint> expected_from = {};
  // The node can't tell yet which kinds the members host. The message waits, and asks again.
  bool members_unknown = false;
  // The exclusive registration that this start has made, which spares the message a second lookup.
  std::optional<Entry> holder = {};
};
using CalleeStarted = absl::AnyInvocable<void(const CalleeStart&)>;

// Starts the actor `name`. Calls `started` after `limit` at the latest, unless the actor has claimed its
// name and is still in OnStart. It is never called inside this call.
// False: nothing starts actors any more, and `started` is not called. `client`: the start is requested
// in its name (forwarding.h); may be null.
using CalleeStarter = std::function<bool(const Name& name, const ForwardedClient* client,
                                         std::chrono::milliseconds limit, CalleeStarted started)>;

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_CALLEE_STARTER_H_
