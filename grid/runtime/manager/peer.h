// Peer: everything about one remote host that outlives a connection to it: its state, the calls
// that wait for a connection, its totals; and, while connected, its Link.
//
// Owned by the ManagerCore; handles (Connection, Subroute) share it and may keep it longer.
// Thread-safe unless a function says otherwise.
//
//                 +-------------- the pause is over --------------+
//                 v                                               |
//   kUnconnected -+-> kConnecting --- refused, unreachable --> kConnectionError
//                        |    ^
//          established   |    |  lost
//                        v    |                any --- RemovePeer, Stop ---> kShutdown
//                      kConnected
//
// A side that only waits to be dialed goes from kUnconnected to kConnected, and back to kConnecting.
//
// A client may dial again while its server drains. If another process responds, the Peer *retires* its
// link, which carries its running calls until the server closes it (peer_successor.cc).
#ifndef GRID_GRID_RUNTIME_MANAGER_PEER_H_
#define GRID_GRID_RUNTIME_MANAGER_PEER_H_

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/base/log_limit.h"
#include "grid/base/retry_budget.h"
#include "grid/loop/loop_timer.h"
#include "grid/mux/session_host.h"
#include "grid/options.h"
#include "grid/peer_watch.h"
#include "grid/runtime/access/credentials.h"
#include "grid/runtime/io/activity.h"
#include "grid/runtime/link/call_cancellation.h"
#include "grid/runtime/link/link_owner.h"
#include "grid/runtime/link/manager_context.h"
#include "grid/runtime/manager/last_calls.h"
#include "grid/runtime/manager/loop_placement.h"
#include "grid/runtime/manager/peer_links.h"
#include "grid/runtime/manager/waiting_calls.h"
#include "grid/stats.h"
#include "grid/transport/transport.h"
#include "handlers/requester.h"
#include "serialization/subroute_id.h"

namespace grid {
struct CallArgs;
class StreamEnd;
}  // namespace grid

namespace grid::internal {

class ManagerCore;
class Dialer;
class Peer;

using PeerList = std::vector<std::shared_ptr<Peer>>;

// Handles a transport between its handshake and its Link, while the previous Link ends. Notes
// whether the connection was closed meanwhile. Keeps the messages that a peer sends behind its
// ConnectResponse; with too many of them, the connection counts as closed.
class ParkedTransport final : public TransportHandler {
 public:
  void OnMessage(BytesView message) override {
    bytes_ += sizeof(std::string) + message.size();
    closed_ = closed_ || bytes_ > kMostBytes;
    if (!closed_) messages_.emplace_back(AsText(message));
  }
  void OnWritten() override { written_ = true; }
  void OnClosed(CloseCause, std::string_view) override { closed_ = true; }
  bool written() const { return written_; }
  bool closed() const { return closed_; }
  const std::vector<std::string>& messages() const { return messages_; }

 private:
  static constexpr size_t kMostBytes = size_t{1} << 20;

