// The queues of a publisher's subscribers, and what becomes of them after a failure or a move.
#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>
#include <chrono>

#include "absl/strings/match.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/base/if_alive.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// How often a publisher that waits looks whether a member has become suspect.
constexpr std::chrono::milliseconds kHealthCheck{250};
// A subscriber whose next message takes so long is stalled.
constexpr std::chrono::seconds kStalledAfter{1};
// The new holder of a name is held back so long for the messages in flight to the former one. The
// second limit applies if the former member has failed.
constexpr std::chrono::milliseconds kLongestHold{3'000}, kLongestHoldIfAbsent{250};

}  // namespace

// --- Queues ---

const PublisherCore::SubscriberPtr& PublisherCore::SubscriberOf(const CandidatePtr& target) {
  SubscriberPtr& subscriber = subscribers_[{target->target.name, target->target.epoch}];
  if (subscriber == nullptr) {
    MemberPtr& member = members_[target->target.member];
    if (member == nullptr) {
      const std::string& name = target->target.member;
      member = std::make_shared<Member>(Member{name, context().locations().HealthOf(name)});
    }
    ++member->subscribers;
    subscriber = std::make_shared<Subscriber>(Subscriber{.target = target, .member = member.get()});
    if (member->name.empty()) subscriber->by_name = HandleFor(target->target.name);
    // A subscriber that may miss messages must first show that it keeps up.
    if (waits_for_slow()) subscriber->window = kMaxMessagesPerFrame;
  }
  subscriber->target = target;
  return subscriber;
}

void PublisherCore::FollowReregistration(const CandidatePtr& target) {
  const std::pair key(target->target.name, target->target.epoch);
  if (subscribers_.contains(key)) return;
  const auto end = subscribers_.lower_bound(key);
  for (auto at = subscribers_.lower_bound({key.first, 0}); at != end; ++at) {
    Subscriber& former = *at->second;
    if (former.awaited == 0 || former.evicted || former.successor != nullptr || former.overtaken ||
        former.member->name != target->target.member ||
        OutboxOf(former).Find(former.target->target) != nullptr) {
      continue;
    }
    former.target = target;
    former.reregistered = true;
    former.ended = false;
    auto node = subscribers_.extract(at);
    node.key() = key;
    subscribers_.insert(std::move(node));
    return;
  }
}

void PublisherCore::RemoveIdleSubscribers() {
  std::erase_if(subscribers_, [&](const auto& entry) {
    Subscriber& subscriber = *entry.second;
    if (subscriber.expected || FirstAwaited(subscriber) || subscriber.held_until.has_value() ||
        OutboxOf(subscriber).Find(subscriber.target->target) != nullptr) {
      return false;
    }
    StopWaiting(subscriber);
    Member& member = *std::exchange(subscriber.member, nullptr);
    if (member.slots.erase(subscriber.slot) > 0) member.changes.removed.push_back(subscriber.slot);
    member.ready.erase(std::remove(member.ready.begin(), member.ready.end(), entry.second),
                       member.ready.end());
    --member.subscribers;
    return true;
  });
  std::erase_if(members_, [&](const auto& entry) {
    if (entry.second->subscribers > 0) return false;
    CloseStream(*entry.second);
    return true;
  });
}

void PublisherCore::Enqueue(const SubscriberPtr& subscriber, Pending pending, bool kept) {
  pending.kept = kept;
  const bool first = subscriber->awaited++ == 0;
  subscriber->used = true;
  subscriber->bytes += pending.item->bytes;
  subscriber->queue.PushBack(pending);
  ++queued_;
  if (first) BeginNext(*subscriber);
  MarkReady(subscriber);
}

void PublisherCore::MarkReady(const SubscriberPtr& subscriber) {
  if (subscriber->queue.size() == subscriber->sent || std::exchange(subscriber->ready, true))
    return;
  subscriber->member->ready.push_back(subscriber);
}

