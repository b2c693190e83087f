// Outbox: a Location together with the messages for it. It gives the events to their TargetQueue,
// and carries out what that decides.
// OutboxContext: what the outboxes of one actor system share.
//
// A message whose target is known, and that has no other to follow, is sent on the caller's thread.
// All others go on later, on the control thread or the directory's, under no lock. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_OUTBOX_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_OUTBOX_H_

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/actor/internal/locate/location.h"
#include "grid/actor/internal/locate/location_table.h"
#include "grid/actor/internal/send/target_queue.h"
#include "grid/base/light_mutex.h"

namespace grid::internal {

class OutboxContext final : public QueueResources {
 public:
  OutboxContext(size_t max_waiting, uint64_t seed) : max_waiting_(max_waiting), random_(seed) {}

  // Must be called before any use. Each outbox keeps the table that has them.
  void SetCounters(Totals<ActorStats>& counters) { counters_ = &counters; }
  Totals<ActorStats>& counters() override { return *counters_; }
  RetryBudget& retry_budget() override { return retry_budget_; }
  size_t max_waiting() const override { return max_waiting_; }
  // Any 64 bits; the same sequence for the same seed.
  uint64_t Random() override;

  // As a CalleeStarter; false also where there is none.
  bool StartCallee(const Name& name, const ForwardedClient* client, std::chrono::milliseconds limit,
                   CalleeStarted started);
  void SetCalleeStarter(CalleeStarter starter);

 private:
  const size_t max_waiting_;
  Totals<ActorStats>* counters_ = nullptr;
  RetryBudget retry_budget_;
  std::atomic<uint64_t> random_;
  std::mutex mutex_;
  CalleeStarter callee_starter_ ABSL_GUARDED_BY(mutex_);  // null: none
};

class Outbox final : public Location {
 public:
  // Stands for a wait, which Withdraw ends.
  using Ticket = std::shared_ptr<QueuedMessage>;
  using Resume = absl::AnyInvocable<void(const absl::Status&)>;
  struct Withdrawal {
    CandidatePtr target;    // to which the message is in flight; null: none
    absl::Status obstacle;  // why it had to wait
  };

  Outbox(std::shared_ptr<OutboxContext> context, std::shared_ptr<LocationTable> table, Name name);
  Outbox(std::shared_ptr<OutboxContext> context, std::shared_ptr<LocationTable> table,
         Selector selector);
  ~Outbox() override;

  // --- A message to one target ---

  // Calls Go for each attempt, perhaps inside this call, or Fail.
  void Send(QueuedMessage& message);
  // Whether a message to `target` that needs no outcome may bypass the queue.
  bool IsClear(const Candidate& target, Priority priority);
  // The outcome of an attempt. OnAnswer returns its target. OnFailure returns OK if the message
  // goes on, otherwise its error.
  CandidatePtr OnAnswer(QueuedMessage& message);
  absl::Status OnFailure(QueuedMessage& message, const absl::Status& failure);
  // Go or Fail may still be called, if that was decided before.
  Withdrawal Withdraw(QueuedMessage& message);
  // The error for the caller. Its delivery class is the worst of `delivery` and all attempts.
  absl::Status ErrorOf(QueuedMessage& message, const absl::Status& last, Delivery delivery);
  // The target of its last failed attempt; null if it has had none.
  CandidatePtr LastTarget(const QueuedMessage& message);

  // --- A message to several targets. `resume` is never called inside these. ---

  // Calls `resume` with OK once Select has all targets, or with an error that is not sent. With
  // `look_up`, the directory is asked even if a watch follows the targets.
  Ticket WhenListed(const CallPolicy& policy, bool look_up, std::string address, Resume resume);
  // The rule for a failed attempt at one of the targets.
  NextStep Decide(const FailedAttempt& failed, Attempts& attempts);
  // Calls `resume` with OK when it is time for the next attempt. `step` must not be kFail.
  // kSleep needs `seen`, the value of changes() before the caller looked at the targets.
  // `name`, unless empty, is the one whose OnNameChanged ends the wait.
  Ticket WhenDue(NextStep step, Resume resume, uint32_t seen = 0, std::string name = {});
  uint32_t changes() const { return changes_; }

 private:
  class Waiter;

  void OnChanged() override;
  void OnNameChanged(const Name& name) override;
  void OnMayHaveChanged() override;
  void OnLookedUp(const absl::Status& status);
  void OnStarted(const CalleeStart& start);
  void OnAlarm();

  // Carries out the queue's actions, unless another thread is doing so.
  void Drain(std::unique_lock<LightMutex>& lock) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  void Perform(TargetQueue::Action action);
  // Drains on the control thread.
  void WakeAt(TimePoint at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Wake() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Publish() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    empty_.store(queue_.empty() && !draining_, std::memory_order_release);
  }

  const std::shared_ptr<OutboxContext> context_;
  // Taken before that of the Location. It also guards the messages.
  LightMutex mutex_;
  std::atomic<uint32_t> changes_{0};
  std::atomic<bool> empty_{true};
  bool draining_ ABSL_GUARDED_BY(mutex_) = false;
  TargetQueue queue_ ABSL_GUARDED_BY(mutex_);
  std::optional<Alarms::Id> alarm_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_OUTBOX_H_