  std::vector<std::string> messages_;
  size_t bytes_ = 0;
  bool written_ = false;
  bool closed_ = false;
};

// How a connection was made, as the extension `identity` has told it. Empty without that.
struct Origin {
  uint64_t number = 0;      // DialerIntroduction::number
  bool reverse = false;     // the end has dialed that the protocol's rule does not name
  uint64_t lost = 0;        // with `reverse`: the only connection of that process that it replaces
  std::string dialed = {};  // the name that was dialed
  std::string remote = {};  // the own name of the other end
};

// A connection whose handshake has succeeded, about to become a Link.
struct Established {
  Activity activity;                             // what Stop waits for, until the link has it
  Activity serving;                              // what Drain waits for, until the link has drained
  std::unique_ptr<ParkedTransport> parked = {};  // outlives the transport
  Buffer first;  // to be written first: the acceptor's ConnectResponse; outlives the transport
  bool writing = false;  // or being written already: the dialler's ConnectRequest
  std::unique_ptr<Transport> transport;
  IoLoop* loop = nullptr;
  std::shared_ptr<LoopPlacement::Place> place;  // on that loop, if a listener has chosen it
  InstanceId instance{};                        // of the remote process
  Extensions extensions;                        // that both speak
  CallerIdentity identity;                      // of the remote process
  Proof proof;                                  // of that identity
  Origin origin;
  std::optional<uint64_t> order = {};  // AcceptedTransport::order, if we have accepted it
  bool draining = false;  // AcceptorIntroduction::draining
};

// `timeout` after `now`, which is cut to the 49 days that the protocol can express.
TimePoint DeadlineAfter(TimePoint now, std::chrono::milliseconds timeout);
// The earlier of a call's timeout and its deadline. If it has neither, `fallback` is its timeout.
template <typename Options>
TimePoint DeadlineOf(const Options& options, TimePoint now, std::chrono::milliseconds fallback) {
  if (options.deadline != TimePoint::max()) fallback = std::chrono::milliseconds::max();
  return std::min(options.deadline,
                  DeadlineAfter(now, options.timeout.count() != 0 ? options.timeout : fallback));
}

class Peer final : public LinkOwner, public std::enable_shared_from_this<Peer> {
 public:
  // A member of the mesh, or a client of ours, which lives as long as its one connection. Or a
  // node that we dial as a client although we are a member (GuestConnection). Or our own manager,
  // whose link has a LoopbackTransport. Or a client that does not speak the protocol, such as one
  // over HTTP: its link has that transport too, and this process makes the calls for it. Or the same
  // for one call that another member has forwarded.
  enum class Kind { kMember, kClient, kGuest, kSelf, kRelayed, kForwarded };
  struct Guest {
    std::string name;               // that we connect under
    std::string service_name = {};  // as in DialRequest
  };

  // `written`: the member's name as the program wrote it. Without a `home`, LoopPlacement chooses it.
  Peer(std::shared_ptr<ManagerCore> core, std::string host, std::optional<size_t> home,
       Kind kind = Kind::kMember, std::string_view written = {});
  Peer(std::shared_ptr<ManagerCore> core, std::string host, Guest guest);
  ~Peer();

  const std::shared_ptr<ManagerCore>& core() const { return core_; }
  BufferPool& pool() const { return *context_.pool; }
  // Whether it was removed, or its manager stopped. The manager may have a new Peer for the host by now.
  bool ended() const { return ended_.load(std::memory_order_acquire); }
  const std::string& host() const { return host_; }
  // As DialRequest::address. Must be set before Start.
  const std::string& address() const { return address_; }
  void set_address(std::string address) { address_ = std::move(address); }
  // A member that ManagerOptions::allow_join has admitted. It is never dialed, and ends with its
  // connection. Set under the lock of the ManagerCore.
  bool unlisted() const { return unlisted_; }
  void set_unlisted(bool unlisted) { unlisted_ = unlisted; }
  bool is_self() const { return kind_ == Kind::kSelf; }
  bool is_client() const { return kind_ == Kind::kClient || is_relayed(); }
  bool is_relayed() const { return kind_ == Kind::kRelayed || kind_ == Kind::kForwarded; }
  // Whether it counts for max_clients. A forwarded call counts where its client is connected.
  bool takes_client_place() const { return is_client() && kind_ != Kind::kForwarded; }
  // Of its coming and going. Programs that connect for one call would fill the log.
  LogLevel level() const { return kind_ == Kind::kMember ? LogLevel::kInfo : LogLevel::kDebug; }
  // Null unless the kind is kGuest.
  const Guest* guest() const { return kind_ == Kind::kGuest ? &guest_ : nullptr; }

  // Begins to dial, or to wait for the peer's dial.
  void Start();
  // Any thread. Ends the pause before the next attempt, because the host has a new address.
  void DialNow();
  // Whether a node has connected with us under this name as its own.
  bool name_confirmed() const { return name_confirmed_.load(std::memory_order_relaxed); }
  // Ends the connection and all waiting calls, for good. Holds `activity` until that is done.
  void Shutdown(const absl::Status& why, Activity activity);
  // The same for a relayed client that has gone.
  void EndRelay(Activity activity);
  // The same for a client whose place another Peer has taken.
  void Replace(Activity activity);
  // The connections that this Peer has made, including retired ones.
  std::vector<std::shared_ptr<Link>> Links() const;
  // Calls `use` for each of those, on its thread. Any thread.
  void PostToLinks(const std::function<void(Link&)>& use);
  // For our own node, after Drain: holds `serving` until no call to it is left.
  void HoldUntilIdle(const Activity& serving);

