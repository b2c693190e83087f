// StreamHealth: whether the streams of a group should avoid one peer on one subroute.
//
// It decides which ends of streams are evidence, and a PeerHealth weighs that evidence.
//
// - A cancellation, a drain or a lost connection is no evidence.
// - One event can end all open streams, so failures of streams that were open together count once.
// - A peer that completes streams of a handler is only busy if it refuses others with kResourceExhausted.
// - Watches and long polls time out at every peer, even if a few succeed. So a timeout is a failure only
//   if no stream of its handler has succeeded here meanwhile. Another peer that could have got the
//   stream must also have had only successes meanwhile, and have less than half as many open. Each such
//   timeout counts, because each stream has waited in vain.
// - A probe has passed at its first message, or after a second without a failure.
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
  // Lists other peers of the subroute. It is called only if they matter, because groups can be large.
  using Others = absl::FunctionRef<std::vector<const StreamHealth*>()>;

  // kBound: by Hash or LocalFirst. kLater: the first choice could not take the stream.
  enum class Choice { kBound, kFirst, kLater };
  // kAnswered: with an error that is no failure of the peer, such as kNotFound.
  enum class End { kSucceeded, kAnswered, kCancelled, kFailed, kExhausted, kTimedOut };
  struct Stream {
    uint64_t turn = 0;
    uint32_t period = 0;
    bool bound = false, probe = false;
  };

  bool avoided() const { return health_.avoided(); }
  bool Accepts(Choice choice, const Position& at) const;
  // True also if no stream of the handler has ended yet.
  bool LastSucceeded(HandlerId handler) const;

  // Applies the passing of time, and must precede Accepts.
  void Advance(const Position& at, Others connected);
  // OnEnded must follow once.
  Stream OnBegun(HandlerId handler, Choice choice, const Position& at);
  void OnFirstMessage(const Stream& stream, const Position& at, Others connected);
  // `present`: the peer takes calls, and does not drain. `alternatives` could have got the stream.
  void OnEnded(const Stream& stream, HandlerId handler, End end, bool present, const Position& at,
               Others connected, Others alternatives);

 private:
  // The streams of one handler.
  struct History {
    uint32_t open = 0;
    bool last_succeeded = true;
    uint64_t success_turn = 0;  // the latest; 0: none
    TimePoint succeeded_at = TimePoint::min();
    // The latest turn at which one ended without success, or at which the peer was absent.
    uint64_t unserved_turn = 0;
  };

  bool IsCurrentProbe(const Stream& stream) const {
    return stream.probe && stream.turn == probe_turn_;
  }
  bool ShowsHang(const Stream& stream, HandlerId handler, Others alternatives) const;
  void EndProbe();
  void Learn(bool failed, const Position& at, Others connected);
  void CheckInvariants() const;

  PeerHealth health_;
  absl::flat_hash_map<uint16_t, History> histories_;  // by handler
  uint64_t probe_turn_ = 0;                           // 0: no probe is in flight
  TimePoint probe_began_;
  uint64_t failure_turn_ = 0;  // of the latest failure that has counted
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_GROUP_STREAM_HEALTH_H_
