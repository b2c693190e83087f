// Session: the bounds on what one peer can make this end hold, send or do for nothing.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/mux/session.h"

namespace grid {
namespace {

// A peer may hold this many times the bytes that are still free.
constexpr size_t kShareOfFree = 4;
// A handler that still runs this long after its call was cancelled lingers.
constexpr std::chrono::seconds kLingerAfter{1};
// As MemoryShare::kRoomPerRouteByte, for the bytes of a route that lags by kLingerAfter or more.
constexpr size_t kRoomPerLaggingByte = 128;
// A peer is light while it holds at most the budget divided by this number. That is about the share
// that remains for it when one other peer holds its whole share.
constexpr size_t kLightPeersPerBudget = 6;
// Large payloads of light peers leave one of so many parts of the budget for the routes with few bytes.
constexpr size_t kReservesPerBudget = 8;

}  // namespace

// --- Memory ---

Overdraft Session::OverdraftFor(Op op, size_t bytes) const {
  const bool of_stream = op == Op::kMuxClientMsg || op == Op::kMuxServerMsg;
  const bool allowed = of_stream ? config_.extensions.credits != 0
                                 : held_.total() + reassembly_.bytes() + bytes <= held_.small();
  return allowed ? Overdraft::kAllowed : Overdraft::kRefused;
}

// With an overdraft, the peer has the share that it would have without other peers.
bool Session::WithinShare(Overdraft overdraft, size_t bytes, size_t own) const {
  const size_t held = held_.total() + reassembly_.bytes() + output_.bytes() - own;
  // Let a payload of half the budget finish, because its own block may be all that the pool lacks.
  if (held == 0 || own >= pool_.budget() / 2) return true;
  const size_t needed = bytes + held / kShareOfFree;
  return (overdraft == Overdraft::kAllowed && held + needed <= pool_.budget()) ||
         needed <= pool_.Available();
}

// Refuses a payload if the budget is used up, or if the peer exceeds its share. Three exceptions keep
// healthy calls working beside a hung handler:
//
//   - A route on which the peer holds few bytes still accepts payloads.
//   - A light peer's payloads need less free memory, on a route that does not lag.
//   - Stream messages with credit are accepted, and so are a peer's calls up to HeldBytes::small.
//
// The first two end at MemoryShare::AdmissionLimit. The third ends at twice the budget, which
// BufferPool enforces.
// New streams, and streams without the extension `credits`, stop at AdmissionLimit.
//
// A block that grows counts only with its new size. A payload above the whole budget is refused at once,
// though still as safe to retry. One within about 128 KiB of the budget may be refused after its transfer.
std::optional<Overdraft> Session::AdmitBytes(const HandlerEntry* route, Overdraft usual,
                                             size_t bytes, size_t own) const {
  const bool within = WithinShare(usual, bytes, own);
  if (within && (usual == Overdraft::kAllowed || pool_.Available() >= pool_.budget() / 2))
    return usual;
  if (HoldsFewBytes(route, bytes)) return Overdraft::kAllowed;
  return within ? std::optional(usual) : std::nullopt;
}

[[gnu::noinline]] bool Session::HoldsFewBytes(const HandlerEntry* route, size_t more) const {
  const HeldBytes::Route held = held_.Of(route);
  // Sick routes look healthy at first. They must stop soon after, or many of them would take all memory.
  const bool lags = held.bytes > 0 && now_ - held.reached >= kLingerAfter;
  // Unwritten responses count for every route, because any call may add to them.
  const size_t pending = more + reassembly_.BytesOf(route) + AnswerBytes();
  size_t room = (lags ? kRoomPerLaggingByte : MemoryShare::kRoomPerRouteByte) * held.bytes +
                MemoryShare::kRoomPerRouteByte * pending;
  // Require less free memory for a peer that holds few bytes, so that another peer's sick routes don't
  // block this peer. Many such peers could together fill the memory through one hung route. So the
  // route must also hold few bytes over all peers, or have released bytes that arrived recently.
  const size_t light = pool_.budget() / kLightPeersPerBudget;
  if (!lags && held_.total() + pending <= light) {
    const RouteTotals::Total all = config_.memory->routes.Of(route);
    if (all.bytes <= light || all.reached > now_ - kLingerAfter)
      room = std::min(room, more + pool_.budget() / kReservesPerBudget);
  }
  return pool_.InUse() + room <= MemoryShare::AdmissionLimit(pool_);
}

size_t Session::RoomForResponses() const {
  const size_t limit = std::min(share_.BacklogLimit(), MostAnswerBytes() / 2);
  return limit - std::min(limit, AnswerBytes());
}

size_t Session::LargestResponseOf(const HandlerEntry& entry) const {
  const auto found = largest_responses_.find(&entry);
  return found == largest_responses_.end() ? 0 : found->second;
}

void Session::HoldUnread(StreamMux* mux, size_t bytes) {
  if (mux->side == StreamMux::Side::kHandler) held_.Add(mux->unread, bytes, bytes, now_);
}

// --- Output that is no longer wanted ---

void Session::OnPruneTimer() {
  output_.PruneAll(now_, [this](const MessageNote& note) { return HasEnded(note); });
  ReportLate();
  cancelled_by_peer_.clear();
  // The bytes that the kernel and the path hold delay every message, and only a ping can measure them.
  if (output_.has_waiting() && output_.IsSaturated(now_) && !keepalive_.awaits_pong()) SendPing();
  PruneSoon();
}

// This may run inside a function that starts a call, where no completion may run. So a call whose
// request was dropped ends by its timer.
void Session::ReportLate() {
  for (const OutputQueue::Late& late : std::exchange(output_.late(), {})) {
    if (late.from.from_opener) {
      ClientMux* const mux = calls_.Find(late.from.mux_id);
      if (mux == nullptr) continue;
      mux->opening = OutputQueue::NeverLeaves();
      mux->too_late = !late.expired;
      if (mux->too_late) wheel_.Set(&mux->deadline_timer, now_);
    } else if (!late.expired) {
      PushError({.mux_id = late.from.mux_id,
                 .seq = late.seq,
                 .op = Op::kResponse,
                 .flags = kFlagEof | kFlagPayloadIsErr},
                WithDelivery(absl::ResourceExhaustedError(
                                 "overloaded: the connection is too slow or too full to carry the "
                                 "response before its deadline"),
                             Delivery::kExecuted),
                Priority::kDefault);
    }
  }
}

bool Session::HasEnded(const MessageNote& note) {
  switch (note.op) {
    case Op::kPing:
    case Op::kRequest:
    case Op::kConnectMux:
    case Op::kMuxClientMsg:
    case Op::kUnblockSrvMux:
      return note.mux_id != 0 && calls_.Find(note.mux_id) == nullptr;
    case Op::kResponse:
    case Op::kMuxServerMsg:
      return cancelled_by_peer_.contains(note.mux_id);
    default:
      return false;
  }
}

// The peer has cancelled a call whose response or stream messages may wait to be written.
void Session::ForgetAnswers(uint64_t id) {
  if (!output_.has_waiting() || cancelled_by_peer_.size() >= config_.max_inflight) return;
  cancelled_by_peer_.insert(id);
  output_.OnCallEnded();
  PruneSoon();
}

// --- Cancelled calls ---

// Cancelling is free, however often a peer does it. It wastes work only if the handler runs on.
void Session::CountCancelled(ServerMux* mux) {
  counters_.resets.Add(1);
  AwaitHandler(mux, kLinger);
}

void Session::AwaitHandler(ServerMux* mux, TimerKind kind) {
  mux->timer.kind = kind;
  wheel_.Set(&mux->timer, now_ + kLingerAfter);
}

void Session::OnLingerTimer(ServerMux* mux) {
  mux->lingers = true;
  ++lingering_[mux->entry];
  OnOutlived(mux);
}

void Session::OnOutlived(ServerMux* mux) {
  mux->stream != nullptr ? mux->stream->sink->OnOutlived() : host_.OnRequestOutlived(mux->running);
}

void Session::StopLingering(ServerMux* mux) {
  mux->lingers = false;
  const auto found = lingering_.find(mux->entry);
  if (--found->second == 0) lingering_.erase(found);
}

// True: the call was refused.
bool Session::RefuseLingering(const Message& message, const HandlerEntry& entry) {
  const auto found = lingering_.find(&entry);
  if (found == lingering_.end() || found->second < config_.max_resets) return false;
  counters_.Count(Drop::kHandlerRefused);
  const absl::Status why = absl::ResourceExhaustedError(
      absl::StrCat("overloaded: ", entry.Describe(), " still runs max_resets (", config_.max_resets,
                   ") calls that this caller has cancelled"));
  CallMeta none;
  BeginServed(entry, message.payload.size(), none).Refuse(why.code(), Shed::kCancelledLimit);
  SendMuxConnectError(message, why);
  return true;
}

// The peer has broken the protocol on a stream that it opened.
void Session::CountBrokenStream() {
  counters_.resets.Add(1);
  if (broken_streams_.Take(now_)) return;
  Fail(SessionEnd::kTooManyResets,
       absl::StrCat("the peer breaks the protocol on too many streams: max_resets (",
                    config_.max_resets, ") and resets_per_second (", config_.resets_per_second,
                    ") are exceeded"));
}

}  // namespace grid
