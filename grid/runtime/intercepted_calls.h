// Requests and streams of a manager that has client interceptors. Any thread.
#ifndef GRID_GRID_RUNTIME_INTERCEPTED_CALLS_H_
#define GRID_GRID_RUNTIME_INTERCEPTED_CALLS_H_

#include <string_view>

#include "grid/runtime/peer.h"

namespace grid::internal {

// As Peer::StartRequest and Peer::OpenStream. `path`: of `subroute`.
void StartInterceptedRequest(Peer& peer, HandlerId handler, const SubrouteId* subroute,
                             std::string_view path, PayloadRef payload, RequestOptions options,
                             ReplyHandler completion);
absl::StatusOr<Stream> OpenInterceptedStream(Peer& peer, HandlerId handler,
                                             const SubrouteId* subroute, std::string_view path,
                                             BytesView initial, StreamOptions options);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_INTERCEPTED_CALLS_H_
