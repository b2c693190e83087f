#include "grid/http_calls.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/send/forwarding.h"
#include "grid/actor/internal/supervise/start_protocol.h"
#include "grid/base/host_url.h"
#include "grid/http/call_request.h"
#include "grid/http/gateway.h"
#include "grid/http/http_error.h"
#include "grid/http/relayed_client.h"
#include "grid/loop/spawn.h"
#include "grid/manager.h"
#include "grid/node.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/transport/origin.h"
#include "grid/transport/plain_request.h"
#include "grid/transport/upgrade.h"

namespace grid::internal {
namespace {

namespace http = boost::beast::http;

// The name of a client whose token has no subject.
constexpr char kAnonymousName[] = "http";

// The label in the counters of a request that is refused before its path has been looked up.
std::string_view LabelOfRefusal(const absl::Status& why) {
  switch (static_cast<http::status>(HttpStatusOf(why))) {
    case http::status::payload_too_large:
      return "http-body-too-large";
    case http::status::too_many_requests:
      return "http-buffered-limit";
    case http::status::not_found:
      return RefusalName(HttpRefusal::kBadPath);
    case http::status::method_not_allowed:
      return RefusalName(HttpRefusal::kBadMethod);
    default:
      return RefusalName(HttpRefusal::kBadRequest);
  }
}

// Serves one HTTP connection: checks where each request comes from and whose credentials it has, and
// then makes its call.
class HttpClientSession : public std::enable_shared_from_this<HttpClientSession> {
 public:
  HttpClientSession(Activity activity, std::shared_ptr<ManagerCore> core,
                    std::shared_ptr<Gateway> gateway, PlainRequest& first)
      : activity_(std::move(activity)),
        core_(std::move(core)),
        gateway_(std::move(gateway)),
        listener_(first.listener),
        loop_(CurrentLoop(*core_)),
        remote_(first.channel->DescribeRemoteEnd()),
        admission_(std::move(first.admission)),
        connection_(first, *core_->context().clock, gateway_->options(), gateway_->buffered_bytes(),
                    [this] { return core_->program_calls() == nullptr; }) {}

  void Start() {
    const auto self = shared_from_this();
    const auto failed = [self](std::string_view what) {
      self->core_->context().Log(LogLevel::kWarning,
                                 "closing an HTTP connection: " + std::string(what));
      self->connection_.Close();
    };
    Spawn(
        loop_.io(), [self] { return self->connection_.Receive(); }, failed);
    Spawn(
        loop_.io(), [self] { return self->connection_.SendLines(); }, failed);
    Spawn(
        loop_.io(), [self] { return self->Run(); }, failed);
  }

 private:
  asio::awaitable<void> Run() {
    do {
      const absl::StatusOr<HttpRequest> header = co_await connection_.ReadHeader();
      // A drain waits until the response has been written, and not only for the handler.
      const Activity serving = core_->serving();
      absl::Status status = Counted(header.status());
      if (header.ok()) status = co_await Serve(*header);
      if (!status.ok()) co_await connection_.Fail(status);
    } while (connection_.keeps_alive() && client_ != nullptr);
    co_await connection_.Linger();
  }

  asio::awaitable<absl::Status> Serve(const HttpRequest& header) {
    absl::Status admitted = CheckSite(header);
    if (admitted.ok() && header.method() == http::verb::options &&
        header.count(http::field::origin) != 0) {
      co_await RespondToPreflight(header);
      co_return absl::OkStatus();
    }
    if (admitted.ok()) admitted = Authenticate(header);
    if (admitted.ok()) admitted = CheckHost(header);
    if (!admitted.ok()) {
      connection_.EndAfterResponse();
      co_return admitted;
    }
    const absl::StatusOr<std::string_view> body = co_await connection_.ReadBody();
    if (!body.ok()) co_return Counted(body.status());
    const absl::StatusOr<CallRequest> request = ParseCallRequest(header);
    if (!request.ok()) {
      if (HttpStatusOf(request.status()) ==
          static_cast<unsigned>(http::status::method_not_allowed)) {
        connection_.response().set(http::field::allow,
                                   PathOf(header) == kOpenApiPath ? "GET, HEAD" : "POST");
      }
      co_return Counted(request.status());
    }
    const HttpCall call{*core_, *gateway_, connection_, *client_, *request, *body};
    if (request->kind == CallRequest::Kind::kHandler) co_return co_await CallHandler(call);
    if (request->kind == CallRequest::Kind::kActor) co_return co_await CallActor(call);
    co_return co_await DescribeCalls(call);
  }

  absl::Status Counted(absl::Status status) const {
    if (!status.ok() && !connection_.closed())
      core_->acceptor().CountRefused(LabelOfRefusal(status));
    return status;
  }
  // Counts and logs it as the refusal of a WebSocket is.
  void Report(HttpRefusal kind, const std::string& cause) const {
    listener_->on_refuse(
        kind, absl::StrCat(remote_.address.substr(0, remote_.address.rfind(':')), ": ", cause));
  }

  // --- Web pages ---

  absl::Status RefusePage(const std::string& why) const {
    Report(HttpRefusal::kBadOrigin, why);
    return Refused(absl::PermissionDeniedError(why), http::status::forbidden);
  }

