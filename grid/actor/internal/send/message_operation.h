// MessageOperation: a Call, Send or Gather under way. It has the message, and does what every verb needs until
// there is an outcome: it asks the directory for the targets, decides whether a failure is retried,
// and ends by its deadline or cancelled at the latest.
//
//   Start --> (Ask) --> Proceed --> delivered --> OnOutcome --> finished
//                                       ^            |
//                                       +-- Retry <--+
//
// Each of these steps may be on another thread. A verb keeps itself alive while it is under way.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_OPERATION_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_OPERATION_H_

#include <algorithm>
#include <boost/asio/cancellation_signal.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "grid/actor/letter.h"
#include "grid/actor/target.h"
#include "grid/base/light_mutex.h"
#include "handlers/delivery.h"

namespace grid::internal {

class MessageOperation : public std::enable_shared_from_this<MessageOperation> {
 public:
  virtual ~MessageOperation() = default;

  // Begins, and counts as `counter`. Terminal cancellation by `slot` ends it with kCancelled.
  void Start(uint64_t ActorStats::*counter, asio::cancellation_slot slot = {});
  // Ends it: its deadline has passed, it was cancelled, or the system stops. Any thread, under no
  // lock. False: it had finished.
  virtual bool End(absl::Status why) = 0;

 protected:
  // The attempts at one target, or of one call.
  struct RetryState {
    uint32_t made = 0;
    bool refreshed = false;  // the directory was asked again, as it was out of date
    // Of all attempts: a call that may have been executed once keeps that, whatever comes after it.
    Delivery worst = Delivery::kNotSent;

    void Failed(Delivery delivery) { worst = std::max(worst, delivery); }
    bool MayHaveRun() const { return worst > Delivery::kRejected; }
    // The error for the caller: `last`, with the worst class, the number of attempts, and the last
    // target (may be null).
    absl::Status Error(const absl::Status& last, const Target* target) const;
  };
  // What follows a failed attempt.
  struct AfterFailure {
    // The directory is asked, and then the next attempt is made. This one does not count.
    bool ask = false;
    // The pause before the next attempt; nothing: there is none.
    std::optional<std::chrono::milliseconds> pause = {};
  };

  // A verb looks for a new holder at most that often, where no watch reports it.
  static constexpr std::chrono::milliseconds kAskAgain{100};

  // `one`: it takes one target.
  MessageOperation(std::shared_ptr<RecipientsCore> core, EncodedMessage&& message, bool one)
      : core_(std::move(core)), message_(std::move(message)), one_(one) {}

  // The directory was asked, or is watched.
  virtual void Proceed() = 0;
  // Ends it with `why`, which has its delivery class.
  virtual void Fail(const absl::Status& why) = 0;
  // The outcome for the target that has the number `index`.
  virtual void OnOutcome(size_t index, LetterOutcome&& outcome) = 0;

  // Asks the directory; then Proceed, or Fail.
  void Ask();
  // Gets the outcome for the target `index`, and passes it to OnOutcome.
  std::unique_ptr<OutcomeSink> SinkFor(size_t index);
  AfterFailure Retry(RetryState& attempts, const absl::Status& failure)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::shared_ptr<RecipientsCore> core_;
  EncodedMessage message_;
  const bool one_;
  std::shared_ptr<MessageCarrier> carrier_;  // once it has begun
  bool asked_ = false;                   // it has asked the directory
  Cancellation cancellation_;            // of what was delivered

  LightMutex mutex_;
  bool over_ ABSL_GUARDED_BY(mutex_) = false;

 private:
  class Sink;
  friend class RecipientsCore;

  void OnAsked(const absl::Status& asked);
  // Whether the retry budget allows a retry of attempt number `attempt`. A message to many targets
  // adds to the budget as one call, so all its targets share one token for each attempt.
  bool TakeRetry(uint32_t attempt) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  uint32_t budgeted_attempt_ ABSL_GUARDED_BY(mutex_) = 0;  // the last one that has taken a token

  // The RecipientsCore's, under its lock.
  bool finished_ = false;
  std::shared_ptr<MessageOperation> held_;  // itself, while it is under way
  MessageOperation* before_ = nullptr;
  MessageOperation* after_ = nullptr;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_OPERATION_H_