PublisherCore::Pending PublisherCore::Take(Subscriber& subscriber, size_t index) {
  Ring<Pending>& queue = subscriber.queue;
  const Pending taken = queue[index];
  for (size_t i = index; i > 0; --i) queue[i] = queue[i - 1];
  queue.DropFront();
  if (taken.item != nullptr) {
    subscriber.bytes -= taken.item->bytes;
    --subscriber.awaited;
    --queued_;
  }
  return taken;
}

// A message's deadline begins when it is the subscriber's next one, so a long queue makes none late.
void PublisherCore::BeginNext(Subscriber& subscriber) {
  subscriber.attempts = {};
  if (2 * subscriber.awaited <= subscriber.overflow && !IsAbandonedByStop(subscriber)) {
    subscriber.overflow = 0;
  }
  StopWaiting(subscriber);
  if (subscriber.awaited == 0) {
    subscriber.share.Release();
    if (!subscriber.held_until.has_value()) ReleaseSuccessor(subscriber);
    return;
  }
  subscriber.deadline = Now() + to_->policy().deadline;
  WakeAt(std::min(subscriber.deadline, Now() + kHealthCheck));
}

std::optional<size_t> PublisherCore::FirstAwaited(Subscriber& subscriber) {
  for (size_t i = 0; subscriber.awaited > 0; ++i) {
    if (subscriber.queue[i].item != nullptr) return i;
  }
  return std::nullopt;
}

void PublisherCore::Abandon(const SubscriberPtr& abandoned, size_t index, const absl::Status& why) {
  Subscriber& subscriber = *abandoned;
  const bool first = FirstAwaited(subscriber) == index;
  const bool in_flight = index < subscriber.sent;
  Attempts retry = first ? subscriber.attempts : Attempts();
  if (in_flight || subscriber.queue[index].maybe_executed) retry.Failed(Delivery::kMaybeExecuted);
  Pending pending;
  if (in_flight && subscriber.single == nullptr) {
    // Its place stays, because the member acknowledges messages by their number.
    pending = std::exchange(subscriber.queue[index], {});
    subscriber.bytes -= pending.item->bytes;
    subscriber.sent_bytes -= pending.item->bytes;
    --subscriber.awaited;
    --queued_;
    subscriber.member->changes.skipped.push_back(
        {subscriber.slot, subscriber.acknowledged + index});
  } else {
    pending = Take(subscriber, index);
    if (in_flight) {
      subscriber.sent = 0;
      if (auto single = std::move(subscriber.single); --single->waiting == 0) {
        unlocked_.push_back([single, why] {
          single->cancellation.Cancel(why);
          CallCancellation::Cancel({single, &single->request});
        });
      }
    }
  }
  Settle(pending, subscriber.target, retry.Error(why, &subscriber.target->target));
  if (first) BeginNext(subscriber);
  MarkReady(abandoned);
}

void PublisherCore::Rewind(const SubscriberPtr& subscriber) {
  Ring<Pending> kept;
  for (Ring<Pending>& queue = subscriber->queue; !queue.empty(); queue.DropFront()) {
    if (queue.front().item != nullptr) kept.PushBack(queue.front());
  }
  subscriber->queue = std::move(kept);
  subscriber->sent = subscriber->sent_bytes = subscriber->acknowledged = 0;
  subscriber->member->slots.erase(std::exchange(subscriber->slot, 0));
  MarkReady(subscriber);
}

// --- Failures ---

