// Lane: the messages of one mux, from its first large one until none is left.
// LaneSchedule: the order in which the lanes of one priority class send.
//
// Lanes form flows, and the flows share the link evenly, by bytes (deficit round robin). Each stream is
// a flow of its own. Requests and responses of similar size form one flow, in which they leave one at a
// time, oldest first: if they shared a full link, all of them would be late. A much smaller message is
// in another flow, and so overtakes them. The ordered requests of one line form a flow too.
//
// Each flow has at most one incomplete payload at the peer. So the number of flows that take turns is
// limited, and the others wait for a place. Every operation takes constant time.
#ifndef GRID_GRID_MUX_LANES_H_
#define GRID_GRID_MUX_LANES_H_

#include <array>
#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "grid/base/clock.h"
#include "grid/base/ring.h"
#include "grid/mux/batch_queue.h"
#include "grid/mux/fragmenter.h"
#include "grid/mux/lateness.h"
#include "serialization/message.h"
#include "serialization/subroute_id.h"

namespace grid {

// One direction of a mux. The two ends choose mux ids on their own, so an id alone is not enough.
struct MuxDirection {
  uint64_t mux_id = 0;
  bool from_opener = false;

  friend bool operator==(const MuxDirection&, const MuxDirection&) = default;
  template <typename H>
  friend H AbslHashValue(H hash, const MuxDirection& self) {
    return H::combine(std::move(hash), self.mux_id, self.from_opener);
  }
};

// That of the end that has sent `message`.
inline MuxDirection DirectionOf(const Message& message) {
  const bool from_opener = message.op == Op::kRequest || message.op == Op::kConnectMux ||
                           message.op == Op::kMuxClientMsg || message.op == Op::kUnblockSrvMux ||
                           message.op == Op::kDisconnectServerMux || message.op == Op::kPing;
  return {message.mux_id, from_opener};
}

using LaneHook =
    boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::normal_link>>;

// The ordered requests to one handler and subroute, in one priority class.
using CallLine = std::pair<SubrouteId, uint8_t>;

struct LaneLink : LaneHook {};

struct LaneFlow : LaneHook {
  boost::intrusive::list<LaneLink> lanes;  // oldest first
  int64_t deficit = 0;                     // it sends while this is positive
  bool has_place = false;
  StandingQueue standing;
  // All bytes that were written during its last message, for each byte of that message.
  double slowdown = 1;
  uint64_t slowdown_period = 0;  // the busy period of the link in which that was
};

struct Lane : LaneLink {
  enum Kind : uint8_t { kRequest, kResponse, kStream, kKinds };
  static Kind KindOf(Op op) {
    return op == Op::kRequest ? kRequest : op == Op::kResponse ? kResponse : kStream;
  }

  struct Large {
    Fragmenter cut;
    uint64_t after = 0;       // leaves once `batches` has popped this position
    uint64_t last_write = 0;  // the number of the last write that has used its bytes
  };

  // Whether a fragment of the oldest large message leaves next.
  bool IsCutting() const { return !large.empty() && large.front().after <= batches.popped(); }
  bool IsWithinMessage() const { return !large.empty() && large.front().cut.begun(); }
  bool empty() const { return large.empty() && batches.empty(); }

  MuxDirection from;
  uint64_t serial = 0;
  Kind kind = kStream;
  uint8_t of = 0;  // its priority class
  // Of its first message, and of the call that this opens or answers.
  uint32_t seq = 0;
  size_t size = 0;
  TimePoint since, deadline;
  bool begun = false;
  uint64_t begun_at = 0;  // bytes that the link had written before
  size_t sent = 0;        // bytes
  uint64_t after = 0;     // starts once its class has popped this position
  uint64_t pushed = 0;    // messages so far
  uint64_t left = 0;      // of these, how many have left
  BatchQueue batches;     // whole messages, between the large ones
  Ring<Large> large;
  LaneFlow* flow = nullptr;
  LaneFlow own_flow;             // of a stream
  std::optional<CallLine> line;  // of an ordered request
};

class LaneSchedule {
 public:
  // The most flows that take turns; at least 1.
  void set_places(size_t places) { places_ = places; }

  bool empty() const { return turns_.empty(); }
  // `of_line`: the flow of the lane's line; null if it has none.
  void Add(Lane& lane, LaneFlow* of_line);
  void Remove(Lane& lane);
  // The lane whose turn it is; there must be one. It stays the same until the schedule changes.
  Lane& Next();
  // That lane has sent `bytes`.
  void OnSent(Lane& lane, size_t bytes);

 private:
  static constexpr size_t kSizeClasses = 6;
  // Below 128 KiB, and then by factors of 8.
  static size_t SizeClassOf(size_t size);

  void Leave(LaneFlow& flow);

  std::array<LaneFlow, kSizeClasses> by_size_;
  boost::intrusive::list<LaneFlow> turns_;    // the first sends next
  boost::intrusive::list<LaneFlow> waiting_;  // for a place in turns_
  size_t places_ = SIZE_MAX;
  size_t streams_ = 0;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_LANES_H_