  // If another process of the same name has replaced the connection of the process `instance`: the
  // address of that other one. Nothing: `instance` may connect.
  std::optional<std::string> DisplacedBy(const InstanceId& instance) const;
  // Whether a reverse dial of the process `instance` has crossed a dial of ours, which wins.
  bool Crosses(const InstanceId& instance, const Origin& reverse) const;
  // Whether this peer has had a connection since we accepted the dial of this order. Its dialer has then
  // abandoned that dial, or does not need it.
  bool IsLate(uint64_t order) const { return order < order_; }
  // For a client's new Peer, before its connection is installed.
  void SetOrder(uint64_t order) { order_ = order; }
  uint64_t order() const { return order_; }
  // The name that `instance` has dialed for its present connection; empty if it has none.
  std::string DialedAs(const InstanceId& instance) const;
  // On the thread of `established.loop`. Ends the present link, if there is one, then starts the
  // new one.
  void Establish(Established established);

  // Makes the metrics count calls with `subroute`, an id for handler 0, under `path`.
  void RegisterName(const SubrouteId& subroute, const std::string& path) const;
  // Counts a call that has not left.
  void CountUnsent(HandlerId handler, const SubrouteId* subroute, const absl::Status& why) const;
  // The errors that no further attempt could fix.
  absl::Status CheckCall(HandlerId handler, const Compression& compression) const;
  // Each makes one attempt, without the client interceptors. The program's calls begin in start_call.h.
  void StartRequest(HandlerId handler, const SubrouteId* subroute, PayloadRef payload,
                    const RequestOptions& options, ReplyHandler completion, bool is_retry = false);
  // For a layer that keeps deadlines and cancels by itself, as that of actors does. It reads no clock.
  void StartAttempt(HandlerId handler, PayloadRef payload, const CallMeta& meta, TimePoint deadline,
                    Priority priority, ReplyHandler completion,
                    const std::shared_ptr<CallCancellation>& cancellation);
  // With a `group`, a stream that waits does so here only for the first dial, and then at all these peers.
  absl::StatusOr<Stream> OpenStream(HandlerId handler, const SubrouteId* subroute,
                                    BytesView initial, const StreamOptions& options,
                                    const OutcomeReport& report = {}, const PeerList& group = {});
  TimePoint DeadlineIn(std::chrono::milliseconds timeout) const {
    return DeadlineAfter(context_.clock->Now(), timeout);
  }
  // With `first_dial`, it fails instead of waiting for any later dial.
  void StartWaitConnected(TimePoint until, WriteHandler handler, bool first_dial = false);

  // The manager's client interceptors; null if it has none.
  const InterceptorChain* interceptors() const { return interceptors_; }
  // The process at the other end. Without a connection only its `host` is set.
  std::shared_ptr<const Caller> Remote() const;
  // Closes the connection that has this number, and says whether there is one.
  bool Disconnect(uint64_t connection);

  // Our credentials have changed: proves the new ones, if we have dialed and the peer revokes.
  void BeginRenewal();
  // Replaces the proof of the connection. False if that is with another process or identity.
  bool Renew(const InstanceId& instance, const CallerIdentity& identity, Proof proof);
  // For the Dialer: an attempt at a renewal is over.
  void OnRenewalEnded(const absl::Status& outcome);
  // Closes each connection whose proof has been revoked, and ends the streams that the rules deny.
  void ApplyRevocations();
  // What the caller has presented on the accepted connection with this number, if that still exists.
  std::optional<Proof> ProofOf(uint64_t connection) const;

