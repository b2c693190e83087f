// Location: where the targets of one name or one Selector are, as far as this node knows. All
// handles for them share it (location_table.h).
//
//   if (!location->Current()) location->Refresh([weak](const absl::Status& asked) { ... });
//   CandidatePtr target = location->Pick(routing, cursor, {});
//
// The exclusive holder of a name is looked up once. It needs no watch: its member checks the epoch
// of each message, and a refusal evicts the holder here. A selector or a shared name is looked up
// for its first use and watched from its second use on. Beyond ActorLimits::max_handles, or if the
// directory refuses the watch, each use asks the directory.
//
// A Location also knows how long a target can be expected, and keeps the messages that wait for one.
//
// Any thread. Callbacks run on the control thread or the directory's, under no lock, and never
// inside the function that they are given to.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_LOCATION_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_LOCATION_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/locate/load_balancer.h"
#include "grid/base/clock.h"
#include "grid/base/light_mutex.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/directory.h"

namespace grid::internal {

class LocationTable;

// Whether a failure means that the target could not be reached.
bool IsUnreachable(const absl::Status& status);
// Whether a message that was not sent waits while its target's member is unreachable or its target
// moves, rather than use up its attempts.
bool WaitsForTargets(const CallPolicy& policy);
// Whether a message to several targets waits while Location::HasAll is false; otherwise it fails
// with IncompleteError.
bool WaitsForDirectory(const CallPolicy& policy);
absl::Status IncompleteError();

class Location final : public std::enable_shared_from_this<Location> {
 public:
  using Callback = absl::AnyInvocable<void(const absl::Status&)>;
  // What a waiting message needs: a target that can be reached, or the list of all targets.
  enum class Need { kOne, kAll };

  Location(std::shared_ptr<LocationTable> table, Name name);
  Location(std::shared_ptr<LocationTable> table, Selector selector);
  ~Location();

  // Set if it was made from a name.
  const std::optional<Name>& name() const { return name_; }

  // --- The directory ---

  // Whether the targets can be used without a lookup. Must be called once for each use.
  bool Current() { return IsCurrent() || CountUse(); }
  // The same, but not counted as a use.
  bool IsCurrent() const { return current_.load(std::memory_order_acquire); }
  // Asks the directory, with a lookup that begins after this call. Calls that come meanwhile share
  // the next one. `asked` may be null. It gets the directory's error, or OK, also for an answer
  // that is stale or incomplete. It is dropped once the table is closed.
  void Refresh(Callback asked);
  // Whether no live target is missing because the directory is incomplete or unreachable.
  bool HasAll();
  // Changes whenever Select may give other targets.
  uint64_t version() const { return version_.load(std::memory_order_acquire); }

  // --- The targets; as in LoadBalancer ---

  CandidatePtr Pick(const Routing& routing, LoadBalancer::Cursor& cursor,
                    std::span<const CandidatePtr> tried);
  std::vector<CandidatePtr> Select(const Routing& routing, LoadBalancer::Cursor& cursor);
  CandidatePtr Another(const Routing& routing, LoadBalancer::Cursor& cursor,
                       std::span<const CandidatePtr> tried);
  std::vector<CandidatePtr> Holders(const Name& name);
  // Null if the target is not known.
  CandidatePtr Find(const Target& target);
  // Guard Candidate::box.
  std::shared_ptr<LetterBox> BoxOf(const Candidate& candidate);
  void KeepBox(Candidate& candidate, std::weak_ptr<LetterBox> box);

  // A message to `candidate` has failed. If it can't be reached, is closed or does not exist, the
  // next messages go to other targets. This calls no callback.
  void Failed(Candidate& candidate, const absl::Status& failure);
  // The candidate has responded, if only with an error, so it can be reached.
  void Answered(Candidate& candidate) {
    if (candidate.left.load(std::memory_order_relaxed)) Rejoin(candidate);
  }

  // --- Waiting ---

  // Until when a message that has found no target should wait for one. The time may be past.
  TimePoint ExpectedUntil(const CallPolicy& policy);
  // Calls `resume` once `need` is met, and at `until` at the latest. It may be called earlier, so
  // that the message can try again. Returns a number for StopWaiting. Fails with
  // kResourceExhausted, not sent, beyond ActorLimits::max_waiting_calls.
  absl::StatusOr<uint64_t> Wait(Need need, TimePoint until, absl::AnyInvocable<void()> resume);
  // No effect if `resume` was called.
  void StopWaiting(uint64_t number);

 private:
  friend class LocationTable;
  struct Details;
  using Resumes = std::vector<absl::AnyInvocable<void()>>;

  // For the table.
  void OnResolved(const absl::StatusOr<Resolution>& resolution);
  // This process holds `entry`, which the watch may report only later; and that has ended.
  void Learn(const Entry& entry);
  void Forget(const Entry& entry);
  // There is a connection to `member`.
  void Reached(const std::string& member);
  // Ends the watch. With `close`, it also drops all callbacks for good.
  void StopWatch(bool close);

  bool CountUse();
  void Rejoin(Candidate& candidate);
  void StartWatch(bool again) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnEvent(uint64_t watch, const absl::StatusOr<WatchEvent>& event);
  void OnTimer();

  // Makes the details if there are none.
  Details& details() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void BeginRefresh(Callback asked) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Ask() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Take(const Resolution& resolution) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Take(const WatchEvent& event) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Put(const Entry& entry, bool news) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Follows each change of the targets. With `resumes`, it gets the messages that can go on.
  void Update(Resumes* resumes = nullptr) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void TakeWaiting(Resumes* resumes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SetTimer(TimePoint at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // A call by name reads only these, so they are small and close together.
  LightMutex mutex_;
  std::atomic<bool> current_{false};
  std::atomic<bool> used_{true};  // since the table last looked
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  // The exclusive holder, while nothing is wrong with it; and its address, for prefetching.
  CandidatePtr holder_ ABSL_GUARDED_BY(mutex_);
  std::atomic<const void*> holder_address_{nullptr};
  const std::optional<Name> name_;

  std::unique_ptr<Details> details_ ABSL_GUARDED_BY(mutex_);  // null: `holder_` is all there is
  std::atomic<uint64_t> version_{0};
  const std::shared_ptr<LocationTable> table_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_LOCATION_H_
