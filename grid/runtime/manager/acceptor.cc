#include "grid/runtime/manager/acceptor.h"

#include <algorithm>
#include <iterator>
#include <mutex>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/runtime/manager/check_options.h"
#include "grid/runtime/manager/incoming.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/transport/adopter.h"
#include "grid/transport/proxy_header.h"

namespace grid::internal {
namespace {

// Warns if the listener has bound the host's own name, which the caller found to be a loopback address.
// Debian and Ubuntu often map that name to 127.0.1.1.
void WarnOfLoopbackName(ManagerContext& context, const std::string& bound) {
  const absl::StatusOr<HostUrl> own = ParseHostUrl(context.options.local);
  if (ListenAddressOf(context.options.local).value_or("") != bound || IsIpAddress(own->host))
    return;
  if (own->host.starts_with("localhost.") || own->host.ends_with("localhost")) return;
  context.Log(
      LogLevel::kWarning,
      absl::StrCat("the host name ", own->host,
                   " resolves only to a loopback address here, so other machines can't connect; "
                   "correct /etc/hosts, or give --listen an IP address, such as 0.0.0.0:",
                   own->port));
}

}  // namespace

std::string_view RefusalName(HttpRefusal refusal) {
  switch (refusal) {
    case HttpRefusal::kBadToken:
      return "http-bad-token";
    case HttpRefusal::kNotUpgrade:
      return "http-not-upgrade";
    case HttpRefusal::kBadVersion:
      return "http-bad-version";
    case HttpRefusal::kBadMethod:
      return "http-bad-method";
    case HttpRefusal::kBadPath:
      return "http-bad-path";
    case HttpRefusal::kBadRequest:
      return "http-bad-request";
    case HttpRefusal::kTimeout:
      return "handshake-timeout";
    case HttpRefusal::kTls:
      return "tls";
    case HttpRefusal::kBadOrigin:
      return "http-bad-origin";
    case HttpRefusal::kTooMany:
      break;
  }
  return "pre-handshake-limit";
}

std::shared_ptr<Acceptor> Acceptor::Shared() { return {core_.shared_from_this(), this}; }

void Acceptor::Open(const Activity& activity) {
  std::lock_guard lock(mutex_);
  phase_ = Phase::kOpen;
  activity_ = activity;
  if (find_plain_ != nullptr) WarnUnlessListening();
}

void Acceptor::Close() {
  std::unique_lock lock(mutex_);
  phase_ = Phase::kClosed;
  const std::shared_ptr<Adopter> adopter = std::exchange(adopter_, nullptr);
  // Each takes itself out, under this lock, before it goes away.
  for (Incoming* incoming : std::exchange(incoming_, {})) incoming->Cancel();
  std::vector<std::unique_ptr<Listener>> listeners = std::move(listeners_);
  lock.unlock();
  listeners.clear();
  if (adopter != nullptr) adopter->Stop();
}

void Acceptor::StopAccepting() {
  std::lock_guard lock(mutex_);
  for (const auto& listener : listeners_) listener->StopAccepting();
}

ListenRequest Acceptor::NewListenRequest() {
  ListenRequest request;
  request.gate = std::make_shared<HandshakeGate>(context_.options.limits.max_pre_handshake);
  request.route = context_.options.route;
  request.ios = context_.loops->contexts();
  request.choose_io = [ios = request.ios,
                       placement = core_.placement()](Admission& admission) -> asio::io_context& {
    const auto place = placement->Take(LoopPlacement::kConnection);
    admission.place = place;
    return *ios[place->loop()];
  };
  request.allowed_origins = context_.options.allowed_origins;
  if (const auto url = ParseHostUrl(context_.options.local); url.ok())
    request.own_name = url->authority;
  request.handshake_timeout = context_.options.timeouts.handshake;
  // The listener is destroyed by Close, but its callbacks may come later: they hold what they
  // use.
  const std::weak_ptr<Acceptor> weak = Shared();
  request.check_token = [weak](std::string_view token) -> TokenVerdict {
    const auto self = weak.lock();
    if (self == nullptr) return false;
    const auto identity = self->context_.credentials.CheckToken(token, {}, /*client=*/true);
    if (identity.ok()) return true;
    return {false, absl::StrCat("wrong token: ", identity.status().message())};
  };
  request.on_accept = [weak](AcceptedTransport accepted) {
    if (const auto self = weak.lock()) self->OnAccept(std::move(accepted));
  };
  request.find_plain = [weak](std::string_view path) -> TakePlainRequest {
    const auto self = weak.lock();
    if (self == nullptr) return nullptr;
    std::lock_guard lock(self->mutex_);
    return self->find_plain_ != nullptr ? self->find_plain_(path) : nullptr;
  };
  request.on_refuse = [weak](HttpRefusal refusal, std::string_view detail) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    self->CountRefused(RefusalName(refusal));
    const std::string line = absl::StrCat("refused a connection: ", Piece(detail));
    if (refusal != HttpRefusal::kBadToken && refusal != HttpRefusal::kBadOrigin &&
        !detail.ends_with(kProxyHeaderRefusal)) {
      return self->context_.Log(LogLevel::kDebug, line);
    }
    const size_t end_of_address = std::min(detail.find(": "), detail.size());
    self->LogRefusal(line, detail.substr(0, end_of_address), detail.substr(end_of_address));
  };
  return request;
}

