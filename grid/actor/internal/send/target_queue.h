// TargetQueue: the messages for one name or selector. It alone decides whether a message is sent,
// waits, is retried or fails (grid/docs/internals/cluster-internals.md, "The target queue").
//
//   if (!queue.Depart(message, target)) queue.Add(message);
//   for (Action action; (action = queue.Next(facts, now)).kind != Action::kWait;) Perform(action);
//
// One lookup and one start serve all messages that wait. Messages to an exclusive holder keep their
// order: none is sent while an earlier one waits, or is likely to come back.
//
// A state machine without I/O, locks or a clock. Outbox drives it.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_TARGET_QUEUE_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_TARGET_QUEUE_H_

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/locate/target_facts.h"
#include "grid/actor/internal/send/callee_starter.h"
#include "grid/actor/internal/send/queued_message.h"
#include "grid/base/retry_budget.h"
#include "grid/base/totals.h"

namespace grid::internal {

// What the queues of one actor system share. Any thread.
class QueueResources {
 public:
  virtual Totals<ActorStats>& counters() = 0;
  virtual RetryBudget& retry_budget() = 0;
  virtual size_t max_waiting() const = 0;
  virtual uint64_t Random() = 0;

 protected:
  ~QueueResources() = default;
};

struct FailedAttempt {
  const absl::Status& status;
  const Target& target;
  const CallPolicy& policy;
  TimePoint deadline;
  // Whether the message may wait for its target, if the policy allows that.
  bool may_wait = false;
  // The target came from the table's cache, where no watch keeps it up to date.
  bool cached = false;
  // The last attempt of this message that has taken a token of the retry budget. A message to many
  // targets adds to the budget as one call, so all its targets share one token for each attempt.
  uint32_t& budgeted_attempt;
};

// What follows a failed attempt.
struct NextStep {
  enum Kind {
    kFail,
    kLookUp,  // ask the directory, and then try again
    kWait,    // try again when the target, or its successor, can be reached
    kPause,   // try again after `pause`
    kSleep,   // as kWait, but without polling while the Location reports its changes
  };
  Kind kind = kFail;
  std::chrono::milliseconds pause{0};
};

class TargetQueue {
 public:
  // Waiting messages try again at intervals that double from the first to the last of these.
  static constexpr std::chrono::milliseconds kFirstPoll{10}, kLastPoll{500};
  // How long later messages wait without any outcome of those that are likely to come back.
  static constexpr std::chrono::seconds kSettle{1};

  struct Action {
    enum Kind {
      kWait,    // nothing to do until `until` or the next event
      kLookUp,  // ask the directory; then OnLookedUp
      kStart,   // start the callee of `message`; then OnStarted
      kGo,      // `message` has what it needs
      kFail,    // `message` has failed with `why`
    };
    Kind kind = kWait;
    std::shared_ptr<QueuedMessage> message = {};
    absl::Status why = {};
    TimePoint until = TimePoint::max();
  };

  // `by_name`: all its messages are for one name.
  TargetQueue(QueueResources& resources, bool by_name);
  ~TargetQueue();

  // Whether a message to `target` would pass none that it must follow.
  bool IsClear(const Candidate& target, Priority priority) const;
  // Whether that is so for any target and priority.
  bool empty() const { return is_idle() && in_flight_ == 0; }
  // Whether Next has nothing to do.
  bool is_idle() const { return waiting_ == nullptr; }
  // Whether messages wait for a change in the directory.
  bool has_parked() const;

  // --- Events. Call Next afterwards, unless the queue is idle. ---

  // The message is in flight to `target` from now on. IsClear must be true.
  void Depart(QueuedMessage& message, CandidatePtr target);
  void Add(QueuedMessage& message);
  // Adds a message with Need::kTurn. `step` is from Decide, and is not kFail.
  void Add(QueuedMessage& message, NextStep step, const TargetFacts& facts, TimePoint now);
  // The message has succeeded. Returns false if that changes nothing for others.
  bool OnAnswer(QueuedMessage& message);
  // The attempt has failed. Returns OK if the message is in the queue again, otherwise its error.
  absl::Status OnFailure(QueuedMessage& message, absl::Status failure, const TargetFacts& facts,
                         TimePoint now);
  // The message was cancelled, or its deadline has passed. Returns why it had to wait, if it had to.
  // The caller must hold a reference to it.
  absl::Status Withdraw(QueuedMessage& message);
  void OnLookedUp(const absl::Status& status);
  void OnStarted(const CalleeStart& start, TimePoint now);
  // See Location::OnChanged.
  void OnChanged();
  // The same, only for the messages with Need::kTurn and this address. False: there are none.
  bool OnNameChanged(const std::string& name);
  // Sleeping messages go on with the next poll. False: there are none.
  bool OnMayHaveChanged(TimePoint now);

  Action Next(const TargetFacts& facts, TimePoint now);

  // The rule for a failed attempt. It changes no queue.
  static NextStep Decide(const FailedAttempt& failed, Attempts& attempts, QueueResources& resources,
                         TimePoint now);

 private:
  using Message = QueuedMessage;
  using Stage = QueuedMessage::Stage;
  struct Waiting;

  Waiting& waiting();
  bool IsOrdered(const Candidate& target) const { return by_name_ && target.exclusive; }

  // --- The lines. A message that moves to kOutside is returned. ---
  std::shared_ptr<Message> Move(Message& message, Stage to);
  void MakeReady(Stage line);
  bool HasEarlier(Stage line, const Message& message) const;
  void Schedule(Message& message, NextStep step, bool holds_line, TimePoint now);
  void RequireLookup(Message& message);

  // --- The first ready message. Each of these returns nothing if it has moved to another line. ---
  std::optional<Action> Judge(Message& message, const TargetFacts& facts, TimePoint now);
  std::optional<Action> JudgeList(Message& message, const TargetFacts& facts, TimePoint now);
  std::optional<Action> JudgeWithTarget(Message& message, CandidatePtr target, TimePoint now);
  std::optional<Action> JudgeWithoutTarget(Message& message, const TargetFacts& facts,
                                           TimePoint now);
  // For a message that is not listed yet. It may be listed afterwards, and is then still ready.
  std::optional<Action> LookUp(Message& message, const TargetFacts& facts);
  std::optional<Action> Park(Message& message, TimePoint until, absl::Status obstacle,
                             TimePoint now);
  Action Refuse(Message& message, absl::Status why);

  // --- Messages in flight ---
  void Unlink(Message& message);
  // Later messages wait for the outcomes of `first` and of those behind it.
  void Unsettle(Message* first, TimePoint now);
  // They stop waiting.
  void PassUnsettled();
  // Whether the message has outlasted an outage, and a limit of our own connection has then rejected it.
  static bool AwaitsConnection(const Message& message, const Candidate& target,
                               const absl::Status& failure);
  // The pause before a retry that is not counted as an attempt, if the failure deserves one.
  std::optional<std::chrono::milliseconds> FreeRetry(Message& message, const absl::Status& failure);

  QueueResources& resources_;
  std::unique_ptr<Waiting> waiting_;  // null: nothing waits
  std::array<Message*, DeliveryOrder::kLanes> last_in_flight_ = {};
  uint64_t last_number_;  // of places and attempts
  TimePoint next_poll_ = TimePoint::min();
  uint32_t in_flight_ = 0;  // to exclusive holders
  uint32_t answers_ = 0;
  uint8_t polls_ = 0;  // in a row, without a response
  const bool by_name_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_TARGET_QUEUE_H_
