#include "grid/actor/internal/send/call_operation.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/base/if_alive.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// For one start of a callee: the member may be cut off from the directory, and the next one not.
constexpr std::chrono::milliseconds kStartCallee{5'000};

}  // namespace

// --- The target ---

CandidatePtr CallOperation::Pick() {
  if (first_ != nullptr) return std::exchange(first_, nullptr);
  return only_last_ ? PickLast() : core_->Pick(tried_);
}

CandidatePtr CallOperation::PickLast() {
  CandidatePtr found;
  // Its member remembers the call by the name, whichever registration has it by now.
  for (CandidatePtr& holder : core_->location().Holders(last_->target.name)) {
    if (holder->target.member == last_->target.member) found = std::move(holder);
  }
  return found;
}

void CallOperation::Proceed() {
  CandidatePtr picked = Pick();
  if (picked == nullptr) return ProceedWithoutTarget();
  Candidate& candidate = *picked;
  if (candidate.member_health() != MemberHealth::kUp && AvoidFailedMember(candidate)) return;
  // Time has passed only for a call that has waited. Here it is still known not to be sent.
  const bool waited = asked_ || last_ != nullptr;
  if (waited && !candidate.here && message_.deadline <= core_->env().clock().Now()) {
    return Fail(NotSent(absl::DeadlineExceededError("the deadline has passed")));
  }
  {
    std::lock_guard lock(mutex_);
    if (over_) return;
    delivered_ = std::move(picked);
    sent_.cancellation.Reuse();
    ++attempts_.made;
  }
  candidate.outstanding.fetch_add(1, std::memory_order_relaxed);
  carrier_->Deliver(candidate, message_, *this);
}

Attempt::Request CallOperation::AsRequest() {
  sent_.call = std::static_pointer_cast<CallOperation>(shared_from_this());
  return {ReplyHandler::Of(&sent_), {sent_.call, &sent_.cancellation}};
}

bool CallOperation::AvoidFailedMember(Candidate& holder) {
  // The directory may have given the name to another member.
  if (!asked_) {
    Ask();
    return true;
  }
  // A message to a member that hangs would be lost, but one that waits here can still go elsewhere.
  const CallPolicy& policy = core_->policy();
  if (holder.member_health() != MemberHealth::kSuspect || only_last_ || !WaitsForTargets(policy) ||
      !policy.retry_not_sent) {
    return false;
  }
  absl::Status why = NotSent(absl::UnavailableError(holder.target.member + " does not respond"));
  core_->location().Failed(holder, why);
  Wait(TimePoint::max(), std::move(why));
  return true;
}

void CallOperation::ProceedWithoutTarget() {
  // A watch may not have reported a new registration yet.
  if (!asked_) return Ask();
  if (!only_last_ && StartCallee()) return;
  absl::Status why = start_error_;
  if (why.ok()) {
    why = absl::NotFoundError(
        absl::StrCat(only_last_ ? "its member no longer holds the name: " : "no actor matches ",
                     core_->selector().ToString()));
  }
  const TimePoint until =
      std::max(expected_until_, core_->location().ExpectedUntil(core_->policy()));
  if (only_last_ || until <= core_->env().clock().Now()) return Fail(NotSent(std::move(why)));
  callee_started_ = false;
  Wait(until, std::move(why));
}

bool CallOperation::StartCallee() {
  const std::set<Name>& names = core_->selector().names();
  if (names.size() != 1 || !starts_callee_ || std::exchange(callee_started_, true)) return false;
  RecipientsContext& env = core_->env();
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(message_.deadline - env.clock().Now());
  return left.count() > 0 && env.StartCallee(*names.begin(), std::min(left, kStartCallee),
                                             IfAlive(this, &CallOperation::OnCalleeStarted));
}

void CallOperation::OnCalleeStarted(const CalleeStart& start) {
  const CallPolicy& policy = core_->policy();
  const auto hand_over_from = [&policy](TimePoint from) {
    if (policy.hand_over.count() == 0) return TimePoint::min();
    return from == TimePoint::max() ? from : from + policy.hand_over;
  };
  // The membership may not know the hosts of the Kind yet, so a call that waits asks again, unless
  // a supervisor starts this actor.
  starts_callee_ = start.outcome.has_value() || !start.expected_from.has_value();
  start_error_ = absl::OkStatus();
  if (start.expected_from.has_value()) expected_until_ = hand_over_from(*start.expected_from);
  if (!start.outcome.has_value()) return Proceed();
  const absl::Status& outcome = *start.outcome;
  if (outcome.ok()) {
    // Its member may stop it again before the lookup has found it.
    expected_until_ = std::exchange(has_started_, true) && expected_until_ != TimePoint::max()
                          ? expected_until_
                          : hand_over_from(core_->env().clock().Now());
    return Ask();
  }
  if (absl::IsDeadlineExceeded(outcome)) {
    // It may exist by now, still starting; otherwise it is started elsewhere.
    callee_started_ = false;
    return Ask();
  }
  start_error_ = absl::Status(
      outcome.code(),
      absl::StrCat("starting ", core_->selector().ToString(), ": ", outcome.message()));
  start.expected_from.has_value() ? Proceed() : Fail(NotSent(start_error_));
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
  ReplyHandlerFor(std::exchange(call, nullptr)->AsSink()).Fail(io, std::move(why));
}

