// GossipMember: the implementation of a GossipMembership: does the rounds of a Gossip over the
// connections of a Manager, serves the others' messages, and publishes what has changed.
//
// Belongs to the membership's thread, unless a function says otherwise.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_MEMBER_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_MEMBER_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "grid/loop/io_gate.h"
#include "grid/loop/loop_timer.h"
#include "grid/membership/gossip_membership.h"
#include "grid/membership/internal/gossip_host.h"
#include "grid/membership/internal/published_view.h"
#include "grid/membership/internal/shared_values.h"

namespace grid::internal {

class GossipMember final : public std::enable_shared_from_this<GossipMember> {
 public:
  // Both options have been checked, with nothing null.
  GossipMember(Manager& manager, GossipMembershipOptions options, GossipOptions gossip);

  void Start();
  // The Membership was destroyed. Runs after all that it had posted before.
  void Close();

  // --- Any thread ---

  absl::Status Serve(Registrar& registrar);
  // The manager is not used afterwards, and other threads post nothing more.
  void LetGo();

  // Does `change`, absl::StatusOr<uint64_t>(Roster&), and completes once others know of it. If
  // nobody answers: with `unheard`.
  template <typename Function>
  void Do(Function change, absl::Status unheard, Completion<absl::Status> completion) {
    absl::StatusOr<uint64_t> number =
        host_->Use([&](Gossip& gossip) { return change(gossip.roster()); });
    PostTo(*options_.io,
           [self = shared_from_this(), number = std::move(number), unheard = std::move(unheard),
            completion = std::move(completion)]() mutable {
             self->Await(number, std::move(unheard), std::move(completion));
           });
  }
  void SetOthers(std::vector<Member> members);
  void SetSeeds(std::vector<std::string> seeds, std::vector<std::string> contacts);
  void SetListed(const std::vector<std::string>& names);
  void HastenRound();
  void CountDeclared() { ++declared_; }

  asio::io_context& io() { return *options_.io; }
  PublishedView& board() { return *board_; }
  SharedValues& values() { return *values_; }
  MembershipStats Stats() const;
  std::vector<std::string> Unreachable() const;
  std::map<std::string, Duration> Departed() const;

 private:
  struct Waiter {
    uint64_t change;
    absl::Status unheard;
    Completion<absl::Status> completion;
  };

  // Any thread.
  Connection ConnectionTo(const std::string& member);
  void Send(Gossip::Talk talk, absl::AnyInvocable<void()> done);
  void Ask(const Gossip::Question& question);
  void OnAnswer(const std::string& from, uint64_t number, absl::StatusOr<GossipAnswer> answer);
  void StartReach(std::string member, Completion<Opinion> completion);
  // Has Update called.
  void PostUpdate();

  void Round();
  // Tells the roster whether peers refuse us because another process has our name.
  void CheckOwnName();
  // Connects to those who are known now, and to no others.
  void UpdatePeers();
  // Publishes what has changed, and completes those who wait for it.
  void Update();
  void Await(const absl::StatusOr<uint64_t>& change, absl::Status unheard,
             Completion<absl::Status> completion);

  const GossipMembershipOptions options_;
  const std::shared_ptr<GossipHost> host_;
  const std::shared_ptr<PublishedView> board_;
  const std::shared_ptr<SharedValues> values_;
  const std::shared_ptr<IoGate> gate_;
  std::mutex manager_mutex_;
  Manager* manager_ ABSL_GUARDED_BY(manager_mutex_);

  std::mt19937_64 random_;
  std::unique_ptr<LoopTimer> timer_;  // null once closed
  std::set<std::string> peers_;
  std::set<std::string> added_;  // those of them that are ours to remove from the manager
  uint64_t peers_view_ = 0;      // the number of the view that they are from
  std::vector<Waiter> waiters_;
  bool may_be_displaced_ = false;  // we had to join again, or were displaced in the last round
  // What was told.
  uint64_t view_number_ = 0, values_number_ = 0, renounced_ = 0;
  bool left_ = false;

  std::atomic<bool> update_posted_{false};
  std::atomic<bool> large_{false};  // updates wait for the next round
  std::atomic<uint64_t> declared_{0};
};

// As MakeGossipMembership. `incarnation` gets this node's first one.
absl::StatusOr<std::unique_ptr<GossipMembership>> MakeGossip(Manager& manager,
                                                             GossipMembershipOptions options,
                                                             bool client, uint64_t& incarnation);

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_GOSSIP_MEMBER_H_
