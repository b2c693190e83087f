#include "grid/runtime/group/stream_health.h"

#include <algorithm>
#include <chrono>

#include "grid/base/invariant.h"

namespace grid::internal {
namespace {

constexpr std::chrono::seconds kLongestStreamProbe{1};
constexpr double kAveragedStreams = 32;
// A smaller share becomes 0, or it would decay into denormal numbers, which are slow.
constexpr double kNegligibleShare = 1e-4;

// Compares odds, so that a peer that fails always stands out among peers that fail often.
bool FailsFarMoreOften(double share, double usual) {
  return share * (1 - usual) >= 3 * usual * (1 - share);
}

}  // namespace

bool StreamHealth::Accepts(Choice choice, const Position& at) const {
  return !avoided() || (choice == Choice::kFirst && health_.ProbeIsDue(at));
}

bool StreamHealth::LastSucceeded(HandlerId handler) const {
  const auto found = histories_.find(handler.value());
  return found == histories_.end() || found->second.last_succeeded;
}

void StreamHealth::Advance(const Position& at, double usual_share) {
  if (health_.probing() && at.now - probe_began_ >= kLongestStreamProbe) {
    health_.OnProbeEnded();
    Learn(/*failed=*/false, 0, at);
  }
  // Forget an old fault too, because a burst of streams is placed before its first probe ends.
  if (avoided() && (!FailsFarMoreOften(failure_share_, usual_share) || health_.IsOutdated(at.now)))
    health_.EndAvoidance();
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
  return {at.calls, health_.period(), choice == Choice::kBound, probe};
}

void StreamHealth::OnFirstMessage(const Stream& stream, const Position& at) {
  if (!IsCurrentProbe(stream)) return;
  health_.OnProbeEnded();
  Learn(/*failed=*/false, 0, at);
}

void StreamHealth::OnEnded(const Stream& stream, HandlerId handler, End end, bool present,
                           const Position& at, Others others) {
  History& history = histories_.at(handler.value());
  GRID_INVARIANT(history.open > 0 && stream.turn <= at.calls);
  history.last_succeeded = end == End::kSucceeded;
  if (end == End::kSucceeded) {
    history.success_turn = at.calls;
    oldest_success_ = std::min(oldest_success_, stream.turn);
  }
  if (end != End::kSucceeded || !present) history.unserved_turn = at.calls;
  const bool new_event = stream.turn > std::min(failure_turn_, oldest_success_);
  const bool failed = present && (end == End::kTimedOut ? ShowsHang(stream, handler, others)
                                                        : end == End::kFailed && new_event);
  --history.open;
  if (IsCurrentProbe(stream)) health_.OnProbeEnded();
  if (stream.period != health_.period()) return;
  if (end == End::kSucceeded || end == End::kAnswered) Learn(/*failed=*/false, 0, at);
  if (!failed) return;
  std::vector<const PeerHealth*> records;
  for (const StreamHealth* peer : others()) records.push_back(&peer->health_);
  Learn(/*failed=*/true, health_.RateOfBest(records), at);
}

bool StreamHealth::ShowsHang(const Stream& stream, HandlerId handler, Others others) const {
  const History& own = histories_.at(handler.value());
  if (stream.bound || own.success_turn >= stream.turn) return false;
  return std::ranges::any_of(others(), [&](const StreamHealth* peer) {
    const auto found = peer->histories_.find(handler.value());
    if (found == peer->histories_.end()) return false;
    const History& other = found->second;
    // Ignore the counts for a probe, because it is the only stream at its peer.
    return other.unserved_turn < std::min(other.success_turn, stream.turn) &&
           (2 * other.open < own.open || stream.probe);
  });
}

void StreamHealth::Learn(bool failed, double others_rate, const Position& at) {
  failure_share_ += ((failed ? 1 : 0) - failure_share_) / kAveragedStreams;
  if (failure_share_ < kNegligibleShare) failure_share_ = 0;
  if (failed) {
    failure_turn_ = at.calls;
    oldest_success_ = UINT64_MAX;
  }
  health_.OnOutcome({failed, Duration::max(), others_rate}, at);
  GRID_INVARIANT(avoided() || !health_.probing());
}

}  // namespace grid::internal
