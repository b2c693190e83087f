// NodeParts: the parts of a Node above its Manager: names, members, actors and kinds, made and
// destroyed in the order of their dependencies.
//
//   auto parts = NodeParts::Make(manager, io, options, choice, kinds);   // before manager.Start()
//   (*parts)->actors().To("shop/cart/1") ...
//
// Any thread. The destructor: once the Manager has stopped, on the thread of `io`, if one runs it.
#ifndef GRID_GRID_NODE_NODE_PARTS_H_
#define GRID_GRID_NODE_NODE_PARTS_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/kind.h"
#include "grid/actor/kind_starter.h"
#include "grid/actor/member_drain.h"
#include "grid/directory/directory_options.h"
#include "grid/manager.h"
#include "grid/node/members/cluster_membership.h"
#include "grid/node_options.h"
#include "grid/node_stats.h"

namespace grid {
class DirectoryServer;
class LoopTimer;
class Patrol;
}  // namespace grid

namespace grid::internal {

// Only declared, because the test kit installs this header.
class ClusterDiscovery;
struct DirectoryChoice;
struct DirectoryReport;
class DirectoryReporter;
class ElectionRounds;
class FolderAgreement;
class IoGate;
class IsolatedProcesses;
class LoadReport;
class NameHolder;
class ProgramReporter;
class Rebalancer;
class Reviver;
class SettingsComparison;
struct WantedName;

// IsolatedProcessesOptions::node_settings of the member with these options.
std::map<std::string, std::string> ClientSettingsOf(NodeOptions options, const Manager& manager);
// The options of a client that connects to the member with these settings, and has its credentials.
NodeOptions ClientOptionsFrom(std::map<std::string, std::string> settings);

class NodeParts {
 public:
  // `manager` has its peers and is not started; `choice` is not kNone. kInvalidArgument names the
  // option. `process`: as in DirectoryOptions. `state_folder`: as in NodeControl.
  static absl::StatusOr<std::unique_ptr<NodeParts>> Make(
      Manager& manager, boost::asio::io_context& io, const NodeOptions& options,
      DirectoryChoice choice, KindTable kinds, std::shared_ptr<const ProcessId> process = nullptr,
      std::shared_ptr<ProgramReporter> program = nullptr, const std::string& state_folder = {});
  ~NodeParts();
  NodeParts(const NodeParts&) = delete;
  NodeParts& operator=(const NodeParts&) = delete;

  // Holds `name` until the directory stops.
  void Hold(WantedName name);
  // Begins to keep the actors running whose kinds have an Activation::Count. Call it once the
  // manager has started.
  absl::Status KeepRunning();
  // While the node runs; not at the same time as KeepRunning or a stop.
  absl::Status AddKinds(const KindTable& added);

  Directory& directory() const { return *directory_; }
  // Names are kept only while a majority of the members is there.
  bool needs_majority() const;
  ClusterDiscovery& discovery() const { return *discovery_; }
  // A fault of the configuration that keeps this node out of the cluster, or OK. kUnavailable may
  // pass by itself.
  absl::Status Blocked() const;
  // Node::Ready, for a node that runs.
  absl::Status Ready() const;
  // False for a member that has just joined, until its vote counts, it has its connections and
  // publishers can see its subscriptions.
  bool Settled() const;
  // The seeds besides this node that are not up, as text.
  std::string MissingSeeds() const;
  DirectoryReport ReportDirectory() const;
  ClusterMembership& members() const { return *members_; }
  std::weak_ptr<ClusterMembership> weak_members() const { return members_; }
  ActorSystem& actors() const { return *actors_; }
  std::shared_ptr<ActorSystem> shared_actors() const { return actors_; }
  KindHost& kinds() const { return *kinds_; }
  KindStarter& starter() const { return *starter_; }
  MemberDrain& drain() const { return *drain_; }
  const std::map<std::string, std::unique_ptr<Patrol>>& supervisors() const { return patrols_; }
  // For a stop: sends the actors that await their revival to the other hosts. The result expires then.
  std::weak_ptr<void> HandOverRevivals() const;
  DirectoryServer* directory_server() const { return server_.get(); }  // may be null

