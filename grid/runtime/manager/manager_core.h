// ManagerCore: a manager's table of peers and its lifecycle. Everything that uses it shares its ownership.
//
// Life: made -> Start -> StopAsync -> idle (every link gone, every handler returned) -> Join.
// Thread-safe.
#ifndef GRID_GRID_RUNTIME_MANAGER_MANAGER_CORE_H_
#define GRID_GRID_RUNTIME_MANAGER_MANAGER_CORE_H_

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/base/log_limit.h"
#include "grid/loop/loop_timer.h"
#include "grid/options.h"
#include "grid/runtime/access/dial_rule.h"
#include "grid/runtime/access/settings_watch.h"
#include "grid/runtime/io/activity.h"
#include "grid/runtime/io/service_manager.h"
#include "grid/runtime/link/manager_context.h"
#include "grid/runtime/manager/acceptor.h"
#include "grid/runtime/manager/dialer.h"
#include "grid/runtime/manager/handshake.h"
#include "grid/runtime/manager/loop_placement.h"
#include "grid/runtime/manager/peer_events.h"
#include "grid/stats.h"
#include "grid/transport/network.h"

namespace grid::internal {

class ClusterRules;
class Peer;

class ManagerCore final : public std::enable_shared_from_this<ManagerCore> {
 public:
  explicit ManagerCore(ManagerOptions options);
  ~ManagerCore();

  // Reads and checks what Start and then Listen would, and logs their warnings. Starts nothing.
  absl::Status Check(const std::string& listen);
  absl::Status Start();
  absl::StatusOr<uint16_t> StartListening(const std::string& address);
  // Stops, then calls `stopped` on the thread that ends last; inside this call when nothing runs.
  void StopAsync(absl::AnyInvocable<void()> stopped);
  void Drain(std::chrono::milliseconds limit, absl::AnyInvocable<void()> stopped);
  // A server with a drain delay stands behind a balancer. `admits_members`: NodeOptions::allow_join is set.
  void SetDrainDelay(std::chrono::milliseconds delay, bool admits_members = false);
  // Makes the server fail its readiness check, and then blocks for `delay`.
  void LeaveBalancer(std::chrono::milliseconds delay);
  bool leaving() const { return leaving_; }
  // RunUntilSignal, with a warning if the program stops the manager instead of sending the signal.
  absl::Status ServeUntilSignal(const ServiceSteps& steps);
  // The first step of a node's stop: drains the program's handlers, while the library's own go on
  // serving. The result expires when the calls that were running have ended.
  std::weak_ptr<void> DrainProgram();
  // A share in that result, for a call that no handler serves. Null once any drain has begun.
  Activity program_calls() const;
  // After Drain: when the drain ends at the latest.
  std::optional<TimePoint> drain_deadline() const;
  bool draining() const { return draining_.load(std::memory_order_acquire); }
  // A share in what Drain waits for. Each connection that can bring calls holds one: from before
  // its peer can consider itself connected, until no call runs or can still come. Null once a drain
  // is over: no connection may be made then. Must not be dropped under a lock, as dropping the last
  // share stops the manager.
  Activity serving() const;
  // Ends the threads. Must be called after `stopped`, and not on one of them.
  void Join();
  // After Join, for the destructor of Manager: drops the peers and handlers, which hold references
  // to this.
  void Clear();
  bool OnOwnThread() const;
  // Whether it has started, and has not begun to stop.
  bool IsRunning() const;
  // True in a forked child of the process that started this. Every public operation checks it
  // first, and fails: none of our threads runs in the child, and a lock may stay locked.
  bool Inherited() const { return context_.loops->Inherited(); }

