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

// --- Whom it is for ---

CandidatePtr CallOperation::Pick() {
  if (first_ != nullptr) return std::exchange(first_, nullptr);
  return only_last_ ? PickLast() : core_->cache().Pick(tried_);
}

CandidatePtr CallOperation::PickLast() {
  CandidatePtr found;
  // Its member remembers the call by the name, whichever registration has it by now.
  for (CandidatePtr& holder : core_->cache().Holders(last_->target.name)) {
    if (holder->target.member == last_->target.member) found = std::move(holder);
  }
  return found;
}

void CallOperation::Proceed() {
  CandidatePtr picked = Pick();
  if (picked == nullptr) return ProceedWithoutTarget();
  Candidate& candidate = *picked;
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

void CallOperation::ProceedWithoutTarget() {
  // What was registered just now may not have been heard of.
  if (!asked_) return Ask();
  if (!only_last_ && (StartCallee() || Wait())) return;
  Fail(NotSent(absl::NotFoundError(
      absl::StrCat(only_last_ ? "its member no longer holds the name: " : "no actor matches ",
                   core_->selector().ToString()))));
}

bool CallOperation::StartCallee() {
  const std::set<Name>& names = core_->selector().names();
  if (names.size() != 1 || std::exchange(callee_started_, true)) return false;
  RecipientsContext& env = core_->env();
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(message_.deadline - env.clock().Now());
  return left.count() > 0 && env.StartCallee(*names.begin(), std::min(left, kStartCallee),
                                             IfAlive(this, &CallOperation::OnCalleeStarted));
}

void CallOperation::OnCalleeStarted(const std::optional<absl::Status>& started) {
  starts_callee_ = started.has_value();
  // Otherwise it may still come by itself.
  if (!started.has_value()) return Proceed();
  // It may be there by now, still starting; otherwise it is started elsewhere.
  const bool too_slow = absl::IsDeadlineExceeded(*started);
  if (too_slow) callee_started_ = false;
  if (too_slow || started->ok()) return Ask();
  Fail(NotSent(absl::Status(started->code(), absl::StrCat("starting ", core_->selector().ToString(),
                                                          ": ", started->message()))));
}

bool CallOperation::Wait() {
  RecipientsContext& env = core_->env();
  TargetCache& cache = core_->cache();
  const CallPolicy& policy = core_->policy();
  TimePoint until = message_.deadline;
  const bool unclaimed = cache.incomplete() && policy.hand_over.count() > 0;
  if (!policy.wait_for_holder && !unclaimed) {
    const std::optional<TimePoint> since = cache.nobody_since();
    if (!since.has_value()) return false;
    until = std::min(until, *since + policy.hand_over);
  }
  const TimePoint now = env.clock().Now();
  if (now >= until) return false;

  std::unique_lock lock(mutex_);
  if (over_) return true;
  // Whoever resumes it finds its place set, however early that is.
  const absl::StatusOr<uint64_t> place = cache.Wait(IfAlive(this, &CallOperation::OnWaited, true));
  if (!place.ok()) {
    lock.unlock();
    Fail(place.status());
    return true;
  }
  place_ = *place;
  // One that was there already may be about to end: then it has to be started again.
  if (starts_callee_ || unclaimed || !cache.watching()) {
    until = std::min(until, now + std::max(policy.back_off.most, kAskAgain));
  }
  alarm_ = env.alarms().At(until, IfAlive(this, &CallOperation::OnWaited, false));
  return true;
}

void CallOperation::StopWaiting() {
  if (alarm_.has_value()) core_->env().alarms().Cancel(*alarm_);
  if (place_.has_value()) core_->cache().StopWaiting(*place_);
  alarm_.reset();
  place_.reset();
}

void CallOperation::OnWaited(bool in_time) {
  {
    std::lock_guard lock(mutex_);
    if (over_ || !place_.has_value()) return;
    StopWaiting();
  }
  if (!in_time && starts_callee_) callee_started_ = false;
  // Without a watch nobody but the directory itself knows who has come.
  in_time ? Proceed() : Ask();
}

// --- What became of it ---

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
  core_->cache().Answered(*candidate);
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
  core_->cache().Failed(*candidate, failure);
  AfterFailure next;
  {
    std::lock_guard lock(mutex_);
    if (over_) return;
    next = Retry(attempts_, failure);
  }
  last_ = candidate;
  cancellation_.Forget();
  if (next.ask) return Ask();
  if (!next.pause.has_value()) return Fail(failure);
  if (message_.call != 0 && !IsSafeToRetry(failure)) only_last_ = true;
  tried_.push_back(candidate);
  RecipientsContext& env = core_->env();
  std::lock_guard lock(mutex_);
  if (over_) return;
  // Without a pause, too, not from inside the outcome: attempts would pile up on the stack.
  alarm_ = env.alarms().At(env.clock().Now() + *next.pause, IfAlive(this, &CallOperation::Proceed));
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
    StopWaiting();
  }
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
  core_->Finish(*this);
  core_->env().Complete(std::move(completion), std::move(result), io);
}

}  // namespace grid::internal