absl::StatusOr<uint16_t> Acceptor::Listen(const std::string& address) {
  if (core_.Inherited()) return InheritedError();
  if (context_.options.client) return absl::FailedPreconditionError("a client does not listen");
  Activity activity;  // until the listener is in place, or gone: its loops must run
  {
    std::lock_guard lock(mutex_);
    if (phase_ != Phase::kOpen) {
      return absl::FailedPreconditionError("Listen needs a manager that has been started");
    }
    activity = activity_.lock();
  }
  ListenRequest request = NewListenRequest();
  request.address = address;
  if (address.empty()) {
    absl::StatusOr<std::string> own = ListenAddressOf(context_.options.local);
    if (!own.ok()) return own.status();
    request.address = *std::move(own);
  }
  request.tls = context_.options.local.starts_with("https://");
  // A network of the program's does not use ManagerOptions::tls.
  if (context_.options.network == nullptr) {
    if (absl::Status secure = CheckListensWithTls(context_.options.tls, context_.options.local);
        !secure.ok())
      return secure;
  }
  if (request.tls && !address.empty() && context_.options.tls.certificate_file.empty() &&
      context_.options.network == nullptr) {
    if (absl::Status safe = context_.credentials.CheckMayServeWithoutTls(context_.options.local);
        !safe.ok())
      return safe;
    request.tls = false;
    context_.Log(
        LogLevel::kWarning,
        absl::StrCat("listening on ", address, " without TLS because no certificate is set: ",
                     context_.options.local, " needs a proxy in front that terminates TLS"));
  }
  request.if_exposed = context_.credentials.CheckMayBeExposed(request.address);
  request.keep = activity;
  const auto gate = request.gate;
  const std::string bound = request.address;
  auto listener = core_.network()->Listen(std::move(request));
  if (!listener.ok()) return listener.status();
  const uint16_t port = (*listener)->port();
  if ((*listener)->only_loopback()) WarnOfLoopbackName(context_, bound);
  std::lock_guard lock(mutex_);
  if (phase_ != Phase::kOpen) return absl::FailedPreconditionError("the manager is stopping");
  listeners_.push_back(*std::move(listener));
  addresses_.insert(bound);
  gates_.push_back(gate);
  return port;
}

bool Acceptor::Listens(const std::string& address) const {
  std::lock_guard lock(mutex_);
  return address.empty() ? !addresses_.empty() : addresses_.contains(address);
}

bool Acceptor::ServePlainRequests(std::function<TakePlainRequest(std::string_view)> find) {
  std::lock_guard lock(mutex_);
  if (find_plain_ != nullptr) return false;
  find_plain_ = std::move(find);
  if (phase_ == Phase::kOpen) WarnUnlessListening();
  return true;
}