// A sink that is dropped tells that the message was lost.
void CallOperation::Sent::Drop() { std::exchange(call, nullptr)->AsSink(); }

void CallOperation::OnOutcome(size_t /*index*/, LetterOutcome&& outcome) {
  outcome.ok() ? OnAnswer({.answer = std::move(outcome)}, nullptr) : OnFailure(outcome.status());
}

void CallOperation::OnAnswer(RawResult&& result, asio::io_context* io) {
  CandidatePtr candidate;
  CallCompletion completion;
  {
    std::lock_guard lock(mutex_);
    candidate = std::move(delivered_);
    // For End, which may be waiting to hear how far the message came.
    attempts_.Failed(Delivery::kExecuted);
    if (!std::exchange(over_, true)) completion = std::move(completion_);
  }
  candidate->outstanding.fetch_sub(1, std::memory_order_relaxed);
  core_->location().Answered(*candidate);
  if (!completion) return;
  const Target* const from = &candidate->target;
  result.target = {std::move(candidate), from};
  Complete(std::move(completion), std::move(result), io);
}

void CallOperation::OnFailure(const absl::Status& failure) {
  CandidatePtr candidate;
  {
    std::lock_guard lock(mutex_);
    candidate = std::move(delivered_);
    attempts_.Failed(DeliveryOf(failure));  // for End, as above
  }
  candidate->outstanding.fetch_sub(1, std::memory_order_relaxed);
  core_->location().Failed(*candidate, failure);
  NextStep next;
  {
    std::lock_guard lock(mutex_);
    if (over_) return;
    next = attempts_.After({.status = failure,
                            .target = candidate->target,
                            .deadline = message_.deadline,
                            .may_wait = !only_last_,
                            .cached = !asked_ && core_->location().name().has_value(),
                            .budgeted_attempt = budgeted_attempt_},
                           *core_);
  }
  last_ = candidate;
  cancellation_.Forget();
  if (next.look_up) return Ask();
  if (!next.wait && !next.pause.has_value()) return Fail(failure);
  if (message_.call != 0 && !IsSafeToRetry(failure)) only_last_ = true;
  if (std::find(tried_.begin(), tried_.end(), candidate) == tried_.end()) {
    tried_.push_back(candidate);
  }
  callee_started_ = false;
  if (next.wait) return Wait(TimePoint::max(), failure);
  RecipientsContext& env = core_->env();
  std::lock_guard lock(mutex_);
  if (over_) return;
  // Without a pause, too, not from inside the outcome: attempts would pile up on the stack.
  pause_ = env.alarms().At(env.clock().Now() + *next.pause, IfAlive(this, &CallOperation::Proceed));
}

// --- The end ---

void CallOperation::Fail(const absl::Status& why) {
  absl::Status error;
  CallCompletion completion;
  {
    std::lock_guard lock(mutex_);
    if (std::exchange(over_, true)) return;
    attempts_.Failed(DeliveryOf(why));
    error = attempts_.Error(why, last_ != nullptr ? &last_->target : nullptr);
    completion = std::move(completion_);
  }
  Complete(std::move(completion), {.answer = std::move(error)});
}

bool CallOperation::End(absl::Status why) {
  CandidatePtr delivered;
  {
    std::lock_guard lock(mutex_);
    if (std::exchange(over_, true)) return false;
    delivered = delivered_;
    why = StopWaiting(why);
    if (pause_.has_value()) core_->env().alarms().Cancel(*pause_);
  }
  if (delivered != nullptr && absl::IsDeadlineExceeded(why))
    core_->location().Failed(*delivered, why);
  // The MessageCarrier may know that the message has never left; otherwise it may have been executed.
  if (delivered != nullptr) {
    cancellation_.Cancel(why);
    CallCancellation::Cancel({shared_from_this(), &sent_.cancellation});
  }
  absl::Status error;
  CallCompletion completion;
  {
    std::lock_guard lock(mutex_);
    if (delivered_ != nullptr) attempts_.Failed(Delivery::kMaybeExecuted);
    error = attempts_.Error(why, delivered != nullptr ? &delivered->target : nullptr);
    completion = std::move(completion_);
  }
  if (absl::IsCancelled(why)) ++core_->env().counters()[&ActorStats::verbs_cancelled];
  Complete(std::move(completion), {.answer = std::move(error)});
  return true;
}

void CallOperation::Complete(CallCompletion completion, RawResult&& result, asio::io_context* io) {
  core_->env().in_flight().Remove(*this);
  core_->env().Complete(std::move(completion), std::move(result), io);
}

}  // namespace grid::internal
