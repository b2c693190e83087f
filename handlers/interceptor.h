// Interceptor: a function that sees each request, stream and actor message before it is handled
// (ManagerOptions::server_interceptors) or sent (ManagerOptions::client_interceptors).
//
//   options.server_interceptors.push_back([](grid::InterceptedCall& call) {
//     if (call.route().action != grid::CallAction::kCall) return absl::OkStatus();
//     if (!call.metadata().Find("tenant")) return absl::PermissionDeniedError("no tenant");
//     call.OnOutcome([](const absl::Status& outcome) { ... });
//     return absl::OkStatus();
//   });
//
// Interceptors run in the order of their list. The first error refuses the call: the caller gets
// that status, with the delivery class kRejected from a server and kNotSent from a client. An
// exception refuses it with kInternal.
//
// Interceptors see the library's own calls too, such as gossip. Refusing those breaks the cluster,
// so check CallRoute::action. They don't see messages between actors of one process.
//
// Client interceptors see a call once for each destination, before its first attempt; retries use
// that result. A request to any peer of a group may go to each of them, so they see it once for
// each peer. What they add or refuse applies to that peer only. For a peer that the request did not
// need, the outcome is kCancelled, not sent.
//
// Threads: server interceptors run on I/O and worker threads, client interceptors on the thread
// that starts the call. The exception is a message to an actor whose member is not known yet, or
// that is retried: it is intercepted on the thread that sends it to that member. Several calls may
// be intercepted at once. An interceptor must not block.
#ifndef GRID_HANDLERS_INTERCEPTOR_H_
#define GRID_HANDLERS_INTERCEPTOR_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "handlers/call_meta.h"
#include "handlers/context.h"
#include "handlers/handler_id.h"
#include "serialization/metadata.h"

namespace grid {

// What a call asks for. All but kCall are served by the library's own handlers.
enum class CallAction : uint8_t {
  kCall,        // call a handler of the program
  kSend,        // send a message to the actor `target`
  kPublish,     // deliver a publication to the subscriber `target`
  kSubscribe,   // receive the publications of the topic `target` over a stream
  kActivate,    // start the actor `target` as its first message does (Activation::OnCall)
  kStart,       // start the actor `target` in any other way
  kStop,        // stop the actor `target`
  kDiscover,    // find members and names: gossip, elections, leases and watches
  kRegister,    // register, change or release a name
  kJoin,        // let the node `target` join the cluster
  kStatus,      // read reports on members, handlers and connections
  kTrace,       // watch calls
  kFlush,       // revoke all names
  kDrain,       // drain the member
  kMembers,     // change the member list; `target` is "add MEMBER" or "remove MEMBER"
  kLogLevel,    // change the log level to `target`
  kReload,      // reload the settings
  kDisconnect,  // close the connection with the number `target`
};

// "call", "send", ..., "log-level", "reload", "disconnect".
std::string_view CallActionName(CallAction action);
std::optional<CallAction> ParseCallAction(std::string_view name);

// Where a call goes. The views are valid while the interceptor runs.
struct CallRoute {
  enum class Kind : uint8_t { kRequest, kStream, kActorMessage };

  Kind kind = Kind::kRequest;
  HandlerId handler{0};
  std::string_view subroute = {};
  CallAction action = CallAction::kCall;
  // See CallAction. A client interceptor gets it only for actor messages. For other calls of the
  // library it is empty there, and `action` is the usual one of the handler.
  std::string_view target = {};
  // Of an actor message. For a query of a handler's schema, it is that handler's name.
  std::string_view message_type = {};
};

namespace internal {
class InterceptorChain;
}

// One call, as the interceptors see it. Valid while an interceptor runs.
class InterceptedCall {
 public:
  using Observer = absl::AnyInvocable<void(const absl::Status&)>;

  // `peer` and the bytes of `meta` must outlive this object.
  InterceptedCall(const Caller& peer, const CallRoute& route, const CallMeta& meta = {})
      : peer_(peer), route_(route), meta_(meta) {}
  InterceptedCall(const InterceptedCall&) = delete;
  InterceptedCall& operator=(const InterceptedCall&) = delete;

  // At a server the caller, at a client the destination. While there is no connection to the
  // destination, only `host` is set.
  const Caller& peer() const { return peer_; }
  const CallRoute& route() const { return route_; }
  const TraceContext& trace() const { return meta_.trace; }
  MetadataView metadata() const { return meta_.metadata; }
  const CallMeta& meta() const { return meta_; }

  // Adds an entry for later interceptors and for the handler. It replaces an entry with the same
  // key, so a caller can't forge one that a server interceptor sets. Invalidates earlier results of
  // metadata(). Errors: those of Metadata::Add; nothing has changed then.
  absl::Status SetMetadata(std::string_view key, std::string_view value);

  // Calls `observer` once, on any thread, with OK or with the error that the call has ended with.
  // That includes a refusal by an interceptor. Observers run in the reverse order of their
  // registration, and must not block.
  void OnOutcome(Observer observer) { observers_.push_back(std::move(observer)); }

 private:
  friend class internal::InterceptorChain;

  const Caller& peer_;
  const CallRoute route_;
  CallMeta meta_;
  Metadata changed_;  // what meta_.metadata refers to after SetMetadata
  std::vector<Observer> observers_;
};

using Interceptor = std::function<absl::Status(InterceptedCall&)>;

}  // namespace grid

#endif  // GRID_HANDLERS_INTERCEPTOR_H_