  void AddStats(NodeStats* stats) const;

 private:
  NodeParts(Manager& manager, boost::asio::io_context& io, const NodeOptions& options);
  absl::Status MakeNames(Manager& manager, DirectoryChoice choice,
                         std::shared_ptr<const ProcessId> process);
  bool VoteCounts() const;
  absl::Status ReadyAsMember() const;
  void RunPeriodicChecks();
  // As DirectoryReport::etcd_problem: a failing lease, or else a refused write.
  // Each has its ErrorKind. A refused write may be that of another node or store in this process.
  absl::Status EtcdProblem() const;
  // FolderAgreement::Members.
  absl::StatusOr<std::vector<Member>> MembersForFolders() const;
  // The ComparedSettings that this member publishes.
  std::map<std::string, std::string> OwnSettings() const;
  std::map<std::string, std::string> SettingsWith(const std::string& etcd_id) const;
  void StartRebalancer();
  // Keeps one Reviver for each present kind with Kind::revive.
  void UpdateRevivers();
  // Null if the actor's kind has no Kind::revive.
  Reviver* ReviverOf(const Name& actor) const;
  absl::Status ServeLostActors();
  // Holds the markers of the present Kind::subscriptions, and releases all others.
  void HoldMarkers();
  absl::Status MakeActors(Manager& manager, KindTable kinds);
  absl::Status MakeMembers(Manager& manager, std::shared_ptr<ProgramReporter> program);

  Manager& manager_;
  boost::asio::io_context& io_;
  const std::shared_ptr<IoGate> gate_;
  const std::shared_ptr<NodeParts*> self_ = std::make_shared<NodeParts*>(this);  // for `gate_`
  const NodeOptions options_;
  const std::shared_ptr<Clock> clock_;
  // Each uses those before it. Handlers know the shared ones only while they exist.
  const std::shared_ptr<DirectoryReporter> report_;
  std::shared_ptr<ClusterDiscovery> discovery_;
  std::string zone_;                         // as discovery has last reported it
  std::unique_ptr<DirectoryServer> server_;  // null on a node that never leads
  std::unique_ptr<Directory> directory_;
  std::shared_ptr<ElectionRounds> election_;       // null unless the directory is hosted
  std::vector<std::shared_ptr<NameHolder>> held_;  // NodeOptions::names
  struct Marker {
    std::shared_ptr<NameHolder> holder;
    std::shared_ptr<Registration> held;
  };
  std::map<Name, Marker> markers_;
  // Each marker shares this until it is registered.
  const std::shared_ptr<void> pending_markers_ = std::make_shared<char>();
  std::shared_ptr<ActorSystem> actors_;
  std::unique_ptr<IsolatedProcesses> processes_;  // null: none
  std::unique_ptr<KindHost> kinds_;
  std::shared_ptr<ClusterMembership> members_;
  std::shared_ptr<FolderAgreement> folders_;        // null: a client's, or in a simulation
  std::unique_ptr<LoadReport> load_;                // null: a client's
  std::unique_ptr<SettingsComparison> comparison_;  // null: a client's
  std::unique_ptr<LoopTimer> check_timer_;          // null: a client's
  std::unique_ptr<MemberDrain> drain_;
  std::unique_ptr<KindStarter> starter_;
  std::shared_ptr<Rebalancer> rebalancer_;                  // null: no kind asks for it
  std::atomic<bool> has_rebalancer_{false};                 // for other threads than that of `io_`
  std::map<std::string, std::unique_ptr<Patrol>> patrols_;  // by the path of the kind
  std::atomic<uint64_t> revivals_waiting_{0};
  std::map<std::string, std::shared_ptr<Reviver>> revivers_;  // by the path of the kind
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_NODE_PARTS_H_
