#include "grid/membership/member_group.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/base/host_url.h"
#include "grid/base/if_alive.h"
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
    std::vector<std::string> hosts;
    for (const Member& member : (*view)->members) {
      if (member.client || member.state == MemberState::kDown) continue;
      internal::RunCallback(nullptr, [&] {
        if (filter_ == nullptr || filter_(member)) hosts.push_back(NormalName(member.name));
      });
    }
    set->Assign(hosts);
    watcher_.Next(internal::IfAlive(this, &MemberFollower::OnView));
  }

 private:
  const std::weak_ptr<internal::PeerSet> set_;
  MembershipWatcher watcher_;
  const MemberFilter filter_;
};

}  // namespace

absl::StatusOr<PeerGroup> MemberGroup(Manager& manager, Membership& members, MemberFilter filter) {
  return internal::MemberGroupOf(manager, members, std::move(filter), /*configured=*/nullptr);
}

absl::StatusOr<PeerGroup> internal::MemberGroupOf(
    Manager& manager, Membership& members, MemberFilter filter,
    std::shared_ptr<const std::atomic<size_t>> configured) {
  absl::StatusOr<MembershipWatcher> watcher = members.Watch();
  if (!watcher.ok()) return watcher.status();
  auto set = std::make_shared<internal::PeerSet>(internal::CoreAccess::Of(manager));
  if (filter == nullptr) set->SetConfigured(std::move(configured));
  const auto follower =
      std::make_shared<MemberFollower>(set, *std::move(watcher), std::move(filter));
  set->KeepSource(follower);
  follower->OnView(members.View());
  return PeerGroup({.set = std::move(set)});
}

}  // namespace grid
