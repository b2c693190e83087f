// DirectoryMember: the implementation of a DirectoryMembership: our own registration, which is made
// again whenever it is lost, and a watch of all members' registrations.
//
//   joining --registered--> joined --lease lost, or released--> joining, or left
//
// One attempt runs at a time: to register, or to publish changed attributes. The next one covers
// all changes made in the meantime.
//
// Belongs to the membership's thread, unless a function says otherwise.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_DIRECTORY_MEMBER_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_DIRECTORY_MEMBER_H_

#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/log_limit.h"
#include "grid/base/totals.h"
#include "grid/directory/internal/name_holder.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/retry_timer.h"
#include "grid/membership/directory_membership.h"
#include "grid/membership/internal/member_table.h"
#include "grid/membership/internal/published_view.h"
#include "grid/membership/internal/tombstones.h"

namespace grid::internal {

// An optional attribute of a member's registration: its incarnation in gossip, which views show.
inline constexpr char kGossipIncarnation[] = "grid-incarnation";

class DirectoryMember final : public std::enable_shared_from_this<DirectoryMember> {
 public:
  // `options` have been checked, with nothing null; `name` is what we register.
  DirectoryMember(Directory& directory, DirectoryMembershipOptions options, Name name);

  void Start();
  void Change(const AttributeChanges& changes, Completion<absl::Status> completion);
  void Leave(Completion<absl::Status> completion);
  void DeclareDown(const Tombstone& tombstone, Completion<absl::Status> completion);
  // The Membership was destroyed. Runs after all that it had posted before.
  void Close();

  // --- Any thread ---

  asio::io_context& io() { return *options_.io; }
  PublishedView& board() { return *board_; }
  MembershipStats Stats() const;
  // The directory is not used afterwards.
  void LetGoOfDirectory();

 private:
  // Calls `function(Directory&)`, unless LetGoOfDirectory was called.
  template <typename Function>
  void WithDirectory(Function function) {
    std::lock_guard lock(directory_mutex_);
    if (directory_ != nullptr) function(*directory_);
  }
  // A handler that calls `function(DirectoryMember&, result)` on the membership's thread, if this
  // object still exists.
  template <typename Function>
  auto Then(Function function) {
    return BindTo(io(),
                  [weak = weak_from_this(), function = std::move(function)](auto result) mutable {
                    if (const auto self = weak.lock()) function(*self, std::move(result));
                  });
  }

  // Begins the next attempt for our own registration, if one is needed.
  void Sync();
  bool Register(NameHolder::Registered registered);
  void OnRegistered(absl::StatusOr<Registration> registered);
  void OnTold(uint64_t version, const absl::Status& told);
  void OnLost(const absl::Status& why);
  void Warn(const std::string& line);
  // Completes the changes up to `version`.
  void Finish(uint64_t version, const absl::Status& status);
  void FinishLeaving(const absl::Status& status);

  void Watch();
  void AwaitEvent();
  void OnEvent(absl::StatusOr<WatchEvent> event);
  void Apply(const WatchEvent& event);
  std::optional<Member> MemberOf(const Entry& entry);
  // True for all entries below a member's name, which are tombstones or invalid.
  static bool IsTombstone(const Entry& entry);
  bool ApplyTombstones(const WatchEvent& event);
  // Renounces our session if we were declared down.
  void CheckOurselves();
  void OnDeclared(uint64_t number, const Tombstone& tombstone, absl::StatusOr<Registration> put_up);
  void TakeDown();
  // Sets the timer and the statistics from the table; publishes a view if it has `changed`.
  void Publish(bool changed);

  const DirectoryMembershipOptions options_;
  const Name name_;
  const std::shared_ptr<PublishedView> board_;
  std::mutex directory_mutex_;
  Directory* directory_ ABSL_GUARDED_BY(directory_mutex_);
  std::mt19937_64 random_;

  // Our own registration.
  Attributes attributes_;
  uint64_t version_ = 1;                // of attributes_
  uint64_t told_ = 0;                   // the version that the directory has
  uint64_t registering_ = 0;            // the version that the last Register has
  std::shared_ptr<NameHolder> holder_;  // from Start on
  Registration registration_;
  bool busy_ = false;  // an attempt is under way
  bool left_ = false;
  std::map<uint64_t, Completion<absl::Status>> waiters_;  // of Change, by version
  std::vector<Completion<absl::Status>> leaving_;
  RetryTimer retry_;

  // All members.
  MemberTable table_;
  Tombstones tombstones_;
  Watcher watcher_;
  RetryTimer watch_retry_;
  LoopTimer table_timer_;
  TimePoint next_view_ = TimePoint::min();  // none is published earlier
  bool unpublished_ = false;

  // The tombstones that we hold, by their end; and the pending DeclareDown calls.
  std::multimap<TimePoint, Registration> held_up_;
  std::map<uint64_t, Completion<absl::Status>> declaring_;
  uint64_t last_declared_ = 0;
  uint64_t renounced_last_ = 0;  // the incarnation of ours that was declared down
  LoopTimer take_down_;

  // An unreachable directory is retried all the time, but each error is logged once an hour.
  LogLimit warnings_{std::chrono::hours(1), 16};
  Totals<MembershipStats> stats_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_DIRECTORY_MEMBER_H_
