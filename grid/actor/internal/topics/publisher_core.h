// PublisherCore: what the copies of one Publisher share. It numbers the publications, and keeps for
// each subscriber a queue of those that the subscriber has yet to acknowledge.
//
//   Publish --> waiting_ --> numbered: unaddressed_ --> the subscribers' queues --> finished_
//                                (the Outbox)             (subscriber_queues.cc)
//
// A subscriber's queue is sent over the topic stream to its member, with many messages in flight.
// Where there is no such stream, it is sent one message at a time, as a Gather does: at first, while
// the member is unreachable, to a member of an older release, and with deduplication. After a
// failure, the Outbox says whether and when a subscriber is tried again. PublisherOptions::slow is
// the rule for a queue that gets too long.
//
// An actor of Kind::subscriptions has such a queue too, under a target without member and epoch. Its
// messages go one at a time by name, so its own Outbox starts it, waits and retries.
//
// The patterns that match the topic join its audience. Their Outbox is the node's list of all patterns.
//
// Any thread. All state has one lock. The thread that changes it then runs Pump, which does
// everything that must not happen under that lock, unless another thread is doing so.
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLISHER_CORE_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLISHER_CORE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/actor/internal/send/recipients_core.h"
#include "grid/actor/internal/topics/frame_interceptor.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "grid/actor/publisher.h"
#include "grid/base/light_mutex.h"
#include "grid/base/ring.h"
#include "handlers/recycling_allocator.h"
#include "handlers/stream.h"

