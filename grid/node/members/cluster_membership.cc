#include "grid/node/members/cluster_membership.h"

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>

#include "absl/strings/numbers.h"
#include "grid/directory/internal/incarnation.h"
#include "grid/membership/internal/directory_member.h"
#include "grid/membership/internal/gossip.h"
#include "grid/membership/internal/published_view.h"
#include "grid/node/options/compared_settings.h"
#include "grid/node/reports/load_report.h"

namespace grid::internal {
namespace {

Member AsInGossip(Member registered) {
  const auto stated = registered.attributes.extract(kGossipIncarnation);
  if (uint64_t number = 0; stated && absl::SimpleAtoi(stated.mapped(), &number))
    registered.incarnation = number;
  return registered;
}

}  // namespace

PublishedView& ClusterMembership::registered() const { return parts_->registered->board(); }

absl::StatusOr<std::unique_ptr<ClusterMembership>> ClusterMembership::Make(
    Manager& manager, Directory& directory, GossipMembershipOptions options,
    std::chrono::milliseconds lease, bool client) {
  asio::io_context& io = *options.io;
  uint64_t incarnation = 0;
  options.attributes[Member::kUrl] = manager.local();  // counts against the limit too
  if (!CheckAttributes(options.attributes).ok()) options.attributes.erase(kSettingsAttribute);
  auto gossip = MakeGossip(manager, options, client, incarnation);
  if (!gossip.ok()) return gossip.status();
  options.attributes[kGossipIncarnation] = std::to_string(incarnation);
  if (!CheckAttributes(options.attributes).ok()) options.attributes.erase(kGossipIncarnation);
  auto registered = DirectoryMember::Join(directory, {.io = &io,
                                                      .member = manager.local(),
                                                      .client = client,
                                                      .attributes = options.attributes,
                                                      .lease = lease,
                                                      .clock = options.clock,
                                                      .log = options.log,
                                                      .seed = options.seed});
  if (!registered.ok()) return registered.status();
  auto listed = (*registered)->board().Watch();
  if (!listed.ok()) return listed.status();
  auto views = (*gossip)->Watch();
  if (!views.ok()) return views.status();
  const auto parts = std::make_shared<Parts>(
      Parts{manager, directory, *std::move(gossip), *std::move(registered)});
  asio::co_spawn(io, TellOthers(*std::move(listed), parts), asio::detached);
  asio::co_spawn(io, FollowOurselves(*std::move(views), incarnation, parts), asio::detached);
  return std::unique_ptr<ClusterMembership>(new ClusterMembership(parts));
}

asio::awaitable<void> ClusterMembership::TellOthers(MembershipWatcher registered,
                                                    std::weak_ptr<Parts> weak) {
  for (;;) {
    const absl::StatusOr<MembershipWatcher::ViewPtr> view = co_await registered.Next();
    const std::shared_ptr<Parts> parts = weak.lock();
    if (!view.ok() || parts == nullptr) co_return;
    std::vector<Member> members;
    for (const Member& member : (*view)->members) members.push_back(AsInGossip(member));
    parts->gossip->SetOthers(std::move(members));
  }
}

// A member that was declared down gives up its names. One that was removed ends its registration.
asio::awaitable<void> ClusterMembership::FollowOurselves(MembershipWatcher views,
                                                         uint64_t incarnation,
                                                         std::weak_ptr<Parts> weak) {
  for (;;) {
    const absl::StatusOr<MembershipWatcher::ViewPtr> view = co_await views.Next();
    const std::shared_ptr<Parts> parts = weak.lock();
    if (!view.ok() || parts == nullptr) co_return;
    const std::string& name = parts->gossip->self();
    const Member* const self = (*view)->Find(name);
    if (self == nullptr) continue;  // a client
    if (self->state == MemberState::kDown) {
      parts->registered->Leave();
      co_return;
    }
    const uint64_t before = std::exchange(incarnation, self->incarnation);
    if (before == incarnation) continue;
    const AttributeChanges changes = {{kGossipIncarnation, std::to_string(incarnation)}};
    parts->registered->Change(changes);
    // A large step only passes the incarnation of an earlier start. The node was not declared down.
    if (incarnation >= IncarnationAfter(before)) continue;
    const std::shared_ptr<const MembershipView> listed = parts->registered->board().View();
    if (const Member* const entry = listed->Find(name))
      parts->directory.Renounce(entry->incarnation, "this node was declared down");
  }
}

std::vector<std::string> ClusterMembership::BrokenLinks() const {
  std::vector<std::string> unreachable = gossip().Unreachable();
  const std::shared_ptr<const MembershipView> view = View();
  const Member* const own = view->Find(self());
  for (const Member& member : view->members) {
    if (own == nullptr || member.incarnation >= own->incarnation ||
        member.state != MemberState::kUp) {
      continue;
    }
    const Connection link = parts_->manager.Connection(member.name);
    if (link.state() != ConnectionState::kConnected && link.Stats().connects == 0 &&
        !std::ranges::contains(unreachable, member.name)) {
      unreachable.push_back(member.name);
    }
  }
  if (unreachable.empty()) return unreachable;
  std::map<std::string, size_t> counts;
  for (const SharedValue& shared : gossip().state().Get(Gossip::kUnreachableKey)) {
    size_t count = 0;
    if (absl::SimpleAtoi(shared.value, &count)) counts[shared.member] = count;
  }
  const size_t ours = std::max<size_t>(counts[self()], 1);
  std::erase_if(unreachable, [&](const std::string& name) {
    const Member* const member = view->Find(name);
    return member == nullptr || member->state == MemberState::kJoining || counts[name] > ours;
  });
  return unreachable;
}

std::map<std::string, double> ClusterMembership::Metric(std::string_view key) const {
  std::map<std::string, double> metric;
  for (const SharedValue& load : gossip().state().Get(kLoadKey)) {
    const std::optional<double> number = LoadMetric(load.value, key);
    if (number.has_value()) metric.emplace(load.member, *number);
  }
  return metric;
}

void ClusterMembership::StartChange(AttributeChanges changes, Completion<absl::Status> completion) {
  // Remove kSettingsAttribute if the change would exceed a limit, because the program's own attributes
  // need its room.
  const std::shared_ptr<const MembershipView> view = View();
  if (const Member* const own = view->Find(self());
      own != nullptr && !WithChanges(own->attributes, changes).ok())
    changes.emplace(kSettingsAttribute, std::nullopt);
  parts_->registered->Change(changes);
  gossip().StartChange(std::move(changes), std::move(completion));
}

void ClusterMembership::StartLeave(Completion<absl::Status> completion) {
  parts_->registered->Leave();
  gossip().StartLeave(std::move(completion));
}

void ClusterMembership::StartDeclareDown(std::string name, uint64_t incarnation,
                                         Completion<absl::Status> completion) {
  gossip().StartDeclareDown(std::move(name), incarnation, std::move(completion));
}

}  // namespace grid::internal
