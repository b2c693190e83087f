// Kind::revive. RevivalTable decides which actors of one kind this host starts again, and when. It is a
// state machine without I/O. Reviver connects it to the directory and to the KindStarter.
//
//   starting or running --> ended --> waiting <--> requested --> starting --> running
//                             +--> forgotten
//
// The directory gives no reason for the removal of a name. So the table looks up the member on which
// the actor last ran. If that member's session has outlived the name, the actor has ended on purpose.
// A watch of the members could not show this, because it may lag behind the watch of the names.
//
// The oldest host requests the starts, because it has seen the most names. The others take over, in
// the order of their ages, when the waiting names make no progress.
//
// Only an actor's own host knows that the library has ended it, and a new host has not seen the names that
// wait. So hosts send each other such lost names, and a host that stops does so before it leaves.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_REVIVER_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_REVIVER_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/kind_starter.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/directory/directory.h"
#include "grid/loop/io_gate.h"
#include "grid/loop/loop_timer.h"
#include "grid/manager.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::internal {

// Actors that must be revived, each with the epoch of its last run.
using LostActors = std::map<std::string, uint64_t>;
// It shares the id of a start, because a program may use any free one.
inline constexpr SingleHandler<LostActors, NoPayload> kAdoptLostActors{reserved::kStartActor};

class RevivalTable {
 public:
  // The time from a removal to its lookup, in which a member can report its stop or its new session.
  static constexpr std::chrono::milliseconds kLookupDelay{500};
  // Other starts of the kind count against the first limit, down to the second.
  static constexpr size_t kMostRequests = 32, kFewestRequests = 4;
  // A host waits this long for each older host.
  static constexpr std::chrono::seconds kTakeover{3};
  static constexpr std::chrono::seconds kFirstPause{1}, kLongestPause{16};

  // A member's own registration in the directory.
  struct MemberSession {
    uint64_t incarnation = 0, epoch = 0;
    bool stopping = false;
    bool revives = false;  // this kind
  };
  using Sessions = std::map<std::string, MemberSession>;

  // While `max_absent` names have no holder, further ones are forgotten.
  RevivalTable(std::string self, size_t max_absent)
      : self_(std::move(self)), max_absent_(max_absent) {}

  void OnNames(const WatchEvent& event, TimePoint now);
  // The run with this epoch has not ended on purpose. It may come before or after the name's removal.
  void OnLost(const Name& name, uint64_t epoch, TimePoint now);
  // The run has lost its lease here. That counts only if this member has kept its session.
  void OnLeaseLost(const Name& name, uint64_t epoch);
  // The next 1,000 actors that have yet to run again, in the order of their loss. Advances `cursor`.
  LostActors LostAfter(uint64_t& cursor) const;
  uint64_t last_lost() const { return lost_.empty() ? 0 : lost_.rbegin()->first; }  // as a cursor
  // Whether the cause of a removal on another member has yet to be looked up.
  bool HasUnexamined() const;
  // The members to look up now: nothing if no lookup is due, and an empty set for all members.
  std::optional<std::set<std::string>> MembersToLookUp(TimePoint now) const;
  // The result of the lookup that was due at `asked`, from a complete directory.
  void OnSessions(const Sessions& sessions, TimePoint asked);
  // The next actor to start, if one is due. OnResponse must follow.
  std::optional<Name> TakeRequest(int older_hosts, TimePoint now);
  void OnResponse(const Name& name, const absl::StatusOr<StartResult>& result, TimePoint now);

  size_t waiting() const { return waiting_.size() + requests_; }
  bool idle() const { return ended_.empty() && waiting_.empty(); }