void PublisherCore::OnFailure(const SubscriberPtr& failed, const absl::Status& failure) {
  Subscriber& subscriber = *failed;
  const bool refused = IsNoSuchTarget(failure) || IsClosed(failure);
  if (refused && std::exchange(subscriber.reregistered, false)) return MarkReady(failed);
  const bool away =
      IsSafeToRetry(failure) && (absl::IsUnavailable(failure) || absl::IsNotFound(failure));
  subscriber.disrupted |= away && (!refused || IsVanished(failure));
  if (away && subscriber.successor != nullptr) return Relocate(failed, failure);
  // Each failure makes the member discard all later messages, so few are sent until some succeed.
  subscriber.window = 1;
  Pending& first = subscriber.queue.front();
  Attempts& attempts = subscriber.attempts;
  Outbox& outbox = OutboxOf(subscriber);
  if (IsNoSuchTarget(failure)) {
    ++context().counters()[&ActorStats::refreshed];
    outbox.Failed(*subscriber.target, failure);
    return Relocate(failed, failure);
  }
  if (first.kept && absl::IsPermissionDenied(failure)) {
    // Forget an unlisted subscriber, because its member never tells this publisher whether it has left.
    subscriber.expected = false;
    return Abandon(failed, 0, failure);
  }
  if (first.kept && (away || subscriber.ended)) return Relocate(failed, failure);
  if (AwaitRoom(failed, failure)) return;
  outbox.Failed(*subscriber.target, failure);
  if (first.maybe_executed) attempts.Failed(Delivery::kMaybeExecuted);
  ++attempts.made;
  const NextStep next = outbox.Decide({.status = failure,
                                       .target = subscriber.target->target,
                                       .policy = to_->policy(),
                                       .deadline = subscriber.deadline,
                                       .may_wait = true,
                                       .budgeted_attempt = first.item->budgeted_attempt},
                                      attempts);
  first.maybe_executed = attempts.MayHaveRun();
  const bool unlisted = next.kind != NextStep::kFail &&
                        outbox.Find(subscriber.target->target) == nullptr && outbox.HasAll();
  if (IsClosed(failure) || unlisted) return Relocate(failed, failure);
  // A member remembers a deduplicated message, so no other may get one that may have been executed.
  const bool may_fail_over =
      !(first.call != 0 && first.maybe_executed) && first.failovers + 1u < to_->policy().attempts;
  if (next.kind == NextStep::kFail) {
    Settle(Take(subscriber, 0), subscriber.target,
           attempts.Error(failure, &subscriber.target->target));
  } else if (const auto other = may_fail_over ? StandIn(subscriber, /*present=*/false) : nullptr) {
    ++first.failovers;
    Enqueue(other, Take(subscriber, 0));
  } else {
    return Wait(failed, next, failure);
  }
  BeginNext(subscriber);
  MarkReady(failed);
}

PublisherCore::SubscriberPtr PublisherCore::StandIn(const Subscriber& subscriber, bool present) {
  std::vector<CandidatePtr> tried = {subscriber.target};
  while (CandidatePtr candidate = to_->Another(tried)) {
    const SubscriberPtr& other = SubscriberOf(candidate);
    if (!present || !IsAbsent(*other)) return other;
    tried.push_back(std::move(candidate));
  }
  return nullptr;
}

void PublisherCore::Wait(const SubscriberPtr& subscriber, NextStep step, const absl::Status& why,
                         uint32_t seen) {
  StopWaiting(*subscriber);
  const Candidate& target = *subscriber->target;
  subscriber->ticket =
      OutboxOf(*subscriber)
          .WhenDue(step,
                   IfAlive(this, &PublisherCore::OnWaited, subscriber, subscriber->waits, why),
                   seen, target.pattern != nullptr ? target.target.name.text() : "");
}

void PublisherCore::StopWaiting(Subscriber& subscriber) {
  if (subscriber.ticket != nullptr)
    OutboxOf(subscriber).Withdraw(*std::exchange(subscriber.ticket, nullptr));
  if (subscriber.place != nullptr)
    context().room_queues().Leave(*std::exchange(subscriber.place, nullptr));
  ++subscriber.waits;
}

