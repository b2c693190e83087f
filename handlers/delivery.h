// Delivery: how far a failed call got, which decides whether a retry is safe.
//
// An absl::Status carries this delivery class as a payload, together with a flag that says whether
// the error came from the peer. Every API of this library can therefore return plain statuses:
//
//   absl::StatusOr<Buffer> reply = co_await peer.Request(kDiskInfo, payload);
//   if (!reply.ok() && IsSafeToRetry(reply.status())) ...   // never ran on the peer
//
// Pure functions, any thread.
#ifndef GRID_HANDLERS_DELIVERY_H_
#define GRID_HANDLERS_DELIVERY_H_

#include <string_view>
#include <utility>

#include "absl/status/status.h"

namespace grid {

// kNotSent: there was no connection; an id, an option or the size was invalid; the call expired, was
// cancelled or lost its connection before it was written; or a full link could not carry it in time.
// kRejected: a limit or overload (kResourceExhausted), a drain (kUnavailable), or an unknown handler
// (kUnimplemented).
// kExecuted also covers a handler's exception, a payload that can't be decoded, and a response that a full
// link could not carry.
enum class Delivery {
  kNotSent,        // never left this process
  kRejected,       // the peer (or a local limit) refused it before anything ran
  kMaybeExecuted,  // sent, and the response was lost: timeout, cancellation, lost connection
  kExecuted,       // the handler ran and returned this error
};

// "not-sent", "rejected", "maybe-executed", "executed".
std::string_view DeliveryName(Delivery delivery);

// A copy of `status` (which must not be OK) that carries the class. `remote`: the error came from
// the peer, and its text is the peer's.
[[gnu::cold]] absl::Status WithDelivery(absl::Status status, Delivery delivery,
                                        bool remote = false);

// The same for a call that never left this process.
inline absl::Status NotSent(absl::Status status) {
  return WithDelivery(std::move(status), Delivery::kNotSent);
}

// The class of a failed call; kMaybeExecuted for a status that carries none, because nothing is
// known.
Delivery DeliveryOf(const absl::Status& status);

// True when the error came from the peer.
bool IsRemote(const absl::Status& status);

// True for kNotSent and kRejected: the handler did not run.
bool IsSafeToRetry(const absl::Status& status);

// True for a call that a limit or the scheduler has rejected: kResourceExhausted and kRejected.
bool IsOverload(const absl::Status& status);

// The status of calls and streams that fail because the connection is lost or missing:
// kUnavailable, with a message that starts with "disconnected".
[[gnu::cold]] absl::Status DisconnectedError(std::string_view detail, Delivery delivery);
bool IsDisconnected(const absl::Status& status);

namespace internal {
// Appends the name of the handler that was called to the text of `error`. An error that the handler
// returned keeps its text. Without a name, or for OK, nothing changes.
absl::Status WithHandlerName(absl::Status error, std::string_view name);
}  // namespace internal

namespace internal {
// Senders of all releases recognize a drain by these texts, so they must not change. The first begins
// a host's rejection. The second follows the peer's name where the caller itself rejects a call.
inline constexpr char kHostDrains[] = "draining: this host takes no new calls";
inline constexpr char kPeerDrains[] = " is draining and accepts no new calls";
}  // namespace internal

}  // namespace grid

#endif  // GRID_HANDLERS_DELIVERY_H_
