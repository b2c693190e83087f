#include "grid/actor/internal/topics/topic_subscriber.h"

#include <algorithm>
#include <chrono>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// The time in which senders learn that a member has released its names before it left.
constexpr std::chrono::seconds kTimeToSeeRelease{2};

// The health of the member that runs `actor`, as far as the handle knows.
MemberHealth HostHealth(RecipientsCore& handle, const Name& actor) {
  const std::vector<CandidatePtr> holders = handle.outbox().Holders(actor);
  return holders.empty() ? MemberHealth::kUp : holders.back()->member_health();
}

// Also notes the orderly stop of the subscriber's member, of which a quiet topic gets no rejection.
bool PatternMoves(const Candidate& target) {
  using Fate = PatternSubscription::Fate;
  const bool left = target.group_health != nullptr && *target.group_health == MemberHealth::kLeft;
  if (!target.single_use && (left || target.draining)) target.pattern->Learn(Fate::kMoving);
  return target.pattern->fate == Fate::kMoving;
}

}  // namespace

bool HasUnsubscribed(const Candidate& target, const absl::Status& why, const Candidate* successor) {
  const bool refused = IsNoSuchTarget(why) || IsClosed(why);
  // A single-use name that has vanished may register again after a lost lease. If its member stops
  // instead, the name is marked as draining, but only for the publishers of other nodes.
  if (target.single_use) return (refused && (!IsVanished(why) || target.here)) || target.draining;
  if (successor != nullptr && (target.follows_actor || target.exclusive ||
                               (successor->target.member == target.target.member &&
                                successor->incarnation != target.incarnation)))
    return true;
  return refused && FateOf(why) == TargetFate::kEnded && !IsVanished(why) && !target.may_return;
}

Standing TopicSubscriber::StandingAt(TimePoint now, const CallPolicy& policy) const {
  if (!IsAbsent()) return Standing::kPresent;
  if (by_name != nullptr || !HasStoppedHost()) return Standing::kOverdue;
  // Excuse a function whose member has stopped, because the list may lag behind that stop.
  if (target->ends_with_its_name()) return Standing::kExcused;
  return progress + policy.hand_over <= now ? Standing::kOverdue : Standing::kAway;
}

Standing TopicSubscriber::StandingAt(TimePoint now, const CallPolicy& policy,
                                     const Departure& departure) const {
  if (departure.left()) return Standing::kLeft;
  if (target->drained || presence.unsubscribed() || departure.Excuses(*target))
    return Standing::kExcused;
  if (!presence.ended() && !presence.disrupted() && !presence.stalled() && by_name == nullptr)
    return Standing::kPresent;
  if (target->ends_with_its_name() && departure.at <= now) return Standing::kExcused;
  const bool failed = by_name == nullptr && IsAbsent() && !HasStoppedHost();
  return failed || departure.at <= now - policy.hand_over ? Standing::kOverdue : Standing::kAway;
}

absl::Status TopicSubscriber::Error(const absl::Status& why, Delivery delivery) const {
  Attempts failed;
  failed.Failed(delivery);
  return failed.Error(why, &target->target);
}

const absl::Status& TopicSubscriber::AbsentError(bool queued) {
  absl::Status& error = absent_errors[queued ? 1 : 0];
  if (!error.ok()) return error;
  const char* const fate = queued ? "the message is queued for it, and arrives if it returns"
                                  : "it misses the message, because its queue has reached "
                                    "PublisherOptions::max_behind or max_queue_bytes";
  const bool may_be_unmarked = !target->ends_with_its_name() && by_name == nullptr;
  const std::string text = absl::StrCat(
      target->target.ToString(), " is away, or its member does not respond; ", fate,
      may_be_unmarked ? "; give an actor that never returns the attribute kSingleUseName" : "");
  error = WithDelivery(absl::UnavailableError(text),
                       queued ? Delivery::kMaybeExecuted : Delivery::kNotSent);
  return error;
}

// A member that is down after the beginning of its stop has usually left, and the actor is about to
// start elsewhere. It has crashed instead if it was suspect before, or if it keeps the actor's name.
void TopicSubscriber::CheckHost(TimePoint now) {
  const MemberHealth host = HostHealth(*by_name, target->target.name);
  const TimePoint failed = host == MemberHealth::kLeft ? now + kTimeToSeeRelease : now;
  host_failed = host < MemberHealth::kSuspect ? TimePoint::max() : std::min(host_failed, failed);
}

bool TopicSubscriber::HasFailedHost() const {
  if (by_name != nullptr) {
    return host_failed <= by_name->context().clock().Now() &&
           HostHealth(*by_name, target->target.name) >= MemberHealth::kSuspect;
  }
  const auto& health = member->health;
  return health != nullptr && health->load(std::memory_order_relaxed) >= MemberHealth::kSuspect;
}

bool TopicSubscriber::HasStoppedHost() const {
  const MemberHealth health = *member->health;
  return health == MemberHealth::kLeft || (health == MemberHealth::kDown && target->may_return);
}

void TopicSubscriber::NoteFateOfPattern(const absl::Status& why, bool unsubscribed) const {
  using Fate = PatternSubscription::Fate;
  const auto& pattern = target->pattern;
  if (pattern == nullptr) return;
  const bool closed = IsClosed(why) && IsVanished(why);
  if (unsubscribed && IsNoSuchTarget(why) && !IsVanished(why)) {
    pattern->Learn(Fate::kUnsubscribed);
  } else if (closed && FateOf(why) == TargetFate::kUnknown && !target->single_use) {
    pattern->Learn(Fate::kMoving);
  } else if (FateOf(why) != TargetFate::kRegisteredAgain && (closed || IsNoSuchTarget(why))) {
    // Count only the member's own word, because a silent member may return with its subscriber.
    pattern->Learn(Fate::kCrashed);
  }
}

bool TopicSubscriber::FitsAcrossTopics(const TopicItem* item, const PublisherOptions& options,
                                       Publications& publications) {
  using Fate = PatternSubscription::Fate;
  const auto& pattern = target->pattern;
  if (pattern == nullptr || PatternMoves(*target) || pattern->fate == Fate::kUnknown) return true;
  const size_t more = item != nullptr ? item->bytes + sizeof(TopicItem) : 0;
  const size_t oldest = std::max<size_t>(queue.sent(), 1);
  while (!share.Reserve(pattern, queue.bytes() + queue.awaited() * sizeof(TopicItem), more,
                        options.max_queue_bytes)) {
    if (options.slow != PublisherOptions::Slow::kDropOldest || queue.size() <= oldest) return false;
    publications.Drop(*queue.Take(oldest).item);
  }
  return true;
}

}  // namespace grid::internal
