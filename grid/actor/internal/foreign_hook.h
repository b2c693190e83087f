// Tells a publisher that its caller is an actor's OnStart or stop hook. The actor's cell marks the code on
// its strand, and a language binding marks the code on its own threads.
#ifndef GRID_GRID_ACTOR_INTERNAL_FOREIGN_HOOK_H_
#define GRID_GRID_ACTOR_INTERNAL_FOREIGN_HOOK_H_

#include <cstdint>

#include "absl/functional/function_ref.h"

namespace grid::internal {

// Runs `function`, whose publications count as those of a hook of the actor with this epoch. 0 is no actor.
void RunAsHook(uint64_t epoch, absl::FunctionRef<void()> function);
// The epoch of the actor whose hook is the caller, or 0.
uint64_t CallingHook();

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_FOREIGN_HOOK_H_