 private:
  enum class State : uint8_t { kOtherStart, kOwnStart, kRunning, kEnded, kWaiting, kRequested };
  // The registration under which the actor last ran. A start that fails does not replace it.
  struct Run {
    std::string member = {};
    uint64_t incarnation = 0, epoch = 0;
    bool end_seen = false;  // otherwise any end fell into a gap of the watch
    bool started = false;   // otherwise this is only the first attempt that the watch has shown
    bool lease_lost = false;
  };
  struct Record {
    Run run = {};
    uint64_t incarnation = 0, epoch = 0;  // of the latest registration
    uint64_t lost_epoch = 0;              // from OnLost
    uint64_t lost_number = 0;             // its key in `lost_`, or 0
    uint64_t started_epoch = 0;           // from the last successful request
    TimePoint time = {};                  // kEnded: of the removal; kWaiting: of the next request
    uint32_t attempts = 0;                // by any host, since the last run
    State state = State::kRunning;
  };

  void OnRegistered(const Entry& entry, TimePoint now);
  void OnRemoved(const Name& name, Record& record, TimePoint now);
  void Enqueue(const Name& name, Record& record, TimePoint from);
  void SetState(const Name& name, Record& record, State state, TimePoint time = {});
  void Forget(const Name& name);
  void SetLost(const Name& name, Record& record, bool lost);

  const std::string self_;
  const size_t max_absent_;
  std::map<Name, Record> records_;
  std::set<std::pair<TimePoint, Name>> ended_, waiting_;  // by Record::time
  std::map<uint64_t, Name> lost_;
  uint64_t losses_ = 0;
  // For each name that was removed up to this time, its member's session has been looked up.
  TimePoint examined_ = TimePoint::min();
  size_t requests_ = 0, other_starts_ = 0;
  TimePoint progress_ = TimePoint::min();  // when another node last began to start a waiting name
};

// Belongs to the thread of `io`. Everything that its options refer to must outlive it.
class Reviver final : public std::enable_shared_from_this<Reviver> {
 public:
  struct Options {
    boost::asio::io_context& io;
    Clock& clock;
    Manager& manager;
    Directory& directory;
    Membership& members;
    KindHost& host;
    KindStarter& starter;
    std::atomic<uint64_t>& waiting;  // the sum over all kinds
    std::shared_ptr<LogSink> log;
    size_t max_names;
  };

  Reviver(Path kind, Options options);
  ~Reviver() {
    gate_->Close();
    options_.waiting -= reported_;
  }

  // An actor has ended here, as in SubscriptionEnds::OnLost; or another host has sent its name.
  void OnLost(const Target& actor, bool with_its_lease);
  void Adopt(const Name& name, uint64_t epoch);
  // For a member that stops: keeps `pending` until the other hosts know all lost actors.
  void HandOver(std::shared_ptr<void> pending);

 private:
  // Another host of the kind.
  struct OtherHost {
    uint64_t incarnation = 0;
    uint64_t cursor = 0;  // it has the lost actors up to this one
    bool sending = false;
  };

  void ShareLost();
  void OnShared(const std::string& member, OtherHost sent, const absl::StatusOr<NoPayload>& result);
  void OnTimer();
  void OnNames(absl::StatusOr<WatchEvent> event);
  bool IsActorOfKind(const Entry& entry) const;
  int CountOlderHosts() const;
  void LookUpSessions();
  void OnSessions(TimePoint asked, const absl::StatusOr<Resolution>& found);
  void OnResponse(const Name& name, const absl::StatusOr<StartResult>& result);
  // Requests the starts that are due, and sets the timer while work remains.
  void Advance();
  void SetTimer();
  void Warn(const std::string& subject, const absl::Status& why);

  const Path kind_;
  const Options options_;
  const std::shared_ptr<IoGate> gate_ = std::make_shared<IoGate>(options_.io);
  RevivalTable table_;
  std::optional<Watcher> names_;
  LoopTimer timer_;
  LogLimit warnings_{RevivalTable::kLongestPause, 1};
  bool timer_set_ = true, looking_up_ = false;
  int older_hosts_ = 0;
  std::map<std::string, OtherHost> other_hosts_;
  bool has_own_losses_ = false;
  std::shared_ptr<void> handing_over_;
  uint64_t reported_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_REVIVER_H_
