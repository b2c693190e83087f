// RequestContext: what a handler knows about the call it serves: the caller, the subroute, the
// deadline, and whether the call was cancelled.
//
// The library makes it; a handler gets a reference that is valid until the handler has finished
// (for a coroutine: until it has returned). The functions about cancellation and draining are
// thread-safe.
#ifndef GRID_HANDLERS_CONTEXT_H_
#define GRID_HANDLERS_CONTEXT_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "handlers/call_meta.h"
#include "handlers/handler_id.h"
#include "handlers/identity.h"
#include "handlers/parent_call.h"
#include "handlers/priority.h"
#include "serialization/attachment.h"
#include "serialization/buffer_pool.h"
#include "serialization/control_payloads.h"
#include "serialization/metadata.h"
#include "serialization/trace_context.h"

namespace grid {

// The process at the other end of the connection.
struct Caller {
  std::string host = {};         // its name in the mesh; a member's is normalised
  bool is_client = false;        // not a member of the mesh; may have any name its token allows
  InstanceId instance{};         // new with every start of that process
  std::string address = {};      // remote address of the socket, "127.0.0.1:4711"
  std::string tls_subject = {};  // subject of its TLS certificate; empty without one
  // The number of the connection, unique within this process and counted from 1. 0: no connection.
  uint64_t connection = 0;
  CallerIdentity identity = {};  // what its handshake has proven

  // Whether it may do what the library refuses to clients, such as draining a member.
  bool IsMemberOrOperator() const { return !is_client || identity.role == CallerRole::kOperator; }
  // For logs: "alice-1 (client, certificate CN=alice, 10.0.0.9:4711)".
  std::string Describe() const;
};

namespace internal {
class InterceptorChain;
}

class RequestContext {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;
  static constexpr TimePoint kNoDeadline = TimePoint::max();

  // `caller` and `subroute` must outlive the context, and so must `pool` and `interceptors`, which
  // may be null.
  RequestContext(const Caller& caller, HandlerId handler, std::string_view subroute,
                 TimePoint deadline, BufferPool* pool = nullptr,
                 const internal::InterceptorChain* interceptors = nullptr)
      : caller_(caller),
        handler_(handler),
        subroute_(subroute),
        deadline_(deadline),
        pool_(pool),
        interceptors_(interceptors) {}
  RequestContext(const RequestContext&) = delete;
  RequestContext& operator=(const RequestContext&) = delete;
  ~RequestContext();  // calls Finish(); allowed inside a callback that OnCancel runs at once

  const Caller& caller() const { return caller_; }
  HandlerId handler() const { return handler_; }
  // The subroute that the handler was registered on; empty for none.
  std::string_view subroute() const { return subroute_; }
  // On the manager's clock. kNoDeadline for a stream without one.
  // It accounts for the request's wait in the caller's output queue, but not for its time in the kernel and
  // on the network.
  TimePoint deadline() const { return deadline_; }
  // When the call was read from the connection, on the manager's clock.
  TimePoint received() const { return received_; }
  // How long the call waited for a worker, on the manager's clock; 0 for a handler that runs on the
  // I/O thread.
  std::chrono::nanoseconds queue_time() const { return queue_time_; }

  // The caller's trace and metadata. Empty if the caller sent none, or if one end does not offer
  // the extension `meta`. A nested call with {.parent = context} inherits them
  // (handlers/parent_call.h).
  const TraceContext& trace() const { return meta_.trace; }
  // Valid as long as the context, like all its views.
  MetadataView metadata() const { return meta_.metadata; }
  std::string_view trace_state() const { return meta_.trace_state; }  // W3C's tracestate
  const CallMeta& meta() const { return meta_; }

  // The attachment of the request, for a SingleFunction until it returns; empty for none. Handlers
  // that get the request as a Buffer find it there, and typed ones in WithAttachment.
  Attachment attachment() const { return has_attachment() ? *attachment_ : Attachment(); }
  bool has_attachment() const { return attachment_ != nullptr; }

  // The caller's priority, or else the handler's.
  Priority priority() const { return priority_; }
  // For ParentCall. Thread-safe.
  Inheritance ForNestedCall() const;

  // The metadata that the response to a request carries, also if it is an error. The caller finds
  // it in RequestOptions::response_metadata. Streams have none. Not thread-safe.
  Metadata& response_metadata();

  // An empty Buffer of at least `capacity` bytes for the response, from the manager's pool.
  Buffer NewBuffer(size_t capacity) const;

