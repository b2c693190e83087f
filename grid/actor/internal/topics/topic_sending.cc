// How the queues of a publisher's subscribers travel to their members: as requests, or over a stream.
#include "grid/actor/internal/topics/publisher_core.h"

#include <algorithm>
#include <chrono>
#include <tuple>

#include "grid/actor/internal/send/actor_protocol.h"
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
// A burst of this size opens a stream too, because each request costs a round trip. The limit for the whole
// node leaves most of max_inflight to calls.
constexpr size_t kBurst = 3, kMostStreamsForBursts = 10'000;
// An acknowledgement is overdue after two round trips and this time.
constexpr std::chrono::milliseconds kAckMargin{50};
// Up to these, a request for each subscriber costs less than one stream for all of them.
constexpr size_t kFewSubscribers = 4, kSmallBytes = 4096;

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

// One message to one subscriber, which travels like a call to an actor.
struct PublisherCore::SingleRequest final : Single, Attempt {
  void Send() {
    EncodedMessage message = core->ForRequest(std::exchange(item, nullptr), call, deadline);
    std::exchange(carrier, nullptr)->Deliver(*target, message, *this);
  }
  std::unique_ptr<OutcomeSink> AsSink() override { return std::move(sink); }
  Request AsRequest() override {
    std::shared_ptr<CallCancellation> shared(sink->cancellation(), &request);
    return {ReplyHandlerFor(AsSink()), std::move(shared)};
  }

  CandidatePtr target;
  // The rest is only for Send, which Pump calls.
  const PublisherCore* core = nullptr;
  ItemPtr item;
  uint64_t call = 0;
  TimePoint deadline;
  std::unique_ptr<OutcomeSink> sink;
  std::shared_ptr<MessageCarrier> carrier;
};

// --- Sending ---

void PublisherCore::Send(const MemberPtr& member) {
  // Wait for a stream that is being opened, because a request would cost its successors a round trip.
  if (carrier_ == nullptr || member->writing || (member->stream != nullptr && !member->open))
    return;
  bool busy = false;
  if (!member->ready.empty() || !member->changes.empty()) {
    Subscribers ready;
    ready.reserve(member->ready.size());
    for (SubscriberPtr& one : member->ready) {
      one->ready = false;
      const bool waits =
          one->ticket != nullptr || one->awaits_room() || one->held_until.has_value();
      if (waits || one->sent == one->queue.size()) continue;
      if (context().room_queues().empty() || !QueueBehindOthers(one))
        ready.push_back(std::move(one));
    }
    member->ready.clear();
    member->used = Now();
    busy = !member->open && IsBusy(*member, ready);
    const auto in_flight = [](const SubscriberPtr& one) { return one->single != nullptr; };
    ready.erase(std::remove_if(ready.begin(), ready.end(), in_flight), ready.end());
    member->open ? SendFrames(*member, ready) : SendSingly(*member, ready);
  }
  if (!member->frames.empty()) Write(member);
  if (busy && member->stream == nullptr && !member->opening &&
      to_->policy().deduplicate.count() == 0 && member->used >= member->next_open) {
    Open(member);
  }
}

