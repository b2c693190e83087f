// Attempts: requests for a layer that keeps deadlines, repeats and cancels by itself, as that of
// actors does. They need no time-out, no reading of the clock and no cancellation slot.
//
//   const auto request = CallCancellation::Make();
//   StartAttempt(*connection.peer(), handler, payload, {}, deadline, priority,
//                std::move(completion), request);
//   CallCancellation::Cancel(request);
//
// Any thread.
#ifndef GRID_GRID_RUNTIME_MANAGER_ATTEMPTS_H_
#define GRID_GRID_RUNTIME_MANAGER_ATTEMPTS_H_

#include <memory>

#include "grid/base/clock.h"
#include "grid/runtime/link/call_cancellation.h"
#include "handlers/call_meta.h"
#include "handlers/handler_id.h"
#include "handlers/internal/interceptor_chain.h"
#include "handlers/reply_handler.h"
#include "handlers/requester.h"
#include "serialization/buffer_pool.h"
#include "serialization/payload_ref.h"

namespace grid::internal {

class Peer;

// Whether the peer was removed, or its manager stopped. The manager may have a new one by now.
bool HasEnded(const Peer& peer);
// The manager's pool, for payloads.
BufferPool& PoolOf(const Peer& peer);
// The manager's client interceptors; null if it has none. The functions below don't run them.
const InterceptorChain* ClientInterceptorsOf(const Peer& peer);
// As InterceptedCall::peer.
std::shared_ptr<const Caller> RemoteOf(const Peer& peer);

// As Connection::OpenStream.
absl::StatusOr<Stream> OpenAttemptStream(Peer& peer, HandlerId handler, BytesView initial,
                                         const StreamOptions& options);
// As Connection::StartRequest with the default options. `deadline`: on the manager's clock.
void StartAttempt(Peer& peer, HandlerId handler, PayloadRef payload, const CallMeta& meta,
                  TimePoint deadline, Priority priority, ReplyHandler completion,
                  const std::shared_ptr<CallCancellation>& cancellation);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_ATTEMPTS_H_