  // A browser names the page's site in every POST, so no other site can make it call.
  absl::Status CheckSite(const HttpRequest& header) {
    if (const std::optional<Refusal> refusal = CheckOrigin(header, *listener_)) {
      return RefusePage(refusal->text);
    }
    if (header.count(http::field::origin) != 0) {
      connection_.response().set(http::field::access_control_allow_origin,
                                 header[http::field::origin]);
      connection_.response().set(http::field::access_control_expose_headers, "*");
    }
    return absl::OkStatus();
  }

  // A page whose DNS name has been pointed at this node sends its GET without an Origin. It has no
  // token, and it can't pass TLS.
  absl::Status CheckHost(const HttpRequest& header) const {
    const bool proven =
        remote_.encrypted || client_->caller()->identity.source != IdentitySource::kNone;
    if (proven || header.method() == http::verb::post || header.count(http::field::origin) != 0) {
      return absl::OkStatus();
    }
    const std::string host(header[http::field::host]);
    if (IsAllowedHost(host, {listener_->own_name}) ||
        IsListedOrigin("http://" + host, listener_->allowed_origins)) {
      return absl::OkStatus();
    }
    return RefusePage(
        "without a token or TLS, use this node's own name or an IP address, or add the name "
        "to allowed_origins (--allow-origin)");
  }

  asio::awaitable<void> RespondToPreflight(const HttpRequest& header) {
    auto& response = connection_.response();
    response.set(http::field::access_control_allow_methods, "GET, POST");
    response.set(http::field::access_control_allow_headers,
                 header[http::field::access_control_request_headers]);
    response.set(http::field::access_control_max_age, "600");
    // It has no credentials, so it must not keep a connection.
    connection_.EndAfterResponse();
    co_await connection_.Respond("", "");
  }

  // --- The client ---

  // Every request is checked, because a token may expire, and a proxy sends the requests of several
  // callers over one connection.
  absl::Status Authenticate(const HttpRequest& header) {
    const Credentials& credentials = core_->context().credentials;
    const std::string_view token = BearerToken(header);
    // As in Connect, the token must also be valid for the name of the client.
    const absl::StatusOr<std::string> name =
        client_ != nullptr && token == token_ ? name_ : NameFor(token);
    Proof proof;
    absl::StatusOr<CallerIdentity> identity =
        name.ok() ? credentials.CheckToken(token, *name, /*client=*/true, &proof) : name.status();
    if (header.count(http::field::authorization) > 1) {
      identity = absl::PermissionDeniedError("the request has several Authorization fields");
    }
    if (!identity.ok()) {
      Report(HttpRefusal::kBadToken, absl::StrCat("wrong token: ", identity.status().message()));
      return Refused(
          absl::UnauthenticatedError("send a valid token as \"Authorization: Bearer TOKEN\""),
          http::status::unauthorized);
    }
    identity = credentials.CheckCertificate(*std::move(identity),
                                            LoopbackTransport(loop_, remote_, nullptr), "", &proof);
    if (!identity.ok()) {
      core_->acceptor().CountRefused("bad-certificate");
      return Refused(identity.status(), http::status::forbidden);
    }
    if (client_ != nullptr && token == token_ && *identity == client_->caller()->identity) {
      return absl::OkStatus();
    }
    token_ = token;
    name_ = *name;
    return Connect(name_, *std::move(identity), std::move(proof));
  }

  // An HTTP client states no name, so it takes the subject of its token.
  absl::StatusOr<std::string> NameFor(std::string_view token) const {
    const absl::StatusOr<CallerIdentity> identity =
        core_->context().credentials.CheckToken(token, {}, /*client=*/true);
    if (!identity.ok()) return identity.status();
    return IsClientName(identity->subject) ? identity->subject : kAnonymousName;
  }

  absl::Status Connect(const std::string& name, CallerIdentity identity, Proof proof) {
    if (!core_->context().options.extensions.client) {
      return Refused(absl::PermissionDeniedError("this node accepts no clients"),
                     http::status::forbidden);
    }
    client_ = nullptr;
    // The link ends when the node stops, when an operator closes it, or when it is revoked.
    auto gone = [weak = weak_from_this(), number = ++clients_] {
      const auto self = weak.lock();
      if (self != nullptr && self->client_ != nullptr && self->clients_ == number)
        self->connection_.Close();
    };
    absl::StatusOr<std::unique_ptr<RelayedClient>> client =
        RelayedClient::Connect(core_, loop_, name, Peer::Kind::kRelayed,
                               std::make_unique<LoopbackTransport>(loop_, remote_, std::move(gone)),
                               std::move(identity), std::move(proof));
    if (!client.ok()) return client.status();
    client_ = *std::move(client);
    admission_ = Admission();
    return absl::OkStatus();
  }

  const Activity activity_;  // first, because the other members need the I/O thread until their end
  const std::shared_ptr<ManagerCore> core_;
  const std::shared_ptr<Gateway> gateway_;
  const std::shared_ptr<const ListenRequest> listener_;
  IoLoop& loop_;
  const RemoteEnd remote_;
  Admission admission_;
  HttpConnection connection_;
  std::unique_ptr<RelayedClient> client_;  // null until a request has been authenticated
  uint64_t clients_ = 0;                   // the number of client_
  std::string token_, name_;               // of client_
};

// On the I/O thread of `first`. The connection ends when the manager stops, at the latest.
void ServeHttpClient(std::shared_ptr<ManagerCore> core, std::shared_ptr<Gateway> gateway,
                     PlainRequest first) {
  Activity activity = core->activity();
  if (activity == nullptr) return;
  std::make_shared<HttpClientSession>(std::move(activity), std::move(core), std::move(gateway),
                                      first)
      ->Start();
}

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
