// StartRequestOn, OpenStreamOn: how the program's calls begin. They inherit from the parent call,
// run the client interceptors, and go to the Peer, which makes one attempt, or to a RoutedRequest.
// Any thread.
#ifndef GRID_GRID_RUNTIME_MANAGER_START_CALL_H_
#define GRID_GRID_RUNTIME_MANAGER_START_CALL_H_

#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/requester.h"
#include "serialization/subroute_id.h"

namespace grid::internal {

// `subroute` is the id of `path` for this handler, or null.
absl::StatusOr<Stream> OpenStreamOn(Peer& peer, HandlerId handler, const SubrouteId* subroute,
                                    std::string_view path, BytesView initial, StreamOptions options,
                                    const PeerList& group = {});

// A completion that first passes the outcome to `observer`.
ReplyHandler Observed(ReplyHandler completion, InterceptedCall::Observer observer);

// Ends before the deadline, so that the caller gets the reason and no timeout.
inline TimePoint EndOfConnectWait(TimePoint now, std::chrono::milliseconds wait,
                                  TimePoint deadline) {
  return std::min(DeadlineAfter(now, wait), now + (std::max(deadline, now) - now) / 10 * 9);
}

inline bool MayBeRepeated(HandlerId handler, const RequestOptions& options) {
  return options.retry.attempts > 1 || handler.idempotent() || options.connect_timeout.count() > 0;
}

// For StartRequestOn: a request that needs more than one plain attempt.
void PrepareRequest(Peer& peer, HandlerId handler, const SubrouteId* subroute,
                    std::string_view path, PayloadRef payload, RequestOptions options,
                    ReplyHandler completion);

inline void StartRequestOn(Peer& peer, HandlerId handler, const SubrouteId* subroute,
                           std::string_view path, PayloadRef payload, const RequestOptions& options,
                           ReplyHandler completion) {
  if (peer.interceptors() != nullptr || options.parent || options.answered_by != nullptr ||
      MayBeRepeated(handler, options) || handler.ordered()) [[unlikely]] {
    return PrepareRequest(peer, handler, subroute, path, payload, options, std::move(completion));
  }
  peer.StartRequest(handler, subroute, payload, options, std::move(completion));
}

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_START_CALL_H_
