#include "grid/http/forwarded_calls.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/send/forwarding.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/http/relayed_client.h"
#include "grid/runtime/manager/manager_core.h"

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

}  // namespace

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

}  // namespace grid::internal
