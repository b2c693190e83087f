#include "grid/actor/internal/send/recipients_core.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/message_operation.h"
#include "grid/base/if_alive.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

absl::Status CheckRecipients(const absl::Status& given, const Selector& selector,
                             const Routing& routing, const CallPolicy& policy) {
  absl::Status status = given;
  status.Update(selector.Check());
  status.Update(routing.Check());
  status.Update(policy.Check());
  return status;
}

}  // namespace

std::shared_ptr<RecipientsCore> RecipientsCore::Make(std::shared_ptr<RecipientsContext> env,
                                                     absl::StatusOr<Selector> selector,
                                                     Routing routing, CallPolicy policy,
                                                     std::optional<Name> from) {
  std::shared_ptr<RecipientsCore> core(new RecipientsCore(
      std::move(env), std::move(selector), std::move(routing), policy, std::move(from)));
  // Close, which comes after Add, must find the MessageCarrier.
  std::lock_guard lock(core->mutex_);
  core->carrier_ = core->env_->Add(*core);
  return core;
}

RecipientsCore::RecipientsCore(std::shared_ptr<RecipientsContext> env,
                               absl::StatusOr<Selector> selector, Routing routing,
                               CallPolicy policy, std::optional<Name> from)
    : env_(std::move(env)),
      selector_(selector.ok() ? *std::move(selector) : Selector()),
      routing_(std::move(routing)),
      policy_(policy),
      from_(std::move(from)),
      check_(CheckRecipients(selector.status(), selector_, routing_, policy_)),
      cache_(std::make_shared<TargetCache>(env_, selector_, routing_, policy_.deadline)) {}

RecipientsCore::~RecipientsCore() {
  env_->Remove(*this);
  cache_->Close();
  std::lock_guard lock(mutex_);
  if (alarm_.has_value()) env_->alarms().Cancel(*alarm_);
}

absl::Status RecipientsCore::Check(const EncodedMessage& message, bool one) const {
  if (!check_.ok()) return NotSent(check_);
  if (message.type.empty() || message.type.size() > kMaxMessageTypeBytes) {
    return NotSent(absl::InvalidArgumentError(absl::StrCat("message type: ", message.type.size(),
                                                           " bytes, 1 to ", kMaxMessageTypeBytes,
                                                           " are allowed")));
  }
  if (message.answered && policy_.acknowledge != Acknowledgement::kProcessed) {
    return NotSent(
        absl::InvalidArgumentError("acknowledge: a call with a response requires \"processed\""));
  }
  if (!message.encoded.ok()) return NotSent(PayloadError("request", message.encoded));
  if (routing_.one() != one) {
    return NotSent(absl::InvalidArgumentError(
        absl::StrCat("routing: ", routing_.ToString(),
                     one ? " selects several targets, but Call needs one"
                         : " selects one target, but Gather needs several")));
  }
  return absl::OkStatus();
}

void RecipientsCore::Stamp(EncodedMessage& message) const {
  message.acknowledge = policy_.acknowledge;
  message.deadline = env_->clock().Now() + policy_.deadline;
  message.from = from_.has_value() ? &*from_ : nullptr;
  message.deduplicate = policy_.deduplicate;
  if (message.deduplicate.count() > 0) message.call = env_->NextNumber();
}

absl::Status RecipientsCore::Begin(std::shared_ptr<MessageOperation> verb) {
  Totals<ActorStats>& counters = env_->counters();
  const size_t most = env_->limits().max_calls;
  if (counters[&ActorStats::under_way].fetch_add(1, std::memory_order_relaxed) >= most) {
    --counters[&ActorStats::under_way];
    ++counters[&ActorStats::call_limit];
    return WithDelivery(absl::ResourceExhaustedError(absl::StrCat(
                            "too many calls in flight: the limit max_calls is ", most)),
                        Delivery::kRejected);
  }
  Stamp(verb->message_);
  std::lock_guard lock(mutex_);
  if (carrier_ == nullptr || verb->finished_) {
    --counters[&ActorStats::under_way];
    return NotSent(absl::FailedPreconditionError("the actor system was stopped"));
  }
  MessageOperation& linked = *verb;
  linked.carrier_ = carrier_;
  linked.before_ = last_;
  (last_ != nullptr ? last_->after_ : first_) = &linked;
  last_ = &linked;
  linked.held_ = std::move(verb);
  if (!alarm_.has_value()) SetAlarm(linked.message_.deadline);
  return absl::OkStatus();
}

