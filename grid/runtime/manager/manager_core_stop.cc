// ManagerCore: draining, and the end.
#include <algorithm>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/delivery.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

// When a stop that is held up by handlers names them in the log.
constexpr std::chrono::seconds kFirstStopWarning{1};
constexpr std::chrono::seconds kNextStopWarning{10};

void LogDrain(ManagerCore& core) {
  const ConnectionStats now = core.Stats().total;
  core.context().Log(LogLevel::kInfo,
                     absl::StrCat("draining: ", now.incoming_requests, " requests and ",
                                  now.incoming_streams, " streams are being served"));
}

void LogDrainLimit(LogSink& log, const CallsInFlight& calls) {
  std::map<std::string, size_t> handlers;
  for (const CallInFlight& call : calls.oldest) {
    const HandlerEntry entry{.id = call.handler,
                             .subroute = call.subroute,
                             .function = SingleFunction(),
                             .name = call.handler_name};
    if (call.incoming) ++handlers[entry.Describe()];
  }
  log.Log(LogLevel::kWarning,
          absl::StrCat("the drain has reached its time limit: the remaining calls are cancelled",
                       handlers.empty() ? "" : "; it has waited for ",
                       Orphans::DescribeCalls(handlers)));
}

}  // namespace

absl::Status ManagerCore::ServeUntilSignal(const ServiceSteps& steps) {
  ServiceSteps noting = steps;
  noting.start = [&] {
    const absl::Status started = steps.start();
    awaits_signal_ = started.ok();
    return started;
  };
  noting.stop = [&] {
    awaits_signal_ = false;
    return steps.stop();
  };
  return RunUntilSignal(noting);
}

void ManagerCore::SetDrainDelay(std::chrono::milliseconds delay, bool admits_members) {
  // Clear neither flag, because Serve may be given the manager of a node.
  if (delay.count() > 0) has_drain_delay_ = true;
  if (admits_members) admits_members_ = true;
}

bool ManagerCore::ServesOnlyClients() const {
  return !admits_members_ && context_.options.allow_join.empty() && NamedPeers().empty();
}

void ManagerCore::LeaveBalancer(std::chrono::milliseconds delay) {
  leaving_ = true;
  if (delay.count() <= 0 || !IsRunning()) return;
  context_.Log(LogLevel::kInfo, absl::StrCat("leaving: no longer ready, but serving for ",
                                             delay.count(), " ms before the drain"));
  std::this_thread::sleep_for(delay);
}

void ManagerCore::Drain(std::chrono::milliseconds limit, absl::AnyInvocable<void()> stopped) {
  if (Inherited()) return stopped();
  constexpr std::chrono::milliseconds kLongest{UINT32_MAX};
  const TimePoint deadline =
      context_.clock->Now() + std::clamp(limit, std::chrono::milliseconds(0), kLongest);
  std::vector<std::shared_ptr<Peer>> peers;
  Activity activity, serving, calls;
  {
    std::lock_guard lock(mutex_);
    if (phase_ == Phase::kRunning) {
      on_stopped_.push_back(std::move(stopped));
      stopped = nullptr;
      if (drain_deadline_.has_value()) return;
      drain_deadline_ = deadline;
      calls.swap(program_calls_);
      draining_.store(true, std::memory_order_release);
      activity = activity_;
      serving = std::move(serving_);
      peers = AllPeers();
    }
  }
  if (stopped != nullptr) return BeginStop(std::move(stopped));
  if (calls != nullptr) LogDrain(*this);
  // Refuse dials, so that a balancer without health checks passes over this server. Members must still
  // be able to connect, because running calls may need them.
  if (has_drain_delay_ && ServesOnlyClients()) acceptor_.StopAccepting();
  context_.loops->PostIfRunning(
      0, [self = shared_from_this(), activity, deadline] { self->StartDrainTimer(deadline); });
  const bool stay = KeepsClientsOnDrain();
  for (const auto& peer : peers)
    peer->PostToLinks([deadline, stay](Link& link) { link.Drain(deadline, stay); });
}

std::weak_ptr<void> ManagerCore::DrainProgram() {
  PeerList peers;
  Activity calls;
  {
    std::lock_guard lock(mutex_);
    calls.swap(program_calls_);
    if (phase_ == Phase::kRunning) peers = AllPeers();
  }
  if (calls != nullptr) LogDrain(*this);
  const bool stay = KeepsClientsOnDrain();
  for (const auto& peer : peers)
    peer->PostToLinks([calls, stay](Link& link) { link.DrainProgram(calls, stay); });
  return calls;
}

Activity ManagerCore::program_calls() const {
  std::lock_guard lock(mutex_);
  return program_calls_;
}

void ManagerCore::StartDrainTimer(TimePoint deadline) {
  drain_timer_ = std::make_unique<LoopTimer>(context_.loops->at(0).io(), *context_.clock, [this] {
    ListCalls(
        CallList::kMost, /*library=*/true,
        [log = context_.options.log](const CallsInFlight& calls) { LogDrainLimit(*log, calls); });
    StopAsync([] {});
  });
  drain_timer_->Set(deadline);
}