void PublisherCore::OnWaited(const SubscriberPtr& subscriber, uint64_t number,
                             const absl::Status& why, const absl::Status& waited) {
  Lock lock(mutex_);
  if (subscriber->waits != number) return;
  StopWaiting(*subscriber);
  if (!waited.ok()) {
    while (subscriber->awaited > 0) Abandon(subscriber, 0, waited);
  } else if (HasKept(*subscriber) && subscriber->ended &&
             (subscriber->disrupted || IsNoSuchTarget(why))) {
    Relocate(subscriber, why);
  } else {
    if (CandidatePtr listed = OutboxOf(*subscriber).Find(subscriber->target->target))
      subscriber->target = std::move(listed);
    if (HasKept(*subscriber)) HandOver(subscriber);
    MarkReady(subscriber);
  }
  Pump(lock);
}

// --- Full mailboxes and connections ---

bool PublisherCore::AwaitRoom(const SubscriberPtr& subscriber, const absl::Status& failure) {
  const CallPolicy& policy = to_->policy();
  const bool may_wait = waits_for_slow() && policy.attempts > 1 && policy.retry_rejected &&
                        policy.deduplicate.count() == 0;
  if (!may_wait || !IsOverload(failure) || IsDropped(failure)) return false;
  const Candidate& target = *subscriber->target;
  const bool mailbox = absl::StrContains(failure.message(), kMailboxIsFull);
  if (!mailbox && (IsRemote(failure) || target.here)) return false;
  if (to_->Another({&subscriber->target, 1}) != nullptr) return false;
  std::unique_ptr<RoomQueues::Place>& place = subscriber->place;
  if (place == nullptr) place = std::make_unique<RoomQueues::Place>();
  place->key = {target.target.member, mailbox ? target.mailbox : RoomQueues::kConnection};
  place->rejection = failure;
  subscriber->attempts.Failed(Delivery::kRejected);
  context().room_queues().Join(
      *place, Now(), IfAlive(this, &PublisherCore::OnRoom, subscriber, subscriber->waits));
  return true;
}

bool PublisherCore::QueueBehindOthers(const SubscriberPtr& subscriber) {
  if (subscriber->place != nullptr || subscriber->sent > 0 || InGroup(*subscriber->target))
    return false;
  const Candidate& target = *subscriber->target;
  return AwaitRoom(subscriber,
                   context().room_queues().Obstacle({target.target.member, target.mailbox}));
}

void PublisherCore::OnRoom(const SubscriberPtr& subscriber, uint64_t number, Duration round_trip) {
  Lock lock(mutex_);
  // Skip a retry that would expire in flight, because its outcome would be unknown.
  if (subscriber->waits == number && Now() + 2 * round_trip < subscriber->deadline) {
    ++context().counters()[&ActorStats::retries];
    subscriber->place->retried = Now();
    MarkReady(subscriber);
  }
  Pump(lock);
}

// --- Subscribers that have gone ---

bool PublisherCore::HandOver(const SubscriberPtr& gone) {
  Subscriber& subscriber = *gone;
  const Target target = subscriber.target->target;
  SubscriberPtr next;
  for (const CandidatePtr& holder : OutboxOf(subscriber).Holders(target.name)) {
    // If the holder has had later messages, these would arrive out of order.
    if (holder->target.epoch > target.epoch && !SubscriberOf(holder)->used)
      next = SubscriberOf(holder);
  }
  if (subscriber.successor != nullptr || subscriber.overtaken) next = subscriber.successor;
  const bool to_group = next == nullptr;
  if (to_group) next = StandIn(subscriber, /*present=*/false);
  if (next == nullptr || next == gone) return false;
  subscriber.expected = false;
  const bool may_hold = !to_group && !subscriber.overtaken;
  if (subscriber.ended && !may_hold) {
    // Its member has rejected the last message, so those in flight count as rejected too.
    subscriber.single = nullptr;
    Rewind(gone);
  }
  const size_t later = to_group ? 0 : next->queue.size();
  for (size_t left = subscriber.queue.size() - subscriber.sent; left > 0; --left) {
    const Pending pending = Take(subscriber, subscriber.sent);
    if (pending.call != 0 && pending.maybe_executed && next->member != subscriber.member) {
      // Only its member remembers the deduplicated message.
      Settle(pending, subscriber.target,
             WithDelivery(absl::UnavailableError(target.ToString() + " has gone"),
                          Delivery::kMaybeExecuted));
    } else {
      Enqueue(next, pending);
    }
    if (!to_group || left == 1) continue;
    if (SubscriberPtr other = StandIn(subscriber, /*present=*/false)) next = std::move(other);
  }
  // Messages that were queued during the hold go behind these.
  for (size_t i = 0; i < later; ++i) next->queue.PushBack(next->queue.PopFront());
  const bool more_may_follow = subscriber.awaited > 0 || subscriber.held_until.has_value();
  if (more_may_follow && may_hold && subscriber.successor == nullptr) {
    next->used = true;
    next->held_until = Now() + (IsAbsent(subscriber) ? kLongestHoldIfAbsent : kLongestHold);
    subscriber.successor = std::move(next);
    WakeAt(Now() + kHealthCheck);
  }
  if (subscriber.sent == 0 || subscriber.awaited == 0) BeginNext(subscriber);
  return true;
}

