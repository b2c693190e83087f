#include "grid/actor/internal/send/call_operation.h"

#include <set>
#include <utility>

#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/send/forwarding.h"
#include "grid/base/prefetch.h"
#include "handlers/delivery.h"

namespace grid::internal {

// --- The attempts ---

void CallOperation::Begin() {
  policy = &core_->policy();
  deadline = message_.deadline;
  priority = message_.priority();
  client = message_.client();
  large = message_.bytes().size() >= DeliveryOrder::kLargeBytes;
  core_->outbox().Send(*this);
}

std::shared_ptr<QueuedMessage> CallOperation::Share() {
  return {shared_from_this(), static_cast<QueuedMessage*>(this)};
}

CandidatePtr CallOperation::Pick() {
  // The holder of a name may have changed since, and picking it moves no cursor.
  if (first_ != nullptr && first_->exclusive && core_->outbox().name().has_value())
    first_ = nullptr;
  if (tried.empty()) return first_ != nullptr ? std::exchange(first_, nullptr) : core_->Pick({});
  // The last attempt is over, and End can't be cancelling it, because that withdraws the message.
  sent_.cancellation.Reuse();
  cancellation_.Forget();
  failed_ = false;
  if (!pinned) return core_->Pick(tried);
  // Its member remembers the call by the name, whichever registration has that by now.
  const Target& last = tried.back()->target;
  CandidatePtr found;
  for (CandidatePtr& holder : core_->outbox().Holders(last.name)) {
    if (holder->target.member == last.member) found = std::move(holder);
  }
  return found;
}

const Name* CallOperation::Callee() const {
  const std::set<Name>& names = core_->selector().names();
  return names.size() == 1 ? &*names.begin() : nullptr;
}

void CallOperation::Go() {
  message_.order = order;
  message_.follows_actors = target->follows_actor;
  target->outstanding.fetch_add(1, std::memory_order_relaxed);
  // The Answer gets a copy of this text.
  Prefetch(target->target.member.data(), 1);
  carrier_->Deliver(*target, message_, *this);
}

Attempt::Request CallOperation::AsRequest() {
  sent_.call = std::static_pointer_cast<CallOperation>(shared_from_this());
  return {ReplyHandler::Of(&sent_), {sent_.call, &sent_.cancellation}};
}

// --- The outcome ---

void CallOperation::Sent::Reply(asio::io_context& io, BufferPool& pool, PayloadRef reply) {
  const auto self = std::move(call);
  const std::optional<BytesView> answer = AnswerIn(reply.view());
  if (reply.is_owned() || !answer.has_value()) {
    return self->OnOutcome(0, DecodeOutcome(reply.Take(pool)));
  }
  self->OnAnswer({.answer = Buffer(), .borrowed = *answer, .pool = &pool}, &io);
}

void CallOperation::Sent::Fail(asio::io_context* io, absl::Status why) {
  if (call->message_.client() != nullptr) why = ExplainForwardingError(why);
  ReplyHandlerFor(std::exchange(call, nullptr)->AsSink()).Fail(io, std::move(why));
}

// A sink that is dropped reports that the message was lost.
void CallOperation::Sent::Drop() { std::exchange(call, nullptr)->AsSink(); }

void CallOperation::OnOutcome(size_t /*index*/, LetterOutcome&& outcome) {
  if (outcome.ok()) return OnAnswer({.answer = std::move(outcome)}, nullptr);
  target->outstanding.fetch_sub(1, std::memory_order_relaxed);
  const absl::Status error = core_->outbox().OnFailure(*this, outcome.status());
  if (!error.ok()) Fail(error);
}

void CallOperation::OnAnswer(RawResult&& result, asio::io_context* io) {
  CandidatePtr candidate = core_->outbox().OnAnswer(*this);
  candidate->outstanding.fetch_sub(1, std::memory_order_relaxed);
  if (!Claim()) return;
  const Target* const from = &candidate->target;
  result.target = {std::move(candidate), from};
  Complete(std::move(result), io);
}

// --- The end ---

void CallOperation::Fail(const absl::Status& why) {
  if (!Claim()) return;
  // An invalid handle has no outbox.
  if (!core_->check().ok()) return Complete({.answer = why});
  CompleteWith(core_->outbox().ErrorOf(*this, why, DeliveryOf(why)), why);
}

bool CallOperation::End(absl::Status why) {
  if (!core_->check().ok() || !Claim()) return false;
  Outbox& outbox = core_->outbox();
  const Outbox::Withdrawal withdrawal = outbox.Withdraw(*this);
  why = WithObstacle(why, withdrawal.obstacle);
  if (withdrawal.target != nullptr) {
    if (absl::IsDeadlineExceeded(why)) outbox.Failed(*withdrawal.target, why);
    if (withdrawal.target->here && HasTimedOut() && ClaimFailure(0)) {
      carrier_->OnTimeout(withdrawal.target->target, message_, begun_);
    }
    // The MessageCarrier may know that the message has never left.
    cancellation_.Cancel(why);
    CallCancellation::Cancel({shared_from_this(), &sent_.cancellation});
  }
  if (absl::IsCancelled(why)) ++core_->context().counters()[&ActorStats::verbs_cancelled];
  CompleteWith(outbox.ErrorOf(*this, why, Delivery::kNotSent), why);
  return true;
}

void CallOperation::CompleteWith(absl::Status error, const absl::Status& last) {
  if (EndsHere(error, last) && ClaimFailure(0)) {
    const CandidatePtr tried_last = core_->outbox().LastTarget(*this);
    RecordEnd(tried_last != nullptr ? &tried_last->target : nullptr, error);
  }
  Complete({.answer = std::move(error)});
}

void CallOperation::Complete(RawResult&& result, asio::io_context* io) {
  CallCompletion completion = std::move(completion_);
  core_->context().in_flight().Remove(*this);
  core_->context().Complete(std::move(completion), std::move(result), io);
}

}  // namespace grid::internal
