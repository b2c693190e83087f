// ClusterDiscovery: turns a node's configuration into the lists that the election and gossip work with,
// and keeps them current: after Node::SetMembers, from the sources of discovery, and as nodes
// join by one address.
//
// Any thread. The destructor must run on the thread of `io`, or while no thread runs it.
#ifndef GRID_GRID_NODE_MEMBERS_CLUSTER_DISCOVERY_H_
#define GRID_GRID_NODE_MEMBERS_CLUSTER_DISCOVERY_H_

#include <boost/asio/io_context.hpp>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "grid/directory/internal/election/election.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/loop/loop_timer.h"
#include "grid/manager.h"
#include "grid/membership/membership.h"
#include "grid/node/members/cluster_knowledge.h"
#include "grid/node/members/discovered_members.h"
#include "grid/node/members/discovery_protocol.h"
#include "grid/node/members/joiner.h"
#include "grid/node/options/directory_choice.h"
#include "grid/node_options.h"

namespace grid::internal {

struct ClusterLists {
  MemberLists election = {};
  bool open = false;                       // members may join that are in no list
  std::vector<std::string> voters = {};    // whom to ask for the leader
  std::vector<std::string> seeds = {};     // see GossipMembership::SetSeeds
  std::vector<std::string> contacts = {};  // the same
  // Why this node can't take part in a cluster. kUnavailable may pass by itself.
  absl::Status fault = {};
  std::vector<absl::Status> problems = {};            // of the sources of discovery
  std::string zone = {};                              // this node's, by a source of discovery
  std::map<std::string, std::string> addresses = {};  // at which to dial the discovered members
  std::set<std::string> configured = {};  // the members and voters that a member's options name
  // See MembershipView::listed. Nothing until a joining node or a client has learned it from a member.
  std::optional<std::vector<std::string>> listed = {};

  friend bool operator==(const ClusterLists&, const ClusterLists&) = default;
};

class ClusterDiscovery final : public std::enable_shared_from_this<ClusterDiscovery> {
 public:
  // The named members are the manager's peers. `options` have passed Tidy, and have a log.
  // kInvalidArgument names the option. The manager must outlive the result.
  static absl::StatusOr<std::shared_ptr<ClusterDiscovery>> Make(Manager& manager,
                                                                boost::asio::io_context& io,
                                                                const NodeOptions& options,
                                                                const DirectoryChoice& choice);
  ~ClusterDiscovery();

  // Serves handler 238, and begins to poll. `changed` is called on the thread of `io`.
  // `joined` says whether this node has a session in the directory.
  absl::Status Start(MembershipWatcher views, std::function<bool()> joined,
                     std::function<void(const ClusterLists&)> changed);
  // Replaces the members and voters by those of `options`, which have passed Tidy. Errors as Make.
  absl::Status Reconfigure(const NodeOptions& options);
  // Calls Discovery::Leave of all sources, and then `done` on the thread of `io`.
  void Leave(std::function<void()> done);
  // Lets a client learn ClusterLists::listed from now on. With a hosted directory it does so anyway.
  void FollowList();
  ClusterLists lists() const;
  ClusterKnowledge& knowledge() const { return *knowledge_; }

 private:
  // The part of the options that can change.
  struct Configured {
    std::set<std::string> members = {};  // including this node, unless it is a client
    std::vector<std::string> voters = {};
    std::map<std::string, std::shared_ptr<Discovery>> sources = {};  // by their entries
  };

  ClusterDiscovery(Manager& manager, boost::asio::io_context& io, const NodeOptions& options,
                   const DirectoryChoice& choice);
  absl::StatusOr<Configured> Read(const NodeOptions& options,
                                  const std::vector<std::string>& members) const;
  static void StartDescribe(std::shared_ptr<IoGate> gate, std::weak_ptr<ClusterDiscovery> weak,
                            DescribeRequest request,
                            Completion<absl::StatusOr<Description>> completion);

  // The thread of `io`.
  absl::StatusOr<Description> Describe(const DescribeRequest& request);
  void OnPeerEvent(const PeerEvent& event);
  void OnView(const absl::StatusOr<MembershipWatcher::ViewPtr>& view);
  // Events that come together share one poll.
  void PollSoon();
  void Poll();
  // For a client: asks a member for the list, the voters and the cluster's id, which may change.
  void FollowCluster(TimePoint now);
  void OnDescribed(const std::string& host, const absl::StatusOr<Description>& response);
  // Asks each named member for its name once. A seed that responds as another is a DNS name.
  void CheckNames(TimePoint now);
  void OnName(const std::string& seed, const absl::StatusOr<Description>& response);
  void UpdateSources(TimePoint now);
  // Adds the contacts, addresses, zone and problems of the sources. Returns the members' names.
  std::set<std::string> AddDiscovered(ClusterLists& lists) const;
  ClusterLists Derive() const;
  void Publish();

  Manager& manager_;
  boost::asio::io_context& io_;
  const std::string self_;
  const bool client_;
  const bool elects_;  // the directory is hosted
  const bool uses_etcd_;
  const std::string fixed_leader_;  // of "hosted:URL"
  const std::vector<std::string> allow_join_;
  const std::string scheme_;
  const Endpoint own_endpoint_;
  const std::shared_ptr<Clock> clock_;
  const std::shared_ptr<LogSink> log_;
  const std::shared_ptr<IoGate> gate_;
  const std::shared_ptr<ClusterKnowledge> knowledge_;
  mutable std::mutex mutex_;
  ClusterLists lists_ ABSL_GUARDED_BY(mutex_);

  // The thread of `io`.
  std::function<void(const ClusterLists&)> changed_;
  std::optional<LoopTimer> timer_;
  TimePoint next_poll_ = TimePoint::max();
  PeerWatch peers_;
  MembershipWatcher views_;
  std::vector<std::string> live_;  // the members of the last view that are not down
  TimePoint follow_at_ = TimePoint::min();
  size_t follow_turn_ = 0;
  bool follows_ = client_ && elects_;
  std::optional<std::vector<std::string>> learned_list_;  // of a client
  Configured configured_;
  MemberLinks links_;
  std::set<std::string> asking_, confirmed_;    // of the named members
  std::map<std::string, std::string> aliases_;  // seeds, and the names they responded as
  std::map<std::string, std::shared_ptr<DiscoveredMembers>> sources_;  // by their entries
  std::function<bool()> joined_;
  TimePoint outside_since_;  // when this node last had a session, or has started
  bool leaving_ = false;
  std::shared_ptr<Joiner> joiner_;             // null without NodeOptions::join
  std::map<std::string, TimePoint> admitted_;  // nodes that joined here, until when
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_MEMBERS_CLUSTER_DISCOVERY_H_