void PublisherCore::ReleaseSuccessor(Subscriber& subscriber) {
  const SubscriberPtr next = std::exchange(subscriber.successor, nullptr);
  if (next == nullptr) return;
  next->held_until.reset();
  if (next->successor != nullptr) HandOver(next);  // it has moved again during the hold
  BeginNext(*next);
  MarkReady(next);
}

void PublisherCore::Relocate(const SubscriberPtr& gone, const absl::Status& why) {
  Subscriber& subscriber = *gone;
  const bool refused = IsNoSuchTarget(why) || IsClosed(why);
  subscriber.ended |= refused;
  // Read these before the holders, because the watch and the lookup run on another thread.
  const uint32_t seen = OutboxOf(subscriber).changes();
  const bool missing = OutboxOf(subscriber).IsMissing(subscriber.target->target);
  if (HandOver(gone)) return;
  const Target& target = subscriber.target->target;
  CandidatePtr successor;
  for (CandidatePtr& holder : OutboxOf(subscriber).Holders(target.name)) {
    // The watch runs on another thread. An unused holder has appeared since HandOver looked, and
    // will still get the queue.
    if (holder->target.epoch > target.epoch && SubscriberOf(holder)->used) {
      successor = std::move(holder);
    }
  }
  const bool replaced = subscriber.target->follows_actor && successor != nullptr;
  // A single-use name that has vanished may register again after a lost lease. If its member stops
  // instead, the name is marked as draining, but only for the publishers of other nodes.
  const bool ended_for_good = refused && (!IsVanished(why) || subscriber.target->here);
  // A closed mailbox does not tell why it was closed, so its member is asked until it has gone.
  const bool unsubscribed = subscriber.target->single_use
                                ? ended_for_good || subscriber.target->draining
                                : replaced || (IsNoSuchTarget(why) && !subscriber.disrupted);
  if (unsubscribed && !missing) subscriber.expected = false;
  NoteFateOfPattern(subscriber, why, unsubscribed && !missing && successor == nullptr);
  const bool had_kept = HasKept(subscriber);
  for (size_t i = 0; i < subscriber.queue.size();) {
    Pending& pending = subscriber.queue[i];
    const std::vector<CandidatePtr>& audience = *pending.item->audience;
    const bool missed_by_successor =
        successor != nullptr &&
        std::find(audience.begin(), audience.end(), successor) == audience.end();
    if (missing) {
      // Keep all messages until the directory has said whether the name has a later holder.
      pending.kept = true;
      if (subscriber.target->follows_actor || unsubscribed) pending.promised = false;
      ++i;
    } else if (pending.maybe_executed || missed_by_successor) {
      Attempts retry;
      retry.Failed(pending.maybe_executed ? Delivery::kMaybeExecuted : DeliveryOf(why));
      Settle(Take(subscriber, i), subscriber.target, retry.Error(why, &target));
    } else if (unsubscribed) {
      Settle(Take(subscriber, i), nullptr, absl::OkStatus());
    } else {
      pending.kept = true;
      if (subscriber.target->follows_actor) pending.promised = false;
      if (i > options_.max_behind) {
        Settle(Take(subscriber, i), subscriber.target, why);
      } else {
        ++i;
      }
    }
  }
  while (!subscriber.queue.empty() && !FitsAcrossTopics(subscriber, nullptr))
    Settle(Take(subscriber, subscriber.queue.size() - 1), subscriber.target, why);
  if (!had_kept || subscriber.queue.empty()) BeginNext(subscriber);
  if (subscriber.queue.empty()) return;
  PassKept(subscriber);
  // Poll only a member that responds and has no final answer yet, such as one that drains.
  const bool needs_successor = missing || (subscriber.ended && subscriber.disrupted);
  const bool needs_connection = !refused && (IsDisconnected(why) || absl::IsNotFound(why));
  Wait(gone, {.kind = needs_successor || needs_connection ? NextStep::kSleep : NextStep::kWait},
       why, seen);
  if (needs_connection) context().locations().WhenConnected(target.member);
}

