// A Stream whose two ends are in this process, so that local subscribers are served like remote
// ones.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_LOCAL_STREAM_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_LOCAL_STREAM_H_

#include <utility>

#include "handlers/stream.h"

namespace grid::internal {

// Returns the caller's end and the handler's. A Write completes once the other end has read the
// message. Completions run inside the call that causes them, on either end, so a caller must hold
// no lock and must not recurse without a bound. The blocking functions are not available.
std::pair<Stream, Stream> MakeLocalStream(Buffer initial);

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_LOCAL_STREAM_H_
