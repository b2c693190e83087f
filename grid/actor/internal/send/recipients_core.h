// RecipientsCore: what the copies of one Recipients share: the routing, the policy, and the
// Outbox of the targets. It is cheap to make, because a program may make one for each call.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CORE_H_
#define GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CORE_H_

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "grid/actor/internal/send/encoded_message.h"
#include "grid/actor/internal/send/outbox.h"
#include "grid/actor/internal/send/recipients_context.h"
#include "grid/directory/call_policy.h"
#include "grid/directory/selector.h"
#include "grid/routing/routing.h"

namespace grid::internal {

class RecipientsCore final {
 public:
  // `from`: the actor that sends, if one does. If an argument is invalid, every operation fails.
  static std::shared_ptr<RecipientsCore> Make(std::shared_ptr<RecipientsContext> context,
                                              Selector selector, Routing routing,
                                              const CallPolicy& policy, std::optional<Name> from);
  static std::shared_ptr<RecipientsCore> Make(std::shared_ptr<RecipientsContext> context,
                                              std::string_view name, const CallPolicy& policy,
                                              const std::optional<Name>& from);
  // `to` itself, or with attributes in its selector a copy that filters locally.
  static std::shared_ptr<RecipientsCore> ForPublisher(std::shared_ptr<RecipientsCore> to);
  // For Make.
  RecipientsCore(std::shared_ptr<RecipientsContext> context, const CallPolicy& policy,
                 const std::optional<Name>& from)
      : context_(std::move(context)), policy_(policy), from_(from) {}

  const Selector& selector() const;
  const Routing& routing() const { return routing_; }
  const CallPolicy& policy() const { return policy_; }
  const std::optional<Name>& from() const { return from_; }
  // OK, or kInvalidArgument for a selector, routing or policy that no operation can use.
  const absl::Status& check() const { return check_; }
  RecipientsContext& context() const { return *context_; }

  // --- These need check() to be OK ---

  Outbox& outbox() const { return static_cast<Outbox&>(*location_); }
  // As in Location, with this handle's routing.
  CandidatePtr Pick(std::span<const CandidatePtr> tried) {
    return location_->Pick(routing_, cursor_, tried);
  }
  std::optional<std::vector<CandidatePtr>> Select(std::vector<CandidatePtr>* moving = nullptr) {
    return location_->Select(routing_, cursor_, moving);
  }
  CandidatePtr Another(std::span<const CandidatePtr> tried) {
    return location_->Another(routing_, cursor_, tried);
  }
  // Whether Select has all targets without a lookup. Counts as a use, like Location::Current. A new
  // handle must reach all targets that were registered before it was made. A watch may lag, so this
  // is false until the handle's first WhenListed has succeeded.
  bool IsListed() { return location_->Current() && listed_ && location_->HasAll(); }
  // As in Outbox. After its success, call SetListed.
  Outbox::Ticket WhenListed(Outbox::Resume resume) {
    return outbox().WhenListed(policy_, !listed_, selector().ToString(), std::move(resume));
  }
  void SetListed() {
    if (!listed_.exchange(true)) location_->FollowIfKept();
  }

  // OK, or why no operation can send `message`: not sent. `one`: to one target, otherwise to several.
  absl::Status Check(const EncodedMessage& message, bool one) const;
  // The same for a message to `count` targets, by ActorLimits::max_targets. Counts a refusal.
  absl::Status CheckTargets(size_t count) const;
  // Sets what the policy says, and the sender. Returns the time at which it has done that.
  TimePoint Stamp(EncodedMessage& message) const;
  // Sends to one target at once, without an operation. This takes an acknowledgement level below
  // kProcessed, no deduplication, and a target in this process that has room. False: an operation
  // must send the message, to `picked` first if that was set.
  bool SendAtOnce(EncodedMessage& message, CandidatePtr& picked);

 private:
  // The mailbox of a candidate in this process, which is then remembered; otherwise null.
  std::shared_ptr<LetterBox> BoxOf(Candidate& candidate);

  const std::shared_ptr<RecipientsContext> context_;
  const CallPolicy policy_;
  const std::optional<Name> from_;
  // These three are set by Make.
  Routing routing_;
  absl::Status check_;
  std::shared_ptr<Location> location_;  // an Outbox

  LoadBalancer::Cursor cursor_;  // guarded by the Location
  std::atomic<bool> listed_{false};
  // A handle for a name makes its selector only when it is asked for it.
  mutable std::once_flag selector_made_;
  mutable std::unique_ptr<const Selector> selector_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SEND_RECIPIENTS_CORE_H_
