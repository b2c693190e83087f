// PeerSet: the peers of a PeerGroup, which of them is next, and what is known about their health.
//
// Calls avoid a peer on all subroutes while it is not connected, and on one subroute while its
// PeerHealth there says so. An avoided peer is still tried after all others have failed.
// It gets one call at a time as a probe. So a peer that fails fast does not attract the calls of
// LeastOutstanding, and a hung disk moves only the keys of its own subroute.
//
// Streams have a StreamHealth beside it, so that they never change where calls go. They avoid a peer by
// either record. Thread-safe.
#ifndef GRID_GRID_RUNTIME_GROUP_PEER_SET_H_
#define GRID_GRID_RUNTIME_GROUP_PEER_SET_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/base/retry_budget.h"
#include "grid/routing/rotation.h"
#include "grid/routing/routing.h"
#include "grid/runtime/group/hedge_delay.h"
#include "grid/runtime/group/peer_health.h"
#include "grid/runtime/group/stream_health.h"
#include "grid/stats.h"
#include "handlers/handler_id.h"
#include "handlers/requester.h"

namespace grid::internal {

class ManagerContext;
class ManagerCore;
class Peer;

// The canonical names of the hosts that a call is restricted to, each once.
using GroupView = std::vector<std::string>;

struct GroupMember {
  GroupMember(std::string name, bool is_self) : host(std::move(name)), here(is_self) {}

  const std::string host;
  const bool here;
  std::atomic<uint32_t> outstanding{0};
  // The rest is guarded by the mutex of the set.
  std::shared_ptr<Peer> peer;                            // null until it is needed
  bool disconnected = false;                             // or stalled; a call has found it so
  absl::flat_hash_map<uint16_t, uint32_t> open_streams;  // by handler, on all subroutes
};

// Tracks whether a peer has stopped responding to calls that other peers serve.
struct PeerSilence {
  void OnResponse(TimePoint now);
  void OnOvertaken(TimePoint begun, Duration hedge_took);
  // Whether the peer has lost to a hedge, and has not responded for `at_least` and for far longer
  // than that hedge took. In a cluster that is slow everywhere, hedges are slow too.
  bool HasLasted(Duration at_least, TimePoint now) const;

  // The start of the earliest attempt that a hedge has overtaken since the last response.
  TimePoint since = TimePoint::max();
  TimePoint responded_at = TimePoint::min();
  Duration overtaken_in{0};  // the duration of the latest hedge that has won
};

// A member on one subroute, as a Rotation needs it. Guarded by the mutex of the set.
struct GroupEndpoint {
  explicit GroupEndpoint(std::shared_ptr<GroupMember> of)
      : member(std::move(of)), here(member->here), outstanding(member->outstanding) {}
  uint64_t Score(std::string_view key) const;
  // Returns `silence` if the handler has no entry of its own.
  PeerSilence& SilenceOf(HandlerId handler);

  const std::shared_ptr<GroupMember> member;
  const bool here;
  const std::atomic<uint32_t>& outstanding;
  bool left = false;
  uint64_t last_turn = 0;  // of its subroute, when it last got a first attempt
  PeerHealth health;
  StreamHealth stream_health;
  PeerSilence silence;  // of all handlers together
  // For each handler that has lost to a hedge here. Reads from a disk may hang while its page cache
  // still accepts writes, so only a response of the same handler ends this silence.
  std::map<HandlerId, PeerSilence> handler_silence;
};

// The members on one subroute. Guarded by the mutex of the set.
struct GroupSubroute {
  GroupSubroute(uint64_t seed, uint64_t first_turn) : rotation(seed), turn(first_turn) {}

  std::vector<std::shared_ptr<GroupEndpoint>> endpoints;
  Rotation<GroupEndpoint> rotation;
  uint64_t turn;           // counts the first attempts
  uint64_t version = 0;    // of the members that `endpoints` has
  Duration usual_time{0};  // the moving average of its responses
  bool any_left = false;
};

// The destination of one attempt.
struct ChosenPeer {
  explicit operator bool() const { return endpoint != nullptr; }
  GroupMember& member() const { return *endpoint->member; }

  std::shared_ptr<GroupSubroute> subroute = {};  // null: the peer is not in the set
  std::shared_ptr<GroupEndpoint> endpoint = {};  // null: none was chosen
  std::shared_ptr<Peer> peer = {};
  uint32_t period = 0;  // of its health
  bool probe = false;
  StreamHealth::Stream stream = {};
  Rotation<GroupEndpoint>::Endpoints stream_view = {};  // empty: all peers
};

enum class HedgeGrant { kNone, kRefused, kGranted };

// The error of an attempt, as a group reports it. The kNotFound of a removed peer becomes
// kUnavailable, because a caller would take it for the answer of a handler.
absl::Status GroupError(absl::Status error, const Peer& peer);

class PeerSet {
 public:
  using Tried = std::span<const std::shared_ptr<GroupEndpoint>>;