bool PublisherCore::HasKept(Subscriber& subscriber) {
  return subscriber.awaited > 0 && subscriber.queue[*FirstAwaited(subscriber)].kept;
}

bool PublisherCore::PassKept(Subscriber& subscriber) {
  // Wait for the lookup of a missing subscriber that has probably moved or registered again, so that the
  // report lists it. A subscription has more probably ended.
  const bool subscription = subscriber.target->single_use || subscriber.target->follows_actor;
  if (OutboxOf(subscriber).IsMissing(subscriber.target->target) &&
      (!(subscription || subscriber.stalled) || !OutboxOf(subscriber).HasAll()))
    return false;
  const CallPolicy& policy = to_->policy();
  // A local subscriber may be stopping with this node, which must not wait for its successor.
  const bool moves = (subscriber.target->exclusive || GroupWaitsFor(subscriber)) &&
                     !subscriber.target->here &&
                     Now() < subscriber.deadline - policy.deadline + policy.hand_over;
  if (moves && HasWindow() && (grouped() || !to_->outbox().facts().reachable)) return false;
  for (size_t i = 0; i < subscriber.queue.size(); ++i) {
    Pending& pending = subscriber.queue[i];
    if (!pending.kept || pending.reported) continue;
    pending.promised = GroupWaitsFor(subscriber);
    Report(pending, nullptr, absl::OkStatus());
  }
  return true;
}

void PublisherCore::CheckTimes(const SubscriberPtr& subscriber) {
  if (subscriber->held_until.has_value()) return;  // its deadline begins with its release
  if (HasKept(*subscriber) && subscriber->deadline <= Now()) {
    subscriber->expected = false;
    const absl::Status why = absl::DeadlineExceededError("the subscriber has not returned");
    while (HasKept(*subscriber)) Abandon(subscriber, *FirstAwaited(*subscriber), why);
  }
  if (subscriber->awaited > 0 && subscriber->deadline <= Now()) {
    ++context().counters()[&ActorStats::verbs_expired];
    Abandon(subscriber, *FirstAwaited(*subscriber),
            subscriber->awaits_room()
                ? subscriber->place->rejection
                : absl::DeadlineExceededError("the deadline of the publication has passed"));
  }
  if (subscriber->awaited == 0) return;
  if (subscriber->by_name != nullptr) CheckHost(*subscriber);
  subscriber->stalled |= subscriber->deadline - to_->policy().deadline + kStalledAfter <= Now();
  if (subscriber->successor != nullptr && subscriber->successor->held_until <= Now()) {
    subscriber->overtaken = true;
    HandOver(subscriber);
    ReleaseSuccessor(*subscriber);
  }
  if (HasKept(*subscriber)) {
    const bool sleeps = PassKept(*subscriber) && subscriber->stalled &&
                        subscriber->successor == nullptr && subscriber->by_name == nullptr;
    if (sleeps) return WakeAt(subscriber->deadline);
  } else if (waits_for_slow() && IsAbsent(*subscriber)) {
    StopWaitingFor(subscriber);
  }
  WakeAt(std::min(subscriber->deadline, Now() + kHealthCheck));
}

