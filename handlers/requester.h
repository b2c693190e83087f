// Requester and Streamer: where requests and streams start. Implemented by Connection, Subroute
// and AnyPeer (and by tests), so typed handlers are written and tested without any connection.
//
//   absl::StatusOr<Buffer> reply = co_await peer.Request(HandlerId{78}, AsBytes("hello"));
//   peer.Request(HandlerId{78}, AsBytes("hello"), {.timeout = 2s},
//                [](absl::StatusOr<Buffer> reply) { ... });
//   std::future<absl::StatusOr<Buffer>> f =
//       peer.Request(HandlerId{78}, payload, {}, asio::use_future);
#ifndef GRID_HANDLERS_REQUESTER_H_
#define GRID_HANDLERS_REQUESTER_H_

#include <boost/asio/async_result.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <concepts>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "handlers/call_meta.h"
#include "handlers/compression.h"
#include "handlers/handler_id.h"
#include "handlers/parent_call.h"
#include "handlers/priority.h"
#include "handlers/reply_handler.h"
#include "handlers/retry.h"
#include "handlers/stream.h"
#include "serialization/buffer.h"
#include "serialization/metadata.h"
#include "serialization/payload_ref.h"
#include "serialization/trace_context.h"

namespace grid {

struct RequestOptions {
  // The time from the call until the response, 1 ms to 49 days; a longer time is reduced to that.
  // 0: the manager's default (1 minute), unless there is a deadline. A negative timeout fails with
  // kDeadlineExceeded, not sent.
  std::chrono::milliseconds timeout{0};
  // If there is no connection, the call waits for one until the timeout instead of failing at once.
  bool wait_for_ready = false;
  Priority priority = Priority::kDefault;  // of the request and its response
  Compression compression = {};            // of the request; see the warning in compression.h
  // The trace that the call belongs to.
  TraceContext trace = {};
  // Keys and values for the handler. The bytes must live as long as the payload's. If the peer does
  // not offer the extension `meta`, this and `trace` are left out, and counted.
  MetadataView metadata = {};
  // When a failed call is retried; by default never.
  Retry retry = {};
  // The W3C tracestate, sent only together with `trace`. The bytes must live as long as the
  // payload's. See CarriedTraceState.
  std::string_view trace_state = {};
  // When the call ends at the latest, on the manager's clock. With a timeout, the earlier one
  // counts.
  Inheritance::TimePoint deadline = Inheritance::TimePoint::max();
  // The context of the handler that makes this call; see handlers/parent_call.h.
  ParentCall parent = {};
  // If not null, it is set to the metadata of the response before the call completes, also for an
  // error of the handler. It must live until then.
  // Streams and messages to actors have no response metadata.
  Metadata* response_metadata = nullptr;
  // If not nil, the attachment of the response is received into the beginning of this memory, and
  // the response refers to it. A larger attachment fails the call with kOutOfRange, executed. The
  // memory must live until the call completes; after an error its contents are unspecified. The
  // attachment is received elsewhere and copied here for a peer group's Any or Hedged, and for a request
  // that has both retries and an attachment of its own. All and Quorum ignore this option.
  // Otherwise each attempt receives into this memory, so a retry that fails can overwrite it. This option
  // takes precedence over ManagerOptions::attachment_memory.
  MutableBytes attachment_into = {};
  // If not null, it is set before the call completes to the name of the peer that the response or
  // the error came from. It is empty if a group has tried no peer. It must live until then. All and
  // Quorum ignore this option, because their results name the peers.
  std::string* answered_by = nullptr;
  // Without wait_for_ready: how long a call is repeated while no peer is connected, or all refuse it
  // because they stop. It then fails with kUnavailable and the reason. 0: it is not; see also Client.
  // A burst of ordered calls waits only for the first dial.
  std::chrono::milliseconds connect_timeout{0};

  CallMeta meta() const { return {trace, metadata, trace_state}; }
};

struct StreamOptions {
  // True if the caller will call Write and CloseSend. If false, the peer is notified at once that
  // no messages follow.
  bool has_input = false;
  // Used unless both ends offer the extension `credits`. in_capacity must be at most that of the
  // handler's StreamSpec, and out_capacity at least the handler's.
  uint32_t in_capacity = 1;
  uint32_t out_capacity = 1;
  // How much data from the handler may wait unread. With the extension `credits`, this replaces
  // out_capacity.
  StreamWindow window = {};
  // The caller reads with ReadPiece. Where both ends offer the extensions `fragments` and
  // `credits`, messages from the handler may then have any length, and arrive in pieces.
  bool read_pieces = false;
  // For the whole stream; 0: none.
  std::chrono::milliseconds timeout{0};
  bool wait_for_ready = false;
  Priority priority = Priority::kDefault;  // of what both ends send
  Compression compression = {};            // of the caller's messages; see compression.h
  // As in RequestOptions; all are copied before OpenStream returns.
  TraceContext trace = {};
  MetadataView metadata = {};
  std::string_view trace_state = {};
  Inheritance::TimePoint deadline = Inheritance::TimePoint::max();
  ParentCall parent = {};
  // If not null, it is set to the name of the stream's peer before OpenStream returns.
  std::string* answered_by = nullptr;
  // Ends the stream with kDeadlineExceeded once the caller's reads have waited this long in total, also
  // for the connection. Each message or fragment from the peer restarts it. 0: none; at most 49 days.
  // Waits that another timeout cuts short add up, and the time between reads does not count. It works with
  // every peer. A group learns of a hang from this or from a deadline, but not from WithTimeout.
  std::chrono::milliseconds idle_timeout{0};
  // Without wait_for_ready: how long the stream waits for a connection. It then ends with kUnavailable.
  std::chrono::milliseconds connect_timeout{0};

