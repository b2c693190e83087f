#include "grid/runtime/group/peer_health.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <numbers>

namespace grid::internal {
namespace {

// The failure rate is the moving average of this many calls.
constexpr uint32_t kAveragedCalls = 32;
// Even the best peer is expected to fail this often.
constexpr double kUsualFailures = 0.02;
// Avoidance ends once the others fail this often, compared with the peer.
constexpr double kAsOften = 0.8;
// The evidence of three failures in a row. Chance produces it about once in 50,000 calls.
constexpr double kEnoughEvidence = 9.5;

// The first pause lasts for this time and for this many calls of the group. Both double.
constexpr std::chrono::milliseconds kFirstPause{250};
constexpr uint64_t kFirstPauseCalls = 4, kMostPauseCalls = 32;
constexpr uint32_t kMostDoublings = 5;
// A group with few calls does not wait for them longer than this.
constexpr std::chrono::minutes kLongestPause{1};
// So many successful calls undo one relapse.
constexpr uint32_t kSuccessesToForgive = 64, kMostRelapses = 3;

}  // namespace

// If some requests fail at every peer, the lowest rate is low by chance. So each rate gets a margin
// for its uncertainty.
double PeerHealth::RateOfBest(std::span<const PeerHealth* const> others) const {
  constexpr double kStandardErrors = 1.5;
  // The rates lag behind a fault that has just reached all peers.
  if (!avoided_ && std::ranges::all_of(others, &PeerHealth::last_failed_)) return 1;
  double failures = 0, calls = 0, lowest = 1;
  for (const PeerHealth* other : others) {
    if (other->avoided_) continue;
    failures += other->failure_rate_ * other->samples_;
    calls += other->samples_;
  }
  const double pooled = failures / std::max(calls, 1.0);
  for (const PeerHealth* other : others) {
    const double error = std::sqrt(pooled * (1 - pooled) / std::max(other->samples_, 1u));
    lowest = std::min(lowest, other->failure_rate_ + kStandardErrors * error);
  }
  return lowest;
}

bool PeerHealth::ProbeIsDue(const Position& at) const {
  return avoided_ && !probing_ && at.now >= paused_until_.now &&
         (at.calls >= paused_until_.calls || at.now - paused_until_.now >= kLongestPause);
}

void PeerHealth::OnOutcome(const Outcome& outcome, const Position& at) {
  last_failed_ = outcome.failed;
  samples_ = std::min(samples_ + 1, kAveragedCalls);
  failure_rate_ += ((outcome.failed ? 1 : 0) - failure_rate_) / samples_;
  // Keeps it from decaying into denormal numbers, which are slow.
  if (failure_rate_ < kUsualFailures / 100) failure_rate_ = 0;
  const double usual = std::max(outcome.others, kUsualFailures);
  if (avoided_ && usual >= kAsOften * failure_rate_) return SetAvoided(false);
  if (!outcome.failed) {
    evidence_ = std::max(evidence_ - std::numbers::ln2, 0.0);
    if (avoided_ && evidence_ == 0) {
      failure_rate_ = usual;
      SetAvoided(false);
    }
    if (!avoided_ && relapses_ > 0 && ++successes_ % kSuccessesToForgive == 0) --relapses_;
    return;
  }
  // The hypothesis is that it fails half of the calls that the others serve.
  evidence_ += std::log((1 + usual) / 2 / usual);
  if (evidence_ < (avoided_ ? Bar() : kEnoughEvidence)) return;
  if (!avoided_) {
    failure_rate_ = 1;
    doublings_ = relapses_;
    relapses_ = std::min(relapses_ + 1, kMostRelapses);
    SetAvoided(true);
  }
  evidence_ = Bar();
  Pause(outcome, at);
}

bool PeerHealth::IsOutdated(TimePoint now) const {
  return !probing_ && now - paused_until_.now >= kLongestPause;
}

void PeerHealth::EndAvoidance() {
  failure_rate_ = 0;
  SetAvoided(false);
}

// Three successful probes undo the first avoidance. A peer that fails half of its calls soon passes
// that test, so a relapse raises the bar.
double PeerHealth::Bar() const { return relapses_ > 1 ? kEnoughEvidence : 2.0; }

void PeerHealth::Pause(const Outcome& outcome, const Position& at) {
  // Callers with short timeouts expect a quick recovery, too.
  const Duration time = std::min<Duration>(kFirstPause * (1 << doublings_), outcome.timeout);
  paused_until_ = {at.now + time,
                   at.calls + std::min(kFirstPauseCalls << doublings_, kMostPauseCalls)};
  doublings_ = std::min(doublings_ + 1, kMostDoublings);
  successes_ = 0;
}

void PeerHealth::SetAvoided(bool avoided) {
  avoided_ = avoided;
  probing_ = false;
  evidence_ = 0;
  ++period_;
}

}  // namespace grid::internal
