#include "grid/node/members/cluster_affinity.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/algorithm/container.h"
#include "grid/base/error_kind.h"

namespace grid::internal {
namespace {

// A voter is asked every two seconds, and counts as responding for this long.
constexpr std::chrono::seconds kVoterHeardFor{5};
// A node whose list is outdated has no better choice than the cluster at one of its addresses. It
// gives a cluster with most of them this much time to respond.
constexpr std::chrono::milliseconds kFirstChoiceAfter{800};

bool ClaimLists(const ClusterClaim& claim, const std::string& name) {
  return std::ranges::contains(claim.voters, name) || std::ranges::contains(claim.members, name);
}

template <typename Names, typename Predicate>
bool HoldsForMost(const Names& names, Predicate predicate) {
  return 2 * static_cast<size_t>(absl::c_count_if(names, predicate)) > names.size();
}

}  // namespace

void ClusterAffinity::SetAddresses(std::set<std::string> configured,
                                   std::set<std::string> discovered) {
  configured_ = std::move(configured);
  discovered_ = std::move(discovered);
  std::erase_if(ids_, [&](const auto& entry) { return !configured_.contains(entry.first); });
}

absl::Status ClusterAffinity::Admit(const std::string& host, const std::string& name,
                                    const ClusterClaim& claim, TimePoint now) {
  // It has no hosted directory, or has yet to join.
  if (claim.voters.empty()) return absl::OkStatus();
  if (configured_.contains(host)) ids_[host] = claim.id;
  first_response_ = first_response_.value_or(now);
  voters_heard_.erase(host);
  std::erase_if(voters_heard_, [&](const auto& one) { return one.second <= now - kVoterHeardFor; });
  if (!Accepts(host, claim, now)) {
    const char* const reason =
        chosen_ ? "the node at this address belongs to another cluster"
                : "the cluster at this address has few of the configured members; looking for "
                  "another one first";
    return WithErrorKind(absl::UnavailableError(reason), reason);
  }
  chosen_ = true;
  // A member without an id has just started, and may have an outdated list.
  if (claim.id != 0 || id_ == 0) voters_ = claim.voters;
  if (claim.id == 0) return absl::OkStatus();
  id_ = claim.id;
  if (std::ranges::contains(voters_, name)) voters_heard_[host] = now;
  return absl::OkStatus();
}

bool ClusterAffinity::Accepts(const std::string& host, const ClusterClaim& claim,
                              TimePoint now) const {
  if (claim.id != 0 && claim.id == id_) return true;
  const bool has_our_voters =
      HoldsForMost(voters_, [&](const std::string& voter) { return ClaimLists(claim, voter); });
  if (!voters_heard_.empty()) return claim.id == 0 && has_our_voters;
  const bool has_our_addresses = HoldsForMost(configured_, [&](const std::string& address) {
    // An alias is in no list, but leads to that cluster.
    const auto id = ids_.find(address);
    return address == host || ClaimLists(claim, address) ||
           (claim.id != 0 && id != ids_.end() && id->second == claim.id);
  });
  return has_our_voters || has_our_addresses || discovered_.contains(host) ||
         (!chosen_ && now >= *first_response_ + kFirstChoiceAfter);
}

}  // namespace grid::internal