bool RecipientsCore::SendAtOnce(EncodedMessage& message, CandidatePtr& picked) {
  const bool waits = policy_.acknowledge == Acknowledgement::kProcessed;
  if (waits || policy_.deduplicate.count() > 0 || !cache_->IsCurrent()) return false;
  if (!Check(message, /*one=*/true).ok()) return false;
  std::shared_ptr<LetterBox> box;
  picked = cache_->Pick(box);
  if (picked == nullptr) return false;
  if (box == nullptr && (box = BoxOf(*picked)) == nullptr) return false;
  Stamp(message);
  // Without a look at trusted callers: our own process always is one.
  Letter letter = env_->letters().Make(message);
  if (!box->PutAtOnce(letter)) return false;
  ++env_->counters()[&ActorStats::sends];
  cache_->Answered(*picked);
  return true;
}

std::shared_ptr<LetterBox> RecipientsCore::BoxOf(Candidate& candidate) {
  if (!candidate.here) return nullptr;
  std::shared_ptr<MessageCarrier> post;
  {
    std::lock_guard lock(mutex_);
    post = carrier_;
  }
  if (post == nullptr) return nullptr;
  std::shared_ptr<LetterBox> box = post->BoxHere(candidate.target);
  if (box != nullptr) cache_->KeepBox(candidate, box);
  return box;
}

std::shared_ptr<MessageOperation> RecipientsCore::Unlink(MessageOperation& verb) {
  if (verb.held_ == nullptr) return nullptr;
  (verb.before_ != nullptr ? verb.before_->after_ : first_) = verb.after_;
  (verb.after_ != nullptr ? verb.after_->before_ : last_) = verb.before_;
  verb.before_ = verb.after_ = nullptr;
  env_->counters()[&ActorStats::under_way].fetch_sub(1, std::memory_order_relaxed);
  return std::move(verb.held_);
}

void RecipientsCore::Finish(MessageOperation& verb) {
  std::shared_ptr<MessageOperation> held;  // let go behind the lock
  std::lock_guard lock(mutex_);
  verb.finished_ = true;
  held = Unlink(verb);
}

void RecipientsCore::SetAlarm(TimePoint at) {
  alarm_ = env_->alarms().At(at, IfAlive(this, &RecipientsCore::OnAlarm));
}

void RecipientsCore::OnAlarm() {
  const TimePoint now = env_->clock().Now();
  std::vector<std::shared_ptr<MessageOperation>> expired;
  {
    std::lock_guard lock(mutex_);
    while (first_ != nullptr && first_->message_.deadline <= now) {
      expired.push_back(Unlink(*first_));
    }
    alarm_.reset();
    if (first_ != nullptr) SetAlarm(first_->message_.deadline);
  }
  env_->counters()[&ActorStats::verbs_expired] += expired.size();
  for (const auto& verb : expired) {
    verb->End(absl::DeadlineExceededError("the deadline of the call has passed"));
  }
}

void RecipientsCore::Close() {
  std::vector<std::shared_ptr<MessageOperation>> ended;
  std::shared_ptr<MessageCarrier> post;
  {
    std::lock_guard lock(mutex_);
    post = std::move(carrier_);
    while (first_ != nullptr) ended.push_back(Unlink(*first_));
  }
  cache_->Close();
  for (const auto& verb : ended) verb->End(absl::CancelledError("the actor system was stopped"));
}

}  // namespace grid::internal
