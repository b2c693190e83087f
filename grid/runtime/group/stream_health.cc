#include "grid/runtime/group/stream_health.h"

#include <algorithm>
#include <chrono>

#include "grid/base/invariant.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kLongestStreamProbe{1};
// A peer counts as completing streams for this long after a success.
constexpr std::chrono::seconds kRecentStreamSuccess{2};

}  // namespace

bool StreamHealth::Accepts(Choice choice, const Position& at) const {
  return !avoided() || (choice == Choice::kFirst && health_.ProbeIsDue(at));
}

bool StreamHealth::LastSucceeded(HandlerId handler) const {
  const auto found = histories_.find(handler.value());
  return found == histories_.end() || found->second.last_succeeded;
}

void StreamHealth::Advance(const Position& at, Others connected) {
  if (probe_turn_ != 0 && at.now - probe_began_ >= kLongestStreamProbe) {
    EndProbe();
    Learn(/*failed=*/false, at, connected);
  }
  // Forget an old fault, because a burst of streams is placed before its first probe ends.
  health_.Expire(at.now);
  CheckInvariants();
}

StreamHealth::Stream StreamHealth::OnBegun(HandlerId handler, Choice choice, const Position& at) {
  GRID_INVARIANT(at.calls > 0);
  const History first = {.unserved_turn = at.calls - 1};
  ++histories_.try_emplace(handler.value(), first).first->second.open;
  const bool probe = avoided() && Accepts(choice, at);
  if (probe) {
    health_.OnProbeStarted();
    probe_turn_ = at.calls;
    probe_began_ = at.now;
  }
  CheckInvariants();
  return {at.calls, health_.period(), choice == Choice::kBound, probe};
}

void StreamHealth::OnFirstMessage(const Stream& stream, const Position& at, Others connected) {
  if (!IsCurrentProbe(stream)) return;
  EndProbe();
  Learn(/*failed=*/false, at, connected);
}

void StreamHealth::OnEnded(const Stream& stream, HandlerId handler, End end, bool present,
                           const Position& at, Others connected, Others alternatives) {
  History& history = histories_.at(handler.value());
  GRID_INVARIANT(history.open > 0 && stream.turn <= at.calls);
  history.last_succeeded = end == End::kSucceeded;
  if (end == End::kSucceeded) {
    history.success_turn = at.calls;
    history.succeeded_at = at.now;
  }
  if (end != End::kSucceeded || !present) history.unserved_turn = at.calls;
  const bool served = end == End::kSucceeded || end == End::kAnswered;
  const bool broken =
      end == End::kFailed ||
      (end == End::kExhausted && history.succeeded_at <= at.now - kRecentStreamSuccess);
  const bool failed = present && (end == End::kTimedOut ? ShowsHang(stream, handler, alternatives)
                                                        : broken && stream.turn > failure_turn_);
  --history.open;
  if (IsCurrentProbe(stream)) EndProbe();
  if ((served || failed) && stream.period == health_.period()) Learn(failed, at, connected);
}

bool StreamHealth::ShowsHang(const Stream& stream, HandlerId handler, Others alternatives) const {
  const History& own = histories_.at(handler.value());
  if (stream.bound || own.success_turn >= stream.turn) return false;
  return std::ranges::any_of(alternatives(), [&](const StreamHealth* peer) {
    const auto found = peer->histories_.find(handler.value());
    if (found == peer->histories_.end()) return false;
    const History& other = found->second;
    // Ignore the counts for a probe, because it is the only stream at its peer.
    return other.unserved_turn < std::min(other.success_turn, stream.turn) &&
           (2 * other.open < own.open || stream.probe);
  });
}

void StreamHealth::EndProbe() {
  probe_turn_ = 0;
  health_.OnProbeEnded();
}

void StreamHealth::Learn(bool failed, const Position& at, Others connected) {
  std::vector<const PeerHealth*> others;
  if (failed || avoided()) {
    for (const StreamHealth* peer : connected()) others.push_back(&peer->health_);
  }
  if (failed) failure_turn_ = at.calls;
  health_.OnOutcome({failed, Duration::max(), health_.RateOfBest(others)}, at);
  if (!avoided()) EndProbe();
  CheckInvariants();
}

void StreamHealth::CheckInvariants() const {
  GRID_INVARIANT(health_.probing() == (probe_turn_ != 0));
  GRID_INVARIANT(avoided() || probe_turn_ == 0);
}

}  // namespace grid::internal