  // True once the caller no longer waits for the response: it has cancelled the call, the deadline
  // has passed, or the connection is lost. Work done after that is wasted.
  bool cancelled() const { return cancelled_.load(std::memory_order_acquire); }
  // The reason; OK while cancelled() is false.
  absl::Status cancellation() const;
  // Runs `callback` once when the call is cancelled, on an I/O thread (do not block there). If the
  // call is cancelled already, the callback runs inside OnCancel. It must not throw, and may end
  // the handler. It never runs after the response, which waits for it: do not respond under a mutex
  // that it takes. It may still run after a worker's function has returned, so it must not refer to that
  // function's local variables.
  // Pass a plain function: a coroutine would never run.
  void OnCancel(absl::AnyInvocable<void()> callback);

  // True once this server has begun to drain (Manager::Drain). The call goes on, but should finish
  // before the drain does. The handler of an endless stream should end it now.
  bool draining() const { return draining_.load(std::memory_order_acquire); }
  // Runs `callback` once when the server begins to drain; otherwise like OnCancel.
  // Pass a plain function: a coroutine would never run.
  void OnDrain(absl::AnyInvocable<void()> callback);

  // For the library's own handlers: the server's interceptors; may be null.
  const internal::InterceptorChain* interceptors() const { return interceptors_; }
  // For the library's own stream handlers, on the I/O thread: the target that the interceptors have
  // admitted. Changed access rules are applied to it.
  void set_target(std::string_view target) const;
  std::string_view target() const;
  // For the runtime, before the handler starts. The viewed bytes must outlive the context.
  void set_meta(const CallMeta& meta) { meta_ = meta; }
  void set_meta(const TraceContext& trace, MetadataView metadata) { meta_ = {trace, metadata}; }
  // For the runtime, before the handler starts.
  void set_received(TimePoint at) { received_ = at; }
  void set_priority(Priority priority) { priority_ = priority; }
  void set_attachment(const Attachment* attachment) { attachment_ = attachment; }
  // For the runtime: whether this is its context of a stream.
  bool of_stream() const { return of_stream_; }
  // For the library: the microseconds that nested calls subtract from the deadline.
  uint16_t excess_us() const { return excess_us_; }
  void set_excess_us(uint16_t excess_us) { excess_us_ = excess_us; }
  // For the runtime, after the handler has finished: what it has put into response_metadata().
  MetadataView added_metadata() const {
    return watchers_.load(std::memory_order_acquire) == nullptr ? MetadataView() : AddedMetadata();
  }
  // For the runtime, just before a worker starts the handler.
  void set_queue_time(std::chrono::nanoseconds waited) { queue_time_ = waited; }
  // For the runtime: marks the call as cancelled (`why` must not be OK) and runs the callbacks. Has
  // no effect if the call is cancelled already. No callback may destroy the context meanwhile.
  void Cancel(const absl::Status& why);
  // For the runtime: the server drains; runs the callbacks, as Cancel does. Idempotent.
  void Drain();
  // For the runtime: the handler has finished. Drops the callbacks that have not run, and waits for
  // one that runs on another thread, so what a callback refers to may be destroyed afterwards.
  // Idempotent.
  void Finish();
  // For the runtime: a cheaper Finish for a plain function that has returned. No other thread may
  // use the context any more. So this needs no locked instruction, which would wait for all earlier
  // stores, such as those of the response.
  void FinishReturned();

 protected:
  void set_of_stream() { of_stream_ = true; }

 private:
  struct Watchers;

  Watchers& watchers() const;
  MetadataView AddedMetadata() const;
  void FinishWatchers();

  const Caller& caller_;
  HandlerId handler_;
  std::string_view subroute_;
  TimePoint deadline_;
  TimePoint received_;
  BufferPool* pool_;
  const internal::InterceptorChain* interceptors_;
  const Attachment* attachment_ = nullptr;
  CallMeta meta_;
  std::chrono::nanoseconds queue_time_{0};
  uint16_t excess_us_ = 0;
  Priority priority_ = Priority::kDefault;
  bool of_stream_ = false;
  std::atomic<bool> cancelled_{false};
  std::atomic<bool> draining_{false};

  std::atomic<bool> finished_{false};
  // Made when first asked for: most calls are neither cancelled nor watched, and make no nested
  // call.
  mutable std::atomic<Watchers*> watchers_{nullptr};
};

}  // namespace grid

#endif  // GRID_HANDLERS_CONTEXT_H_