  absl::Status AddPeer(const std::string& host, const std::string& address = {});
  // Adds a peer whose name comes from the cluster, and not from the program (DialRule).
  absl::Status AddLearnedPeer(const std::string& host);
  absl::Status RemovePeer(const std::string& host);
  // Whether ManagerOptions::allow_join matches this name of a Connect.
  bool AllowsJoin(const std::string& host) const;
  // Returns the Peer of such a member, whose Connect has been checked.
  absl::StatusOr<std::shared_ptr<Peer>> AddUnlisted(const std::string& host);
  // Called by a Peer that has lost its connection. Removes it if it is still unlisted.
  void OnUnlistedGone(Peer& peer);
  std::vector<std::string> Peers() const;
  std::vector<Caller> Connections() const;
  absl::Status Disconnect(uint64_t connection);
  // Adds the Peer of a client whose Connect has been checked. It replaces an earlier one of that
  // name. Null when max_clients are connected, which the caller counts. A few more operators fit.
  std::shared_ptr<Peer> AddClient(std::shared_ptr<Peer> client, CallerRole role);
  absl::Status TooManyClientsError() const;
  // Called by the Peer of a client when its connection has ended.
  void OnClientGone(Peer& client);
  // Begins to dial `host` as a client (GuestConnection). Null unless the manager is running.
  // `address` and `service_name` are those of DialRequest.
  std::shared_ptr<Peer> AddGuest(const std::string& host, std::string address,
                                 std::string service_name = {});
  void RemoveGuest(const std::shared_ptr<Peer>& guest);
  // Network::LookUp, which fails unless the manager is running.
  void LookUp(const std::string& name, DnsType type, absl::AnyInvocable<void(DnsResult)> done);
  // The peer or connected client that uses this name in its Connect; null if there is none.
  std::shared_ptr<Peer> FindCaller(const std::string& host) const;
  // The Peer of `host`, which may be our own name; if there is none, one whose calls fail.
  std::shared_ptr<Peer> FindOrMissing(const std::string& host);
  ManagerStats Stats() const;
  // `library`: see CallList.
  void ListCalls(size_t limit, bool library, std::function<void(CallsInFlight)> done);
  std::vector<StuckHandlers> Stuck() const;  // of all routes

  // Runs the watchdog now, and then regularly. It logs blocked threads, and after a failed start it
  // ends the waiting calls, which have no I/O thread for their timers. Does nothing on a virtual clock.
  absl::Status Watch();
  enum class StartFailure { kNone, kRepeatable, kFinal };
  // Records a failed Start, so that the errors of later calls include `why`. After kRepeatable,
  // waiting calls wait for another Start until their deadline. After kFinal, they fail. Does
  // nothing once the manager has started or stopped.
  void NoteFailedStart(const absl::Status& why, StartFailure kind);
  bool start_failed() const { return start_failure_ != StartFailure::kNone; }

  // Manager::WatchPeers.
  PeerWatch WatchPeers(std::function<void(const PeerEvent&)> function, PeerEvents::Guests guests);
  // Whether this is a client that may leave a draining server: see ManagerOptions::move_on_drain.
  bool MovesOnDrain(bool asked_to_stay) const {
    return context_.options.client && cluster_rules_ == nullptr &&
           context_.options.move_on_drain.value_or(!program_watches_ && !asked_to_stay);
  }
  // See ManagerOptions::keep_clients_on_drain.
  bool KeepsClientsOnDrain() const {
    return context_.options.keep_clients_on_drain.value_or(program_watches_ && !has_drain_delay_);
  }
  PeerEvents& events() { return events_; }
  // Makes this manager a part of a cluster. Must be called before Start.
  void SetClusterRules(std::shared_ptr<ClusterRules> rules) { cluster_rules_ = std::move(rules); }
  ClusterRules* cluster_rules() const { return cluster_rules_.get(); }  // null: there is no cluster
  // Whether `host` is known to be the own name of a node, and so no alias of another one.
  bool IsNodeName(const std::string& host) const;
  // The peers that were added by name, without clients and unlisted members.
  std::vector<std::shared_ptr<Peer>> NamedPeers() const;

  ManagerContext& context() { return context_; }
  const ManagerContext& context() const { return context_; }
  Acceptor& acceptor() { return acceptor_; }
  const std::shared_ptr<Network>& network() const { return network_; }
  const std::shared_ptr<LoopPlacement>& placement() const { return placement_; }
  MeshState& mesh() { return mesh_; }
  SettingsWatch& settings() { return settings_; }
  DialRule& dial_rule() { return dial_rule_; }
  // The canonical spelling of a host that the program has written.
  absl::StatusOr<std::string> NameOf(const std::string& host) const;
  // A share in what Stop waits for; null once everything has ended.
  Activity activity() const;
  // Checks all connections and streams at the next look at the settings.
  void PlanRevocations() { revocations_due_ = true; }
  // Whether `caller`, whom the interceptors have admitted, may let the node `name` join.
  bool MayLetJoin(const Caller& caller, const std::string& name) const;
  // kPermissionDenied unless `caller`, whom the interceptors have admitted, may trace, reload and set
  // the log level.
  absl::Status CheckMayAdminister(const Caller& caller, CallAction action) const;

 private:
  enum class Phase { kNew, kRunning, kStopping, kStopped };

