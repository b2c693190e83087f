#include "grid/node/members/cluster_knowledge.h"

#include <algorithm>

#include "grid/directory/internal/election/election_rounds.h"

namespace grid::internal {
namespace {

// Keeps the response within the limit of a handshake's message.
constexpr size_t kMostClaimedMembers = 64;

}  // namespace

void ClusterKnowledge::SetElection(std::weak_ptr<ElectionRounds> election) {
  std::lock_guard lock(mutex_);
  election_ = std::move(election);
}

void ClusterKnowledge::SetNames(Names names) {
  std::lock_guard lock(mutex_);
  affinity_.SetAddresses(names.configured, names.discovered);
  names_ = std::move(names);
}

void ClusterKnowledge::SetMembers(std::set<std::string> members) {
  std::lock_guard lock(mutex_);
  members_ = std::move(members);
}

void ClusterKnowledge::OnDisconnected(const std::string& host) {
  std::lock_guard lock(mutex_);
  affinity_.OnDisconnected(host);
}

std::vector<std::string> ClusterKnowledge::LearnedVoters() const {
  std::lock_guard lock(mutex_);
  return affinity_.voters();
}

ClusterRules::NameUse ClusterKnowledge::UseOf(const std::string& host) const {
  std::lock_guard lock(mutex_);
  if (members_.contains(host)) return NameUse::kMember;
  const bool listed = names_.configured.contains(host) || names_.discovered.contains(host) ||
                      std::ranges::contains(names_.voters, host) ||
                      std::ranges::contains(names_.seeds, host);
  return listed ? NameUse::kListed : NameUse::kUnknown;
}

bool ClusterKnowledge::IsVoter(const std::string& host) const {
  std::lock_guard lock(mutex_);
  return std::ranges::contains(names_.voters, host);
}

std::string ClusterKnowledge::AddressOf(const std::string& host) const {
  std::lock_guard lock(mutex_);
  const auto found = names_.addresses.find(host);
  return found != names_.addresses.end() ? found->second : "";
}

ClusterClaim ClusterKnowledge::OwnClaim() const {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<ElectionRounds> election = election_.lock();
  ClusterClaim claim{.voters = names_.voters, .members = names_.seeds};
  lock.unlock();
  if (election == nullptr) return {};
  claim.id = election->cluster();
  claim.members.resize(std::min(claim.members.size(), kMostClaimedMembers));
  return claim;
}

absl::Status ClusterKnowledge::Admit(const std::string& host, const std::string& name,
                                     const ClusterClaim& claim) {
  // The program may have added peers that are no members.
  if (!follows_ || UseOf(host) == NameUse::kUnknown) return absl::OkStatus();
  if (claim.voters.size() > kMaxVoters) return absl::UnavailableError("it has too many voters");
  std::lock_guard lock(mutex_);
  return affinity_.Admit(host, name, claim, clock_->Now());
}

}  // namespace grid::internal
