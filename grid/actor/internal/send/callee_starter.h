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
#include "grid/directory/name.h"

namespace grid::internal {

// What it came to: OK once the actor runs, also if it did already, or the reason why it does not.
// Nothing: calls do not start the actors of that Kind.
using CalleeStarted = absl::AnyInvocable<void(const std::optional<absl::Status>&)>;

// Starts the actor `name`. Calls `started` after `limit` at the latest, and never inside this call.
// False: nothing starts actors any more, and `started` is not called.
using CalleeStarter =
    std::function<bool(const Name& name, std::chrono::milliseconds limit, CalleeStarted started)>;

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_CALLEE_STARTER_H_
