// StreamHealth: whether the streams of a group should avoid one peer on one subroute.
//
// A peer is avoided while a far larger share of its recent streams fails than at the others, whatever
// the status. A PeerHealth detects that and times the probes. The avoidance ends once probes pass, or
// once the others fail as often, as they do if they can't take the additional streams.
//
// A failure is an error for which the peer is responsible:
//
// - One event can end all open streams, so their failures count once, unless an older stream has
//   succeeded between them.
// - Watches and long polls time out at every peer. So a timeout is a failure only if no stream of its
//   handler has succeeded here meanwhile, and another peer has served all, with under half as many open.
//
// A state machine without threads or a clock. A turn is Position::calls, which each new stream raises.
#ifndef GRID_GRID_RUNTIME_GROUP_STREAM_HEALTH_H_
#define GRID_GRID_RUNTIME_GROUP_STREAM_HEALTH_H_

#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "grid/base/clock.h"
#include "grid/runtime/group/peer_health.h"
#include "handlers/handler_id.h"

namespace grid::internal {

class StreamHealth {
 public:
  using Position = PeerHealth::Position;
  // Lists the other peers that could have got a stream. Called only if needed, as groups can be large.
  using Others = absl::FunctionRef<std::vector<const StreamHealth*>()>;

  // kBound: by Hash or LocalFirst. kLater: the first choice could not take the stream.
  enum class Choice { kBound, kFirst, kLater };
  // kAnswered: with an error that is no failure of the peer, such as kNotFound.
  enum class End { kSucceeded, kAnswered, kCancelled, kFailed, kTimedOut };
  struct Stream {
    uint64_t turn = 0;
    uint32_t period = 0;
    bool bound = false, probe = false;
  };

  bool avoided() const { return health_.avoided(); }
  double failure_share() const { return failure_share_; }
  bool Accepts(Choice choice, const Position& at) const;
  // True also if no stream of the handler has ended yet.
  bool LastSucceeded(HandlerId handler) const;

  // Must precede Accepts. `usual_share` is the lowest failure_share() of the peers that are in use.
  void Advance(const Position& at, double usual_share);
  // OnEnded must follow once.
  Stream OnBegun(HandlerId handler, Choice choice, const Position& at);
  // A probe passes at its first message, or after a second without a failure.
  void OnFirstMessage(const Stream& stream, const Position& at);
  // `present`: the peer takes calls, and does not drain.
  void OnEnded(const Stream& stream, HandlerId handler, End end, bool present, const Position& at,
               Others others);

 private:
  // The streams of one handler.
  struct History {
    uint32_t open = 0;
    bool last_succeeded = true;
    uint64_t success_turn = 0;  // the latest; 0: none
    // The latest turn at which one ended without success, or at which the peer was absent.
    uint64_t unserved_turn = 0;
  };

  bool IsCurrentProbe(const Stream& stream) const {
    return stream.probe && stream.turn == probe_turn_ && health_.probing();
  }
  bool ShowsHang(const Stream& stream, HandlerId handler, Others others) const;
  void Learn(bool failed, double others_rate, const Position& at);

  PeerHealth health_;
  absl::flat_hash_map<uint16_t, History> histories_;  // by handler
  double failure_share_ = 0;                          // a moving average
  uint64_t probe_turn_ = 0;                           // of the latest probe
  TimePoint probe_began_;
  uint64_t failure_turn_ = 0;  // of the latest failure that has counted
  uint64_t oldest_success_ =
      UINT64_MAX;  // the lowest turn of the streams that have succeeded since
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_STREAM_HEALTH_H_