// --- Patterns that have gone ---

namespace {

// Also notes the orderly stop of the subscriber's member, of which a quiet topic gets no rejection.
bool PatternMoves(const Candidate& target) {
  using Fate = PatternSubscription::Fate;
  const bool left = target.group_health != nullptr && *target.group_health == MemberHealth::kLeft;
  if (!target.single_use && (left || target.draining)) target.pattern->Learn(Fate::kMoving);
  return target.pattern->fate == Fate::kMoving;
}

}  // namespace

void PublisherCore::NoteFateOfPattern(const Subscriber& subscriber, const absl::Status& why,
                                      bool unsubscribed) {
  using Fate = PatternSubscription::Fate;
  const auto& pattern = subscriber.target->pattern;
  if (pattern == nullptr) return;
  const bool closed = IsClosed(why) && IsVanished(why);
  if (unsubscribed && IsNoSuchTarget(why) && !IsVanished(why)) {
    pattern->Learn(Fate::kUnsubscribed);
  } else if (closed && FateOf(why) == TargetFate::kUnknown && !subscriber.target->single_use) {
    pattern->Learn(Fate::kMoving);
  } else if (FateOf(why) != TargetFate::kRegisteredAgain &&
             (closed || IsNoSuchTarget(why) || IsDisconnected(why) || absl::IsNotFound(why))) {
    pattern->Learn(Fate::kCrashed);
  }
}

bool PublisherCore::FitsAcrossTopics(Subscriber& subscriber, const Item* item) {
  using Fate = PatternSubscription::Fate;
  const auto& pattern = subscriber.target->pattern;
  if (pattern == nullptr) return true;
  const Fate fate = pattern->fate;
  const auto& health = subscriber.member->health;
  const bool down = health != nullptr && *health == MemberHealth::kDown;
  if (PatternMoves(*subscriber.target) || (fate == Fate::kUnknown && !down)) return true;
  const size_t more = item != nullptr ? item->bytes + sizeof(Item) : 0;
  const size_t oldest = std::max<size_t>(subscriber.sent, 1);
  while (!subscriber.share.Reserve(pattern, subscriber.bytes + subscriber.awaited * sizeof(Item),
                                   more, options_.max_queue_bytes)) {
    if (options_.slow != PublisherOptions::Slow::kDropOldest || subscriber.queue.size() <= oldest)
      return false;
    Release(*Take(subscriber, oldest).item);
    ++stats_.missed;
  }
  return true;
}

bool PublisherCore::HasDeparted(const Subscriber& subscriber) {
  const auto& pattern = subscriber.target->pattern;
  if (pattern == nullptr || PatternMoves(*subscriber.target) || subscriber.awaited > 0)
    return false;
  const Duration expected_for =
      std::max<Duration>(PatternSubscription::kExpectedFor, to_->policy().deadline);
  return pattern->fate == PatternSubscription::Fate::kUnsubscribed ||
         pattern->unlisted_at.load() <= Now() - expected_for;
}

void PublisherCore::ForgetDepartedPatterns() {
  Lock lock(mutex_);
  bool any = false;
  for (const auto& [key, subscriber] : subscribers_) {
    if (!HasDeparted(*subscriber)) continue;
    subscriber->expected = false;
    any = true;
  }
  if (any) {
    // The next publication finds its audience again.
    audience_ = nullptr;
    matches_ = {};
    patterns_version_ = 0;
    addressed_.clear();
    vanished_.clear();
    RemoveIdleSubscribers();
  }
  Pump(lock);
}

}  // namespace grid::internal
