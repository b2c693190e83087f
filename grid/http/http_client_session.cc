#include "grid/http/http_client_session.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/http/http_error.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/transport/origin.h"
#include "grid/transport/spawn.h"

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

}  // namespace

void ServeHttpClient(std::shared_ptr<ManagerCore> core, std::shared_ptr<Gateway> gateway,
                     PlainRequest first) {
  Activity activity = core->activity();
  if (activity == nullptr) return;
  std::make_shared<HttpClientSession>(std::move(activity), std::move(core), std::move(gateway),
                                      first)
      ->Start();
}

}  // namespace grid::internal
