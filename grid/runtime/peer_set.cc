#include "grid/runtime/peer_set.h"

#include <algorithm>
#include <chrono>

#include "grid/routing/rendezvous.h"
#include "grid/runtime/attempts.h"
#include "grid/runtime/manager_core.h"
#include "grid/runtime/peer.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// How long a peer stays out of the rotation. For slow peers this doubles, up to 8 s.
constexpr std::chrono::milliseconds kAbsence{250};
constexpr uint32_t kMostDoublings = 5;
// A healthy peer is slow now and then, but rarely this many times in a row.
constexpr uint32_t kFailuresToLeave = 3;

}  // namespace

uint64_t GroupMember::Score(std::string_view key) const { return RendezvousScore(host, key); }

std::optional<Duration> LatencyWindow::At(double percentile) {
  if (count_ < kStep) return std::nullopt;
  if (percentile == percentile_ && count_ < computed_at_ + kStep) return value_;
  auto sorted = samples_;
  const auto size = static_cast<std::ptrdiff_t>(std::min<uint64_t>(count_, sorted.size()));
  const auto rank = static_cast<std::ptrdiff_t>(percentile / 100 * static_cast<double>(size));
  const auto at = sorted.begin() + std::min(rank, size - 1);
  std::nth_element(sorted.begin(), at, sorted.begin() + size);
  percentile_ = percentile;
  computed_at_ = count_;
  return value_ = *at;
}

PeerSet::PeerSet(std::shared_ptr<ManagerCore> core)
    : core_(std::move(core)), rotation_(core_->Random()) {}

void PeerSet::Assign(const std::vector<std::string>& hosts) {
  std::map<std::string_view, std::shared_ptr<GroupMember>> known;  // released without the lock
  std::lock_guard lock(mutex_);
  for (const auto& member : members_) known.emplace(member->host, member);
  members_.clear();
  for (const std::string& host : hosts) {
    const auto found = known.find(host);
    members_.push_back(found != known.end()
                           ? found->second
                           : std::make_shared<GroupMember>(host, host == core_->options().local));
  }
  Rebuild(core_->clock()->Now());
}

std::vector<std::string> PeerSet::Hosts() const {
  if (core_->Inherited()) return {};
  std::vector<std::string> hosts;
  std::lock_guard lock(mutex_);
  hosts.reserve(members_.size());
  for (const auto& member : members_) hosts.push_back(member->host);
  return hosts;
}

void PeerSet::Rebuild(TimePoint now) {
  next_return_ = TimePoint::max();
  for (const auto& member : members_) {
    member->left = member->left && member->returns > now;
    if (member->left) next_return_ = std::min(next_return_, member->returns);
  }
  rotation_.Assign(members_);
}

ChosenPeer PeerSet::Choose(std::shared_ptr<GroupMember> member) {
  if (member == nullptr) return {};
  // A peer that was removed may have been added again.
  if (member->peer == nullptr || HasEnded(*member->peer)) {
    member->peer = core_->FindOrMissing(member->host);
  }
  std::shared_ptr<Peer> peer = member->peer;
  return {std::move(member), std::move(peer)};
}

std::vector<ChosenPeer> PeerSet::All() {
  // In a forked child the mutex may stay locked. Calls to this peer fail with the reason.
  if (core_->Inherited())
    return {{std::make_shared<GroupMember>("", false), core_->FindOrMissing("")}};
  std::vector<ChosenPeer> all;
  std::lock_guard lock(mutex_);
  all.reserve(members_.size());
  for (const auto& member : members_) all.push_back(Choose(member));
  return all;
}

ChosenPeer PeerSet::Pick(const Routing& routing,
                         std::span<const std::shared_ptr<GroupMember>> tried) {
  std::lock_guard lock(mutex_);
  if (next_return_ != TimePoint::max()) {
    if (const TimePoint now = core_->clock()->Now(); now >= next_return_) Rebuild(now);
  }
  // Each new cursor takes the next turn. Further attempts of a call take none, or the peer behind a
  // failing one would never be the first choice.
  Rotation<GroupMember>::Cursor cursor;
  if (!tried.empty()) cursor.turn = RandomOf(++later_attempts_);
  std::shared_ptr<GroupMember> member = rotation_.Pick(routing, cursor, tried);
  if (member == nullptr) member = Rotation<GroupMember>::UntriedFrom(members_, 0, tried);
  return Choose(std::move(member));
}

void PeerSet::Report(GroupMember& member, const absl::Status& outcome, bool overtaken) {
  if (core_->Inherited()) return;
  const bool responded = outcome.ok() || DeliveryOf(outcome) == Delivery::kExecuted;
  const bool absent = !responded && (absl::IsUnavailable(outcome) || absl::IsNotFound(outcome));
  const bool slow = !responded && (overtaken || IsOverload(outcome) ||
                                   (absl::IsDeadlineExceeded(outcome) && !IsSafeToRetry(outcome)));
  std::lock_guard lock(mutex_);
  if (responded) member.failures = member.absences = 0;
  if (member.left || !(absent || (slow && ++member.failures >= kFailuresToLeave))) return;
  const TimePoint now = core_->clock()->Now();
  member.left = true;
  member.returns = now + kAbsence * (slow ? 1 << std::min(member.absences++, kMostDoublings) : 1);
  ++stats_.skipped;
  Rebuild(now);
}

std::optional<Duration> PeerSet::HedgeDelay(HandlerId handler, double percentile,
                                            Duration fallback) {
  std::lock_guard lock(mutex_);
  if (members_.size() < 2) return std::nullopt;
  ++hedgeable_;
  return percentile > 0 ? latencies_[handler].At(percentile).value_or(fallback) : fallback;
}

bool PeerSet::TakeHedge(size_t tried) {
  std::lock_guard lock(mutex_);
  if (tried >= members_.size()) return false;
  const bool taken = hedge_budget_.Take(hedgeable_, core_->clock()->Now());
  ++(taken ? stats_.hedges : stats_.hedges_prevented);
  return taken;
}

void PeerSet::AddLatency(HandlerId handler, Duration took) {
  std::lock_guard lock(mutex_);
  latencies_[handler].Add(took);
}

PeerGroupStats PeerSet::Stats() const {
  if (core_->Inherited()) return {};
  std::lock_guard lock(mutex_);
  return stats_;
}

}  // namespace grid::internal