namespace grid::internal {

class PublisherCore final : public StoppingPublisher,
                            public std::enable_shared_from_this<PublisherCore> {
 public:
  // `to` may be null.
  static std::shared_ptr<PublisherCore> Make(std::shared_ptr<RecipientsCore> to,
                                             const PublisherOptions& options,
                                             const absl::Status& refusal);
  ~PublisherCore();

  // One of the two completions is set. With `on_absent`, it also waits for absent subscribers.
  void Publish(EncodedMessage&& message, PublishCompletion with_report, SendCompletion with_status,
               std::unique_ptr<AbsenceHandler> on_absent = nullptr);
  void Republish(EncodedMessage&& message, PublishReport report, PublishCompletion completion);
  PublisherStats Stats() const;
  const std::shared_ptr<RecipientsCore>& to() const { return to_; }

 private:
  using Lock = std::unique_lock<LightMutex>;
  // Not std::deque, which takes 600 bytes even while it is empty.
  template <typename T>
  using Fifo = std::list<T, RecyclingAllocator<T>>;
  struct Member;
  class SingleSink;
  struct SingleRequest;

  // One publication.
  struct Item {
    // A subscriber that was not simply reached.
    struct Exception {
      size_t index;         // in `audience`
      CandidatePtr target;  // that has taken its place; null: it has unsubscribed
      absl::Status status;
    };

    explicit Item(EncodedMessage&& encoded)
        : message(std::move(encoded)), bytes(message.bytes().size()) {}

    EncodedMessage message;
    const size_t bytes;
    PublishCompletion with_report;
    SendCompletion with_status;
    bool patient = false;                       // it waits for absent subscribers
    uint32_t absent = 0;                        // of `awaited`
    std::unique_ptr<AbsenceHandler> on_absent;  // null once it was called
    absl::Status refused;                       // it was not sent to any subscriber
    std::shared_ptr<const std::vector<CandidatePtr>> audience;
    std::vector<Exception> exceptions;
    // The queues that it is in. They share one reference, because each would cost an atomic count.
    size_t queues = 0;
    size_t awaited = 0;  // of these, the ones that it waits for before it completes
    std::shared_ptr<Item> self;
    uint32_t budgeted_attempt = 0;
  };
  using ItemPtr = std::shared_ptr<Item>;

  // One publication in the queue of one subscriber.
  struct Pending {
    Item* item = nullptr;    // null: it was sent over the stream, and is no longer waited for
    uint32_t index = 0;      // of the subscriber in the item's audience
    uint16_t failovers = 0;  // to another subscriber of its group
    bool maybe_executed = false;
    bool reported : 1 = false;  // its publication no longer waits for it
    bool kept : 1 = false;    // for a subscriber that has vanished; a failure only counts as missed
    bool absent : 1 = false;  // it counts in Item::absent
    bool promised : 1 = false;  // reported as reached, or kept for a group: Stop reports its loss
    uint64_t call = 0;          // see EncodedMessage::call
  };
  // One message that is sent without the stream, to subscribers of one member.
  struct Single {
    Cancellation cancellation;
    CallCancellation request;  // of a SingleRequest to another member
    size_t waiting = 0;        // subscribers
  };
  struct Subscriber {
    CandidatePtr target;
    Member* member = nullptr;
    Ring<Pending> queue = {};
    size_t awaited = 0, bytes = 0;  // of the queue, without abandoned messages
    // The first of the queue that are in flight, either over the stream or as `single`.
    size_t sent = 0, sent_bytes = 0;
    std::shared_ptr<Single> single = {};
    size_t window = 1;          // the limit of `sent`; it grows with each acknowledgement
    uint64_t slot = 0;          // 0: the member has none for it
    uint64_t acknowledged = 0;  // messages of that slot
    // `awaited` when the queue last overflowed. 0 once the subscriber has worked off half of that.
    size_t overflow = 0;
    TimePoint host_failed = TimePoint::max();  // see CheckHost

    // The next holder of the name. It is held back, and receives nothing, until this subscriber's
    // messages in flight are acknowledged or rejected.
    std::shared_ptr<Subscriber> successor = {};
    std::optional<TimePoint> held_until = {};  // set while this subscriber is held back
    bool overtaken = false;  // the hold has expired, so its messages are too old for any new holder

    // These are about the first message of the queue.
    Attempts attempts = {};
    TimePoint deadline = {};
    // While it has a ticket, nothing is sent to it.
    Outbox::Ticket ticket = {};
    std::unique_ptr<RoomQueues::Place> place = {};  // set once the message has had to wait for room
    uint64_t waits = 0;                             // the number of the current wait
    bool awaits_room() const { return place != nullptr && !place->retried.has_value(); }

    bool ready = false;    // it is in Member::ready
    bool used = false;     // it has had a message, or was held back for one
    bool stalled = false;  // a message has taken long, and none has succeeded since
    bool evicted = false;
    bool reregistered = false;  // what is in flight may still name its former epoch
    bool expected = true;       // once it is not listed, new messages are kept for it
    bool ended = false;         // its member has said that this registration takes no more messages
    bool disrupted = false;     // its member has stopped or failed since its last message
    std::shared_ptr<RecipientsCore> by_name = {};  // set for an actor of Kind::subscriptions
    BacklogShare share = {};                       // see FitsAcrossTopics
  };
  using SubscriberPtr = std::shared_ptr<Subscriber>;
  using Subscribers = absl::InlinedVector<SubscriberPtr, 2>;
  struct Member {
    std::string name;
    std::shared_ptr<const std::atomic<MemberHealth>> health = {};  // null: our own
    size_t subscribers = 0;
    Subscribers ready = {};  // may have something to send
    TimePoint used = {};
    // Publications and deliveries that were sent without a stream, from `counted_from` on.
    size_t singles = 0, deliveries = 0;
    TimePoint counted_from = {};

    std::shared_ptr<Stream> stream = {};                 // null: none
    std::shared_ptr<FrameInterceptor> interceptor = {};  // of the stream; null: none
    bool opening = false, open = false, writing = false;
    TimePoint next_open = TimePoint::min();
    Duration round_trip = {};  // of the stream's opening
    Fifo<Buffer> frames = {};  // not yet written
    TopicHeader changes = {};  // for the next frame
    absl::flat_hash_map<uint64_t, SubscriberPtr> slots = {};
  };
  using MemberPtr = std::shared_ptr<Member>;
  using InterceptorPtr = std::shared_ptr<FrameInterceptor>;

  PublisherCore(std::shared_ptr<RecipientsCore> to, const PublisherOptions& options,
                const absl::Status& refusal);

  RecipientsContext& context() const { return to_->context(); }
  bool waits_for_slow() const { return options_.slow == PublisherOptions::Slow::kWaitFor; }
  bool grouped() const { return to_->routing().mode() == Routing::Mode::kOnePerNextSegment; }
  // Whether publications and stops wait for the return of this vanished subscriber, for its group's
  // sake. They do not for an actor's own subscription, which may have ended on purpose.
  bool GroupWaitsFor(const Subscriber& subscriber) const {
    return InGroup(*subscriber.target) && !subscriber.target->follows_actor;
  }
  bool InGroup(const Candidate& target) const { return grouped() && target.pattern == nullptr; }
  Outbox& OutboxOf(const Subscriber& subscriber) const {
    return subscriber.target->pattern != nullptr && patterns_ != nullptr ? *patterns_
                                                                         : to_->outbox();
  }
  // The time, read once for each round of Pump.
  TimePoint Now();
  std::shared_ptr<RecipientsCore> HandleFor(const Name& actor) const {
    CallPolicy policy = to_->policy();
    // The directory may report a marker before the membership reports its host.
    policy.wait_for_holder |= policy.hand_over.count() > 0;
    return RecipientsCore::Make(context().shared_from_this(), actor.text(), policy, to_->from());
  }
  // The same publication, without a copy of its body.
  static EncodedMessage SameAs(const std::shared_ptr<const EncodedMessage>& message) {
    return {.type = message->type,
            .same = message,
            .publication = message->publication,
            .for_all = message->for_all,
            .topic = message->topic};
  }

  // --- Publications (publisher_core.cc). Functions that take no Lock need it held. ---

  absl::Status Check(const EncodedMessage& message) const;
  absl::Status CheckRoom(size_t bytes);
  bool HasWindow() const;
  void Pump(Lock& lock) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Whether the totals agree with the queues.
  bool IsConsistent() const;
  void Admit();
  void Address();
  void OnListed(uint64_t through, const absl::Status& listed);
  void OnPatternsListed(uint64_t through, const absl::Status& listed);
  void StopListing();
  // Matches the patterns again after a change, and invalidates the audience if the result differs.
  void UpdateMatches();
  // False if the list of subscribers has become incomplete again.
  bool UpdateAudience();
  void UpdateDeclared();
  // Finds the subscribers that have left the audience, and may return.
  void UpdateVanished();
  void Spread(const ItemPtr& item);
  // OK, or why the subscriber misses `item` because it is too slow.
  absl::Status ApplySlowRule(Subscriber& subscriber, const Item& item);
  bool IsFull(Subscriber& subscriber, const Item& item) const;
  // Whether it is stalled, and its member is suspect or down. The membership alone may still speak
  // of the process before a restart.
  bool IsAbsent(const Subscriber& subscriber) const;
  // For an actor of Kind::subscriptions: notes from when on its member counts as failed.
  void CheckHost(Subscriber& subscriber);
  // Whether the node stops, and no longer waits for this queue because it overflows.
  bool IsAbandonedByStop(const Subscriber& subscriber) const;
  // Whether a stop should wait for a completed publication in its queue, up to the number `through`.
  bool DelaysStop(Subscriber& subscriber, uint64_t through) const;
  // Queues `item` for a subscriber that is absent, or for another one of its group.
  void SpreadToAbsent(Item& item, uint32_t index);
  // Publications stop waiting for a subscriber that has become absent.
  void StopWaitingFor(const SubscriberPtr& subscriber);
  // Calls Item::on_absent if that is due.
  void OfferToPass(Item& item);
  // The outcome for one subscriber. `target` is null if the subscriber has unsubscribed.
  void Settle(Pending pending, const CandidatePtr& target, const absl::Status& status);
  // Its publication stops waiting for it, and reports `status`.
  void Report(Pending& pending, const CandidatePtr& target, const absl::Status& status);
  // It has left one queue for good, which may destroy it.
  static void Release(Item& item);
  void Refuse(const ItemPtr& item, absl::Status why);
  void Finish(const ItemPtr& item);
  void Complete(Item& item) const;
  // These take the lock.
  void Cancel(const std::weak_ptr<Item>& which);
  void PassAbsent(const std::weak_ptr<Item>& which);
  void AddUnfinished(SentBy senders, UnfinishedWork& work) override;
  std::optional<LocalBacklog> Backlog() override;
  LocalBacklog::Left LeftForOwnNode(uint64_t through);
  void OnAlarm();
  void Close();
  // Sends `message` again to these actors of Kind::subscriptions, and adds them to `report`.
  void RepublishByName(const std::shared_ptr<const EncodedMessage>& message,
                       const std::vector<Target>& actors, PublishReport report,
                       Cancellation& cancellation, PublishCompletion completion);
  void WakeAt(TimePoint at);

  // --- The subscribers' queues (subscriber_queues.cc) ---

  const SubscriberPtr& SubscriberOf(const CandidatePtr& target);
  // A subscriber that has registered again on its member keeps its queue, and so its order.
  void FollowReregistration(const CandidatePtr& target);
  void RemoveIdleSubscribers();
  void Enqueue(const SubscriberPtr& subscriber, Pending pending, bool kept = false);
  void MarkReady(const SubscriberPtr& subscriber);
  // Takes one message that is not in flight out of the queue.
  Pending Take(Subscriber& subscriber, size_t index);
  void BeginNext(Subscriber& subscriber);
  // Ends the wait for one message of the queue, which fails with `why`.
  void Abandon(const SubscriberPtr& abandoned, size_t index, const absl::Status& why);
  // Nothing is in flight to the subscriber any more, and its slot is gone.
  void Rewind(const SubscriberPtr& subscriber);
  // The first message of the queue has failed.
  void OnFailure(const SubscriberPtr& failed, const absl::Status& failure);
  // Another subscriber of its group; with `present`, one that is not absent. Null: there is none.
  SubscriberPtr StandIn(const Subscriber& subscriber, bool present);
  // `seen`: as for Outbox::WhenDue.
  void Wait(const SubscriberPtr& subscriber, NextStep step, const absl::Status& why,
            uint32_t seen = 0);
  // Waits if `failure` comes from a full mailbox or connection, and the policy allows that.
  bool AwaitRoom(const SubscriberPtr& subscriber, const absl::Status& failure);
  // Waits if other publications already wait for the subscriber's mailbox, so that they don't starve.
  bool QueueBehindOthers(const SubscriberPtr& subscriber);
  void StopWaiting(Subscriber& subscriber);
  // Gives the unsent messages to a new holder of its name, or to its group. False: there is neither.
  bool HandOver(const SubscriberPtr& gone);
  // Ends the hold of Subscriber::successor, if there is one.
  void ReleaseSuccessor(Subscriber& subscriber);
  // Hands over, keeps or drops the queue of a subscriber that has gone. Nothing is in flight to it.
  void Relocate(const SubscriberPtr& gone, const absl::Status& why);
  // Whether its next message is a kept one.
  static bool HasKept(Subscriber& subscriber);
  // Publications stop waiting for their kept messages, unless the wait delays no other subscriber.
  // False: they still wait.
  bool PassKept(Subscriber& subscriber);
  // Notes for all topics what the rejection `why` says about a subscription to a pattern.
  static void NoteFateOfPattern(const Subscriber& subscriber, const absl::Status& why,
                                bool unsubscribed);
  // Whether the queue may take `item`, or keep its size if that is null. All queues of a pattern
  // subscriber that has crashed or ended share one max_queue_bytes.
  bool FitsAcrossTopics(Subscriber& subscriber, const Item* item);
  // Whether it is a pattern subscriber without messages, whose return is no longer expected.
  bool HasDeparted(const Subscriber& subscriber);
  // The position of the first message in the queue that is not abandoned.
  static std::optional<size_t> FirstAwaited(Subscriber& subscriber);
  void CheckTimes(const SubscriberPtr& subscriber);
  // These take the lock. `why`: the failure that has caused the wait.
  void OnWaited(const SubscriberPtr& subscriber, uint64_t number, const absl::Status& why,
                const absl::Status& waited);
  void OnRoom(const SubscriberPtr& subscriber, uint64_t number, Duration round_trip);
  void ForgetDepartedPatterns() override;

  // --- Requests and streams to the members (topic_sending.cc) ---

  void Send(const MemberPtr& member);
  // Whether the recent and the queued messages to `ready` are enough to pay for a stream.
  bool IsBusy(Member& member, const Subscribers& ready);
  void SendSingly(Member& member, const Subscribers& ready);
  void SendRequest(const SubscriberPtr& subscriber);
  // The message of `item` as one request carries it.
  EncodedMessage ForRequest(const ItemPtr& item, uint64_t call, TimePoint deadline) const;
  void SendByName(const SubscriberPtr& subscriber);
  void SendFrames(Member& member, const Subscribers& ready);
  void Open(const MemberPtr& member);
  void Write(const MemberPtr& member);
  absl::Status TakeAck(Member& member, const TopicAck& ack);
  void CheckIdle(Member& member);
  void CloseStream(Member& member);
  void OnStreamEnd(Member& member, const absl::Status& why);
  // These take the lock. They ignore a `stream` that is no longer the member's.
  void OnSingle(const SubscriberPtr& subscriber, const Single& single, const absl::Status& outcome);
  void OnRead(const MemberPtr& member, const std::shared_ptr<Stream>& stream,
              const absl::StatusOr<std::optional<TopicAck>>& read);
  void OnWritten(const MemberPtr& member, const std::shared_ptr<Stream>& stream,
                 const absl::Status& written);
  static void Read(std::weak_ptr<PublisherCore> core, MemberPtr member,
                   std::shared_ptr<Stream> stream, InterceptorPtr interceptor);

  const std::shared_ptr<RecipientsCore> to_;
  const PublisherOptions options_;
  const absl::Status check_;
  const uint64_t id_;
  const uint64_t incarnation_;
  // These two are set by Make.
  std::string_view topic_;            // empty for a selector of names
  std::shared_ptr<Outbox> patterns_;  // null: the selector is no topic's

  mutable LightMutex mutex_;                 // guards all below
  std::shared_ptr<MessageCarrier> carrier_;  // null: closed
  std::shared_ptr<PublisherCore> self_;      // while there is work, which outlives the last handle
  bool pumping_ = false;
  std::optional<TimePoint> now_;
  absl::InlinedVector<absl::AnyInvocable<void()>, 2> unlocked_;  // for Pump
  absl::InlinedVector<ItemPtr, 1> finished_;
  // Completed ones. Each Publish destroys one, so that the memory goes to the caches of the thread
  // that allocates it.
  std::vector<ItemPtr> retired_;
  std::optional<Alarms::Id> alarm_;
  PublisherStats stats_;
  TimePoint abandon_at_ = TimePoint::max();  // see IsAbandonedByStop

  Fifo<ItemPtr> waiting_;
  size_t waiting_bytes_ = 0;
  uint64_t sequence_ = 0;  // the last one that was given
  size_t under_way_ = 0, under_way_bytes_ = 0;
  Fifo<ItemPtr> unaddressed_;
  Outbox::Ticket listing_;        // null: no publication waits for the list of subscribers
  uint64_t listed_through_ = 0;   // a sequence number
  Outbox* listing_at_ = nullptr;  // has given that ticket
  bool awaits_patterns_ = false;  // their first list

  std::shared_ptr<const std::vector<CandidatePtr>> audience_;
  std::vector<SubscriberPtr> addressed_;   // in the order of the audience
  std::vector<SubscriberPtr> vanished_;    // at most max_targets
  std::map<Name, CandidatePtr> declared_;  // the part of the audience that markers name
  PatternMatch matches_;
  uint64_t audience_version_ = 0, patterns_version_ = 0;
  std::map<std::pair<Name, uint64_t>, SubscriberPtr> subscribers_;
  size_t queued_ = 0;  // in all their queues, without abandoned ones
  std::map<std::string, MemberPtr> members_;
  uint64_t last_slot_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_PUBLISHER_CORE_H_