  bool ServesOnlyClients() const;
  void OnIdle();
  void OnPassed();
  void OnPeersDrained();
  void BeginStop(absl::AnyInvocable<void()> stopped);
  void StartDrainTimer(TimePoint deadline);
  void WatchStop();
  Duration RunWatchdog();
  absl::Status ManagerStoppedError(Delivery delivery) const;
  absl::StatusOr<std::shared_ptr<Network>> MakeNetwork() const;
  void WatchSettings(const std::shared_ptr<Network>& network);
  // First loop. Acts on changed settings, and plans the next look.
  void LookAtSettings();
  void LogCertificateExpiry(Network& network);
  void AddSettingStats(ManagerStats* stats) const;
  using PeerMap = std::map<std::string, std::shared_ptr<Peer>>;
  PeerMap::const_iterator Locate(const std::string& host) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  using PeerList = std::vector<std::shared_ptr<Peer>>;
  absl::StatusOr<PeerList> Open();
  std::string_view OwnScheme() const {
    const bool tls = context_.options.local.starts_with("https://") ||
                     (context_.options.client && context_.credentials.has_tls_files());
    return tls ? "https" : "http";
  }
  std::optional<Proof> ProofOf(const Caller& caller) const;
  absl::StatusOr<std::shared_ptr<Peer>> AddMember(const std::string& host,
                                                  const std::string& address, bool listed);
  std::shared_ptr<Peer> Self();
  // Whether a new client of this role would take a file descriptor of the reserve.
  bool LacksDescriptorsFor(CallerRole role) const;
  PeerList AllPeers() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  PeerList CopyPeers() const;  // the same for a caller without the lock

  ManagerContext context_;
  const bool in_real_time_ = context_.clock->NewAlarm([] {}) == nullptr;
  DialRule dial_rule_{context_.options, context_.credentials.SendsToken()};
  SettingsWatch settings_;
  std::atomic<bool> revocations_due_{false};
  MeshState mesh_;
  const std::shared_ptr<LoopPlacement> placement_ =
      std::make_shared<LoopPlacement>(context_.loops->size());
  PeerEvents events_{context_.loops};
  std::shared_ptr<ClusterRules> cluster_rules_;
  std::shared_ptr<Network> network_;  // set by Start
  Acceptor acceptor_{*this, context_};

  // First loop only.
  std::unique_ptr<LoopTimer> drain_timer_;
  std::unique_ptr<LoopTimer> warning_timer_;  // during the stop
  std::unique_ptr<LoopTimer> settings_timer_;
  SettingsWatch::Summary settings_seen_;
  LogLimit expiry_warnings_{std::chrono::hours(24), 4};

  // For each loop, the requests of ListCalls that it has yet to run.
  std::vector<std::atomic<int>> listings_ = std::vector<std::atomic<int>>(context_.loops->size());
  std::atomic<bool> draining_{false};
  std::atomic<bool> leaving_{false};
  std::atomic<bool> has_drain_delay_{false};
  std::atomic<bool> admits_members_{false};
  std::atomic<bool> awaits_signal_{false};
  std::atomic<bool> program_watches_{false};
  std::atomic<StartFailure> start_failure_{StartFailure::kNone};
  std::mutex join_mutex_;  // held by Join while it waits
  mutable std::mutex mutex_;
  Phase phase_ ABSL_GUARDED_BY(mutex_) = Phase::kNew;
  Activity activity_ ABSL_GUARDED_BY(mutex_);  // our own share: given up by StopAsync
  std::weak_ptr<void> shares_ ABSL_GUARDED_BY(mutex_);
  Activity serving_ ABSL_GUARDED_BY(mutex_);  // our own share: given up by Drain
  std::weak_ptr<void> serving_shares_ ABSL_GUARDED_BY(mutex_);
  Activity program_calls_ ABSL_GUARDED_BY(mutex_) = MakeActivity([] {});
  std::optional<TimePoint> drain_deadline_ ABSL_GUARDED_BY(mutex_);
  std::vector<absl::AnyInvocable<void()>> on_stopped_ ABSL_GUARDED_BY(mutex_);
  PeerMap peers_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Peer> self_ ABSL_GUARDED_BY(mutex_);  // made when first asked for
  PeerList guests_ ABSL_GUARDED_BY(mutex_);
  uint64_t guests_made_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t clients_ ABSL_GUARDED_BY(mutex_) = 0;   // of peers_
  size_t unlisted_ ABSL_GUARDED_BY(mutex_) = 0;  // of peers_
  ConnectionStats clients_gone_ ABSL_GUARDED_BY(mutex_);
  ConnectionStats http_clients_gone_ ABSL_GUARDED_BY(mutex_);  // a part of `clients_gone_`
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_MANAGER_CORE_H_
