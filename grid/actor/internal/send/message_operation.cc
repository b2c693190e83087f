#include "grid/actor/internal/send/message_operation.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/if_alive.h"
#include "handlers/internal/status_text.h"
#include "handlers/recycling_new.h"

namespace grid::internal {

class MessageOperation::Sink final : public OutcomeSink, public RecyclingNew<Sink> {
 public:
  Sink(std::shared_ptr<MessageOperation> verb, size_t index) : verb_(std::move(verb)), index_(index) {}

  ~Sink() override {
    if (verb_ != nullptr) verb_->OnOutcome(index_, absl::InternalError("the message was lost"));
  }

  void Complete(LetterOutcome outcome) override {
    if (const auto verb = std::move(verb_)) verb->OnOutcome(index_, std::move(outcome));
  }
  std::shared_ptr<Cancellation> cancellation() override {
    if (verb_ == nullptr) return nullptr;
    return {verb_, &verb_->cancellation_};
  }

 private:
  std::shared_ptr<MessageOperation> verb_;  // null: completed
  const size_t index_;
};

std::unique_ptr<OutcomeSink> MessageOperation::SinkFor(size_t index) {
  return std::make_unique<Sink>(shared_from_this(), index);
}

void MessageOperation::Start(uint64_t ActorStats::*counter, asio::cancellation_slot slot) {
  RecipientsContext& env = core_->env();
  if (slot.is_connected()) {
    env.OnCancel(slot, asio::cancellation_type::terminal,
                 IfAlive(this, &MessageOperation::End, absl::CancelledError("cancelled")));
  }
  if (const absl::Status valid = core_->Check(message_, one_); !valid.ok()) return Fail(valid);
  ++env.counters()[counter];
  if (const absl::Status begun = core_->Begin(shared_from_this()); !begun.ok()) return Fail(begun);
  core_->cache().Current() ? Proceed() : Ask();
}

void MessageOperation::Ask() {
  asked_ = true;
  core_->cache().Refresh(IfAlive(this, &MessageOperation::OnAsked));
}

void MessageOperation::OnAsked(const absl::Status& asked) {
  if (asked.ok()) return Proceed();
  Fail(NotSent(absl::Status(asked.code(), absl::StrCat("the directory: ", asked.message()))));
}

MessageOperation::AfterFailure MessageOperation::Retry(RetryState& attempts, const absl::Status& failure) {
  RecipientsContext& env = core_->env();
  const CallPolicy& policy = core_->policy();
  const Delivery delivery = DeliveryOf(failure);
  attempts.Failed(delivery);
  if (IsNoSuchTarget(failure) && !std::exchange(attempts.refreshed, true)) {
    --attempts.made;
    ++env.counters()[&ActorStats::refreshed];
    return {.ask = true};
  }
  const bool unreachable = IsUnreachable(failure);
  // Who waits for a holder waits for the next one, too, as long as this one can't be reached.
  const bool waits =
      one_ && policy.wait_for_holder && unreachable && delivery == Delivery::kNotSent;
  if (waits) --attempts.made;
  if (!policy.Retries(delivery) || attempts.made >= policy.attempts) return {};
  std::chrono::milliseconds pause = policy.back_off.Pause(attempts.made + 1, env.Fraction());
  if (env.clock().Now() + pause >= message_.deadline) return {};
  if (IsOverload(failure) && !TakeRetry(attempts.made)) return {};
  if (waits) pause = std::max(pause, kAskAgain);
  ++env.counters()[&ActorStats::retries];
  // The next attempt is for whoever is known by then.
  if (unreachable && !core_->cache().Current()) core_->cache().Refresh([](const absl::Status&) {});
  return {.pause = pause};
}

bool MessageOperation::TakeRetry(uint32_t attempt) {
  if (attempt <= budgeted_attempt_) return true;
  RecipientsContext& env = core_->env();
  Totals<ActorStats>& counters = env.counters();
  const uint64_t operations =
      counters[&ActorStats::calls] + counters[&ActorStats::sends] + counters[&ActorStats::gathers];
  if (!env.retry_budget().Take(operations, env.clock().Now())) {
    ++counters[&ActorStats::retry_budget];
    return false;
  }
  budgeted_attempt_ = attempt;
  return true;
}

absl::Status MessageOperation::RetryState::Error(const absl::Status& last, const Target* target) const {
  std::string text(last.message());
  if (target != nullptr) {
    absl::StrAppend(&text, " (", target->ToString());
    if (made > 1) absl::StrAppend(&text, ", attempt ", made);
    text += ")";
  }
  return WithDelivery(WithText(last, text), worst, IsRemote(last));
}

}  // namespace grid::internal
