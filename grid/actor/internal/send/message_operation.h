// MessageOperation: a Call, Send or Gather in flight. It has the message, checks it, and ends by its
// deadline at the latest. Its Outbox decides when the message is sent.
//
// Each step may be on another thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_OPERATION_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_OPERATION_H_

#include <boost/asio/cancellation_signal.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "grid/actor/actor_stats.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "grid/actor/letter.h"
#include "handlers/internal/nested_call.h"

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
  // `one`: it takes one target.
  MessageOperation(std::shared_ptr<RecipientsCore> core, EncodedMessage&& message, bool one)
      : core_(std::move(core)), message_(std::move(message)), one_(one) {}

  // Hands the message to its Outbox. End may have been called already.
  virtual void Begin() = 0;
  // Ends it with `why`, which has its delivery class.
  virtual void Fail(const absl::Status& why) = 0;
  // The outcome for the target that has the number `index`.
  virtual void OnOutcome(size_t index, LetterOutcome&& outcome) = 0;
  // OutcomeSink::ClaimFailure for the present attempt at that target.
  virtual bool ClaimFailure(size_t index) = 0;

  // Whether an end at this time counts as a timeout.
  bool HasTimedOut() const;
  // Whether the message ends here with `error`, and not at the actor's member (message_ends.h).
  // `last`: the failure of its last attempt.
  bool EndsHere(const absl::Status& error, const absl::Status& last) const;
  // Records such an end. `target` may be null.
  void RecordEnd(const Target* target, const absl::Status& error) const;
  // Adds to the error of an expired deadline why the message had to wait.
  static absl::Status WithObstacle(const absl::Status& why, const absl::Status& obstacle);
  // Gets the outcome for the target `index`, and passes it to OnOutcome.
  std::unique_ptr<OutcomeSink> SinkFor(size_t index);

  const std::shared_ptr<RecipientsCore> core_;
  EncodedMessage message_;
  const bool one_;
  std::shared_ptr<MessageCarrier> carrier_;  // once it has begun
  TimePoint begun_ = {};
  Cancellation cancellation_;                // of what was delivered

 private:
  class Sink;
  friend class OperationsInFlight;

  // False if the operation has failed, because the deadline of its parent had passed.
  bool FollowParent();

  ParentWatch parent_;

  // These belong to OperationsInFlight.
  int64_t list_ = 0;  // the key of its list
  const uint8_t shard_ = OperationsInFlight::OwnShard();
  bool finished_ = false;
  bool of_actor_ = false;
  std::shared_ptr<MessageOperation> held_;  // itself, while it is in flight
  MessageOperation* before_ = nullptr;
  MessageOperation* after_ = nullptr;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_MESSAGE_OPERATION_H_