  ConnectionState state() const;
  // Whether a call would be sent now, or in a moment.
  bool TakesCalls() const;
  bool drains() const {
    std::lock_guard lock(mutex_);
    return PeerDrain() != DrainScope::kNone;
  }
  // Fails as an unordered call would, if the first dial has not ended yet.
  absl::Status CheckTried();
  // Whether writes to the connection have made no progress for a while.
  bool IsStalled() const;
  // Link::bulk_input_at of the connection, or the clock's epoch without one.
  TimePoint LastBulkInput() const;
  // Whether this side dials, and no node has responded yet. A second dialer would fare no better.
  bool awaits_node() const { return awaits_node_; }
  ConnectionStats Stats() const;
  // Adds the calls that wait here.
  void ListIn(CallList& list) const;
  // Why the last dial has failed. OK before the first failure, and once a dial has succeeded.
  absl::Status dial_error() const;
  // Whether the last connection has timed out, and the host has responded to no dial since.
  bool is_silent() const { return silent_; }

  // For the pauses of RoutedRequest. Calls `over` once, never inside this call: with OK at
  // `until`, or earlier when a connection is made; with an error when the peer is shut down, or by
  // EndWaiter with the returned number. kResourceExhausted: see WaitingCalls.
  absl::StatusOr<uint64_t> Pause(UnsentCall call, TimePoint until,
                                 absl::AnyInvocable<void(absl::Status)> over);
  // The same, but it lasts until the next dial has ended. An error unless the connection was lost
  // recently.
  absl::StatusOr<uint64_t> AwaitRedial(const UnsentCall& call,
                                       absl::AnyInvocable<void(absl::Status)> over);
  // Whether there has been a connection, and no dial has failed since.
  bool MayBeBackSoon() const;
  void EndWaiter(uint64_t number, const absl::Status& why);
  bool HasWaiters() const;
  // Ends the waiting calls whose time is up, and returns the next deadline. `all`: fails every one,
  // because the manager can't start. Unless it has `started`, a pause before a retry lasts until the
  // call's deadline. Any thread.
  TimePoint EndDueWaiters(bool started = true, bool all = false);
  LastCalls& last_calls() { return last_calls_; }
  // Adds to the retry budget.
  void CountRetriable() { retriable_calls_.fetch_add(1, std::memory_order_relaxed); }
  // Whether a call that the peer has rejected for overload may be retried; counts it otherwise.
  bool TakeRetry(HandlerId handler, const SubrouteId* subroute);
  const LoopRef& home() const { return home_; }
  // The link, if it takes calls and the caller runs on its loop; otherwise null.
  Link* LinkHere() const;
  // The link, if both it and the caller are on the home loop, also while the peer drains; otherwise null.
  // For a completion with its own executor, also LinkHere.
  Link* LinkFor(const ReplyHandler& completion) const;

  // --- For the Dialer, on the home loop ---

  // Whether the protocol's rule lets this side dial. Otherwise its dials are reverse dials.
  bool dials() const { return dials_; }
  bool MayDialInReverse() const;
  uint64_t last_number() const;  // Origin::number of the last connection
  // The host's name with a final dot, if the program wrote one; otherwise empty.
  const std::string& absolute_name() const { return absolute_name_; }
  void OnAttempt();
  void SetAwaitsResponse(bool awaits) { awaits_response_ = awaits; }
  void SetAwaitsNode(bool awaits) { awaits_node_ = awaits; }
  // Retries go on waiting after an `extra` attempt.
  void OnAttemptFailed(const absl::Status& why, bool extra);
  void OnDialRefused() { silent_ = false; }
  // Whether a call of the program waits for a connection, or has failed without one since OnAttempt.
  bool IsInDemand() const;
  void OnReverseDialUnsupported();
  // Reports that the peer should have dialed by now.
  void OnNotDialed();
  // For a client: uses the connection that another Peer has to the same node, for as long as that
  // lasts. That node is the process `instance`, or else the one whose own name is host(). False if
  // there is no such connection. A draining connection does not replace the present one.
  bool ShareConnection(const std::optional<InstanceId>& instance);
  // Whether the server drains, and calls want another process at its address.
  bool SeeksSuccessor() const;
  // Whether the server may still run ordered calls, which calls to a successor could overtake.
  bool HasOrderedCalls() const;
  // The greatest Caller::connection of the draining links, which a dial must not replace; 0: none.
  uint64_t NewestDrainingLink() const;

