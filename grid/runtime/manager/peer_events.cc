#include "grid/runtime/manager/peer_events.h"

#include <algorithm>
#include <atomic>

#include "grid/runtime/io/process_mark.h"
#include "grid/runtime/manager/handshake.h"
#include "handlers/delivery.h"
#include "handlers/internal/user_code.h"

namespace grid::internal {
namespace {

// Clients choose their own names, so the names that are remembered need a bound.
constexpr size_t kMostRememberedNames = 20'000;

}  // namespace

struct PeerEvents::Watcher {
  using Function = std::function<void(const PeerEvent&)>;

  void Call(const PeerEvent& event) {
    std::lock_guard lock(mutex);
    // A copy, because the function may end its own watch.
    if (const std::shared_ptr<Function> running = function) {
      RunCallback(nullptr, [&] { (*running)(event); });
    }
  }
  void End() {
    if (process.Inherited()) return;
    ended = true;
    std::lock_guard lock(mutex);
    function = nullptr;
  }

  Guests guests = Guests::kWithout;
  ProcessMark process;
  std::atomic<bool> ended{false};
  std::recursive_mutex mutex;  // held while the function runs
  std::shared_ptr<Function> function;
};

PeerWatch PeerEvents::Watch(std::function<void(const PeerEvent&)> function, Guests guests,
                            const Activity& activity) {
  if (function == nullptr) return {};
  const auto watcher = std::make_shared<Watcher>();
  watcher->guests = guests;
  watcher->process.Set();
  watcher->function = std::make_shared<Watcher::Function>(std::move(function));
  PeerWatch handle(std::shared_ptr<void>(nullptr, [watcher](void*) { watcher->End(); }));
  std::lock_guard lock(mutex_);
  std::erase_if(watchers_, [](const auto& one) { return one->ended.load(); });
  watchers_.push_back(watcher);
  for (const auto& [host, peer] : connected_) Deliver({.peer = peer}, {watcher}, activity);
  return handle;
}

bool PeerEvents::Report(PeerEvent event, bool of_guest, const Activity& activity) {
  std::lock_guard lock(mutex_);
  if (of_guest) {
    Watchers interested = watchers_;
    std::erase_if(interested, [](const auto& one) { return one->guests == Guests::kWithout; });
    return Deliver(event, std::move(interested), activity);
  }
  const std::string& host = event.peer.host;
  const auto open = connected_.find(host);
  if (event.kind == PeerEvent::Kind::kDisconnected) {
    if (open == connected_.end() || open->second.connection != event.peer.connection) return false;
    connected_.erase(open);
    return Deliver(event, watchers_, activity);
  }
  if (open != connected_.end()) {
    if (open->second.connection > event.peer.connection) return false;
    Deliver({PeerEvent::Kind::kDisconnected, open->second,
             DisconnectedError(kReplaced, Delivery::kMaybeExecuted)},
            watchers_, activity);
  }
  connected_.insert_or_assign(host, event.peer);
  if (last_process_.size() >= kMostRememberedNames + connected_.size()) {
    std::erase_if(last_process_, [&](const auto& one) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return !connected_.contains(one.first);
    });
  }
  InstanceId& last = last_process_.try_emplace(host, event.peer.instance).first->second;
  if (std::exchange(last, event.peer.instance) != event.peer.instance) {
    event.kind = PeerEvent::Kind::kRestarted;
  }
  return Deliver(event, watchers_, activity);
}

bool PeerEvents::Deliver(const PeerEvent& event, Watchers watchers, const Activity& activity) {
  if (watchers.empty() || activity == nullptr) return false;
  const bool for_program = std::any_of(watchers.begin(), watchers.end(), [](const auto& one) {
    return one->guests == Guests::kWithout && !one->ended;
  });
  loops_->at(0).Post([event, watchers = std::move(watchers), activity] {
    for (const auto& watcher : watchers) watcher->Call(event);
  });
  return for_program;
}

}  // namespace grid::internal