// Listen may still follow, so this looks a moment later.
void Acceptor::WarnUnlessListening() {
  context_.alarms->After(std::chrono::seconds(1), [weak = std::weak_ptr(Shared())] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    std::unique_lock lock(self->mutex_);
    if (self->phase_ != Phase::kOpen || !self->addresses_.empty()) return;
    lock.unlock();
    self->context_.Log(
        LogLevel::kWarning,
        "calls over HTTP are enabled, but this node has no port for them: call Listen, "
        "because a shared listener or the program's own server does not pass them on");
  });
}

bool Acceptor::serves_plain_requests() const {
  std::lock_guard lock(mutex_);
  return find_plain_ != nullptr;
}

absl::StatusOr<AcceptPlace> Acceptor::ReserveAccept() {
  if (core_.Inherited()) return InheritedError();
  AcceptPlace place;
  if (context_.options.client)
    return absl::FailedPreconditionError("a client accepts no connections");
  {
    std::lock_guard lock(mutex_);
    if (phase_ != Phase::kOpen) {
      return absl::FailedPreconditionError(phase_ == Phase::kNew
                                               ? "the manager has not been started"
                                               : "the manager has been stopped");
    }
    place.activity = activity_.lock();
    if (adopter_ == nullptr) {
      ListenRequest request = NewListenRequest();
      request.keep = place.activity;
      gates_.push_back(request.gate);
      adopter_ = std::make_shared<Adopter>(TransportLimitsOf(context_.options), context_.clock,
                                           context_.options.log, std::move(request));
    }
    place.adopter = adopter_;
  }
  const auto& gate = place.adopter->request().gate;
  if (!gate->TryEnter()) {
    CountRefused(RefusalName(HttpRefusal::kTooMany));
    return absl::ResourceExhaustedError(absl::StrCat("max_pre_handshake (",
                                                     context_.options.limits.max_pre_handshake,
                                                     ") connections are in their handshake"));
  }
  place.admission = Admission(gate);
  place.io = &place.adopter->request().choose_io(place.admission);
  return place;
}

void Acceptor::OnAccept(AcceptedTransport accepted) {
  const auto contexts = context_.loops->contexts();
  const auto at = std::find(contexts.begin(), contexts.end(), accepted.io) - contexts.begin();
  Activity activity = core_.activity();
  if (activity == nullptr) return;
  auto incoming = std::make_shared<Incoming>(core_.shared_from_this(), std::move(accepted),
                                             context_.loops->at(static_cast<size_t>(at)), activity);
  {
    std::lock_guard lock(mutex_);
    if (phase_ != Phase::kOpen) return;
    ++accepted_;
    incoming_.insert(incoming.get());
  }
  incoming->Start();
}

void Acceptor::Forget(Incoming* incoming) {
  std::lock_guard lock(mutex_);
  incoming_.erase(incoming);
}

void Acceptor::CountRefused(std::string_view reason) {
  std::lock_guard lock(mutex_);
  ++refused_[std::string(reason)];
}

bool Acceptor::HasHandshakes() const {
  std::lock_guard lock(mutex_);
  return std::any_of(gates_.begin(), gates_.end(),
                     [](const auto& gate) { return gate->pending() > 0; });
}

void Acceptor::LogRefusal(std::string_view line, std::string_view subject, std::string_view cause) {
  std::string key(subject);
  // The seconds by which a token has expired make no new cause.
  std::remove_copy_if(cause.begin(), cause.end(), std::back_inserter(key), absl::ascii_isdigit);
  {
    std::lock_guard lock(mutex_);
    if (!refusals_.Due(key, context_.clock->Now())) return;
  }
  context_.Log(LogLevel::kWarning, line);
}

void Acceptor::AddTo(ManagerStats* stats) const {
  std::lock_guard lock(mutex_);
  stats->accepted = accepted_;
  stats->refused = refused_;
  for (const auto& gate : gates_) {
    stats->handshakes_pending += static_cast<uint64_t>(std::max(0, gate->pending()));
  }
}

}  // namespace grid::internal