bool PublisherCore::IsBusy(Member& member, const Subscribers& ready) {
  size_t publications = 0, deliveries = 0;
  for (const SubscriberPtr& subscriber : ready) {
    if (subscriber->by_name != nullptr) continue;
    if (subscriber->queue.size() >= kBurst && !subscriber->target->here &&
        context().topic_streams() < kMostStreamsForBursts)
      return true;
    if (subscriber->single != nullptr) continue;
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

void PublisherCore::SendSingly(Member& member, const Subscribers& ready) {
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
    if (first.call == 0 && to_->policy().deduplicate.count() > 0)
      first.call = context().NextNumber();
    ++member.deliveries;
    if (ready.size() == 1 ||
        (ready.size() <= kFewSubscribers && first.item->bytes <= kSmallBytes)) {
      member.singles += subscriber == ready.front();
      SendRequest(subscriber);
      continue;
    }
    const std::pair key(first.item->message.publication->sequence, first.call);
    auto at = groups.find(key);
    if (at == groups.end())
      at =
          groups.emplace(key, Group{ForRequest(first.item->self, first.call, subscriber->deadline)})
              .first;
    Group& group = at->second;
    group.message.deadline = std::max(group.message.deadline, subscriber->deadline);
    group.targets.push_back(subscriber->target->target);
    group.sinks.push_back(std::make_unique<SingleSink>(weak_from_this(), subscriber, group.single));
    ++group.single->waiting;
    subscriber->single = group.single;
    subscriber->sent = 1;
  }
  for (auto& [key, group] : groups) {
    ++member.singles;
    unlocked_.push_back(
        [carrier = carrier_, name = member.name, sent = std::move(group)]() mutable {
          carrier->DeliverMany(name, sent.targets, sent.message, std::move(sent.sinks));
        });
  }
}

EncodedMessage PublisherCore::ForRequest(const ItemPtr& item, uint64_t call,
                                         TimePoint deadline) const {
  EncodedMessage message = SameAs({item, &item->message});
  to_->Stamp(message);
  message.call = call;
  message.deadline = deadline;
  return message;
}

void PublisherCore::SendRequest(const SubscriberPtr& subscriber) {
  const Pending& first = subscriber->queue.front();
  auto one = std::allocate_shared<SingleRequest>(RecyclingAllocator<SingleRequest>());
  one->target = subscriber->target;
  one->core = this;
  one->item = first.item->self;
  one->call = first.call;
  one->deadline = subscriber->deadline;
  one->sink = std::make_unique<SingleSink>(weak_from_this(), subscriber, one);
  one->carrier = carrier_;
  one->waiting = subscriber->sent = 1;
  subscriber->single = one;
  unlocked_.push_back([one = std::move(one)] { one->Send(); });
}

void PublisherCore::SendByName(const SubscriberPtr& subscriber) {
  const Pending& first = subscriber->queue.front();
  // Without a marker, either the hosts are restarting or the subscription has ended.
  if (first.kept && !declared_.contains(subscriber->target->target.name)) return;
  const auto single = subscriber->single = std::make_shared<Single>();
  single->waiting = subscriber->sent = 1;
  const std::shared_ptr<const EncodedMessage> original(first.item->self, &first.item->message);
  // Keep the handle until the end, because it owns the text of the topic.
  unlocked_.push_back([weak = weak_from_this(), to = to_, subscriber, single, original] {
    Inheritance parent;
    parent.cancellation = std::shared_ptr<Cancellation>(single, &single->cancellation);
    EncodedMessage message = SameAs(original);
    message.meta = std::make_shared<const MessageContext>(std::move(parent));
    StartSend(subscriber->by_name, std::move(message),
              SendCompletion([weak, to, subscriber, single](const absl::Status& outcome) {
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
  if (subscriber->by_name != nullptr && AwaitRoom(subscriber, outcome)) return Pump(lock);
  // A message by name has had its retries.
  if (outcome.ok() || subscriber->by_name != nullptr) {
    subscriber->stalled = subscriber->disrupted = subscriber->ended = false;
    subscriber->host_failed = TimePoint::max();
    OutboxOf(*subscriber).Answered(*subscriber->target);
    Settle(Take(*subscriber, 0), subscriber->target, outcome);
    subscriber->window = std::min(subscriber->window + 1, kMaxMessagesPerFrame);
    BeginNext(*subscriber);
    MarkReady(subscriber);
  } else {
    OnFailure(subscriber, outcome);
  }
  Pump(lock);
}

void PublisherCore::SendFrames(Member& member, const Subscribers& ready) {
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
  const TimePoint overdue = Now() + to_->policy().deadline - 2 * member.round_trip - kAckMargin;
  for (const SubscriberPtr& one : ready) {
    Subscriber& subscriber = *one;
    // Keep messages back from a silent subscriber, because those in flight are lost with the connection.
    const bool silent =
        subscriber.stalled || (subscriber.sent > 0 && subscriber.deadline < overdue);
    const size_t window = std::min({subscriber.queue.size(), silent ? 1 : subscriber.window, most});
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
                   .for_all = !grouped(),
                   .topic = std::string(topic_)},
         open)
      .IgnoreError();
  // Pump keeps this object.
  unlocked_.push_back([this, carrier = carrier_, member, open = std::move(open)] {
    absl::StatusOr<Stream> opened = carrier->OpenTopic(member->name, open.view());
    const absl::Status status = opened.status();
    const auto stream = opened.ok() ? std::make_shared<Stream>(*std::move(opened)) : nullptr;
    ClientInterception interception = carrier->InterceptionFor(member->name);
    const InterceptorPtr interceptor =
        interception.chain != nullptr
            ? std::make_shared<FrameInterceptor>(std::move(interception), topic_)
            : nullptr;
    Lock lock(mutex_);
    member->opening = false;
    // It may have been closed or removed meanwhile.
    if (carrier_ == nullptr || member->subscribers == 0) return;
    if (stream == nullptr) return OnStreamEnd(*member, status);
    member->stream = stream;
    ++context().topic_streams();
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
  if (!std::exchange(member.open, true)) member.round_trip = Now() - member.used;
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
    OutboxOf(subscriber).Answered(*subscriber.target);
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
  if (std::exchange(member.stream, nullptr) != nullptr) --context().topic_streams();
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
