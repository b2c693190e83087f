#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <set>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/base/if_alive.h"
#include "grid/base/invariant.h"
#include "handlers/delivery.h"
#include "handlers/recycling_allocator.h"

namespace grid::internal {
namespace {

using Slow = PublisherOptions::Slow;

// Beyond this, a publication waits although fewer than max_under_way are in flight.
constexpr size_t kMaxBytesUnderWay = size_t{4} << 20;
// Completions that publish again could keep one thread in Pump for ever, so an alarm continues.
constexpr int kMaxRounds = 100;
// For larger messages an allocation does not matter.
constexpr size_t kMaxRetiredBytes = 1024;
// A stop no longer waits for a subscriber that has taken no message for so long.
constexpr std::chrono::seconds kSubscriberTimeoutInStop{10};
// A stop waits so long for a queue that overflows, because a burst also overflows a fast subscriber's.
constexpr std::chrono::milliseconds kOverflowTimeoutInStop{250};
// The time in which senders learn that a member has released its names before it left.
constexpr std::chrono::seconds kTimeToSeeRelease{2};

// The health of the member that runs `actor`, as far as the handle knows.
MemberHealth HostHealth(RecipientsCore& handle, const Name& actor) {
  const std::vector<CandidatePtr> holders = handle.outbox().Holders(actor);
  return holders.empty() ? MemberHealth::kUp : holders.back()->member_health();
}

// Starts one of several operations that share `cancellation`. `start` takes the operation's slot.
void StartCancellable(Cancellation& cancellation, const auto& start) {
  const auto signal = std::make_shared<asio::cancellation_signal>();
  start(signal->slot());
  cancellation.OnCancel([signal] { signal->emit(asio::cancellation_type::terminal); });
}

absl::Status CheckPublisher(const RecipientsCore* to, const PublisherOptions& options,
                            const absl::Status& refusal) {
  if (!refusal.ok()) return refusal;
  if (to == nullptr) return absl::FailedPreconditionError("there is no actor system");
  const Routing& routing = to->routing();
  if (routing.one() || routing.mode() == Routing::Mode::kFirst) {
    return absl::InvalidArgumentError(
        absl::StrCat("routing: ", routing.ToString(),
                     " does not select all subscribers; use Routing::All with Selector::Under"));
  }
  return options.Check();
}

// A message that fails over within a group would arrive behind later ones, so groups get one message
// at a time unless the program asks for another number.
PublisherOptions ForRouting(PublisherOptions options, const RecipientsCore* to) {
  const bool groups = to != nullptr && to->routing().mode() == Routing::Mode::kOnePerNextSegment;
  if (groups && options.max_under_way == PublisherOptions().max_under_way) {
    options.max_under_way = 1;
  }
  return options;
}

absl::Status TooSlow(const char* why) {
  return WithDelivery(absl::ResourceExhaustedError(why), Delivery::kRejected);
}

absl::Status AbsentError(const Target& target, bool queued) {
  const char* const fate = queued ? "the message is queued for it, and arrives if it returns"
                                  : "it misses the message, because its queue has reached "
                                    "PublisherOptions::max_behind or max_queue_bytes";
  return WithDelivery(absl::UnavailableError(absl::StrCat("the member of ", target.ToString(),
                                                          " does not respond; ", fate)),
                      queued ? Delivery::kMaybeExecuted : Delivery::kNotSent);
}

}  // namespace

std::shared_ptr<PublisherCore> PublisherCore::Make(std::shared_ptr<RecipientsCore> to,
                                                   const PublisherOptions& options,
                                                   const absl::Status& refusal) {
  std::shared_ptr<PublisherCore> core(new PublisherCore(std::move(to), options, refusal));
  if (core->to_ == nullptr) return core;
  core->carrier_ = core->context().carrier();
  core->context().closing().OnCancel(IfAlive(core.get(), &PublisherCore::Close), core.get());
  core->context().AddPublisher(core->incarnation_, core);
  if (!core->check_.ok() || !core->to_->check().ok()) return core;
  const Selector& selector = core->to_->selector();
  if (selector.where().empty()) core->to_->outbox().TrackMissing();
  if (selector.under().has_value()) core->topic_ = selector.under()->text();
  if (LocationTable::IsTopic(selector)) core->patterns_ = core->context().Patterns();
  core->awaits_patterns_ = core->patterns_ != nullptr;
  return core;
}

PublisherCore::PublisherCore(std::shared_ptr<RecipientsCore> to, const PublisherOptions& options,
                             const absl::Status& refusal)
    : to_(std::move(to)),
      options_(ForRouting(options, to_.get())),
      check_(CheckPublisher(to_.get(), options, refusal)),
      id_(options_.id == 0 && to_ != nullptr ? context().NextNumber() : options_.id),
      incarnation_(to_ != nullptr ? context().NextNumber() : 0) {}

PublisherCore::~PublisherCore() {
  if (to_ == nullptr) return;
  context().closing().Forget(this);
  context().RemovePublisher(incarnation_);
  if (alarm_.has_value()) context().alarms().Cancel(*alarm_);
  StopListing();
  for (const auto& [key, subscriber] : subscribers_) StopWaiting(*subscriber);
  for (const auto& [name, member] : members_) CloseStream(*member);
  for (auto& action : unlocked_) action();
}

void PublisherCore::AddUnfinished(SentBy senders, UnfinishedWork& work) {
  const Lock lock(mutex_);
  abandon_at_ = std::min<TimePoint>(abandon_at_, context().clock().Now() + kOverflowTimeoutInStop);
  work.emplace_back(
      [this, self = shared_from_this(), senders, through = sequence_ + waiting_.size()] {
        const Lock later(mutex_);
        const bool in_flight = waiting_.size() + under_way_ > 0 && sequence_ < through + under_way_;
        if (in_flight && senders != SentBy::kNone) return false;
        return std::none_of(subscribers_.begin(), subscribers_.end(),
                            [&](const auto& entry) { return DelaysStop(*entry.second, through); });
      });
}

std::optional<LocalBacklog> PublisherCore::Backlog() {
  const Lock lock(mutex_);
  if (waiting_.size() + under_way_ + queued_ == 0) return std::nullopt;
  return LocalBacklog{to_->selector(),
                      std::bind_front(&PublisherCore::LeftForOwnNode, shared_from_this(),
                                      sequence_ + waiting_.size())};
}

LocalBacklog::Left PublisherCore::LeftForOwnNode(uint64_t through) {
  const Lock lock(mutex_);
  abandon_at_ = std::min<TimePoint>(abandon_at_, context().clock().Now() + kOverflowTimeoutInStop);
  const uint64_t last = std::min<uint64_t>(through, sequence_ + waiting_.size());
  const size_t unaddressed = last - std::min<uint64_t>(last, sequence_ - unaddressed_.size());
  LocalBacklog::Left left{.undelivered = unaddressed, .unaddressed = unaddressed > 0};
  for (const auto& [key, subscriber] : subscribers_) {
    if (!subscriber->target->here || subscriber->ended || IsAbandonedByStop(*subscriber)) continue;
    size_t earlier = 0;
    subscriber->queue.ForEach([&](const Pending& pending) {
      earlier += pending.item != nullptr && pending.item->message.publication->sequence <= through;
    });
    if (earlier == 0) continue;
    left.undelivered += earlier - (subscriber->sent > 0);
    left.awaited |= waits_for_slow() || DelaysStop(*subscriber, through);
  }
  return left;
}

bool PublisherCore::IsAbandonedByStop(const Subscriber& subscriber) const {
  return subscriber.overflow > 0 && abandon_at_ <= context().clock().Now();
}

bool PublisherCore::DelaysStop(Subscriber& subscriber, uint64_t through) const {
  if (IsAbandonedByStop(subscriber)) return false;
  if (subscriber.awaited == 0 || (!HasKept(subscriber) && IsAbsent(subscriber))) return false;
  const TimePoint progress = subscriber.deadline - to_->policy().deadline;
  if (context().clock().Now() >= progress + kSubscriberTimeoutInStop) return false;
  const bool receives = !subscriber.stalled && !subscriber.ended && !subscriber.disrupted;
  for (size_t i = 0; i < subscriber.queue.size(); ++i) {
    const Pending& pending = subscriber.queue[i];
    const bool due = pending.promised || (pending.reported && receives);
    if (due && pending.item->message.publication->sequence <= through) return true;
  }
  return false;
}

TimePoint PublisherCore::Now() {
  if (!now_.has_value()) now_ = context().clock().Now();
  return *now_;
}

// --- Into the queue ---

absl::Status PublisherCore::Check(const EncodedMessage& message) const {
  return check_.ok() ? to_->Check(message, /*one=*/false) : NotSent(check_);
}

void PublisherCore::Publish(EncodedMessage&& message, PublishCompletion with_report,
                            SendCompletion with_status, std::unique_ptr<AbsenceHandler> on_absent) {
  const auto item = std::allocate_shared<Item>(RecyclingAllocator<Item>(), std::move(message));
  const asio::cancellation_slot slot =
      with_report ? with_report.cancellation_slot() : with_status.cancellation_slot();
  item->with_report = std::move(with_report);
  item->with_status = std::move(with_status);
  item->patient = on_absent != nullptr;
  item->on_absent = std::move(on_absent);
  item->refused = Check(item->message);
  if (!item->refused.ok()) return Complete(*item);
  Lock lock(mutex_);
  item->refused = carrier_ != nullptr ? CheckRoom(item->bytes) : SystemStoppedError();
  if (!item->refused.ok()) {
    lock.unlock();
    return Complete(*item);
  }
  if (slot.is_connected() && waits_for_slow()) {
    // Under the lock no other thread can complete it, after which the slot may be gone.
    context().OnCancel(slot, asio::cancellation_type::terminal,
                       IfAlive(this, &PublisherCore::Cancel, std::weak_ptr(item)));
  }
  if (!retired_.empty()) retired_.pop_back();
  waiting_.push_back(item);
  waiting_bytes_ += item->bytes;
  // Another thread may be in Pump, and the queue is only for those beyond the window.
  Admit();
  Pump(lock);
}

bool PublisherCore::HasWindow() const {
  if (under_way_ == 0) return true;
  if (!waits_for_slow()) return under_way_ < options_.max_queue;
  return under_way_ < options_.max_under_way && under_way_bytes_ < kMaxBytesUnderWay &&
         (under_way_ + 1) * addressed_.size() <= kMaxDeliveriesInFlight;
}

absl::Status PublisherCore::CheckRoom(size_t bytes) {
  if (waiting_.empty() && HasWindow()) return absl::OkStatus();
  const bool fits = waiting_.size() < options_.max_queue &&
                    (waiting_.empty() || waiting_bytes_ + bytes <= options_.max_queue_bytes);
  if (fits && waits_for_slow()) return absl::OkStatus();
  ++stats_.queue_limit;
  return WithDelivery(
      absl::ResourceExhaustedError(absl::StrCat(
          "too many publications are waiting: the limit PublisherOptions::max_queue is ",
          options_.max_queue, ", and max_queue_bytes is ", options_.max_queue_bytes)),
      Delivery::kRejected);
}

void PublisherCore::Pump(Lock& lock) {
  if (std::exchange(pumping_, true)) {
    now_.reset();
    return lock.unlock();
  }
  // The last handle may go inside a completion.
  std::shared_ptr<PublisherCore> self = self_ != nullptr ? self_ : shared_from_this();
  decltype(finished_) finished;
  decltype(unlocked_) actions;
  for (int round = 0;; ++round) {
    // Completions come first, so that what they publish is sent together.
    if (finished_.empty() || !finished.empty()) {
      Admit();
      Address();
      for (const auto& [name, member] : members_) Send(member);
    }
    finished.clear();
    now_.reset();
    if (finished_.empty() && unlocked_.empty()) break;
    if (round >= kMaxRounds && carrier_ != nullptr) {
      WakeAt(Now());
      break;
    }
    finished.swap(finished_);
    actions.swap(unlocked_);
    lock.unlock();
    for (auto& action : actions) action();
    actions.clear();
    for (const ItemPtr& item : finished) Complete(*item);
    lock.lock();
    for (ItemPtr& item : finished) {
      const bool small =
          finished.size() > 1 && item->bytes <= kMaxRetiredBytes && item->exceptions.empty();
      if (small && retired_.size() < options_.max_under_way) retired_.push_back(std::move(item));
    }
  }
  GRID_INVARIANT(IsConsistent());
  pumping_ = false;
  now_.reset();
  self_ = under_way_ + queued_ + finished_.size() + unlocked_.size() > 0 ? self : nullptr;
  // Cancel the alarm of an idle topic, because it would wake the control thread for nothing.
  const auto streams = [](const auto& entry) { return entry.second->stream != nullptr; };
  if (self_ == nullptr && alarm_.has_value() && retired_.empty() && listing_ == nullptr &&
      std::ranges::none_of(members_, streams)) {
    context().alarms().Cancel(*std::exchange(alarm_, std::nullopt));
  }
  lock.unlock();
}

bool PublisherCore::IsConsistent() const {
  size_t queued = 0;
  for (const auto& [key, subscriber] : subscribers_) {
    size_t awaited = 0, bytes = 0;
    subscriber->queue.ForEach([&](const Pending& pending) {
      awaited += pending.item != nullptr;
      bytes += pending.item != nullptr ? pending.item->bytes : 0;
    });
    const bool waits = subscriber->ticket != nullptr || subscriber->awaits_room();
    if (awaited != subscriber->awaited || bytes != subscriber->bytes ||
        subscriber->sent > (waits ? 0 : subscriber->queue.size()))
      return false;
    queued += awaited;
  }
  return queued == queued_ && unaddressed_.size() <= under_way_;
}

void PublisherCore::Admit() {
  for (; !waiting_.empty() && HasWindow(); waiting_.pop_front()) {
    Item& item = *waiting_.front();
    waiting_bytes_ -= item.bytes;
    under_way_bytes_ += item.bytes;
    ++under_way_;
    ++stats_.published;
    ++context().counters()[&ActorStats::gathers];
    item.message.publication = {
        .publisher = id_, .incarnation = incarnation_, .sequence = ++sequence_};
    item.message.for_all = !grouped();
    item.message.topic = topic_;
    item.message.deadline = Now() + to_->policy().deadline;
    unaddressed_.push_back(std::move(waiting_.front()));
  }
}

// --- To the subscribers ---

void PublisherCore::Address() {
  if (unaddressed_.empty()) return;
  if (listing_ == nullptr && to_->IsListed()) listed_through_ = sequence_;
  awaits_patterns_ = awaits_patterns_ && !patterns_->HasAll();
  for (; !unaddressed_.empty() && !awaits_patterns_; unaddressed_.pop_front()) {
    if (unaddressed_.front()->message.publication->sequence > listed_through_) break;
    if (!UpdateAudience()) {
      listed_through_ = 0;
      break;
    }
    Spread(unaddressed_.front());
  }
  if (unaddressed_.empty()) return;
  WakeAt(unaddressed_.front()->message.deadline);
  // Start the watch beside the lookup, because the rest of a burst would wait for a second lookup.
  if (unaddressed_.size() > 1) to_->outbox().Follow();
  if (listing_ != nullptr) return;
  if (unaddressed_.front()->message.publication->sequence > listed_through_) {
    listing_at_ = &to_->outbox();
    listing_ = to_->WhenListed(IfAlive(this, &PublisherCore::OnListed, sequence_));
  } else {
    listing_at_ = patterns_.get();
    listing_ =
        patterns_->WhenListed(to_->policy(), /*look_up=*/false, kPatternsPath,
                              IfAlive(this, &PublisherCore::OnPatternsListed, listed_through_));
  }
}

void PublisherCore::StopListing() {
  if (listing_ != nullptr) listing_at_->Withdraw(*std::exchange(listing_, nullptr));
}

void PublisherCore::OnPatternsListed(uint64_t through, const absl::Status& listed) {
  // Go on without patterns if this node may read only its topics. The watch logs that refusal.
  if (!listed.ok() && !absl::IsPermissionDenied(listed)) return OnListed(through, listed);
  Lock lock(mutex_);
  StopListing();
  awaits_patterns_ = false;
  Pump(lock);
}

void PublisherCore::OnListed(uint64_t through, const absl::Status& listed) {
  Lock lock(mutex_);
  StopListing();
  if (listed.ok()) {
    to_->SetListed();
    listed_through_ = std::max(listed_through_, through);
  }
  while (!listed.ok() && !unaddressed_.empty() &&
         unaddressed_.front()->message.publication->sequence <= through) {
    Refuse(unaddressed_.front(), listed);
    unaddressed_.pop_front();
  }
  Pump(lock);
}

void PublisherCore::UpdateMatches() {
  patterns_version_ = patterns_->version();
  PatternMatch matches = patterns_->Match(topic_);
  const auto excepted = [this](const CandidatePtr& one) {
    return to_->selector().except().contains(one->target.name);
  };
  std::erase_if(matches.selected, excepted);
  std::erase_if(matches.moving, excepted);
  if (matches != matches_) audience_ = nullptr;
  matches_ = std::move(matches);
}

bool PublisherCore::UpdateAudience() {
  if (patterns_ != nullptr && patterns_version_ != patterns_->version()) UpdateMatches();
  const uint64_t version = to_->outbox().version();
  const bool changed = audience_version_ != version || !audience_;
  if (!changed && to_->routing().mode() == Routing::Mode::kAll) return true;
  std::vector<CandidatePtr> moving;
  std::optional<std::vector<CandidatePtr>> selected = to_->Select(changed ? &moving : nullptr);
  if (!selected.has_value()) return false;
  audience_version_ = version;
  if (changed) UpdateDeclared();
  for (const auto& [name, target] : declared_) selected->push_back(target);
  selected->insert(selected->end(), matches_.selected.begin(), matches_.selected.end());
  if (changed) moving.insert(moving.end(), matches_.moving.begin(), matches_.moving.end());
  audience_ = std::make_shared<const std::vector<CandidatePtr>>(*std::move(selected));
  addressed_.clear();
  if (changed) {
    for (const CandidatePtr& target : *audience_) FollowReregistration(target);
    RemoveIdleSubscribers();
  }
  if (audience_->size() > context().limits().max_targets) return true;
  for (const CandidatePtr& target : *audience_) addressed_.push_back(SubscriberOf(target));
  // Another sender of this node may have found these closed before this publisher knew them.
  for (const CandidatePtr& target : moving) SubscriberOf(target);
  if (changed) UpdateVanished();
  return true;
}

void PublisherCore::UpdateDeclared() {
  const Selector& selector = to_->selector();
  if (!selector.under().has_value() || !selector.where().empty()) return;
  declared_.clear();
  for (const Name& actor : to_->outbox().Subscribed()) {
    // An actor below the path is an ordinary subscriber, and must not get a second copy.
    if (selector.under()->Contains(actor) || selector.except().contains(actor)) continue;
    declared_.emplace(actor, std::make_shared<Candidate>(Entry{.name = actor}, context().self()));
  }
}

void PublisherCore::UpdateVanished() {
  const Selector& selector = to_->selector();
  const size_t segments = selector.under().has_value() ? selector.under()->size() + 1 : 0;
  std::set<std::string> served;  // groups that get a copy of each message
  for (const SubscriberPtr& subscriber : addressed_) {
    if (InGroup(*subscriber->target))
      served.emplace(GroupOf(subscriber->target->target.name, segments));
    subscriber->expected = true;
    subscriber->overtaken = false;
    ReleaseSuccessor(*subscriber);  // it is listed again, so both get their own copies
    if (!HasKept(*subscriber)) continue;
    for (size_t i = 0; i < subscriber->queue.size(); ++i) subscriber->queue[i].kept = false;
    subscriber->stalled = subscriber->ended = false;
    BeginNext(*subscriber);
    MarkReady(subscriber);
  }
  const std::set<SubscriberPtr> addressed(addressed_.begin(), addressed_.end());
  vanished_.clear();
  for (const auto& [key, subscriber] : subscribers_) {
    if (addressed.contains(subscriber)) continue;
    for (size_t i = 0; subscriber->by_name != nullptr && i < subscriber->queue.size(); ++i) {
      subscriber->queue[i].kept = true;
    }
    // A subscriber may have left a selector with attributes by changing its own.
    subscriber->expected = subscriber->expected && !subscriber->evicted &&
                           selector.where().empty() &&
                           !(subscriber->target->single_use && subscriber->target->draining) &&
                           vanished_.size() < context().limits().max_targets &&
                           (!InGroup(*subscriber->target) || subscriber->by_name != nullptr ||
                            served.emplace(GroupOf(key.first, segments)).second);
    // A group's expected subscriber stays until the audience has another one. The watch may already
    // know that one, but the next publication would then go to neither.
    if (subscriber->expected ? !InGroup(*subscriber->target) : HasKept(*subscriber))
      HandOver(subscriber);
    if (subscriber->expected) vanished_.push_back(subscriber);
  }
}

void PublisherCore::Spread(const ItemPtr& item) {
  if (absl::Status fits = to_->CheckTargets(audience_->size()); !fits.ok()) {
    return Refuse(item, std::move(fits));
  }
  item->audience = audience_;
  for (uint32_t i = 0; i < addressed_.size(); ++i) {
    Subscriber& subscriber = *addressed_[i];
    if (!waits_for_slow()) {
      if (absl::Status missed = ApplySlowRule(subscriber, *item); !missed.ok()) {
        item->exceptions.push_back({i, subscriber.target, std::move(missed)});
        continue;
      }
    }
    if (waits_for_slow() && IsAbsent(subscriber)) [[unlikely]] {
      SpreadToAbsent(*item, i);
      continue;
    }
    Enqueue(addressed_[i], {.item = item.get(),
                            .index = i,
                            .reported = !waits_for_slow(),
                            .promised = !waits_for_slow()});
    ++item->queues;
    item->awaited += waits_for_slow();
  }
  for (const SubscriberPtr& subscriber : vanished_) {
    subscriber->expected = subscriber->expected && !HasDeparted(*subscriber);
    if (!subscriber->expected) continue;
    if (waits_for_slow() &&
        (IsFull(*subscriber, *item) || !FitsAcrossTopics(*subscriber, item.get()))) {
      ++stats_.missed;
    } else if (waits_for_slow() || ApplySlowRule(*subscriber, *item).ok()) {
      Enqueue(subscriber,
              {.item = item.get(), .reported = true, .promised = GroupWaitsFor(*subscriber)},
              /*kept=*/true);
      ++item->queues;
    }
  }
  if (item->queues > 0) item->self = item;
  if (item->awaited == 0) Finish(item);
  if (item->absent > 0) OfferToPass(*item);
}

// A member that is down after the beginning of its stop has usually left, and the actor is about to
// start elsewhere. It has crashed instead if it was suspect before, or if it keeps the actor's name.
void PublisherCore::CheckHost(Subscriber& subscriber) {
  const MemberHealth host = HostHealth(*subscriber.by_name, subscriber.target->target.name);
  const TimePoint failed = host == MemberHealth::kLeft ? Now() + kTimeToSeeRelease : Now();
  subscriber.host_failed =
      host == MemberHealth::kUp ? TimePoint::max() : std::min(subscriber.host_failed, failed);
}

bool PublisherCore::IsAbsent(const Subscriber& subscriber) const {
  if (!subscriber.stalled) return false;
  if (subscriber.by_name != nullptr) {
    return subscriber.host_failed <= context().clock().Now() &&
           HostHealth(*subscriber.by_name, subscriber.target->target.name) != MemberHealth::kUp;
  }
  const auto& health = subscriber.member->health;
  return health != nullptr && health->load(std::memory_order_relaxed) != MemberHealth::kUp;
}

void PublisherCore::SpreadToAbsent(Item& item, uint32_t index) {
  const SubscriberPtr& absent = addressed_[index];
  const SubscriberPtr other = StandIn(*absent, /*present=*/true);
  if (other != nullptr || item.patient) {
    Enqueue(other != nullptr ? other : absent,
            {.item = &item, .index = index, .absent = other == nullptr});
    item.absent += other == nullptr;
    ++item.queues;
    ++item.awaited;
    return;
  }
  const bool full = IsFull(*absent, item) || !FitsAcrossTopics(*absent, &item);
  ++stats_.failed;
  stats_.missed += full;
  item.exceptions.push_back({index, absent->target, AbsentError(absent->target->target, !full)});
  if (full) return;
  Enqueue(absent, {.item = &item, .index = index, .reported = true});
  ++item.queues;
}

void PublisherCore::StopWaitingFor(const SubscriberPtr& subscriber) {
  Ring<Pending>& queue = subscriber->queue;
  for (size_t i = 0; i < queue.size(); ++i) {
    if (queue[i].item == nullptr || queue[i].reported) continue;
    const bool unsent = i >= subscriber->sent && !queue[i].maybe_executed;
    if (const SubscriberPtr other = unsent ? StandIn(*subscriber, /*present=*/true) : nullptr) {
      Enqueue(other, Take(*subscriber, i));
      if (i-- == 0) BeginNext(*subscriber);
    } else if (queue[i].item->patient) {
      queue[i].item->absent += !queue[i].absent;
      queue[i].absent = true;
      OfferToPass(*queue[i].item);
    } else if (unsent && !FitsAcrossTopics(*subscriber, nullptr)) {
      ++stats_.missed;
      Settle(Take(*subscriber, i), subscriber->target,
             AbsentError(subscriber->target->target, /*queued=*/false));
      if (i-- == 0) BeginNext(*subscriber);
    } else {
      Report(queue[i], subscriber->target,
             AbsentError(subscriber->target->target, /*queued=*/true));
    }
  }
  MarkReady(subscriber);
}

void PublisherCore::OfferToPass(Item& item) {
  if (item.on_absent == nullptr || item.absent != item.awaited) return;
  absl::Status failure = absl::UnavailableError("the member of a subscriber does not respond");
  Delivery worst = item.audience->size() > item.absent + item.exceptions.size()
                       ? Delivery::kExecuted
                       : Delivery::kMaybeExecuted;
  // The decision is for the whole batch, so another subscriber's error takes precedence.
  for (const Item::Exception& exception : item.exceptions) {
    if (exception.status.ok()) continue;
    failure = exception.status;
    worst = std::max(worst, DeliveryOf(failure));
  }
  unlocked_.push_back(
      [on_absent = std::move(item.on_absent), why = WithDelivery(failure, worst),
       pass = IfAlive(this, &PublisherCore::PassAbsent, std::weak_ptr<Item>(item.self))] {
        (*on_absent)(why, pass);
      });
}

void PublisherCore::PassAbsent(const std::weak_ptr<Item>& which) {
  const ItemPtr item = which.lock();
  if (item == nullptr) return;
  Lock lock(mutex_);
  item->patient = false;
  for (const auto& [key, subscriber] : subscribers_) {
    if (!IsAbsent(*subscriber) || HasKept(*subscriber)) continue;
    Ring<Pending>& queue = subscriber->queue;
    for (size_t i = queue.size(); i-- > std::max<size_t>(subscriber->sent, 1);) {
      const bool fits = i <= options_.max_behind && subscriber->bytes <= options_.max_queue_bytes;
      if (fits || queue[i].item != item.get() || queue[i].reported || queue[i].maybe_executed)
        continue;
      ++stats_.missed;
      Settle(Take(*subscriber, i), subscriber->target,
             AbsentError(subscriber->target->target, /*queued=*/false));
    }
    StopWaitingFor(subscriber);
  }
  Pump(lock);
}

// The subscriber is busy with the first message of its queue, so that one does not count.
bool PublisherCore::IsFull(Subscriber& subscriber, const Item& item) const {
  Ring<Pending>& queue = subscriber.queue;
  if (queue.size() <= 1) return false;
  const size_t first = queue.front().item != nullptr ? queue.front().item->bytes : 0;
  return queue.size() > options_.max_behind ||
         subscriber.bytes - first + item.bytes > options_.max_queue_bytes;
}

absl::Status PublisherCore::ApplySlowRule(Subscriber& subscriber, const Item& item) {
  if (subscriber.evicted) {
    ++stats_.missed;
    return TooSlow("the subscriber was evicted because it was too slow");
  }
  if (subscriber.target->pattern != nullptr && !FitsAcrossTopics(subscriber, &item)) {
    ++stats_.missed;
    return TooSlow(
        "the subscriber has crashed and misses this message, because its queues in all topics "
        "have reached PublisherOptions::max_queue_bytes");
  }
  // A hold ends early, so that it does not make a healthy subscriber count as slow.
  if (subscriber.held_until.has_value() && (subscriber.awaited >= options_.max_behind / 2 ||
                                            subscriber.bytes >= options_.max_queue_bytes / 2)) {
    subscriber.held_until = Now();
    WakeAt(Now());
  }
  if (!IsFull(subscriber, item)) return absl::OkStatus();
  Ring<Pending>& queue = subscriber.queue;
  const size_t kept = std::max<size_t>(subscriber.sent, 1);
  while (options_.slow != Slow::kDropNewest && queue.size() > kept &&
         (options_.slow == Slow::kGiveUp || IsFull(subscriber, item))) {
    Release(*Take(subscriber, kept).item);
    ++stats_.missed;
  }
  subscriber.overflow = subscriber.awaited;
  if (options_.slow == Slow::kDropOldest) return absl::OkStatus();
  ++stats_.missed;
  if (options_.slow == Slow::kDropNewest) {
    return TooSlow("the subscriber is too slow and misses this message");
  }
  ++stats_.given_up;
  subscriber.evicted = true;
  return TooSlow("the subscriber is too slow and is evicted");
}

// --- Outcomes ---

void PublisherCore::Settle(Pending pending, const CandidatePtr& target,
                           const absl::Status& status) {
  if (pending.kept && (target == nullptr || !status.ok())) {
    stats_.missed += !status.ok();
    if (!pending.reported) {
      pending.promised = target != nullptr && InGroup(*target) && !target->follows_actor;
      Report(pending, nullptr, absl::OkStatus());
    }
  } else if (!pending.reported) {
    Report(pending, target, status);
  } else if (waits_for_slow()) {
    stats_.missed += target == nullptr || !status.ok();
  } else if (target != nullptr) {
    ++(status.ok() ? stats_.reached : stats_.failed);
  }
  // A message has arrived if its handler has failed, or if the subscriber has none for its type.
  if (pending.promised && !status.ok() && DeliveryOf(status) != Delivery::kExecuted &&
      !absl::IsUnimplemented(status)) {
    ++context().lost_publications();
  }
  Release(*pending.item);
}

void PublisherCore::Report(Pending& pending, const CandidatePtr& target,
                           const absl::Status& status) {
  pending.reported = true;
  if (target != nullptr) ++(status.ok() ? stats_.reached : stats_.failed);
  Item& item = *pending.item;
  if (!status.ok() || target != (*item.audience)[pending.index]) {
    item.exceptions.push_back({pending.index, target, status});
  }
  if (--item.awaited == 0) Finish(item.self);
  if (pending.absent) --item.absent;
  if (item.absent > 0) OfferToPass(item);
}

void PublisherCore::Release(Item& item) {
  if (--item.queues == 0) std::exchange(item.self, nullptr);
}

void PublisherCore::Refuse(const ItemPtr& item, absl::Status why) {
  item->refused = std::move(why);
  ++stats_.not_published;
  Finish(item);
}

void PublisherCore::Finish(const ItemPtr& item) {
  --under_way_;
  under_way_bytes_ -= item->bytes;
  finished_.push_back(item);
}

void PublisherCore::Complete(Item& item) const {
  const auto complete = [this](auto completion, auto result) {
    to_ != nullptr ? context().Complete(std::move(completion), std::move(result))
                   : completion(std::move(result));
  };
  if (item.with_status && item.exceptions.empty()) {
    return complete(std::move(item.with_status), item.refused);
  }
  if (!item.refused.ok()) {
    return complete(std::move(item.with_report), absl::StatusOr<PublishReport>(item.refused));
  }
  PublishReport report{.publication = *item.message.publication, .reached = {}};
  report.reached.reserve(item.audience->size());
  std::sort(item.exceptions.begin(), item.exceptions.end(),
            [](const auto& a, const auto& b) { return a.index < b.index; });
  auto exception = item.exceptions.begin();
  for (size_t i = 0; i < item.audience->size(); ++i) {
    if (exception == item.exceptions.end() || exception->index != i) {
      report.reached.push_back((*item.audience)[i]->target);
      continue;
    }
    const auto& [index, target, status] = *exception++;
    if (target == nullptr) continue;
    status.ok() ? report.reached.push_back(target->target)
                : report.failed.push_back({.target = target->target, .status = status});
  }
  if (item.with_status) return complete(std::move(item.with_status), report.status());
  complete(std::move(item.with_report), absl::StatusOr<PublishReport>(std::move(report)));
}

// --- Time, cancellation and the end ---

void PublisherCore::Cancel(const std::weak_ptr<Item>& which) {
  const ItemPtr item = which.lock();
  const absl::Status why = absl::CancelledError("cancelled");
  Lock lock(mutex_);
  if (item == nullptr) return;
  if (std::erase(waiting_, item) > 0) {
    waiting_bytes_ -= item->bytes;
    item->refused = NotSent(why);
    finished_.push_back(item);
  } else if (std::erase(unaddressed_, item) > 0) {
    Refuse(item, NotSent(why));
  } else if (item->awaited > 0) {
    for (const auto& [key, subscriber] : subscribers_) {
      for (size_t i = subscriber->queue.size(); i-- > 0;) {
        if (subscriber->queue[i].item == item.get()) Abandon(subscriber, i, why);
      }
    }
  } else {
    return;
  }
  ++stats_.cancelled;
  Pump(lock);
}

void PublisherCore::WakeAt(TimePoint at) {
  if (alarm_.has_value() && alarm_->first <= at) return;
  if (alarm_.has_value()) context().alarms().Cancel(*alarm_);
  alarm_ = context().alarms().At(at, IfAlive(this, &PublisherCore::OnAlarm));
}

void PublisherCore::OnAlarm() {
  Lock lock(mutex_);
  alarm_.reset();
  retired_.clear();
  for (; !unaddressed_.empty() && unaddressed_.front()->message.deadline <= Now();
       unaddressed_.pop_front()) {
    Refuse(unaddressed_.front(),
           NotSent(absl::DeadlineExceededError(
               "the deadline has passed before the directory could list all subscribers")));
  }
  if (unaddressed_.empty()) StopListing();
  // Waiting messages must notice that markers come and go, even without a further publication.
  const auto waits_by_name = [](const auto& entry) {
    return entry.second->by_name != nullptr && entry.second->awaited > 0;
  };
  if (std::any_of(subscribers_.begin(), subscribers_.end(), waits_by_name) &&
      audience_version_ != to_->outbox().version()) {
    UpdateAudience();
  }
  for (const auto& [key, subscriber] : subscribers_) CheckTimes(subscriber);
  for (const auto& [name, member] : members_) CheckIdle(*member);
  Pump(lock);
}

void PublisherCore::Close() {
  Lock lock(mutex_);
  const absl::Status why = absl::CancelledError("the actor system was stopped");
  unlocked_.push_back([carrier = std::move(carrier_)] {});
  for (const auto& [key, subscriber] : subscribers_) {
    while (const std::optional<size_t> first = FirstAwaited(*subscriber)) {
      if (IsAbandonedByStop(*subscriber)) {
        // The message counts as missed, like those that the queue has dropped before.
        subscriber->queue[*first].kept = true;
        subscriber->queue[*first].promised = false;
      }
      Abandon(subscriber, *first, why);
    }
  }
  for (const auto& [key, subscriber] : subscribers_) StopWaiting(*subscriber);
  StopListing();
  for (const ItemPtr& item : std::exchange(unaddressed_, {})) Refuse(item, NotSent(why));
  for (const ItemPtr& item : std::exchange(waiting_, {})) {
    item->refused = SystemStoppedError();
    finished_.push_back(item);
  }
  waiting_bytes_ = 0;
  for (const auto& [name, member] : members_) {
    if (member->stream != nullptr)
      unlocked_.push_back([stream = member->stream] { stream->Cancel(); });
    OnStreamEnd(*member, absl::OkStatus());
  }
  Pump(lock);
}

// --- Republish and statistics ---

void PublisherCore::Republish(EncodedMessage&& message, PublishReport report,
                              PublishCompletion completion) {
  absl::Status refused = Check(message);
  if (refused.ok() &&
      (report.publication.publisher != id_ || report.publication.incarnation != incarnation_)) {
    refused = NotSent(absl::InvalidArgumentError("report: it belongs to another publisher"));
  }
  if (to_ == nullptr) return completion(std::move(refused));
  if (!refused.ok()) return context().Complete(std::move(completion), std::move(refused));

  std::vector<Name> names;
  std::vector<Target> declared;
  for (const PublishReport::Failure& failure : report.failed) {
    failure.target.member.empty() ? declared.push_back(failure.target)
                                  : names.push_back(failure.target.name);
  }
  auto those = RecipientsCore::Make(context().shared_from_this(), Selector::Of(names),
                                    Routing::All(), to_->policy(), to_->from());
  if (!those->check().ok()) {
    // Use the whole topic, because a selector takes fewer names. Its list lacks the patterns.
    those = to_;
    for (const PublishReport::Failure& failure : report.failed) {
      if (IsNameOfPattern(failure.target.name.text())) declared.push_back(failure.target);
    }
  }
  message.publication = report.publication;
  message.for_all = !grouped();
  message.topic = topic_;
  report.failed.clear();
  // Subscribers that were reached stay in the report, and those that have gone are left out.
  auto update = [self = shared_from_this(), report = std::move(report)](
                    const RawResults& results) mutable -> absl::StatusOr<PublishReport> {
    std::lock_guard lock(self->mutex_);
    PublisherStats& stats = self->stats_;
    ++stats.republished;
    if (!results.status.ok() && results.results.empty()) {
      ++stats.not_published;
      return results.status;
    }
    const std::set<Target> had(report.reached.begin(), report.reached.end());
    for (const RawResult& result : results.results) {
      if (had.contains(*result.target)) continue;
      ++(result.answer.ok() ? stats.reached : stats.failed);
      result.answer.ok()
          ? report.reached.push_back(*result.target)
          : report.failed.push_back({.target = *result.target, .status = result.answer.status()});
    }
    return std::move(report);
  };
  const auto cancellation = std::make_shared<Cancellation>();
  context().OnCancel(completion.cancellation_slot(), asio::cancellation_type::terminal,
                     [cancellation] { cancellation->Cancel(absl::CancelledError("cancelled")); });
  const auto shared = std::make_shared<const EncodedMessage>(std::move(message));
  auto gathered = [self = shared_from_this(), shared, declared, cancellation,
                   update = std::move(update),
                   completion = std::move(completion)](const RawResults& results) mutable {
    absl::StatusOr<PublishReport> updated = update(results);
    if (!updated.ok() || declared.empty()) return completion(std::move(updated));
    self->RepublishByName(shared, declared, *std::move(updated), *cancellation,
                          std::move(completion));
  };
  if (names.empty() && !declared.empty()) return gathered(RawResults());
  StartCancellable(*cancellation, [&](asio::cancellation_slot slot) {
    StartGatherAll(those, SameAs(shared),
                   ResultsCompletion(asio::bind_cancellation_slot(slot, std::move(gathered))));
  });
}

void PublisherCore::RepublishByName(const std::shared_ptr<const EncodedMessage>& message,
                                    const std::vector<Target>& actors, PublishReport report,
                                    Cancellation& cancellation, PublishCompletion completion) {
  const size_t all = report.meant() + actors.size();
  const auto result = std::make_shared<PublishReport>(std::move(report));
  const auto done = std::make_shared<PublishCompletion>(std::move(completion));
  for (const Target& actor : actors) {
    auto sent = [self = shared_from_this(), actor, all, result, done](const absl::Status& status) {
      {
        const Lock lock(self->mutex_);
        ++(status.ok() ? self->stats_.reached : self->stats_.failed);
        status.ok() ? result->reached.push_back(actor)
                    : result->failed.push_back({.target = actor, .status = status});
        if (result->meant() < all) return;
      }
      (*done)(std::move(*result));
    };
    StartCancellable(cancellation, [&](asio::cancellation_slot slot) {
      if (cancellation.cancelled()) return sent(NotSent(cancellation.why()));
      StartSend(HandleFor(actor.name), SameAs(message),
                SendCompletion(asio::bind_cancellation_slot(slot, std::move(sent))));
    });
  }
}

PublisherStats PublisherCore::Stats() const {
  std::lock_guard lock(mutex_);
  PublisherStats stats = stats_;
  stats.waiting = waiting_.size();
  stats.under_way = under_way_;
  if (waits_for_slow()) return stats;
  for (const auto& [key, subscriber] : subscribers_) {
    stats.under_way += subscriber->sent;
    stats.waiting += subscriber->queue.size() - subscriber->sent;
  }
  return stats;
}

}  // namespace grid::internal
