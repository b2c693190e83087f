// The queues of a publisher's subscribers, and how they are sent to the subscribers' members.
#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>
#include <chrono>
#include <tuple>

#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/base/if_alive.h"
#include "handlers/delivery.h"
#include "handlers/recycling_new.h"

namespace grid::internal {
namespace {

// What may be in flight to one subscriber, and in one frame. A larger message goes alone.
constexpr size_t kMaxBytesInFlight = size_t{1} << 20;
constexpr size_t kMaxTopicFrameBytes = size_t{64} << 10;
// After a stream has failed, messages go one by one for so long. A member that has refused the
// stream runs an older release, or has too many.
constexpr std::chrono::seconds kReopenAfterLoss{1}, kReopenAfterRefusal{60};
constexpr std::chrono::seconds kIdleStream{60};
// A topic is busy at a member with so many publications or deliveries within this time.
constexpr size_t kBusyPublications = 16, kBusyDeliveries = 64;
constexpr std::chrono::seconds kBusyWithin{1};
// How often a publisher that waits looks whether a member has become suspect.
constexpr std::chrono::milliseconds kHealthCheck{250};
// A subscriber whose next message takes so long is stalled.
constexpr std::chrono::seconds kStalledAfter{1};
// The new holder of a name is held back so long for the messages in flight to the former one. The
// second limit applies if the former member has failed.
constexpr std::chrono::milliseconds kLongestHold{3'000}, kLongestHoldIfAbsent{250};

// Nothing: the stream has ended. `needs_meta`: the member must take the metadata of interceptors.
absl::StatusOr<std::optional<TopicAck>> AckIn(const ReadResult& read, bool needs_meta) {
  if (!read.ok()) return read.status();
  if (!read->has_value()) return std::nullopt;
  TopicAck ack;
  if (absl::Status decoded = Decode((*read)->view(), ack); !decoded.ok()) return decoded;
  if (needs_meta && !ack.takes_meta) {
    return absl::UnimplementedError("the member's release takes no metadata in a topic stream");
  }
  return ack;
}

}  // namespace

class PublisherCore::SingleSink final : public OutcomeSink, public RecyclingNew<SingleSink> {
 public:
  SingleSink(std::weak_ptr<PublisherCore> core, SubscriberPtr subscriber,
             std::shared_ptr<Single> single)
      : core_(std::move(core)), subscriber_(std::move(subscriber)), single_(std::move(single)) {}
  ~SingleSink() override {
    if (subscriber_ != nullptr) Complete(absl::InternalError("the message was lost"));
  }

  void Complete(LetterOutcome outcome) override {
    const SubscriberPtr subscriber = std::move(subscriber_);
    if (const auto core = core_.lock()) core->OnSingle(subscriber, *single_, outcome.status());
  }
  std::shared_ptr<Cancellation> cancellation() override {
    return {single_, &single_->cancellation};
  }

