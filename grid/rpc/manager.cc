#include "grid/manager.h"

#include <future>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "grid/base/internal/diverted_handlers.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "grid/runtime/scheduler/dispatcher.h"
#include "handlers/background.h"
#include "handlers/internal/user_code.h"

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

// Runs `visit` on each loop from `index` on, and then `done`. A stop waits for both. If the manager
// does not run, there are no links, and only `done` is called.
void VisitLoops(const std::shared_ptr<internal::ManagerCore>& core,
                absl::AnyInvocable<void(IoLoop&)> visit, absl::AnyInvocable<void()> done,
                size_t index = 0) {
  const Activity running = core->activity();
  if (running == nullptr || index == core->context().loops->size()) return done();
  IoLoop& loop = core->context().loops->at(index);
  loop.Post([core, running, &loop, visit = std::move(visit), done = std::move(done)]() mutable {
    visit(loop);
    VisitLoops(core, std::move(visit), std::move(done), loop.index() + 1);
  });
}

void EraseHandler(const std::shared_ptr<internal::ManagerCore>& core, const HandlerEntry& entry,
                  absl::AnyInvocable<void()> removed) {
  internal::ManagerContext& context = core->context();
  const auto forget = [&context, &entry](IoLoop& loop) {
    loop.lock().Hold();
    if (!context.dispatchers.empty()) context.dispatchers[loop.index()]->Forget(entry);
    if (context.calls != nullptr) context.calls->Retire(entry, *loop.calls());
    for (const std::shared_ptr<Link>& link : context.links.All()) {
      if (&link->loop() == &loop) link->session().Forget(entry);
    }
  };
  VisitLoops(core, forget, [&context, &entry, removed = std::move(removed)]() mutable {
    context.workers->Forget(entry);
    context.handlers.Erase(entry);
    if (removed != nullptr) internal::RunCallback(nullptr, removed);
  });
}

// A link has to search all its calls, so one search serves all handlers that were removed meanwhile.
void NotifyCallsOfUnlinked(const std::shared_ptr<internal::ManagerCore>& core) {
  internal::ManagerContext& context = core->context();
  auto notify = [&context, uses = context.TakeUnlinked()](IoLoop& loop) {
    absl::flat_hash_set<const HandlerEntry*> removed;
    for (const HandlerTable::Shared& use : uses) removed.insert(use.get());
    for (const std::shared_ptr<Link>& link : context.links.All()) {
      if (&link->loop() == &loop)
        link->OnHandlersRemoved([&](const HandlerEntry* entry) { return removed.contains(entry); });
    }
  };
  VisitLoops(core, std::move(notify), [] {});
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
    if (core->OnOwnThread()) return internal::RunInBackground(finish);
    finish();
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

absl::Status Manager::RegisterAll(absl::FunctionRef<absl::Status(Registrar&)> add) {
  if (core_->Inherited()) return InheritedError();
  return internal::UnlessDiverted(core_->context().handlers).RegisterAll(add);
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

// An ordinary request counts no references to its handler. So a removal unlinks the entry, and then
// visits each I/O thread, where it gives the running calls a share in HandlerEntry::use. Streams, and
// calls that have lost their connection, have a share anyway. Releasing the last share starts a second
// visit, which erases the state keyed by the entry's address. That visit also runs after a starter
// that has responded but not yet returned.
absl::Status Manager::Unregister(HandlerId handler, std::string_view subroute,
                                 absl::AnyInvocable<void()> removed) {
  std::shared_ptr<internal::ManagerCore> core = core_;  // `removed` may destroy the Manager
  if (core->Inherited()) return InheritedError();
  internal::ManagerContext& context = core->context();
  absl::StatusOr<HandlerTable::Shared> use = context.handlers.Unlink(
      handler.value(), subroute,
      [core, removed = std::move(removed)](const HandlerEntry& entry) mutable {
        EraseHandler(core, entry, std::move(removed));
      });
  if (!use.ok()) return use.status();
  if (!context.AddUnlinked(*std::move(use))) return absl::OkStatus();
  if (const Activity running = core->activity()) {
    context.loops->at(0).Post([core, running] { NotifyCallsOfUnlinked(core); });
  } else {
    NotifyCallsOfUnlinked(core);
  }
  return absl::OkStatus();
}

std::shared_ptr<internal::ManagerCore> internal::CoreAccess::Of(const Manager& manager) {
  return manager.core_;
}

}  // namespace grid