std::optional<TimePoint> ManagerCore::drain_deadline() const {
  std::lock_guard lock(mutex_);
  return drain_deadline_;
}

Activity ManagerCore::serving() const {
  std::lock_guard lock(mutex_);
  return serving_shares_.lock();
}

// The connection to our own node drains last, because the calls of all others may make nested calls
// over it.
void ManagerCore::OnPeersDrained() {
  const Activity serving = MakeActivity([self = shared_from_this()] { self->BeginStop([] {}); });
  std::shared_ptr<Peer> own;
  {
    std::lock_guard lock(mutex_);
    if (phase_ == Phase::kRunning) own = self_;
  }
  if (own != nullptr) own->HoldUntilIdle(serving);
}

void ManagerCore::StopAsync(absl::AnyInvocable<void()> stopped) {
  if (Inherited()) return stopped();
  context_.orphans->CancelCoroutines();
  BeginStop(std::move(stopped));
}

// A drain comes here as soon as no connection has a call left. Coroutines whose caller has
// disconnected may still run then, and have until the limit of the drain.
void ManagerCore::BeginStop(absl::AnyInvocable<void()> stopped) {
  std::vector<std::shared_ptr<Peer>> peers;
  Activity activity, serving;
  {
    std::lock_guard lock(mutex_);
    if (phase_ == Phase::kNew || phase_ == Phase::kRunning) peers = AllPeers();
    if (phase_ == Phase::kNew) phase_ = Phase::kStopped;
    if (phase_ != Phase::kStopped) {
      on_stopped_.push_back(std::move(stopped));
      stopped = nullptr;
    }
    if (phase_ == Phase::kRunning) {
      phase_ = Phase::kStopping;
      activity = std::move(activity_);
      activity_ = nullptr;
      serving = std::move(serving_);
    }
  }
  if (awaits_signal_.exchange(false)) {
    context_.Log(LogLevel::kWarning,
                 "the program has stopped the manager, but Serve returns only after SIGTERM or "
                 "SIGINT; to end Serve, call raise(SIGTERM) instead of Stop");
  }
  context_.alarms->Close();
  acceptor_.Close();
  const absl::Status why = ManagerStoppedError(Delivery::kMaybeExecuted);
  for (const auto& peer : peers) peer->Shutdown(why, activity);
  if (activity != nullptr) {
    context_.loops->PostIfRunning(0, [self = shared_from_this(), activity] { self->WatchStop(); });
  }
  activity.reset();
  if (stopped != nullptr) stopped();
}

absl::Status ManagerCore::ManagerStoppedError(Delivery delivery) const {
  return DisconnectedError("the manager has been stopped" + context_.loops->StartFailure(),
                           delivery);
}

void ManagerCore::WatchStop() {
  warning_timer_ = std::make_unique<LoopTimer>(context_.loops->at(0).io(), *context_.clock, [this] {
    if (const std::string handlers = context_.orphans->Describe(); !handlers.empty()) {
      context_.Log(
          LogLevel::kWarning,
          absl::StrCat("the stop waits for cancelled handlers that have not returned: ", handlers));
    }
    warning_timer_->Set(context_.clock->Now() + kNextStopWarning);
  });
  warning_timer_->Set(context_.clock->Now() + kFirstStopWarning);
}

void ManagerCore::OnIdle() {
  // What the last events posted (completions, the listeners' end) runs before `stopped` is called:
  // every loop is passed once more.
  const Activity passing = MakeActivity([self = shared_from_this()] { self->OnPassed(); });
  for (size_t i = 0; i < context_.loops->size(); ++i) {
    context_.loops->PostIfRunning(i, [this, i, passing] {
      if (i != 0) return;
      drain_timer_.reset();
      warning_timer_.reset();
      settings_timer_.reset();
    });
  }
}

void ManagerCore::OnPassed() {
  // The host program may destroy its io_contexts as soon as it is told, while handles remain.
  if (!context_.options.io_contexts.empty()) context_.loops->Stop();
  std::vector<absl::AnyInvocable<void()>> stopped;
  {
    std::lock_guard lock(mutex_);
    phase_ = Phase::kStopped;
    stopped.swap(on_stopped_);
  }
  for (auto& callback : stopped) RunCallback(nullptr, callback);
}

void ManagerCore::Join() {
  std::lock_guard lock(join_mutex_);
  context_.workers->Stop();
  context_.loops->Stop();
}

void ManagerCore::Clear() {
  // Handlers may own Connections, and those share this.
  context_.handlers.DropFunctions();
  PeerMap peers;  // destroyed without the lock
  PeerList guests;
  std::shared_ptr<Peer> self;
  std::lock_guard lock(mutex_);
  peers.swap(peers_);
  guests.swap(guests_);
  self.swap(self_);
}

}  // namespace grid::internal
