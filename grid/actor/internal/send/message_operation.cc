#include "grid/actor/internal/send/message_operation.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/base/if_alive.h"
#include "grid/base/timeouts.h"
#include "handlers/delivery.h"
#include "handlers/internal/status_text.h"
#include "handlers/recycling_new.h"

namespace grid::internal {

class MessageOperation::Sink final : public OutcomeSink, public RecyclingNew<Sink> {
 public:
  Sink(std::shared_ptr<MessageOperation> operation, size_t index)
      : operation_(std::move(operation)), index_(index) {}

  ~Sink() override {
    if (operation_ != nullptr)
      operation_->OnOutcome(index_, absl::InternalError("the message was lost"));
  }

  void Complete(LetterOutcome outcome) override {
    if (const auto operation = std::move(operation_))
      operation->OnOutcome(index_, std::move(outcome));
  }
  std::shared_ptr<Cancellation> cancellation() override {
    if (operation_ == nullptr) return nullptr;
    return {operation_, &operation_->cancellation_};
  }
  bool ClaimFailure() override { return operation_->ClaimFailure(index_); }

 private:
  std::shared_ptr<MessageOperation> operation_;  // null: completed
  const size_t index_;
};

std::unique_ptr<OutcomeSink> MessageOperation::SinkFor(size_t index) {
  return std::make_unique<Sink>(shared_from_this(), index);
}

void MessageOperation::Start(uint64_t ActorStats::*counter, asio::cancellation_slot slot) {
  RecipientsContext& context = core_->context();
  if (slot.is_connected()) {
    // RecipientsContext::OnCancel would write the context's reference count, which all threads share.
    slot.assign([weak = weak_from_this()](asio::cancellation_type type) {
      const auto self = weak.lock();
      if (self == nullptr || !(type & asio::cancellation_type::terminal)) return;
      self->core_->context().OnControl(
          IfAlive(self.get(), &MessageOperation::End, absl::CancelledError("cancelled")));
    });
  }
  if (const absl::Status valid = core_->Check(message_, one_); !valid.ok()) return Fail(valid);
  ++context.counters().Part(counter);
  begun_ = core_->Stamp(message_);
  if (const absl::Status added = context.in_flight().Add(shared_from_this()); !added.ok()) {
    return Fail(added);
  }
  if (message_.meta != nullptr && !FollowParent()) return;
  Begin();
}

bool MessageOperation::HasTimedOut() const {
  return IsTimeout(message_.deadline - core_->policy().deadline, message_.deadline,
                   core_->context().clock().Now());
}

bool MessageOperation::EndsHere(const absl::Status& error, const absl::Status& last) const {
  if (absl::IsCancelled(error)) return false;
  // The sender alone knows of a lost connection.
  if (!IsSafeToRetry(error)) return IsDisconnected(last);
  const bool member_records = message_.client() != nullptr || message_.publication.has_value() ||
                              absl::IsDeadlineExceeded(last);
  return !(member_records && IsRemote(last) && IsRefusal(last));
}

void MessageOperation::RecordEnd(const Target* target, const absl::Status& error) const {
  const std::shared_ptr<MessageCarrier> carrier = core_->context().carrier();
  if (carrier == nullptr) return;
  if (target != nullptr) return carrier->OnUnhandled(target->name.text(), message_, begun_, error);
  const Selector& selector = core_->selector();
  const std::string actor = !selector.names().empty()      ? selector.names().begin()->text()
                            : selector.under().has_value() ? selector.under()->text() + "/*"
                                                           : "*";
  carrier->OnUnhandled(actor, message_, begun_, error);
}

bool MessageOperation::FollowParent() {
  if (message_.deadline <= core_->context().clock().Now()) {
    Fail(NotSent(absl::DeadlineExceededError("the deadline of the parent call has passed")));
    return false;
  }
  parent_.Start(
      message_.meta->cancellation,
      IfAlive(this, &MessageOperation::End, absl::CancelledError("the parent call was cancelled")));
  return true;
}

absl::Status MessageOperation::WithObstacle(const absl::Status& why, const absl::Status& obstacle) {
  if (obstacle.ok() || !absl::IsDeadlineExceeded(why)) return why;
  return WithText(why, absl::StrCat(why.message(), "; it had to wait: ", obstacle.message()));
}

}  // namespace grid::internal
