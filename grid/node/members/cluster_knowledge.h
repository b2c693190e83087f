// ClusterKnowledge: what a Node knows about its cluster, for the handshakes of its Manager. The
// node's thread writes it, and the I/O threads read it. Thread-safe.
#ifndef GRID_GRID_NODE_MEMBERS_CLUSTER_KNOWLEDGE_H_
#define GRID_GRID_NODE_MEMBERS_CLUSTER_KNOWLEDGE_H_

#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"
#include "grid/node/members/cluster_affinity.h"
#include "grid/runtime/manager/introduction.h"

namespace grid::internal {

class ElectionRounds;

class ClusterKnowledge final : public ClusterRules {
 public:
  struct Names {
    std::set<std::string> configured = {};
    std::set<std::string> discovered = {};  // by DNS or another source, or through a join
    std::vector<std::string> voters = {}, seeds = {};
    std::map<std::string, std::string> addresses = {};  // by member, from discovery
  };

  // `follows`: the node has no list of voters of its own, and so needs a ClusterAffinity.
  ClusterKnowledge(std::shared_ptr<Clock> clock, bool follows)
      : clock_(std::move(clock)), follows_(follows) {}

  void SetElection(std::weak_ptr<ElectionRounds> election);
  void SetNames(Names names);
  void SetMembers(std::set<std::string> members);  // of the membership's view
  void OnDisconnected(const std::string& host);
  std::vector<std::string> LearnedVoters() const;  // ClusterAffinity::voters

  NameUse UseOf(const std::string& host) const override;
  bool IsVoter(const std::string& host) const override;
  std::string AddressOf(const std::string& host) const override;
  ClusterClaim OwnClaim() const override;
  absl::Status Admit(const std::string& host, const std::string& name,
                     const ClusterClaim& claim) override;

 private:
  const std::shared_ptr<Clock> clock_;
  const bool follows_;
  mutable std::mutex mutex_;
  std::weak_ptr<ElectionRounds> election_ ABSL_GUARDED_BY(mutex_);
  Names names_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> members_ ABSL_GUARDED_BY(mutex_);
  ClusterAffinity affinity_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_MEMBERS_CLUSTER_KNOWLEDGE_H_
