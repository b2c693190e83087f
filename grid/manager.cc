#include "grid/manager.h"

#include <future>
#include <memory>
#include <utility>

#include "grid/base/internal/diverted_handlers.h"
#include "grid/runtime/manager/handler_removal.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/background.h"

namespace grid {
namespace {

template <typename Spec, typename Function>
absl::Status RegisterSingleIn(internal::ManagerCore& core, Spec spec, Function function) {
  if (core.Inherited()) return InheritedError();
  return internal::UnlessDiverted(core.context().handlers)
      .RegisterSingle(std::move(spec), std::move(function));
}

template <typename Spec, typename Function>
absl::Status RegisterStreamIn(internal::ManagerCore& core, Spec spec, Function function) {
  if (core.Inherited()) return InheritedError();
  return internal::UnlessDiverted(core.context().handlers)
      .RegisterStream(std::move(spec), std::move(function));
}

}  // namespace

bool ShouldDial(std::string_view local, std::string_view remote) {
  return DialsByRule(local, remote);
}

Manager::Manager(ManagerOptions options)
    : core_(std::make_shared<internal::ManagerCore>(std::move(options))) {}

Manager::~Manager() {
  if (core_->Inherited()) {
    KeepInherited(std::move(core_));
    return;
  }
  if (!core_->OnOwnThread()) {
    Stop();
    core_->Clear();
    return;
  }
  // A thread can't wait for itself, so the rest follows when the manager has stopped.
  core_->StopAsync([core = core_] {
    const auto finish = [core] {
      core->Join();
      core->Clear();
    };
    core->OnOwnThread() ? internal::RunInBackground(finish) : finish();
  });
}

absl::Status Manager::Start() { return core_->Start(); }

absl::StatusOr<uint16_t> Manager::StartListening(const std::string& address) {
  return core_->StartListening(address);
}

absl::StatusOr<uint16_t> Manager::Listen(const std::string& address) {
  return core_->acceptor().Listen(address);
}

void Manager::Stop() {
  if (core_->Inherited()) return;
  // On a thread of our own, waiting would be for ever: then all that can be done is to begin.
  if (core_->OnOwnThread()) return core_->StopAsync([core = core_] {});
  auto stopped = std::make_shared<std::promise<void>>();
  core_->StopAsync([stopped] { stopped->set_value(); });
  stopped->get_future().wait();
  core_->Join();
}

// These two keep the core: `stopped` may destroy the Manager before they return.
void Manager::StopAsync(absl::AnyInvocable<void()> stopped) {
  if (stopped == nullptr) stopped = [] {};
  std::shared_ptr(core_)->StopAsync(std::move(stopped));
}

void Manager::Drain(std::chrono::milliseconds limit, absl::AnyInvocable<void()> stopped) {
  if (stopped == nullptr) stopped = [] {};
  std::shared_ptr(core_)->Drain(limit, std::move(stopped));
}

absl::Status Manager::AddPeer(const std::string& host) { return core_->AddPeer(host); }
absl::Status Manager::AddPeer(const std::string& host, const std::string& address) {
  return core_->AddPeer(host, address);
}
absl::Status Manager::RemovePeer(const std::string& host) { return core_->RemovePeer(host); }
std::vector<std::string> Manager::Peers() const { return core_->Peers(); }
std::vector<Caller> Manager::Connections() const { return core_->Connections(); }
absl::Status Manager::Disconnect(uint64_t connection) { return core_->Disconnect(connection); }

PeerWatch Manager::WatchPeers(std::function<void(const PeerEvent&)> function) const {
  return core_->WatchPeers(std::move(function), internal::PeerEvents::Guests::kWithout);
}

grid::Connection Manager::Connection(const std::string& host) const {
  return grid::Connection(core_->FindOrMissing(host));
}

const std::string& Manager::local() const { return core_->context().options.local; }
bool Manager::is_client() const { return core_->context().options.client; }
ManagerStats Manager::Stats() const { return core_->Stats(); }

void Manager::ListCalls(size_t limit, std::function<void(CallsInFlight)> done) const {
  core_->ListCalls(limit, /*library=*/true, std::move(done));
}

std::vector<StuckHandlers> Manager::Stuck() const {
  std::vector<StuckHandlers> routes = core_->Stuck();
  if (routes.size() > CallList::kMost) routes.resize(CallList::kMost);
  return routes;
}

absl::Status Manager::RegisterSingle(SingleSpec spec, SingleFunction function) {
  return RegisterSingleIn(*core_, std::move(spec), std::move(function));
}
absl::Status Manager::RegisterSingle(SingleSpec spec, SingleCoroutine function) {
  return RegisterSingleIn(*core_, std::move(spec), std::move(function));
}
absl::Status Manager::RegisterSingle(SingleSpec spec, SingleStarter function) {
  return RegisterSingleIn(*core_, std::move(spec), std::move(function));
}
absl::Status Manager::RegisterStream(StreamSpec spec, StreamFunction function) {
  return RegisterStreamIn(*core_, std::move(spec), std::move(function));
}
absl::Status Manager::RegisterStream(StreamSpec spec, StreamCoroutine function) {
  return RegisterStreamIn(*core_, std::move(spec), std::move(function));
}
absl::Status Manager::RegisterStream(StreamSpec spec, StreamStarter function) {
  return RegisterStreamIn(*core_, std::move(spec), std::move(function));
}

absl::Status Manager::Unregister(HandlerId handler, std::string_view subroute,
                                 absl::AnyInvocable<void()> removed) {
  return internal::RemoveHandler(core_, handler, subroute, std::move(removed));
}

std::shared_ptr<internal::ManagerCore> internal::CoreAccess::Of(const Manager& manager) {
  return manager.core_;
}

}  // namespace grid
