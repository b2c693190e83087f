#include "grid/client.h"

#include "absl/strings/str_cat.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/blocking_call.h"
#include "handlers/delivery.h"

namespace grid {
namespace {

ManagerOptions AsClientOptions(ManagerOptions options) {
  options.client = true;
  return options;
}

template <typename Options>
Options WithConnectTimeout(Options options) {
  if (options.connect_timeout.count() == 0) options.connect_timeout = Client::kConnectTimeout;
  return options;
}

}  // namespace

Client::Client(const std::vector<std::string>& servers, ManagerOptions options)
    : manager_(std::make_shared<Manager>(AsClientOptions(std::move(options)))),
      servers_(PeerGroup::Of(*manager_, servers)) {
  absl::Status status = manager_->Start();
  status.Update(servers_.status());
  if (servers.empty()) status.Update(absl::InvalidArgumentError("a Client needs a server"));
  if (!status.ok()) {
    servers_ = NotSent(status);
  } else if (servers.size() == 1) {
    SetTarget(manager_->Connection(servers.front()));
  } else {
    SetTarget(servers_->Any());
  }
}

template <typename Target>
void Client::SetTarget(Target target) {
  const auto shared = std::make_shared<const Target>(std::move(target));
  calls_ = shared;
  streams_ = shared.get();
}

Client Client::Subroute(std::string_view path) const {
  Client below = *this;
  if (!servers_.ok()) return below;
  below.subroute_.append(subroute_.empty() ? "" : "/").append(path);
  below.servers_ = servers_->Subroute(path);
  if (const std::vector<std::string> hosts = servers_->Peers(); hosts.size() == 1) {
    below.SetTarget(manager_->Connection(hosts.front()).Subroute(below.subroute_));
  } else {
    below.SetTarget(below.servers_->Any());
  }
  return below;
}

absl::StatusOr<PeerGroup> Client::Group() const {
  if (!servers_.ok()) return servers_;
  if (absl::Status may = CheckMayBlock(); !may.ok()) return may;
  const auto core = internal::CoreAccess::Of(*manager_);
  if (core->Inherited()) return InheritedError();
  const TimePoint until = core->context().clock->Now() + std::chrono::seconds(2);
  for (const std::string& host : servers_->Peers()) {
    BlockingCall<absl::Status>([&](auto completion) {
      core->FindOrMissing(host)->StartWaitConnected(until, WriteHandler(std::move(completion)),
                                                    /*first_dial=*/true);
    }).IgnoreError();
  }
  return servers_;
}

void Client::StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                          ReplyHandler completion) const {
  if (calls_ == nullptr) {
    return FailLater({internal::CoreAccess::Of(*manager_)->context().loops, 0},
                     std::move(completion), status());
  }
  calls_->StartRequest(handler, payload, WithConnectTimeout(options), std::move(completion));
}

absl::StatusOr<Stream> Client::OpenStream(HandlerId handler, BytesView initial,
                                          StreamOptions options) const {
  if (streams_ == nullptr) return status();
  return streams_->OpenStream(handler, initial, WithConnectTimeout(options));
}

absl::Status Client::CheckMayBlock() const {
  if (!servers_.ok()) return status();
  return internal::CoreAccess::Of(*manager_)->context().loops->CheckMayBlock();
}

}  // namespace grid
