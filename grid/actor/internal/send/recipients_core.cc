#include "grid/actor/internal/send/recipients_core.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "handlers/delivery.h"
#include "handlers/recycling_allocator.h"

namespace grid::internal {

std::shared_ptr<RecipientsCore> RecipientsCore::Make(std::shared_ptr<RecipientsContext> context,
                                                     Selector selector, Routing routing,
                                                     const CallPolicy& policy,
                                                     std::optional<Name> from) {
  auto core = std::make_shared<RecipientsCore>(std::move(context), policy, from);
  core->check_ = selector.Check();
  core->check_.Update(routing.Check());
  core->check_.Update(policy.Check());
  if (core->check_.ok()) {
    LocationTable& table = core->context_->locations();
    const bool one_name = routing.one() && selector.names().size() == 1 &&
                          selector.where().empty() && selector.except().empty();
    core->location_ = one_name ? *table.Of(selector.names().begin()->text()) : table.Of(selector);
    if (!routing.one()) table.NoteUse(selector, LocationTable::kSentToAll);
  }
  core->routing_ = std::move(routing);
  core->selector_ = std::make_unique<const Selector>(std::move(selector));
  return core;
}

std::shared_ptr<RecipientsCore> RecipientsCore::Make(std::shared_ptr<RecipientsContext> context,
                                                     std::string_view name,
                                                     const CallPolicy& policy,
                                                     const std::optional<Name>& from) {
  absl::StatusOr<std::shared_ptr<Location>> location = context->locations().Of(name);
  auto core = std::allocate_shared<RecipientsCore>(RecyclingAllocator<RecipientsCore>(),
                                                   std::move(context), policy, from);
  core->check_ = location.ok() ? policy.Check() : location.status();
  if (location.ok()) core->location_ = *std::move(location);
  return core;
}

std::shared_ptr<RecipientsCore> RecipientsCore::ForPublisher(std::shared_ptr<RecipientsCore> to) {
  if (!to->check_.ok() || to->selector().where().empty()) return to;
  auto core = Make(to->context_, to->selector(), to->routing_, to->policy_, to->from_);
  core->location_ = to->context_->locations().Of(to->selector(), /*filter_locally=*/true);
  return core;
}

const Selector& RecipientsCore::selector() const {
  std::call_once(selector_made_, [this] {
    if (selector_ != nullptr) return;
    selector_ = std::make_unique<const Selector>(
        location_ != nullptr ? Selector::Of({*location_->name()}) : Selector());
  });
  return *selector_;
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

absl::Status RecipientsCore::CheckTargets(size_t count) const {
  const size_t most = context_->limits().max_targets;
  if (count <= most) return absl::OkStatus();
  ++context_->counters()[&ActorStats::target_limit];
  return NotSent(absl::ResourceExhaustedError(absl::StrCat(
      selector().ToString(), " matches ", count, " targets, but the limit max_targets is ", most)));
}

TimePoint RecipientsCore::Stamp(EncodedMessage& message) const {
  const TimePoint now = context_->clock().Now();
  message.acknowledge = policy_.acknowledge;
  message.deadline = now + policy_.deadline;
  if (message.meta != nullptr)
    message.deadline = std::min(message.deadline, message.meta->deadline);
  message.from = from_.has_value() ? &*from_ : nullptr;
  message.deduplicate = policy_.deduplicate;
  if (message.deduplicate.count() > 0) message.call = context_->NextNumber();
  return now;
}

bool RecipientsCore::SendAtOnce(EncodedMessage& message, CandidatePtr& picked) {
  const bool waits = policy_.acknowledge == Acknowledgement::kProcessed;
  if (waits || policy_.deduplicate.count() > 0) return false;
  if (!Check(message, /*one=*/true).ok() || !location_->IsCurrent()) return false;
  picked = Pick({});
  const std::shared_ptr<LetterBox> box = picked != nullptr ? BoxOf(*picked) : nullptr;
  if (box == nullptr || !outbox().IsClear(*picked, message.priority())) return false;
  Stamp(message);
  // Our own process is always a trusted caller.
  Letter letter = context_->letters().Make(message);
  if (!box->PutAtOnce(letter)) return false;
  ++context_->counters().Part(&ActorStats::sends);
  location_->Answered(*picked);
  return true;
}

std::shared_ptr<LetterBox> RecipientsCore::BoxOf(Candidate& candidate) {
  if (!candidate.here) return nullptr;
  if (std::shared_ptr<LetterBox> known = location_->BoxOf(candidate)) return known;
  const std::shared_ptr<MessageCarrier> carrier = context_->carrier();
  std::shared_ptr<LetterBox> box =
      carrier != nullptr ? carrier->BoxHere(candidate.target) : nullptr;
  if (box != nullptr) location_->KeepBox(candidate, box);
  return box;
}

}  // namespace grid::internal