 private:
  const std::weak_ptr<PublisherCore> core_;
  SubscriberPtr subscriber_;  // null: completed
  const std::shared_ptr<Single> single_;
};

// --- Queues ---

const PublisherCore::SubscriberPtr& PublisherCore::SubscriberOf(const CandidatePtr& target) {
  SubscriberPtr& subscriber = subscribers_[{target->target.name, target->target.epoch}];
  if (subscriber == nullptr) {
    MemberPtr& member = members_[target->target.member];
    if (member == nullptr) {
      const std::string& name = target->target.member;
      member = std::make_shared<Member>(Member{name, env().locations().HealthOf(name)});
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
        to_->outbox().Find(former.target->target) != nullptr) {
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
        to_->outbox().Find(subscriber.target->target) != nullptr) {
      return false;
    }
    StopWaiting(subscriber);
    Member& member = *std::exchange(subscriber.member, nullptr);
    if (member.slots.erase(subscriber.slot) > 0) member.changes.removed.push_back(subscriber.slot);
    std::erase(member.ready, entry.second);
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
  if (!subscriber.looking_up) StopWaiting(subscriber);
  if (subscriber.awaited == 0) {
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
        unlocked_.push_back([single, why] { single->cancellation.Cancel(why); });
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
  if (first.kept && (away || subscriber.ended)) {
    // It may have registered again, under an epoch that the watch has not reported.
    const uint64_t epoch = subscriber.target->target.epoch;
    if (IsNoSuchTarget(failure) && std::exchange(attempts.looked_up_epoch, epoch) != epoch) {
      return Wait(failed, {.kind = NextStep::kLookUp}, failure);
    }
    return Relocate(failed, failure);
  }
  Outbox& outbox = to_->outbox();
  outbox.Failed(*subscriber.target, failure);
  if (first.maybe_executed) attempts.Failed(Delivery::kMaybeExecuted);
  ++attempts.made;
  // Its member has said so twice, so it has gone, although the directory still lists it.
  // Once is enough where Location::Failed needs no confirmation.
  if (IsNoSuchTarget(failure) &&
      (attempts.looked_up_epoch == subscriber.target->target.epoch ||
       (subscriber.target->single_use && !IsVanished(failure) && outbox.HasAll()))) {
    return Relocate(failed, failure);
  }
  const NextStep next = outbox.Decide({.status = failure,
                                       .target = subscriber.target->target,
                                       .policy = to_->policy(),
                                       .deadline = subscriber.deadline,
                                       .may_wait = true,
                                       .budgeted_attempt = first.item->budgeted_attempt},
                                      attempts);
  first.maybe_executed = attempts.MayHaveRun();
  if (next.kind == NextStep::kLookUp) return Wait(failed, next, failure);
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

void PublisherCore::Wait(const SubscriberPtr& subscriber, NextStep step, const absl::Status& why) {
  StopWaiting(*subscriber);
  subscriber->looking_up = step.kind == NextStep::kLookUp;
  subscriber->ticket = to_->outbox().WhenDue(
      step, IfAlive(this, &PublisherCore::OnWaited, subscriber, subscriber->waits, why));
}

void PublisherCore::StopWaiting(Subscriber& subscriber) {
  if (subscriber.ticket == nullptr) return;
  to_->outbox().Withdraw(*std::exchange(subscriber.ticket, nullptr));
  subscriber.looking_up = false;
  ++subscriber.waits;
}

void PublisherCore::OnWaited(const SubscriberPtr& subscriber, uint64_t number,
                             const absl::Status& why, const absl::Status& waited) {
  Lock lock(mutex_);
  if (subscriber->waits != number) return;
  const bool looked_up = subscriber->looking_up;
  StopWaiting(*subscriber);
  Outbox& outbox = to_->outbox();
  CandidatePtr listed = outbox.Find(subscriber->target->target);
  const bool needs_successor = HasKept(*subscriber) && subscriber->ended && subscriber->disrupted;
  if (!waited.ok()) {
    while (subscriber->awaited > 0) Abandon(subscriber, 0, waited);
  } else if (!needs_successor && (listed != nullptr || !looked_up)) {
    if (listed != nullptr) subscriber->target = std::move(listed);
    if (HasKept(*subscriber)) HandOver(subscriber);
    MarkReady(subscriber);
  } else if (needs_successor || outbox.HasAll() || subscriber->awaited == 0) {
    Relocate(subscriber, why);
  } else {
    // Only a complete directory can tell whether it has unsubscribed or is registering again.
    subscriber->looking_up = true;
    subscriber->ticket = to_->WhenListed(
        IfAlive(this, &PublisherCore::OnWaited, subscriber, subscriber->waits, why));
  }
  Pump(lock);
}

bool PublisherCore::HandOver(const SubscriberPtr& gone) {
  Subscriber& subscriber = *gone;
  const Target target = subscriber.target->target;
  SubscriberPtr next;
  for (const CandidatePtr& holder : to_->outbox().Holders(target.name)) {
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
  if (HandOver(gone)) return;
  const Target& target = subscriber.target->target;
  CandidatePtr successor;
  for (CandidatePtr& holder : to_->outbox().Holders(target.name)) {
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
  if (unsubscribed) subscriber.expected = false;
  const bool had_kept = HasKept(subscriber);
  for (size_t i = 0; i < subscriber.queue.size();) {
    Pending& pending = subscriber.queue[i];
    const std::vector<CandidatePtr>& audience = *pending.item->audience;
    const bool missed_by_successor =
        successor != nullptr &&
        std::find(audience.begin(), audience.end(), successor) == audience.end();
    if (pending.maybe_executed || missed_by_successor) {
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
  if (!had_kept || subscriber.queue.empty()) BeginNext(subscriber);
  if (subscriber.queue.empty()) return;
  PassKept(subscriber);
  Wait(gone, {.kind = NextStep::kWait}, why);
}

bool PublisherCore::HasKept(Subscriber& subscriber) {
  return subscriber.awaited > 0 && subscriber.queue[*FirstAwaited(subscriber)].kept;
}

void PublisherCore::PassKept(Subscriber& subscriber) {
  const CallPolicy& policy = to_->policy();
  // A local subscriber may be stopping with this node, which must not wait for its successor.
  const bool moves = (subscriber.target->exclusive || GroupWaitsFor(subscriber)) &&
                     !subscriber.target->here &&
                     Now() < subscriber.deadline - policy.deadline + policy.hand_over;
  if (moves && HasWindow() && (grouped() || !to_->outbox().facts().reachable)) return;
  for (size_t i = 0; i < subscriber.queue.size(); ++i) {
    Pending& pending = subscriber.queue[i];
    if (!pending.kept || pending.reported) continue;
    pending.promised = GroupWaitsFor(subscriber);
    Report(pending, nullptr, absl::OkStatus());
  }
}

void PublisherCore::CheckTimes(const SubscriberPtr& subscriber) {
  if (subscriber->held_until.has_value()) return;  // its deadline begins with its release
  if (HasKept(*subscriber) && subscriber->deadline <= Now()) {
    subscriber->expected = false;
    const absl::Status why = absl::DeadlineExceededError("the subscriber has not returned");
    while (HasKept(*subscriber)) Abandon(subscriber, *FirstAwaited(*subscriber), why);
  }
  if (subscriber->awaited > 0 && subscriber->deadline <= Now()) {
    ++env().counters()[&ActorStats::verbs_expired];
    Abandon(subscriber, *FirstAwaited(*subscriber),
            absl::DeadlineExceededError("the deadline of the publication has passed"));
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
    PassKept(*subscriber);
  } else if (waits_for_slow() && IsAbsent(*subscriber)) {
    StopWaitingFor(subscriber);
  }
  WakeAt(std::min(subscriber->deadline, Now() + kHealthCheck));
}

// --- Sending ---

void PublisherCore::Send(const MemberPtr& member) {
  if (carrier_ == nullptr || member->writing) return;
  bool busy = false;
  if (!member->ready.empty() || !member->changes.empty()) {
    std::vector<SubscriberPtr> ready = std::exchange(member->ready, {});
    for (const SubscriberPtr& subscriber : ready) subscriber->ready = false;
    std::erase_if(ready, [](const SubscriberPtr& one) {
      return one->ticket != nullptr || one->single != nullptr || one->sent == one->queue.size() ||
             one->held_until.has_value();
    });
    member->used = Now();
    busy = !member->open && IsBusy(*member, ready);
    member->open ? SendFrames(*member, ready) : SendSingly(*member, ready);
  }
  if (!member->frames.empty()) Write(member);
  if (busy && member->stream == nullptr && !member->opening &&
      to_->policy().deduplicate.count() == 0 && member->used >= member->next_open) {
    Open(member);
  }
}

bool PublisherCore::IsBusy(Member& member, const std::vector<SubscriberPtr>& ready) {
  size_t publications = 0, deliveries = 0;
  for (const SubscriberPtr& subscriber : ready) {
    if (subscriber->by_name != nullptr) continue;
    publications = std::max(publications, subscriber->queue.size());
    deliveries += subscriber->queue.size();
  }
  // Keep counting through a backlog, because a long round trip alone may keep the rate low.
  if (publications == 1 && member.counted_from + kBusyWithin <= member.used) {
    member.counted_from = member.used;
    member.singles = member.deliveries = 0;
  }
  publications += member.singles;
  return publications >= kBusyPublications ||
         (publications > 1 && deliveries + member.deliveries >= kBusyDeliveries);
}

void PublisherCore::SendSingly(Member& member, const std::vector<SubscriberPtr>& ready) {
  struct Group {
    EncodedMessage message;
    std::shared_ptr<Single> single = std::make_shared<Single>();
    std::vector<Target> targets = {};
    std::vector<std::unique_ptr<OutcomeSink>> sinks = {};
  };
  std::map<std::pair<uint64_t, uint64_t>, Group> groups;  // by sequence and call
  for (const SubscriberPtr& subscriber : ready) {
    if (subscriber->by_name != nullptr) {
      SendByName(subscriber);
      continue;
    }
    Pending& first = subscriber->queue.front();
    if (first.call == 0 && to_->policy().deduplicate.count() > 0) first.call = env().NextNumber();
    const EncodedMessage& message = first.item->message;
    const auto [at, added] = groups.try_emplace({message.publication->sequence, first.call});
    Group& group = at->second;
    if (added) {
      to_->Stamp(group.message);
      group.message.type = message.type;
      group.message.same = {first.item->self, &message};
      group.message.publication = message.publication;
      group.message.for_all = message.for_all;
      group.message.call = first.call;
      group.message.deadline = subscriber->deadline;
    }
    group.message.deadline = std::max(group.message.deadline, subscriber->deadline);
    group.targets.push_back(subscriber->target->target);
    group.sinks.push_back(std::make_unique<SingleSink>(weak_from_this(), subscriber, group.single));
    ++group.single->waiting;
    subscriber->single = group.single;
    subscriber->sent = 1;
  }
  for (auto& [key, group] : groups) {
    ++member.singles;
    member.deliveries += group.targets.size();
    unlocked_.push_back(
        [carrier = carrier_, name = member.name, sent = std::move(group)]() mutable {
          carrier->DeliverMany(name, sent.targets, sent.message, std::move(sent.sinks));
        });
  }
}

void PublisherCore::SendByName(const SubscriberPtr& subscriber) {
  const Pending& first = subscriber->queue.front();
  // Without a marker, either the hosts are restarting or the subscription has ended.
  if (first.kept && !declared_.contains(subscriber->target->target.name)) return;
  const auto single = subscriber->single = std::make_shared<Single>();
  single->waiting = subscriber->sent = 1;
  const std::shared_ptr<const EncodedMessage> original(first.item->self, &first.item->message);
  unlocked_.push_back([weak = weak_from_this(), subscriber, single, original] {
    Inheritance parent;
    parent.cancellation = std::shared_ptr<Cancellation>(single, &single->cancellation);
    EncodedMessage message = SameAs(original);
    message.meta = std::make_shared<const MessageContext>(std::move(parent));
    StartSend(subscriber->by_name, std::move(message),
              SendCompletion([weak, subscriber, single](const absl::Status& outcome) {
                if (const auto core = weak.lock()) core->OnSingle(subscriber, *single, outcome);
              }));
  });
}

void PublisherCore::OnSingle(const SubscriberPtr& subscriber, const Single& single,
                             const absl::Status& outcome) {
  Lock lock(mutex_);
  if (subscriber->single.get() != &single) return;
  --subscriber->single->waiting;
  subscriber->single = nullptr;
  subscriber->sent = 0;
  // A message by name has had its retries.
  if (outcome.ok() || subscriber->by_name != nullptr) {
    subscriber->stalled = subscriber->disrupted = subscriber->ended = false;
    subscriber->host_failed = TimePoint::max();
    to_->outbox().Answered(*subscriber->target);
    Settle(Take(*subscriber, 0), subscriber->target, outcome);
    subscriber->window = std::min(subscriber->window + 1, kMaxMessagesPerFrame);
    BeginNext(*subscriber);
    MarkReady(subscriber);
  } else {
    OnFailure(subscriber, outcome);
  }
  Pump(lock);
}

void PublisherCore::SendFrames(Member& member, const std::vector<SubscriberPtr>& ready) {
  // Subscribers that get the same messages next share a frame. Mostly all do.
  struct Frame {
    std::vector<const Item*> items;
    std::vector<uint64_t> slots;
  };
  std::vector<Frame> frames;
  absl::flat_hash_map<std::tuple<const Item*, const Item*, size_t>, size_t> by_ends;
  std::vector<const Item*> items;
  // What is in flight can't be dropped any more, so most of a slow subscriber's queue stays here.
  const size_t most = waits_for_slow() ? kMaxMessagesPerFrame : (options_.max_behind + 3) / 4;
  for (const SubscriberPtr& one : ready) {
    Subscriber& subscriber = *one;
    const size_t window = std::min({subscriber.queue.size(), subscriber.window, most});
    items.clear();
    size_t bytes = 0;
    for (; subscriber.sent < window && subscriber.sent_bytes < kMaxBytesInFlight;
         ++subscriber.sent) {
      const Item& item = *subscriber.queue[subscriber.sent].item;
      if (!items.empty() && bytes + item.bytes > kMaxTopicFrameBytes) {
        MarkReady(one);
        break;
      }
      items.push_back(&item);
      bytes += item.bytes;
      subscriber.sent_bytes += item.bytes;
    }
    if (items.empty()) continue;
    if (subscriber.slot == 0) {
      const Target& target = subscriber.target->target;
      subscriber.slot = ++last_slot_;
      member.slots.emplace(subscriber.slot, one);
      member.changes.added.push_back({subscriber.slot, target.name.text(), target.epoch});
    }
    size_t& index = by_ends.try_emplace({items.front(), items.back(), items.size()}, frames.size())
                        .first->second;
    if (index < frames.size() &&
        (frames[index].items != items ||
         (frames[index].slots.size() + 1) * items.size() > kMaxDeliveriesInFlight)) {
      index = frames.size();
    }
    if (index == frames.size()) frames.push_back({.items = items, .slots = {}});
    frames[index].slots.push_back(subscriber.slot);
  }
  if (frames.empty() && !member.changes.empty()) frames.emplace_back();
  for (Frame& frame : frames) {
    TopicHeader header = std::exchange(member.changes, {});
    header.to = std::move(frame.slots);
    size_t bytes = 0;
    for (const Item* item : frame.items) bytes += TopicMessageBytes(item->message);
    Buffer& encoded = member.frames.emplace_back(EncodeTopicHeader(header, bytes));
    for (const Item* item : frame.items) AppendTopicMessage(item->message, encoded);
  }
}

// --- The stream ---

void PublisherCore::Open(const MemberPtr& member) {
  member->opening = true;
  member->singles = member->deliveries = 0;
  const CallPolicy& policy = to_->policy();
  Buffer open;
  Encode(TopicOpen{.publisher = id_,
                   .incarnation = incarnation_,
                   .acknowledge = static_cast<uint8_t>(policy.acknowledge),
                   .timeout_ms = static_cast<uint32_t>(policy.deadline.count()),
                   .from = to_->from().has_value() ? to_->from()->text() : "",
                   .follows_actors = true,
                   .for_all = !grouped()},
         open)
      .IgnoreError();
  // Pump keeps this object.
  unlocked_.push_back([this, carrier = carrier_, member, open = std::move(open)] {
    absl::StatusOr<Stream> opened = carrier->OpenTopic(member->name, open.view());
    const absl::Status status = opened.status();
    const auto stream = opened.ok() ? std::make_shared<Stream>(*std::move(opened)) : nullptr;
    ClientInterception interception = carrier->InterceptionFor(member->name);
    const InterceptorPtr interceptor =
        interception.chain != nullptr ? std::make_shared<FrameInterceptor>(std::move(interception))
                                      : nullptr;
    Lock lock(mutex_);
    member->opening = false;
    // It may have been closed or removed meanwhile.
    if (carrier_ == nullptr || member->subscribers == 0) return;
    if (stream == nullptr) return OnStreamEnd(*member, status);
    member->stream = stream;
    member->interceptor = interceptor;
    WakeAt(Now() + kIdleStream);
    lock.unlock();
    Read(weak_from_this(), member, stream, interceptor);
  });
}

// It reads to the end even without the core, because a stream that is dropped counts as cancelled.
void PublisherCore::Read(std::weak_ptr<PublisherCore> core, MemberPtr member,
                         std::shared_ptr<Stream> stream, InterceptorPtr interceptor) {
  Stream& from = *stream;
  from.Read([core = std::move(core), member = std::move(member), stream = std::move(stream),
             interceptor = std::move(interceptor)](const ReadResult& read) mutable {
    absl::StatusOr<std::optional<TopicAck>> ack = AckIn(read, interceptor != nullptr);
    const bool goes_on = ack.ok() && ack->has_value();
    if (!ack.ok() && read.ok()) stream->Cancel();
    if (interceptor != nullptr && goes_on) interceptor->OnAck(**ack);
    if (interceptor != nullptr && !goes_on) {
      interceptor->OnEnd(ack.ok() ? NotSent(absl::UnavailableError("the topic's stream has ended"))
                                  : ack.status());
    }
    if (const auto self = core.lock()) self->OnRead(member, stream, ack);
    if (goes_on)
      Read(std::move(core), std::move(member), std::move(stream), std::move(interceptor));
  });
}

void PublisherCore::OnRead(const MemberPtr& member, const std::shared_ptr<Stream>& stream,
                           const absl::StatusOr<std::optional<TopicAck>>& read) {
  Lock lock(mutex_);
  if (member->stream != stream) return;
  if (!read.ok() || !read->has_value()) {
    OnStreamEnd(*member, read.status());
  } else if (const absl::Status taken = TakeAck(*member, **read); !taken.ok()) {
    unlocked_.push_back([stream] { stream->Cancel(); });
    OnStreamEnd(*member, taken);
  }
  Pump(lock);
}

absl::Status PublisherCore::TakeAck(Member& member, const TopicAck& ack) {
  member.open = true;
  for (const auto& [slot, count] : ack.done) {
    const auto found = member.slots.find(slot);
    if (found == member.slots.end()) continue;
    Subscriber& subscriber = *found->second;
    if (count > subscriber.sent)
      return absl::InvalidArgumentError("topic: invalid acknowledgement");
    const size_t awaited = subscriber.awaited;
    for (uint64_t i = 0; i < count; ++i) {
      const Pending done = Take(subscriber, 0);
      if (done.item == nullptr) continue;
      subscriber.sent_bytes -= done.item->bytes;
      Settle(done, subscriber.target, absl::OkStatus());
    }
    subscriber.sent -= count;
    subscriber.acknowledged += count;
    subscriber.window = std::min<size_t>(subscriber.window + count, kMaxMessagesPerFrame);
    subscriber.stalled = subscriber.disrupted = subscriber.ended = false;
    to_->outbox().Answered(*subscriber.target);
    if (subscriber.awaited != awaited) BeginNext(subscriber);
    MarkReady(found->second);
  }
  for (const auto& [slot, outcome, refusal] : ack.failed) {
    const auto found = member.slots.find(slot);
    if (found == member.slots.end()) continue;
    const SubscriberPtr subscriber = found->second;
    const absl::Status failure =
        refusal.ok() ? DecodeOutcome(BytesView(outcome)).status() : refusal;
    if (subscriber->sent == 0 || failure.ok())
      return absl::InvalidArgumentError("topic: invalid failure");
    const bool awaited = subscriber->queue.front().item != nullptr;
    Rewind(subscriber);
    if (awaited) OnFailure(subscriber, failure);
  }
  return absl::OkStatus();
}

void PublisherCore::Write(const MemberPtr& member) {
  member->writing = true;
  unlocked_.push_back(
      [stream = member->stream, interceptor = member->interceptor,
       frame = std::move(member->frames.front()),
       written = IfAlive(this, &PublisherCore::OnWritten, member, member->stream)]() mutable {
        if (interceptor != nullptr) frame = interceptor->OnFrame(std::move(frame));
        stream->Write(std::move(frame), std::move(written));
      });
  member->frames.pop_front();
}

void PublisherCore::OnWritten(const MemberPtr& member, const std::shared_ptr<Stream>& stream,
                              const absl::Status& written) {
  Lock lock(mutex_);
  if (member->stream != stream) return;
  if (written.ok()) {
    member->writing = false;
    // New frames are made only when these are written, so that each has as many messages as possible.
    if (!member->frames.empty()) Write(member);
  } else {
    // The stream may still be open, if the frame was too large. The member then finishes what it
    // has got, and ends the stream. Until that end, `writing` keeps further frames back.
    unlocked_.push_back([stream] { stream->CloseSend(); });
  }
  Pump(lock);
}

void PublisherCore::CheckIdle(Member& member) {
  if (member.stream == nullptr) return;
  const auto idle = [](const auto& slot) { return slot.second->awaited == 0; };
  const bool due = member.used + kIdleStream <= Now();
  if (!due || !std::all_of(member.slots.begin(), member.slots.end(), idle)) {
    return WakeAt((due ? Now() : member.used) + kIdleStream);
  }
  CloseStream(member);
}

void PublisherCore::CloseStream(Member& member) {
  if (member.stream == nullptr) return;
  // A subscriber may never finish a message that was abandoned, so such a stream is cancelled.
  const auto settled = [](const auto& slot) { return slot.second->sent == 0; };
  const bool clean = !member.writing && member.changes.empty() &&
                     std::all_of(member.slots.begin(), member.slots.end(), settled);
  unlocked_.push_back(
      [stream = member.stream, clean] { clean ? stream->CloseSend() : stream->Cancel(); });
  OnStreamEnd(member, absl::OkStatus());
}

void PublisherCore::OnStreamEnd(Member& member, const absl::Status& why) {
  const bool left = absl::IsNotFound(why) && DeliveryOf(why) == Delivery::kNotSent;
  const bool refused = !member.open && !why.ok() && !IsUnreachable(why) && !left;
  member.next_open = Now() + (refused ? kReopenAfterRefusal : kReopenAfterLoss);
  member.stream = nullptr;
  if (member.interceptor != nullptr)
    unlocked_.push_back([ended = std::move(member.interceptor)] {});
  member.open = member.writing = false;
  member.frames.clear();
  member.changes = {};
  std::vector<SubscriberPtr> subscribers;
  for (const auto& [slot, subscriber] : member.slots) subscribers.push_back(subscriber);
  // The order of a hash map differs from run to run.
  std::sort(subscribers.begin(), subscribers.end(),
            [](const auto& a, const auto& b) { return a->slot < b->slot; });
  for (const SubscriberPtr& subscriber : subscribers) {
    size_t lost = 0;
    for (size_t i = 0; !why.ok() && !subscriber->ended && i < subscriber->sent; ++i) {
      subscriber->queue[i].maybe_executed = true;
      lost += subscriber->queue[i].item != nullptr;
    }
    Rewind(subscriber);
    if (lost == 0) continue;
    const absl::Status failure = WithDelivery(why, Delivery::kMaybeExecuted, IsRemote(why));
    if (to_->policy().retry_maybe_executed) {
      OnFailure(subscriber, failure);
      continue;
    }
    for (; lost > 0; --lost) Abandon(subscriber, 0, failure);
  }
}

}  // namespace grid::internal