 private:
  using Waiter = WaitingCall;
  // Session::UnfinishedLines of a lost link. They still hold up a move if its process is reached again.
  struct LostLines {
    // Both run on the link's loop.
    static LostLines Of(Link& link);
    void PassTo(Link& link) const;

    InstanceId instance{};
    std::vector<uint64_t> lines;
  };

  void OnLinkDown(Link& link, const absl::Status& why, std::string_view cause) override;
  void OnLinkDrained(Link& link) override;
  void OnPeerDraining(Link& link, bool known) override;
  DrainScope PeerDrain() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Whether the server drains, and this client may look for another one.
  bool MayMove() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // `first`: for this connection.
  void OnDrainNotice(const Link& link, bool first);
  // Home loop. Stops using the current link for new calls. Returns false if there is none.
  bool Retire(const Activity& activity) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns false if `link` is not retired.
  bool OnRetiredLinkDown(Link& link, const absl::Status& why, std::string_view cause);
  // For a new link. The program's calls go on waiting if its peer drains.
  std::vector<Waiter> TakeWaitersFor(const Link& link) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // `worked`: the connection before was a good one, so there is no pause.
  void Connect(bool worked);
  bool YieldsToLink(const InstanceId& instance, const Origin& origin) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns the link if it leads to the node that `alias` looks for, and reports its end to `alias`.
  std::shared_ptr<Link> Lend(Peer& alias, const std::optional<InstanceId>& instance,
                             bool also_draining);
  // Tells the names that shared `link` that it has ended, so that each dials for itself.
  static void ReportDownTo(const PeerLinks::Aliases& aliases, Link& link, const absl::Status& why);
  // Returns the result of PeerEvents::Report.
  bool Report(PeerEvent::Kind kind, const Link& link, const absl::Status& why,
              const Activity& activity) const;
  void Install(Established established);
  LoopPlacement::Use UseOfHome() const {
    return dials_ && !is_self() ? LoopPlacement::kWillDial : LoopPlacement::kMayDial;
  }
  void End(const absl::Status& why, Activity activity, std::string_view cause);
  // True in a forked child: no thread serves the connection there, and a lock may stay locked.
  bool Inherited() const { return home_.loops->Inherited(); }
  // Whether the remote node has only one connection under this name at a time.
  bool owns_name() const { return kind_ == Kind::kMember || kind_ == Kind::kClient; }
  // Hands a request to the link, or has it wait for one. `here`: LinkHere(). `cancellation` may be
  // null.
  void Send(Link* here, CallArgs&& args, const RequestOptions& options, ReplyHandler completion,
            const std::shared_ptr<CallCancellation>& cancellation);
  void SendFromElsewhere(const CallArgs& args, const RequestOptions& options,
                         ReplyHandler completion,
                         const std::shared_ptr<CallCancellation>& cancellation);
  void RegisterName(HandlerId handler) const;
  // Whether a call waits while there is no connection. The link to ourselves is never far away.
  bool Waits(bool wait_for_ready) const { return wait_for_ready || is_self(); }
  // While our own node drains, it takes only the nested calls of running ones.
  absl::Status CheckOwnDrain(HandlerId handler, const SubrouteId* subroute, ParentCall parent);
  absl::Status DrainingError() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<uint64_t> Wait(const UnsentCall& call, TimePoint until, Waiter::Ready ready,
                                bool awaits_first_dial = false);
  // Waits at all peers, and calls `ready` once: with the first link, or with the last error.
  static void WaitForAny(const PeerList& group, const UnsentCall& call, TimePoint until,
                         StreamEnd& end, Waiter::Ready ready);
  // Withdraws the waiter `number` once the stream has opened or ended.
  void WithdrawAfterWait(StreamEnd& end, uint64_t number);
  // Whether there has been neither a connection nor a failed dial.
  bool IsUntried() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return state_ != ConnectionState::kConnected && last_error_.empty() &&
           !has_identity_.has_value();
  }
  void FailCallsThatAwaitFirstDial();
  void NoteDemand() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<uint64_t> AddWaiter(TimePoint deadline, Waiter waiter)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void WatchDeadlines();
  void ExpireWaiters();
  absl::Status CheckPayload(std::string_view what, size_t bytes);
  void Count(Drop drop) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { Count(DropName(drop)); }
  void Count(std::string_view drop) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    ++totals_.drops[std::string(drop)];
  }
  // The connection that takes new calls to the library's handlers, or to the program's.
  std::shared_ptr<Link> Usable(bool of_library) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The error of a call that does not wait. Counts the call if the peer drains.
  absl::Status NotConnected() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void CancelRequest(const std::shared_ptr<CallCancellation>& cancellation);

  const std::shared_ptr<ManagerCore> core_;
  ManagerContext& context_;
  const InterceptorChain* const interceptors_;
  const std::string host_;
  const Kind kind_;
  const bool dials_;
  // On the loop of the own link, or else on the home loop. Null for a client without a link,
  // and at the end.
  std::shared_ptr<LoopPlacement::Place> place_ ABSL_GUARDED_BY(mutex_);
  const LoopRef home_;  // where dialling and waiting are timed
  Guest guest_;
  std::string address_;
  const std::string absolute_name_;
  std::atomic<bool> unlisted_{false};
  std::atomic<bool> name_confirmed_{false};
  std::atomic<bool> awaits_node_{false};
  std::atomic<bool> awaits_response_{false};  // our Connect is in flight

  // The link, for callers on its own thread: no lock, no reference count. link_loop_ names the
  // loop; local_[i] is touched on loop i only.
  std::atomic<IoLoop*> link_loop_{nullptr};
  std::vector<Link*> local_;
  std::atomic<bool> ended_{false};  // state_ is kShutdown

  std::atomic<uint64_t> retriable_calls_{0};
  RetryBudget retry_budget_;
  LastCalls last_calls_;

  // Home loop only.
  std::unique_ptr<Dialer> dialer_, renewer_;
  std::unique_ptr<LoopTimer> wait_timer_;

  mutable std::mutex mutex_;
  ConnectionState state_ ABSL_GUARDED_BY(mutex_) = ConnectionState::kUnconnected;
  PeerLinks links_ ABSL_GUARDED_BY(mutex_);
  Origin origin_ ABSL_GUARDED_BY(mutex_);           // of the own link, or of the last one
  std::atomic<uint64_t> order_{0};  // of that link: when we have accepted it, or our dial has ended
  TimePoint connected_at_ ABSL_GUARDED_BY(mutex_);  // of the own link
  TimePoint lost_at_ ABSL_GUARDED_BY(mutex_) = TimePoint::min();  // the last link
  // Whether the peer speaks the extension `identity`; nothing before the first handshake.
  std::optional<bool> has_identity_ ABSL_GUARDED_BY(mutex_);
  LostLines lost_lines_ ABSL_GUARDED_BY(mutex_);   // until the next link
  bool renewing_ ABSL_GUARDED_BY(mutex_) = false;  // the first attempt has not ended
  WaitingCalls waiters_ ABSL_GUARDED_BY(mutex_){context_.options.limits, host_};
  bool demanded_ ABSL_GUARDED_BY(mutex_) = false;  // since the last attempt began
  std::string last_error_ ABSL_GUARDED_BY(mutex_);
  absl::Status dial_error_ ABSL_GUARDED_BY(mutex_);
  std::atomic<bool> silent_{false};
  absl::Status shutdown_why_ ABSL_GUARDED_BY(mutex_);
  std::optional<InstanceId> last_instance_ ABSL_GUARDED_BY(mutex_);
  // The process of the same name whose connection the present one has replaced.
  std::optional<InstanceId> displaced_ ABSL_GUARDED_BY(mutex_);
  bool same_name_ ABSL_GUARDED_BY(mutex_) = false;  // refused: another process has our name
  // Logs a host that stays unreachable at once, then hourly. Each reason counts by itself, so that
  // a refusal does not hide behind an earlier "not reachable".
  LogLimit failures_ ABSL_GUARDED_BY(mutex_){std::chrono::hours(1), 16};
  ConnectionStats totals_ ABSL_GUARDED_BY(mutex_);  // of the links that have ended
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_PEER_H_
