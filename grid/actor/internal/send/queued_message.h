// QueuedMessage: a message as its TargetQueue sees it. Attempts: what has become of it so far.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_QUEUED_MESSAGE_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_QUEUED_MESSAGE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "grid/actor/internal/locate/load_balancer.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/base/clock.h"
#include "grid/directory/call_policy.h"
#include "grid/loop/retries.h"
#include "handlers/priority.h"

namespace grid::internal {

struct ForwardedClient;

// The attempts to bring one message to one target. Lookups and waits are not attempts.
struct Attempts : RetryProgress {
  std::optional<uint64_t> looked_up_epoch = {};  // of the last target that caused a lookup

  // As in RetryProgress; `target` may be null.
  absl::Status Error(const absl::Status& last, const Target* target) const {
    if (target == nullptr) return WithDelivery(last, worst, IsRemote(last));
    return RetryProgress::Error(last, target->ToString());
  }
};

class QueuedMessage {
 public:
  enum class Need : uint8_t {
    kTarget,  // one target, which Pick chooses
    kList,    // the list of all targets
    kTurn,    // the time for another attempt at a target that its owner knows
  };

  // --- These are called inside the queue, and must not block ---

  virtual std::shared_ptr<QueuedMessage> Share() = 0;
  // The target of the next attempt; null: there is none.
  virtual CandidatePtr Pick() { return nullptr; }
  // The actor to start if there is no target; null: none.
  virtual const Name* Callee() const { return nullptr; }
  // What it is addressed to, for errors.
  virtual std::string Address() const = 0;

  // --- The queue's owner calls one of these when the message has left the queue ---

  virtual void Go() = 0;
  virtual void Fail(const absl::Status& why) = 0;

  // Set before it is added.
  const CallPolicy* policy = nullptr;
  TimePoint deadline = TimePoint::max();
  // The client for which it is sent; null if it is our own. Such a message has no place in our order,
  // and a start for it needs that client's permission.
  const ForwardedClient* client = nullptr;
  Need need = Need::kTarget;
  Priority priority = Priority::kDefault;
  bool large = false;         // see DeliveryOrder::kLargeBytes
  bool must_look_up = false;  // even if the targets are current

  // Set by the queue.
  CandidatePtr target;  // of the attempt in flight
  DeliveryOrder order;  // the same
  Attempts attempts;
  std::vector<CandidatePtr> tried;  // the latest is last
  // The member of the last target may have executed it, and remembers that. Any other member would
  // execute it once more.
  bool pinned = false;
  bool withdrawn = false;

 protected:
  ~QueuedMessage() = default;

 private:
  friend class TargetQueue;

  const absl::Status& WhyLate() const { return actor_error_.ok() ? obstacle_ : actor_error_; }

  // The first ones are the lines in which it waits.
  enum Stage : uint8_t { kReady, kLookingUp, kStarting, kParked, kPaused, kAsleep, kOutside };
  enum class StartState : uint8_t {
    kNeeded,
    kTried,       // since its last wait
    kUndecided,   // see CalleeStart::members_unknown
    kSupervised,  // calls do not start the actor
    kHopeless,    // the start has failed, and waiting will not help
  };

  Stage stage_ = kOutside;
  StartState start_ = StartState::kNeeded;
  bool has_started_ = false;   // a start has succeeded
  bool listed_ = false;        // the lookup `lookup_` has answered
  bool asked_ = false;         // it has waited for any lookup
  bool counted_ = false;       // in ActorStats::waiting_calls
  bool backlog_ = false;       // it has waited for its target to start or to return
  uint32_t overflows_ = 0;     // of that backlog, which were not counted as attempts
  uint32_t answers_seen_ = 0;  // the queue's, at the last of these
  uint32_t budgeted_attempt_ = 0;
  uint64_t place_ = 0;  // in the order of sending
  uint64_t lookup_ = 0;
  TimePoint paused_until_;
  bool after_outage_ = false;                   // it has waited for a failover or a restart
  TimePoint expected_from_ = TimePoint::min();  // as in CalleeStart
  absl::Status start_error_;
  absl::Status actor_error_;  // the last that has ended the actor or its start; kept for a timeout
  absl::Status obstacle_;     // why it had to wait

  // Among the messages in flight to an exclusive holder.
  QueuedMessage* before_ = nullptr;
  QueuedMessage* after_ = nullptr;
  bool linked_ = false;
  bool unsettled_ = false;  // it is likely to come back, so later messages wait for its outcome
  bool passed_ = false;     // they have stopped waiting, so it must not be sent again
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_QUEUED_MESSAGE_H_
