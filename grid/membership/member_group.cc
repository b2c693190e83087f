#include "grid/membership/member_group.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/base/host_url.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/group/cluster_majority.h"
#include "grid/runtime/group/peer_set.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace {

// Copies each view into the set, which owns this object.
class MemberFollower final : public std::enable_shared_from_this<MemberFollower> {
 public:
  MemberFollower(std::weak_ptr<internal::PeerSet> set, MembershipWatcher watcher,
                 MemberFilter filter)
      : set_(std::move(set)), watcher_(std::move(watcher)), filter_(std::move(filter)) {}

  void OnView(const absl::StatusOr<MembershipWatcher::ViewPtr>& view) {
    const std::shared_ptr<internal::PeerSet> set = set_.lock();
    if (set == nullptr || !view.ok()) return;
    using State = internal::ClusterMajority::Seat::State;
    const std::vector<std::string>& listed = (*view)->listed;
    std::vector<std::string> hosts;
    std::vector<internal::ClusterMajority::Seat> seats;
    const auto seat = [&](const Member& member, State state) {
      seats.push_back(
          {NormalName(member.name), std::ranges::binary_search(listed, member.name), state});
    };
    for (const Member& member : (*view)->members) {
      if (member.client || member.state == MemberState::kDown) continue;
      if (Passes(member)) {
        hosts.push_back(NormalName(member.name));
        seat(member, State::kPresent);
      } else if (member.state != MemberState::kUp && PassesIfUp(member)) {
        seat(member, State::kAbsent);
      }
    }
    for (const Member& member : (*view)->absent) {
      if (filter_ != nullptr && member.incarnation == 0) {
        seat(member, State::kAbsent);
      } else if (PassesIfUp(member)) {
        seat(member, State::kAwaited);
      }
    }
    set->Assign(hosts);
    majority_->Assign(std::move(seats), !listed.empty());
    watcher_.Next(internal::IfAlive(this, &MemberFollower::OnView));
  }

  const std::shared_ptr<internal::ClusterMajority>& majority() const { return majority_; }

 private:
  bool Passes(const Member& member) const {
    bool passes = false;
    internal::RunCallback(nullptr, [&] { passes = filter_ == nullptr || filter_(member); });
    return passes;
  }
  // Hides the state, because a filter that tests it would shrink the majority to the survivors.
  bool PassesIfUp(Member member) const {
    member.state = MemberState::kUp;
    return Passes(member);
  }

  const std::weak_ptr<internal::PeerSet> set_;
  MembershipWatcher watcher_;
  const MemberFilter filter_;
  const std::shared_ptr<internal::ClusterMajority> majority_ =
      std::make_shared<internal::ClusterMajority>();
};

}  // namespace

absl::StatusOr<PeerGroup> MemberGroup(Manager& manager, Membership& members, MemberFilter filter) {
  absl::StatusOr<MembershipWatcher> watcher = members.Watch();
  if (!watcher.ok()) return watcher.status();
  auto set = std::make_shared<internal::PeerSet>(internal::CoreAccess::Of(manager));
  const auto follower =
      std::make_shared<MemberFollower>(set, *std::move(watcher), std::move(filter));
  set->KeepSource(follower);
  follower->OnView(members.View());
  return PeerGroup({.set = std::move(set), .majority = follower->majority()});
}

}  // namespace grid
