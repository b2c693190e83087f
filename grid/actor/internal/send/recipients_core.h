// RecipientsCore: what the copies of one Recipients share: selector, routing and policy, the
// TargetCache, and the verbs under way, each of which ends with its deadline at the latest.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CORE_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CORE_H_

#include <memory>
#include <mutex>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/internal/locate/target_cache.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/internal/send/recipients_context.h"
#include "grid/base/light_mutex.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/routing.h"
#include "grid/directory/selector.h"

namespace grid::internal {

class MessageOperation;

class RecipientsCore final : public std::enable_shared_from_this<RecipientsCore> {
 public:
  // `from`: the actor that sends, if one does. If `selector` is an error, every verb fails with it.
  static std::shared_ptr<RecipientsCore> Make(std::shared_ptr<RecipientsContext> env,
                                              absl::StatusOr<Selector> selector, Routing routing,
                                              CallPolicy policy, std::optional<Name> from);
  ~RecipientsCore();

  const Selector& selector() const { return selector_; }
  const Routing& routing() const { return routing_; }
  const CallPolicy& policy() const { return policy_; }
  const std::optional<Name>& from() const { return from_; }
  // OK, or kInvalidArgument for a selector, routing or policy that no verb can use.
  const absl::Status& check() const { return check_; }
  RecipientsContext& env() const { return *env_; }
  TargetCache& cache() const { return *cache_; }

  // OK, or why no verb can send `message`: not sent. `one`: to one target, otherwise to several.
  absl::Status Check(const EncodedMessage& message, bool one) const;
  // Registers the verb as under way, and holds it until Finish. kResourceExhausted, rejected,
  // beyond max_calls; kFailedPrecondition, not sent, once closed.
  absl::Status Begin(std::shared_ptr<MessageOperation> verb);
  // Sends to one target at once, without making a verb. This takes an acknowledgement level below
  // kProcessed, no deduplication, and a target in this process that has room. False: a verb must
  // send the message, to `picked` first if that was set.
  bool SendAtOnce(EncodedMessage& message, CandidatePtr& picked);
  // The verb is over, perhaps before it has begun. This may drop the last reference to it.
  void Finish(MessageOperation& verb);

  // Ends all verbs.
  void Close();

 private:
  RecipientsCore(std::shared_ptr<RecipientsContext> env, absl::StatusOr<Selector> selector,
                 Routing routing, CallPolicy policy, std::optional<Name> from);

  // Sets what the policy says, and who sends it.
  void Stamp(EncodedMessage& message) const;
  // The box of a candidate in this process, which is then remembered; otherwise null.
  std::shared_ptr<LetterBox> BoxOf(Candidate& candidate);
  void SetAlarm(TimePoint at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnAlarm();
  std::shared_ptr<MessageOperation> Unlink(MessageOperation& verb)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::shared_ptr<RecipientsContext> env_;
  const Selector selector_;
  const Routing routing_;
  const CallPolicy policy_;
  const std::optional<Name> from_;
  const absl::Status check_;
  const std::shared_ptr<TargetCache> cache_;

  LightMutex mutex_;
  std::shared_ptr<MessageCarrier> carrier_ ABSL_GUARDED_BY(mutex_);  // null: closed
  // All have the same time limit, so the first to begin is the first to expire.
  MessageOperation* first_ ABSL_GUARDED_BY(mutex_) = nullptr;
  MessageOperation* last_ ABSL_GUARDED_BY(mutex_) = nullptr;
  // Set for the first deadline, and left so when that verb ends; when it fires, set for the next.
  std::optional<Alarms::Id> alarm_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CORE_H_