  explicit PeerSet(std::shared_ptr<ManagerCore> core);

  const std::shared_ptr<ManagerCore>& core() const { return core_; }
  // `hosts`: canonical names, each once. What is known about a peer that stays is kept.
  void Assign(const std::vector<std::string>& hosts);
  std::vector<std::string> Hosts() const;
  // Keeps `source`, which calls Assign, for as long as this set lives.
  void KeepSource(std::shared_ptr<void> source) { source_ = std::move(source); }

  // Here and in Pick, `path` is the subroute, or null. A null `view` stands for all peers.
  // For a host of the view that is not in the set, All returns a peer whose calls fail.
  std::vector<ChosenPeer> All(const std::string* path, const GroupView* view);
  // Only the first attempt of a call can be a probe. Report must follow, or OnStreamEnded if the
  // choice is for a stream of the handler `stream`.
  ChosenPeer Pick(const std::string* path, const Routing& routing, Tried tried,
                  const GroupView* view = nullptr, const HandlerId* stream = nullptr);
  // `overtaken_in`: a hedge was quicker, and took this long.
  void Report(const ChosenPeer& to, HandlerId handler, const absl::Status& outcome, TimePoint begun,
              Duration timeout, std::optional<Duration> overtaken_in = std::nullopt);
  void OnStreamMessage(const ChosenPeer& to);
  // kCancelled if the outcome is not known.
  void OnStreamEnded(const ChosenPeer& to, HandlerId handler, const absl::Status& outcome);

  // Counts a call that may be hedged, and returns after how long; nothing with a single peer.
  std::optional<HedgeDelay::Choice> ChooseHedgeDelay(HandlerId handler, double percentile,
                                                     Duration fallback, const GroupView* view);
  // kNone if `tried` are all peers, and kRefused if the budget is used up. `waited` is the time since
  // the call's last refusal. Such a call needs no budget if its peer has been silent meanwhile.
  HedgeGrant TakeHedge(HandlerId handler, Tried tried, const GroupView* view,
                       std::optional<Duration> waited);
  // For HedgeDelay::Add. `hedged_early`: the call has sent an early hedge.
  void AddLatency(HandlerId handler, Duration took, bool hedged_early);

  void Count(uint64_t PeerGroupStats::* counter);
  PeerGroupStats Stats() const;

 private:
  const std::shared_ptr<GroupSubroute>& SubrouteOf(const std::string* path)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  ChosenPeer Choose(const std::shared_ptr<GroupSubroute>& subroute,
                    std::shared_ptr<GroupEndpoint> endpoint) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  const std::shared_ptr<Peer>& PeerOf(GroupMember& member) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  size_t SizeOf(const GroupView* view) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Rotation<GroupEndpoint>::Endpoints EndpointsOf(const GroupSubroute& subroute,
                                                 const GroupView& view) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void UpdateRotation(GroupSubroute& subroute, bool with_probes)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::shared_ptr<GroupEndpoint> PickForStream(GroupSubroute& subroute,
                                               const Rotation<GroupEndpoint>::Endpoints& among,
                                               Routing::Mode mode,
                                               const std::shared_ptr<GroupEndpoint>& usual,
                                               Tried tried, HandlerId handler)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  PeerHealth::Position PositionOf(const GroupSubroute& subroute) const;

  const std::shared_ptr<ManagerCore> core_;
  RetryBudget hedge_budget_;
  const uint64_t seed_;

  mutable std::mutex mutex_;
  std::vector<std::shared_ptr<GroupMember>> members_ ABSL_GUARDED_BY(mutex_);
  // The position of each host in members_, and so in the endpoints of an updated subroute.
  absl::flat_hash_map<std::string, size_t> positions_ ABSL_GUARDED_BY(mutex_);
  uint64_t version_ ABSL_GUARDED_BY(mutex_) = 1;  // changes with members_, and when one disconnects
  absl::flat_hash_map<std::string, std::shared_ptr<GroupSubroute>> subroutes_
      ABSL_GUARDED_BY(mutex_);
  uint64_t subroutes_made_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<HandlerId, HedgeDelay> hedge_delays_ ABSL_GUARDED_BY(mutex_);
  uint64_t later_attempts_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t diverted_streams_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t hedgeable_ ABSL_GUARDED_BY(mutex_) = 0;  // calls
  PeerGroupStats stats_ ABSL_GUARDED_BY(mutex_);

  std::shared_ptr<void> source_;
};

// Waits for all peers at once, until enough of them take calls or too many
// have failed. A draining peer counts only after the first dial of every peer has ended, because one of
// those dials may still reach a peer that takes calls.
void WaitForEnoughConnections(const ManagerContext& context, const std::vector<ChosenPeer>& peers,
                              size_t needed, std::chrono::milliseconds timeout,
                              WriteHandler completion);

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_PEER_SET_H_
