// DirectoryMember: the members as the directory lists them. Each holds the name sys/member/<its URL as
// a segment>, with its attributes. This class holds our own name, registers it again whenever it is
// lost, and watches those of all members.
//
//   joining --registered--> joined --lease lost, or released--> joining, or left
//
// One attempt runs at a time: to register, or to publish changed attributes. The next one covers
// all changes made in the meantime.
//
// Members that are missing after an outage of the directory are suspect, until they register again or
// are down. DeclareDown holds the shared name sys/member/<member>/down/<incarnation> for `forget`.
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
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/base/totals.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/directory.h"
#include "grid/directory/internal/name_holder.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/retries.h"
#include "grid/membership/internal/member_table.h"
#include "grid/membership/internal/published_view.h"
#include "grid/membership/internal/tombstones.h"

namespace grid::internal {

// An optional attribute of a member's registration: its incarnation in gossip, which views show.
inline constexpr char kGossipIncarnation[] = "grid-incarnation";

struct DirectoryMemberOptions {
  asio::io_context* io = nullptr;  // the membership's thread
  std::string member = {};         // our name, as the Directory has it
  bool client = false;             // a client only watches
  Attributes attributes = {};      // they have been checked; Member::kUrl is added
  MemberTableOptions table = {};
  size_t max_tombstones = 1'000;           // further ones are refused or ignored
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog
  uint64_t seed = 0;                       // of pauses; 0: random
};

class DirectoryMember final : public std::enable_shared_from_this<DirectoryMember> {
 public:
  // --- Any thread ---

  // Joins at once. Destroying the last copy of the result releases our name, and ends all use of
  // `directory`. kInvalidArgument: the member's name is too long.
  static absl::StatusOr<std::shared_ptr<DirectoryMember>> Join(Directory& directory,
                                                               DirectoryMemberOptions options);
  // As in Membership.
  void Change(AttributeChanges changes, Completion<absl::Status> completion);
  void Leave(Completion<absl::Status> completion);
  void DeclareDown(Tombstone tombstone, Completion<absl::Status> completion);
  MembershipStats Stats() const;
  PublishedView& board() { return *board_; }

 private:
  DirectoryMember(Directory& directory, DirectoryMemberOptions options, Name name);

  asio::io_context& io() { return *options_.io; }
  void Start();
  void BeginChange(const AttributeChanges& changes, Completion<absl::Status> completion);
  void BeginDeclareDown(const Tombstone& tombstone, Completion<absl::Status> completion);
  void Close();

  // Calls `function(Directory&)`, unless the result of Join has been destroyed.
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
  // Sets the timer from the table; publishes a view if it has `changed`.
  void Publish(bool changed);

  const DirectoryMemberOptions options_;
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
