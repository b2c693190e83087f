// ManagerCore: connections that peers make, until their Connect has come.
#include <algorithm>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/base/text.h"
#include "grid/runtime/manager/check_options.h"
#include "grid/runtime/manager/incoming.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/transport/adopter.h"

namespace grid::internal {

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

ListenRequest ManagerCore::NewListenRequest() {
  ListenRequest request;
  request.gate = std::make_shared<HandshakeGate>(options_.limits.max_pre_handshake);
  request.route = options_.route;
  request.ios = loops_->contexts();
  request.allowed_origins = options_.allowed_origins;
  if (const auto url = ParseHostUrl(options_.local); url.ok()) request.own_name = url->authority;
  request.handshake_timeout = options_.timeouts.handshake;
  // The listener is destroyed by StopAsync, but its callbacks may come later: they hold what they
  // use.
  const std::weak_ptr<ManagerCore> weak = weak_from_this();
  request.check_token = [weak](std::string_view token) -> TokenVerdict {
    const auto self = weak.lock();
    if (self == nullptr) return false;
    const auto identity = self->credentials_.CheckToken(token, {}, /*client=*/true);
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
    if (refusal != HttpRefusal::kBadToken && refusal != HttpRefusal::kBadOrigin) {
      return self->Log(LogLevel::kDebug, line);
    }
    const size_t end_of_address = std::min(detail.find(": "), detail.size());
    self->LogRefusal(line, detail.substr(0, end_of_address), detail.substr(end_of_address));
  };
  return request;
}

absl::StatusOr<uint16_t> ManagerCore::Listen(const std::string& address) {
  if (Inherited()) return InheritedError();
  if (options_.client) return absl::FailedPreconditionError("a client does not listen");
  std::shared_ptr<Network> network;
  Activity activity;  // until the listener is in place, or gone: its loops must run
  {
    std::lock_guard lock(mutex_);
    if (phase_ != Phase::kRunning) {
      return absl::FailedPreconditionError("Listen needs a manager that has been started");
    }
    network = network_;
    activity = shares_.lock();
  }
  ListenRequest request = NewListenRequest();
  request.address = address;
  if (address.empty()) {
    absl::StatusOr<std::string> own = ListenAddressOf(options_.local);
    if (!own.ok()) return own.status();
    request.address = *std::move(own);
  }
  request.tls = options_.local.rfind("https://", 0) == 0;
  // A network of the program's does not use ManagerOptions::tls.
  if (options_.network == nullptr) {
    if (absl::Status secure = CheckListensWithTls(options_.tls, options_.local); !secure.ok())
      return secure;
    if (options_.tls.require_client_certificate && options_.tls.ca_file.empty()) {
      Log(LogLevel::kWarning,
          "require_client_certificate is set without a ca_file, so a certificate from any CA that "
          "the system trusts is accepted");
    }
  }
  if (request.tls && !address.empty() && options_.tls.certificate_file.empty() &&
      options_.network == nullptr) {
    request.tls = false;
    Log(LogLevel::kWarning,
        absl::StrCat("listening on ", address, " without TLS because no certificate is set: ",
                     options_.local, " needs a proxy in front that terminates TLS"));
  }
  request.keep = activity;
  const auto gate = request.gate;
  auto listener = network->Listen(std::move(request));
  if (!listener.ok()) return listener.status();
  const uint16_t port = (*listener)->port();
  std::lock_guard lock(mutex_);
  if (phase_ != Phase::kRunning) return absl::FailedPreconditionError("the manager is stopping");
  listeners_.push_back(*std::move(listener));
  gates_.push_back(gate);
  return port;
}

bool ManagerCore::ServePlainRequests(std::function<TakePlainRequest(std::string_view)> find) {
  std::lock_guard lock(mutex_);
  if (find_plain_ != nullptr) return false;
  find_plain_ = std::move(find);
  if (phase_ == Phase::kRunning) WarnUnlessListening();
  return true;
}

// Listen may still follow, so this looks a moment later.
void ManagerCore::WarnUnlessListening() {
  alarms_->After(std::chrono::seconds(1), [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    std::unique_lock lock(self->mutex_);
    if (self->phase_ != Phase::kRunning || !self->listeners_.empty()) return;
    lock.unlock();
    self->Log(LogLevel::kWarning,
              "calls over HTTP are enabled, but this node has no port for them: call Listen, "
              "because a shared listener or the program's own server does not pass them on");
  });
}

bool ManagerCore::serves_plain_requests() const {
  std::lock_guard lock(mutex_);
  return find_plain_ != nullptr;
}

absl::StatusOr<AcceptPlace> ManagerCore::ReserveAccept() {
  if (Inherited()) return InheritedError();
  AcceptPlace place;
  if (options_.client) return absl::FailedPreconditionError("a client accepts no connections");
  {
    std::lock_guard lock(mutex_);
    if (phase_ != Phase::kRunning) {
      return absl::FailedPreconditionError(phase_ == Phase::kNew
                                               ? "the manager has not been started"
                                               : "the manager has been stopped");
    }
    place.activity = shares_.lock();
    if (adopter_ == nullptr) {
      ListenRequest request = NewListenRequest();
      request.keep = place.activity;
      gates_.push_back(request.gate);
      adopter_ = std::make_shared<Adopter>(NetworkLimits(), options_.clock, options_.log,
                                           std::move(request));
    }
    place.adopter = adopter_;
  }
  const auto& gate = place.adopter->request().gate;
  if (!gate->TryEnter()) {
    CountRefused(RefusalName(HttpRefusal::kTooMany));
    return absl::ResourceExhaustedError(absl::StrCat("max_pre_handshake (",
                                                     options_.limits.max_pre_handshake,
                                                     ") connections are in their handshake"));
  }
  place.admission = Admission(gate);
  place.io = &loops_->Next().io();
  return place;
}

void ManagerCore::OnAccept(AcceptedTransport accepted) {
  const auto contexts = loops_->contexts();
  const auto at = std::find(contexts.begin(), contexts.end(), accepted.io) - contexts.begin();
  Activity activity = this->activity();
  if (activity == nullptr) return;
  auto incoming = std::make_shared<Incoming>(shared_from_this(), std::move(accepted),
                                             loops_->at(static_cast<size_t>(at)), activity);
  {
    std::lock_guard lock(mutex_);
    if (phase_ != Phase::kRunning) return;
    ++accepted_;
    incoming_.insert(incoming.get());
  }
  incoming->Start();
}

void ManagerCore::Forget(Incoming* incoming) {
  std::lock_guard lock(mutex_);
  incoming_.erase(incoming);
}

}  // namespace grid::internal
