// For a stop hook whose code runs on a thread of a language binding, and not on its actor's strand.
#ifndef GRID_GRID_ACTOR_INTERNAL_FOREIGN_HOOK_H_
#define GRID_GRID_ACTOR_INTERNAL_FOREIGN_HOOK_H_

#include <cstdint>

#include "absl/functional/function_ref.h"

namespace grid::internal {

// Runs `function`, whose publications count as those of the hook of the actor with this epoch. 0 is no actor.
void RunAsStopHook(uint64_t epoch, absl::FunctionRef<void()> function);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_FOREIGN_HOOK_H_