  CallMeta meta() const { return {trace, metadata, trace_state}; }
};

class Requester {
 public:
  virtual ~Requester() = default;

  // Sends `payload` to `handler` and completes exactly once, with the reply (nil stays nil) or with
  // a status that carries its delivery class (handlers/delivery.h). An error that the handler
  // returned is marked remote and kExecuted, and has the handler's text as its message and its
  // payloads (serialization/error_details.h). The bytes are copied before Request returns (with an
  // awaitable: when it is awaited). Any thread.
  //
  // The completion runs on its associated executor, by default on an I/O thread (do not block
  // there), and never inside Request. Cancellation through its cancellation slot completes with
  // kCancelled and tells the peer.
  // A `total` cancellation does so too, even if the handler has started. With Boost 1.90,
  // asio::cancel_after works only in the form that takes a timer. A pending call or read counts as work of
  // its completion's executor, so io_context::run waits for it.
  //
  // An actor's error keeps all its payloads. Other errors have a limit (grid/docs/reference/limits.md).
  template <typename Token = asio::use_awaitable_t<>>
  auto Request(HandlerId handler, BytesView payload, RequestOptions options = {},
               Token&& token = Token()) const {
    return RequestRef(handler, payload, options, std::forward<Token>(token));
  }
  // The same with a Buffer. A large payload may be taken from it instead of being copied. Its
  // attachment is sent, too; that fails with kUnimplemented if the peer does not offer the extension
  // `bulk`.
  template <std::same_as<Buffer> Bytes, typename Token = asio::use_awaitable_t<>>
  auto Request(HandlerId handler, Bytes&& payload, RequestOptions options = {},
               Token&& token = Token()) const {
    return internal::InitiateChecked<Token, absl::StatusOr<Buffer>>(
        [](auto completion, const Requester* self, HandlerId id, Buffer bytes,
           const RequestOptions& opts) {
          self->StartRequest(id, std::move(bytes), opts, ReplyHandler(std::move(completion)));
        },
        token, this, handler, std::forward<Bytes>(payload), options);
  }
  // The same with a Buffer that stays the caller's. Its bytes are copied, and its attachment is shared.
  template <std::same_as<Buffer> Bytes, typename Token = asio::use_awaitable_t<>>
  auto Request(HandlerId handler, const Bytes& payload, RequestOptions options = {},
               Token&& token = Token()) const {
    return RequestRef(handler, payload, options, std::forward<Token>(token));
  }

  // The same for threads that may block: waits for the reply and returns it. Fails with
  // kFailedPrecondition, not sent, if the connection's manager has not been started, or on one of
  // the manager's I/O threads, where waiting would deadlock.
  absl::StatusOr<Buffer> RequestBlocking(HandlerId handler, PayloadRef payload,
                                         const RequestOptions& options = {}) const;

  virtual void StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                            ReplyHandler completion) const = 0;

 protected:
  // An error if the current thread must not wait for a reply.
  virtual absl::Status CheckMayBlock() const { return absl::OkStatus(); }

 private:
  template <typename Token>
  auto RequestRef(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                  Token&& token) const {
    return internal::InitiateChecked<Token, absl::StatusOr<Buffer>>(
        [](auto completion, const Requester* self, HandlerId id, PayloadRef bytes,
           const RequestOptions& opts) {
          self->StartRequest(id, bytes, opts, ReplyHandler(std::move(completion)));
        },
        token, this, handler, payload, options);
  }
};

class Streamer {
 public:
  virtual ~Streamer() = default;

  // Opens a stream to `handler` with `initial` as its first payload (nil: none). Does not wait for
  // the peer: the stream's Read and Write report later failures, such as an unknown handler. Fails
  // at once with kInvalidArgument if the id, the payload or an option is not valid, and with
  // "disconnected", kNotSent, while there is no connection (unless wait_for_ready). Any thread.
  virtual absl::StatusOr<Stream> OpenStream(HandlerId handler, BytesView initial,
                                            StreamOptions options) const = 0;
};

}  // namespace grid

#endif  // GRID_HANDLERS_REQUESTER_H_
