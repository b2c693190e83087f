// DirectoryMember: the members as the directory lists them. Each holds the name sys/member/<its URL as
// a segment>, with its attributes. This class holds our own name, registers it again whenever it is
// lost, and watches those of all members.
//
//   joining --registered--> joined --lease lost, or released--> joining, or left
//
// One attempt runs at a time: to register, or to publish changed attributes. The next one covers
// all changes made in the meantime.
//
// A member is listed while it holds its name. If the directory has lost the name in an outage, the
// member stays listed for one lease, in which it can register again. Gossip decides who is down.
//
// Belongs to the membership's thread, unless a function says otherwise.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_DIRECTORY_MEMBER_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_DIRECTORY_MEMBER_H_

#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/directory.h"
#include "grid/directory/internal/name_holder.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/retries.h"
#include "grid/membership/internal/published_view.h"

namespace grid::internal {

// The path below which members register.
inline constexpr char kMemberPath[] = "sys/member";
// An optional attribute of a member's registration: its incarnation in gossip, which views show.
inline constexpr char kGossipIncarnation[] = "grid-incarnation";

struct DirectoryMemberOptions {
  asio::io_context* io = nullptr;  // the membership's thread
  std::string member = {};         // our name, as the Directory has it
  bool client = false;             // a client only watches
  Attributes attributes = {};      // they have been checked; Member::kUrl is added
  std::chrono::milliseconds lease{15'000};  // the directory's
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
  // Both take effect as soon as the directory is reachable. An invalid change is ignored.
  void Change(AttributeChanges changes);
  void Leave();
  PublishedView& board() { return *board_; }

 private:
  DirectoryMember(Directory& directory, DirectoryMemberOptions options, Name name);

  asio::io_context& io() { return *options_.io; }
  void Start();
  void ApplyChanges(const AttributeChanges& changes);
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
  void OnTold(const absl::Status& told);
  void OnLost(const absl::Status& why);
  void Warn(const std::string& line);

  void Watch();
  void AwaitEvent();
  void OnEvent(absl::StatusOr<WatchEvent> event);
  void Apply(const WatchEvent& event);
  // Publishes the list. A large one waits for `next_view_`, because each view copies it.
  void Publish();

  const DirectoryMemberOptions options_;
  const Name name_;
  const std::shared_ptr<PublishedView> board_;
  std::mutex directory_mutex_;
  Directory* directory_ ABSL_GUARDED_BY(directory_mutex_);
  std::mt19937_64 random_;

  // Our own registration.
  Attributes attributes_;
  bool changed_ = false;                // the directory may lack a change of attributes_
  std::shared_ptr<NameHolder> holder_;  // from Start on
  Registration registration_;
  bool busy_ = false;  // an attempt is under way
  bool left_ = false;
  RetryTimer retry_;

  // All members.
  struct Listed {
    Member member;
    TimePoint until = TimePoint::max();  // set while the directory lacks its name
  };
  std::map<std::string, Listed> listed_;  // by name
  Watcher watcher_;
  RetryTimer watch_retry_;
  LoopTimer view_timer_;
  TimePoint next_view_ = TimePoint::min();

  // An unreachable directory is retried all the time, but each error is logged once an hour.
  LogLimit warnings_{std::chrono::hours(1), 16};
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_DIRECTORY_MEMBER_H_
