// ClusterMembership: the members of a Node's cluster. They find each other by gossip, and each is
// registered in the directory too: for revival, and for members that only the directory knows of.
//
// Any thread, but the destructor must run on a thread that runs `io`, or while none does. The Manager
// and the Directory must outlive it.
#ifndef GRID_GRID_NODE_MEMBERS_CLUSTER_MEMBERSHIP_H_
#define GRID_GRID_NODE_MEMBERS_CLUSTER_MEMBERSHIP_H_

#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/directory.h"
#include "grid/manager.h"
#include "grid/membership/gossip_membership.h"

namespace grid::internal {

class DirectoryMember;
class PublishedView;

class ClusterMembership final : public Membership {
 public:
  // `lease`: the directory's. kInvalidArgument names the option.
  static absl::StatusOr<std::unique_ptr<ClusterMembership>> Make(Manager& manager,
                                                                 Directory& directory,
                                                                 GossipMembershipOptions options,
                                                                 std::chrono::milliseconds lease,
                                                                 bool client);

  GossipMembership& gossip() const { return *parts_->gossip; }
  // As the directory lists them.
  PublishedView& registered() const;
  // The members that this one can't reach although others can, where that counts against this
  // one. A broken link counts against the end that reaches fewer members, and against both if they
  // reach as many. A member that is still joining counts against no other. A link to an
  // older member counts as broken until it has worked once.
  std::vector<std::string> BrokenLinks() const;

  const std::string& self() const override { return gossip().self(); }
  std::shared_ptr<const MembershipView> View() const override { return gossip().View(); }
  absl::StatusOr<MembershipWatcher> Watch() override { return gossip().Watch(); }
  MembershipStats Stats() const override { return gossip().Stats(); }
  // Of the load that members report (load_report.h).
  std::map<std::string, double> Metric(std::string_view key) const override;
  void StartChange(AttributeChanges changes, Completion<absl::Status> completion) override;
  void StartLeave(Completion<absl::Status> completion) override;
  void StartDeclareDown(std::string name, uint64_t incarnation,
                        Completion<absl::Status> completion) override;

 private:
  struct Parts {
    Manager& manager;
    Directory& directory;
    std::unique_ptr<GossipMembership> gossip;
    std::shared_ptr<DirectoryMember> registered;
  };

  explicit ClusterMembership(std::shared_ptr<Parts> parts) : parts_(std::move(parts)) {}

  // On the thread of `io`, until the members end.
  static asio::awaitable<void> TellOthers(MembershipWatcher registered, std::weak_ptr<Parts> weak);
  static asio::awaitable<void> FollowOurselves(MembershipWatcher views, uint64_t incarnation,
                                               std::weak_ptr<Parts> weak);

  const std::shared_ptr<Parts> parts_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_MEMBERS_CLUSTER_MEMBERSHIP_H_
