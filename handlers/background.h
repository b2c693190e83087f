// RunInBackground: runs a function on a thread of the library's own: completions that have no
// executor, and must not run inside the call that they belong to.
//
// Not on Asio's system_executor, whose threads a process waits for when it ends: a child that was
// forked has none of them, and crashes there. Any thread.
#ifndef GRID_HANDLERS_BACKGROUND_H_
#define GRID_HANDLERS_BACKGROUND_H_

#include "absl/functional/any_invocable.h"

namespace grid::internal {

// The function may block; further ones then get threads of their own, up to one for each core.
void RunInBackground(absl::AnyInvocable<void()> function);
// The same, but inside this call if no thread can start. For warnings, which may be about that limit.
void RunInBackgroundOrHere(absl::AnyInvocable<void()> function);

}  // namespace grid::internal

#endif  // GRID_HANDLERS_BACKGROUND_H_
