#include "grid/http_calls.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/send/forwarding.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/http/call_request.h"
#include "grid/http/gateway.h"
#include "grid/http/http_client_session.h"
#include "grid/http/relayed_client.h"
#include "grid/manager.h"
#include "grid/node.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/transport/plain_request.h"

namespace grid::internal {
namespace {

// The response of the inner handler that reports `error`. As an error of handler 252 itself, it would
// reach the member as executed.
Buffer ResponseFor(const absl::Status& error, HandlerId handler) {
  const Delivery delivery = IsSafeToRetry(error) ? Delivery::kRejected : DeliveryOf(error);
  Buffer response;
  if (handler == kActorDeliver) {
    EncodeOutcome(WithDelivery(error, delivery), response);
  } else {
    Encode(ToAnswer(StartAnswer::kFailed, error, delivery), response).IgnoreError();
  }
  return response;
}

void Relay(const std::shared_ptr<ManagerCore>& core, const ForwardedCall& call, Buffer payload,
           RequestContext& context, SingleReply reply) {
  const HandlerId handler(call.handler);
  IoLoop& loop = CurrentLoop(*core);
  auto transport = std::make_unique<LoopbackTransport>(
      loop, RemoteEnd{.address = call.address, .tls_subject = call.tls_subject}, nullptr);
  absl::StatusOr<std::unique_ptr<RelayedClient>> client =
      RelayedClient::Connect(core, loop, "http via " + context.caller().host,
                             Peer::Kind::kForwarded, std::move(transport), call.Identity(), {});
  if (!client.ok()) return reply(ResponseFor(client.status(), handler));
  const RelayedClient& relay = **client;
  auto done = [handler, client = *std::move(client),
               reply = std::move(reply)](absl::StatusOr<Buffer> response) mutable {
    reply(response.ok() ? *std::move(response) : ResponseFor(response.status(), handler));
  };
  relay.StartRequest(handler, "", std::move(payload),
                     {.trace = context.trace(),
                      .metadata = context.metadata(),
                      .trace_state = context.trace_state(),
                      .deadline = context.deadline(),
                      .parent = context},
                     ReplyHandler(std::move(done)));
}

absl::StatusOr<ForwardedCall> CheckForwarded(Buffer& request, const RequestContext& context) {
  if (context.caller().identity.role != CallerRole::kMember) {
    const absl::Status denied = absl::PermissionDeniedError("only members may forward calls");
    context.interceptors()->AuditRefusal(
        InterceptedCall(context.caller(),
                        RouteOf(CallRoute::Kind::kRequest, context.handler(), "")),
        denied);
    return denied;
  }
  absl::StatusOr<ForwardedCall> call = DecodeForwarded(request);
  if (!call.ok() || call->handler == kActorDeliver.value() ||
      call->handler == kActorStart.id().value()) {
    return call;
  }
  return absl::UnimplementedError(
      absl::StrCat("calls of handler ", call->handler, " are not forwarded"));
}

// Serves handler 252, by which another member calls this one's actors for an HTTP client
// (grid/actor/internal/send/forwarding.h).
absl::Status ServeForwardedCalls(Manager& manager) {
  const auto serve = [weak = std::weak_ptr(CoreAccess::Of(manager))](
                         Buffer request, RequestContext& context, SingleReply reply) {
    absl::StatusOr<ForwardedCall> call = CheckForwarded(request, context);
    if (!call.ok()) return reply(call.status());
    // The handler runs, so the core exists. Stop waits for a reply that a handler keeps only if it
    // also keeps an activity.
    const std::shared_ptr<ManagerCore> core = weak.lock();
    CurrentLoop(*core).Post([core, activity = core->activity(), call = *std::move(call),
                             request = std::move(request), &context,
                             reply = std::move(reply)]() mutable {
      Relay(core, call, std::move(request), context, std::move(reply));
    });
  };
  return manager.RegisterSingle({.id = reserved::kForward}, SingleStarter(serve));
}

}  // namespace
}  // namespace grid::internal

namespace grid {
namespace {

absl::Status CheckHttpOptions(const HttpCallOptions& options) {
  // A level of JSON may be two levels of types, such as an optional list.
  constexpr int kDeepest = internal::kMaxValueDepth / 2;
  constexpr size_t kLargest = size_t{1} << 30;
  const char* wrong = nullptr;
  if (options.max_depth < 1 || options.max_depth > kDeepest) wrong = "max_depth must be 1 to 64";
  if (options.max_request_bytes > kLargest) wrong = "max_request_bytes must be at most 1 GiB";
  if (options.max_buffered_bytes < options.max_request_bytes) {
    wrong = "max_buffered_bytes must be at least max_request_bytes";
  }
  if (options.idle_timeout.count() <= 0 || options.idle_timeout.count() > UINT32_MAX) {
    wrong = "idle_timeout must be 1 ms to 49 days";
  }
  if (wrong == nullptr) return absl::OkStatus();
  return absl::InvalidArgumentError(std::string("HttpCallOptions::") + wrong);
}

absl::Status EnabledAlreadyError() {
  return absl::AlreadyExistsError("calls over HTTP are enabled already");
}

absl::Status EnableGateway(Manager& manager, const Node* node, const HttpCallOptions& options) {
  if (absl::Status valid = CheckHttpOptions(options); !valid.ok()) return valid;
  if (manager.is_client()) return absl::FailedPreconditionError("a client accepts no HTTP calls");
  const std::shared_ptr<internal::ManagerCore> core = internal::CoreAccess::Of(manager);
  if (core->acceptor().serves_plain_requests()) return EnabledAlreadyError();
  // This comes first, so that its error leaves the calls off.
  if (node != nullptr) {
    if (absl::Status served = internal::ServeForwardedCalls(manager); !served.ok()) return served;
  }
  if (!core->context().options.extensions.client) {
    core->context().Log(
        LogLevel::kWarning,
        "calls over HTTP are enabled, but all will be refused: the extension `client` is off");
  }
  const auto gateway = std::make_shared<internal::Gateway>(options, node);
  // The core keeps this function, so it must not keep the core.
  const TakePlainRequest take = [gateway,
                                 weak = std::weak_ptr(core)](internal::PlainRequest first) {
    if (auto running = weak.lock())
      internal::ServeHttpClient(std::move(running), gateway, std::move(first));
  };
  const bool first = core->acceptor().ServePlainRequests(
      [take](std::string_view path) { return internal::IsGatewayPath(path) ? take : nullptr; });
  return first ? absl::OkStatus() : EnabledAlreadyError();
}

}  // namespace

absl::Status EnableHttpCalls(Manager& manager, const HttpCallOptions& options) {
  return EnableGateway(manager, nullptr, options);
}

absl::Status EnableHttpCalls(Node& node, const HttpCallOptions& options) {
  return EnableGateway(node.manager(), &node, options);
}

}  // namespace grid
