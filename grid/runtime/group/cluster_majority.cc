#include "grid/runtime/group/cluster_majority.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"

namespace grid::internal {

void ClusterMajority::Assign(std::vector<Seat> seats, bool has_list) {
  constexpr size_t kNamedAbsentees = 5;
  const auto is_listed = [](const Seat& seat) { return seat.listed; };
  const auto listed = static_cast<size_t>(
      std::stable_partition(seats.begin(), seats.end(), is_listed) - seats.begin());
  const size_t needed = seats.size() / 2 + 1, needed_listed = listed == 0 ? 0 : listed / 2 + 1;
  const Targets none{.rule = {needed, 0, needed - needed_listed}};
  Census census{none, none, "", seats.size()};
  if (listed < seats.size() && listed > 0)
    census.note = absl::StrCat("; it needs ", needed_listed, " of the ", listed, " listed members");
  size_t absent = 0;
  for (const Seat& seat : seats) {
    const auto add = [&seat](Targets& targets) {
      targets.hosts.push_back(seat.host);
      targets.rule.first_unlisted += seat.listed;
    };
    if (seat.state != Seat::State::kAbsent) add(census.with_awaited);
    if (seat.state == Seat::State::kPresent) {
      add(census.present);
    } else if (absent++ < kNamedAbsentees) {
      absl::StrAppend(&census.note, "; the member ", seat.host, " is absent");
    }
  }
  std::lock_guard lock(mutex_);
  census_ = has_list ? std::make_shared<const Census>(std::move(census)) : nullptr;
}

std::optional<size_t> ClusterMajority::Seats() const {
  std::lock_guard lock(mutex_);
  return census_ != nullptr ? std::optional(census_->seats) : std::nullopt;
}

QuorumPeers ClusterMajority::Choose(PeerSet& set, const std::string* path, bool waits) const {
  std::shared_ptr<const Census> census;
  // In a forked child the mutex may stay locked.
  if (set.core()->Inherited()) return {set.All(path, nullptr), 0, false};
  {
    std::lock_guard lock(mutex_);
    census = census_;
  }
  if (census == nullptr) {
    QuorumPeers unknown(set.All(path, nullptr), 0, false);
    unknown.size.is_known = false;
    return unknown;
  }
  const Targets* targets = &census->present;
  std::vector<ChosenPeer> peers = set.All(path, &targets->hosts);
  if (waits && census->with_awaited.hosts.size() > peers.size()) {
    QuorumTally connected(targets->rule);
    for (size_t i = 0; i < peers.size(); ++i) {
      if (peers[i].peer->TakesCalls()) connected.Add(i);
    }
    if (!connected.IsQuorum()) {
      targets = &census->with_awaited;
      peers = set.All(path, &targets->hosts);
    }
  }
  // Replace the failing stand-in of each host that the set lacks.
  for (ChosenPeer& to : peers) {
    if (to.subroute == nullptr) to.peer = set.core()->FindOrMissing(to.member().host);
  }
  QuorumPeers chosen(std::move(peers), 0, false);
  chosen.size.rule = targets->rule;
  chosen.size.note = census->note;
  return chosen;
}

}  // namespace grid::internal
