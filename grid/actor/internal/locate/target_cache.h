// TargetCache: the targets that a Selector matches, as far as one handle knows, in a LoadBalancer. The
// first use asks the directory; the second starts a watch, which keeps them up to date.
//
//   if (!cache->Current()) cache->Refresh([weak](absl::Status asked) { ... });
//   CandidatePtr target = cache->Pick({});
//
// One use does not pay for a watch; two do, and so does a message that waits for a holder. Beyond
// ActorLimits::max_handles, or where the directory refuses the watch, each use asks the directory.
// Any thread. Callbacks run on the directory's thread, under no lock.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_TARGET_CACHE_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_TARGET_CACHE_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/actor/internal/locate/load_balancer.h"
#include "grid/actor/internal/send/recipients_context.h"
#include "grid/base/light_mutex.h"
#include "grid/directory/directory.h"

namespace grid::internal {

// Whether a failure means that the target could not be reached.
bool IsUnreachable(const absl::Status& status);

class TargetCache final : public std::enable_shared_from_this<TargetCache> {
 public:
  using Asked = absl::AnyInvocable<void(absl::Status)>;

  // `timeout`: for one question to the directory.
  TargetCache(std::shared_ptr<RecipientsContext> env, const Selector& selector,
              const Routing& routing, std::chrono::milliseconds timeout);
  ~TargetCache();

  // Whether a watch keeps the targets up to date. Must be called once for each use.
  bool Current();
  // The same, but not counted as a use.
  bool IsCurrent() const { return current_.load(std::memory_order_acquire); }
  // Asks the directory, with a query that begins after this call; calls that come meanwhile share
  // the next one. `asked` gets OK, also for an answer that is stale, or the error. Dropped once
  // closed.
  void Refresh(Asked asked);

  // As of LoadBalancer.
  CandidatePtr Pick(std::span<const CandidatePtr> tried);
  // The same for a first attempt. `box`: what KeepBox was given for the target, if it still exists.
  CandidatePtr Pick(std::shared_ptr<LetterBox>& box);
  void KeepBox(Candidate& candidate, std::weak_ptr<LetterBox> box);
  std::vector<CandidatePtr> Select();
  CandidatePtr Another(std::span<const CandidatePtr> tried);
  std::vector<CandidatePtr> Holders(const Name& name);

  // Since when there is no target, though there was one. Nothing: there is one, or never was.
  std::optional<TimePoint> nobody_since();
  // The directory's last answer came while holders were still claiming their names from it.
  bool incomplete() const { return incomplete_; }
  // Calls `resume` once there is a target, or when the watch that would report one has ended; never
  // inside this call. Returns the number of the place in the queue. kResourceExhausted, not sent,
  // beyond ActorLimits::max_waiting_calls.
  absl::StatusOr<uint64_t> Wait(absl::AnyInvocable<void()> resume);
  // Leaves the queue. No effect when `resume` was called.
  void StopWaiting(uint64_t place);
  // Whether a watch reports new targets; otherwise the directory must be asked.
  bool watching();

  // A message to `candidate` has failed. Where that says that the candidate can't be reached, takes
  // no letters any more or is not there, the next messages go to others.
  void Failed(Candidate& candidate, const absl::Status& failure);
  // The candidate has answered, if only with an error: it can be reached.
  void Answered(Candidate& candidate) {
    if (candidate.left.load(std::memory_order_relaxed)) Rejoin(candidate);
  }
  // This process holds `entry`; the watch may report that only later.
  void Learn(const Entry& entry);
  void Forget(const Entry& entry);
  // There is a connection to `member`.
  void Reached(const std::string& member);

  // Ends the watch, and drops all callbacks that wait.
  void Close();

 private:
  using Resumes = std::map<uint64_t, absl::AnyInvocable<void()>>;

  void Rejoin(Candidate& candidate);
  // The rotation has changed. Returns the callbacks to run without the lock.
  Resumes Changed() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Resumes TakeWaiting() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Ask() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnResolved(absl::StatusOr<Resolution> resolution);
  void Take(const Resolution& resolution) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // `again`: also if the directory has refused the last one.
  void StartWatch(bool again);
  void OnEvent(absl::StatusOr<WatchEvent> event);
  void Take(const WatchEvent& event) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::shared_ptr<RecipientsContext> env_;
  const Selector selector_;
  const std::chrono::milliseconds timeout_;
  std::atomic<bool> current_{false};  // the watch has reported all targets
  std::atomic<uint64_t> uses_{0};     // before that
  std::atomic<bool> incomplete_{false};

  LightMutex mutex_;
  LoadBalancer rotation_ ABSL_GUARDED_BY(mutex_);
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<Watcher> watcher_ ABSL_GUARDED_BY(mutex_);
  bool refused_ ABSL_GUARDED_BY(mutex_) = false;  // the last watch, by the directory
  bool asking_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<Asked> asked_ ABSL_GUARDED_BY(mutex_);  // wait for the query under way
  std::vector<Asked> next_ ABSL_GUARDED_BY(mutex_);   // for the one after it
  // What the watch has reported since the query began: its answer may not know that yet.
  bool told_all_ ABSL_GUARDED_BY(mutex_) = false;
  std::set<std::pair<Name, uint64_t>> removed_ ABSL_GUARDED_BY(mutex_);
  // Given to Learn, and not yet reported by the watch.
  std::map<std::pair<Name, uint64_t>, Entry> learned_ ABSL_GUARDED_BY(mutex_);
  bool anybody_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<TimePoint> nobody_since_ ABSL_GUARDED_BY(mutex_);
  Resumes waiting_ ABSL_GUARDED_BY(mutex_);  // in their order
  uint64_t last_place_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_TARGET_CACHE_H_
