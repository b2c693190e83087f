// How the queues of a publisher's subscribers travel to their members: as requests, or over a stream.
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

constexpr std::chrono::seconds kIdleStream{60};
// A burst of this size opens a stream too, because each request costs a round trip. The limit for the whole
// node leaves most of max_inflight to calls.
constexpr size_t kBurst = 3, kMostStreamsForBursts = 10'000;
// Up to these, a request for each subscriber costs less than one stream for all of them.
constexpr size_t kFewSubscribers = 4, kSmallBytes = 4096;

// Decodes the acknowledgement in `read`. Returns nothing if the stream has ended.
absl::StatusOr<std::optional<TopicAck>> AckIn(const ReadResult& read) {
  if (!read.ok()) return read.status();
  if (!read->has_value()) return std::nullopt;
  TopicAck ack;
  if (absl::Status decoded = Decode((*read)->view(), ack); !decoded.ok()) return decoded;
  return ack;
}

// The same publication, without a copy of its body.
EncodedMessage SamePublication(const std::shared_ptr<const EncodedMessage>& message) {
  return {.type = message->type,
          .same = message,
          .publication = message->publication,
          .for_all = message->for_all,
          .topic = message->topic};
}

// The message of `item` as one request carries it.
EncodedMessage ForRequest(const RecipientsCore& to, const TopicItemPtr& item, uint64_t call,
                          TimePoint deadline) {
  EncodedMessage message = SamePublication({item, &item->message});
  to.Stamp(message);
  message.call = call;
  message.deadline = deadline;
  return message;
}

// Whether the recent and the queued messages to `ready` are enough to pay for a stream.
bool PaysForStream(TopicStream& stream, const Subscribers& ready, RecipientsContext& context) {
  size_t publications = 0, deliveries = 0;
  for (const SubscriberPtr& subscriber : ready) {
    if (subscriber->by_name != nullptr) continue;
    if (subscriber->queue.size() >= kBurst && !subscriber->target->here &&
        context.topic_streams() < kMostStreamsForBursts)
      return true;
    if (subscriber->single != nullptr) continue;
    publications = std::max(publications, subscriber->queue.size());
    deliveries += subscriber->queue.size();
  }
  return stream.IsBusy(publications, deliveries);
}

// Reads to the end even without the publisher, because a stream that is dropped counts as cancelled.
template <typename OnAck>
void ReadAcks(std::shared_ptr<Stream> stream, std::shared_ptr<FrameInterceptor> interceptor,
              OnAck on_ack) {
  Stream& from = *stream;
  from.Read([stream = std::move(stream), interceptor = std::move(interceptor),
             on_ack = std::move(on_ack)](const ReadResult& read) mutable {
    absl::StatusOr<std::optional<TopicAck>> ack = AckIn(read);
    const bool goes_on = ack.ok() && ack->has_value();
    if (!ack.ok() && read.ok()) stream->Cancel();
    if (interceptor != nullptr && goes_on) interceptor->OnAck(**ack);
    if (interceptor != nullptr && !goes_on) {
      interceptor->OnEnd(ack.ok() ? NotSent(absl::UnavailableError("the topic's stream has ended"))
                                  : ack.status());
    }
    on_ack(stream, ack);
    if (goes_on) ReadAcks(std::move(stream), std::move(interceptor), std::move(on_ack));
  });
}

}  // namespace

class PublisherCore::SingleSink final : public OutcomeSink, public RecyclingNew<SingleSink> {
 public:
  SingleSink(std::weak_ptr<PublisherCore> core, SubscriberPtr subscriber,
             std::shared_ptr<SingleSend> single)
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
  const std::shared_ptr<SingleSend> single_;
};

// One message to one subscriber, which travels like a call to an actor.
struct PublisherCore::SingleRequest final : SingleSend, Attempt {
  void Send() {
    EncodedMessage message = ForRequest(*to, std::exchange(item, nullptr), call, deadline);
    std::exchange(carrier, nullptr)->Deliver(*target, message, *this);
  }
  std::unique_ptr<OutcomeSink> AsSink() override { return std::move(sink); }
  Request AsRequest() override {
    std::shared_ptr<CallCancellation> shared(sink->cancellation(), &request);
    return {ReplyHandlerFor(AsSink()), std::move(shared)};
  }

  CandidatePtr target;
  // The rest is only for Send, which Pump calls.
  const RecipientsCore* to = nullptr;
  TopicItemPtr item;
  uint64_t call = 0;
  TimePoint deadline;
  std::unique_ptr<OutcomeSink> sink;
  std::shared_ptr<MessageCarrier> carrier;
};

// --- Sending ---

void PublisherCore::Send(const MemberPtr& member) {
  using State = TopicStream::State;
  TopicStream& stream = member->stream;
  // Wait for a stream that is being opened, because a request would cost its successors a round trip.
  if (carrier_ == nullptr || stream.state() == State::kWriting ||
      stream.state() == State::kUnconfirmed)
    return;
  bool busy = false;
  if (!member->ready.empty() || stream.has_changes()) {
    Subscribers ready;
    ready.reserve(member->ready.size());
    for (SubscriberPtr& one : member->ready) {
      one->ready = false;
      const bool waits =
          one->ticket != nullptr || one->awaits_room() || one->held_until.has_value();
      if (waits || one->queue.sent() == one->queue.size()) continue;
      if (context_->room_queues().empty() || !QueueBehindOthers(one))
        ready.push_back(std::move(one));
    }
    member->ready.clear();
    stream.OnUsed(Now());
    const bool open = stream.state() == State::kIdle;
    busy = !open && PaysForStream(stream, ready, *context_);
    const auto in_flight = [](const SubscriberPtr& one) { return one->single != nullptr; };
    ready.erase(std::remove_if(ready.begin(), ready.end(), in_flight), ready.end());
    if (open) {
      SendFrames(*member, ready);
    } else {
      SendSingly(*member, ready);
    }
  }
  if (stream.has_frames()) Write(member);
  if (busy && stream.MayOpen() && to_->policy().deduplicate.count() == 0) Open(member);
}

void PublisherCore::SendSingly(TopicMember& member, const Subscribers& ready) {
  struct Group {
    EncodedMessage message;
    std::shared_ptr<SingleSend> single = std::make_shared<SingleSend>();
    std::vector<Target> targets = {};
    std::vector<std::unique_ptr<OutcomeSink>> sinks = {};
  };
  std::map<std::pair<uint64_t, uint64_t>, Group> groups;  // by position and call
  for (const SubscriberPtr& subscriber : ready) {
    if (subscriber->by_name != nullptr) {
      SendByName(subscriber);
      continue;
    }
    const QueuedItem& first = subscriber->queue[0];
    if (first.call == 0 && to_->policy().deduplicate.count() > 0)
      subscriber->queue.SetCall(context_->NextNumber());
    if (ready.size() == 1 ||
        (ready.size() <= kFewSubscribers && first.item->bytes <= kSmallBytes)) {
      member.stream.CountRequests(subscriber == ready.front(), 1);
      SendRequest(subscriber);
      continue;
    }
    const std::pair key(first.item->position, first.call);
    auto at = groups.find(key);
    if (at == groups.end()) {
      Group added{ForRequest(*to_, first.item->self, first.call, subscriber->deadline)};
      at = groups.emplace(key, std::move(added)).first;
    }
    Group& group = at->second;
    group.message.deadline = std::max(group.message.deadline, subscriber->deadline);
    group.targets.push_back(subscriber->target->target);
    group.sinks.push_back(std::make_unique<SingleSink>(weak_from_this(), subscriber, group.single));
    ++group.single->waiting;
    subscriber->single = group.single;
    subscriber->queue.OnRequestSent();
  }
  for (auto& [key, group] : groups) {
    member.stream.CountRequests(1, group.targets.size());
    unlocked_.push_back(
        [carrier = carrier_, name = member.name, sent = std::move(group)]() mutable {
          carrier->DeliverMany(name, sent.targets, sent.message, std::move(sent.sinks));
        });
  }
}

void PublisherCore::SendRequest(const SubscriberPtr& subscriber) {
  const QueuedItem& first = subscriber->queue[0];
  auto one = std::allocate_shared<SingleRequest>(RecyclingAllocator<SingleRequest>());
  one->target = subscriber->target;
  one->to = to_.get();
  one->item = first.item->self;
  one->call = first.call;
  one->deadline = subscriber->deadline;
  one->sink = std::make_unique<SingleSink>(weak_from_this(), subscriber, one);
  one->carrier = carrier_;
  one->waiting = 1;
  subscriber->queue.OnRequestSent();
  subscriber->single = one;
  unlocked_.push_back([one = std::move(one)] { one->Send(); });
}

void PublisherCore::SendByName(const SubscriberPtr& subscriber) {
  const QueuedItem& first = subscriber->queue[0];
  // Without a marker, either the hosts are restarting or the subscription has ended.
  if (first.kept && !audience_.Declares(subscriber->target->target.name)) return;
  const auto single = subscriber->single = std::make_shared<SingleSend>();
  single->waiting = 1;
  subscriber->queue.OnRequestSent();
  const std::shared_ptr<const EncodedMessage> original(first.item->self, &first.item->message);
  // Keep the handle until the end, because it owns the text of the topic.
  unlocked_.push_back([weak = weak_from_this(), to = to_, subscriber, single, original] {
    Inheritance parent;
    parent.cancellation = std::shared_ptr<Cancellation>(single, &single->cancellation);
    EncodedMessage message = SamePublication(original);
    message.meta = std::make_shared<const MessageContext>(std::move(parent));
    StartSend(subscriber->by_name, std::move(message),
              SendCompletion([weak, to, subscriber, single](const absl::Status& outcome) {
                if (const auto core = weak.lock()) core->OnSingle(subscriber, *single, outcome);
              }));
  });
}

void PublisherCore::OnSingle(const SubscriberPtr& subscriber, const SingleSend& single,
                             const absl::Status& outcome) {
  Lock lock(mutex_);
  if (subscriber->single.get() != &single) return;
  --subscriber->single->waiting;
  subscriber->single = nullptr;
  subscriber->queue.OnRequestEnded();
  if (subscriber->by_name != nullptr && AwaitRoom(subscriber, outcome)) return Pump(lock);
  // Record a refusal here, because no server has seen this message (message_ends.h).
  if (subscriber->target->here && subscriber->by_name == nullptr && carrier_ != nullptr &&
      IsRefusal(outcome) && !absl::IsDeadlineExceeded(outcome)) {
    const TopicItemPtr& item = subscriber->queue[0].item->self;
    carrier_->OnUnhandled(subscriber->target->target.name.text(),
                          ForRequest(*to_, item, 0, subscriber->deadline), {}, outcome);
  }
  // A message by name has had its retries.
  if (outcome.ok() || subscriber->by_name != nullptr) {
    subscriber->presence.OnResponse();
    subscriber->host_failed = TimePoint::max();
    audience_.OutboxOf(*subscriber->target).Answered(*subscriber->target);
    RecordOutcome(subscriber->queue.Take(0), subscriber->target, outcome);
    subscriber->queue.OnSuccess(1);
    BeginNext(*subscriber);
    MarkReady(subscriber);
  } else {
    OnFailure(subscriber, outcome);
  }
  Pump(lock);
}

void PublisherCore::SendFrames(TopicMember& member, const Subscribers& ready) {
  // Subscribers that get the same messages next share a frame. Mostly all do.
  struct Frame {
    std::vector<const TopicItem*> items;
    std::vector<uint64_t> slots;
  };
  std::vector<Frame> frames;
  absl::flat_hash_map<std::tuple<const TopicItem*, const TopicItem*, size_t>, size_t> by_ends;
  std::vector<const TopicItem*> items;
  // What is in flight can't be dropped any more, so most of a slow subscriber's queue stays here.
  const size_t most = waits_for_slow_ ? kMaxMessagesPerFrame : (options_.max_behind + 3) / 4;
  // Keep messages back from a silent member, because those in flight are lost with the connection.
  if (member.stream.IsSilent()) member.stream.OnBulkInput(carrier_->LastBulkInputFrom(member.name));
  const bool silent = member.stream.IsSilent();
  for (const SubscriberPtr& one : ready) {
    TopicSubscriber& subscriber = *one;
    items.clear();
    if (subscriber.queue.Send(silent ? 1 : most, items) || silent) MarkReady(one);
    if (items.empty()) continue;
    if (subscriber.queue.slot() == 0) {
      const Target& target = subscriber.target->target;
      subscriber.queue.SetSlot(++last_slot_);
      member.slots.emplace(last_slot_, one);
      member.stream.AddSlot({last_slot_, target.name.text(), target.epoch});
    }
    size_t& index = by_ends.try_emplace({items.front(), items.back(), items.size()}, frames.size())
                        .first->second;
    if (index < frames.size() &&
        (frames[index].items != items ||
         (frames[index].slots.size() + 1) * items.size() > kMaxDeliveriesInFlight)) {
      index = frames.size();
    }
    if (index == frames.size()) frames.push_back({.items = items, .slots = {}});
    frames[index].slots.push_back(subscriber.queue.slot());
  }
  if (frames.empty() && member.stream.has_changes()) frames.emplace_back();
  for (Frame& frame : frames) member.stream.AddFrame(std::move(frame.slots), frame.items);
}

// --- The stream ---

void PublisherCore::Open(const MemberPtr& member) {
  member->stream.BeginOpen();
  const CallPolicy& policy = to_->policy();
  Buffer open;
  Encode(TopicOpen{.publisher = id_,
                   .incarnation = incarnation_,
                   .acknowledge = static_cast<uint8_t>(policy.acknowledge),
                   .timeout_ms = static_cast<uint32_t>(policy.deadline.count()),
                   .from = to_->from().has_value() ? to_->from()->text() : "",
                   .for_all = !audience_.grouped(),
                   .topic = std::string(audience_.topic()),
                   // A retry must come before later messages, so its error must end the slot.
                   .takes_errors = !policy.retry_executed},
         open)
      .IgnoreError();
  // Pump keeps this object.
  unlocked_.push_back([this, carrier = carrier_, member, open = std::move(open)] {
    absl::StatusOr<Stream> opened = carrier->OpenTopic(member->name, open.view());
    const absl::Status status = opened.status();
    const auto stream = opened.ok() ? std::make_shared<Stream>(*std::move(opened)) : nullptr;
    ClientInterception interception = carrier->InterceptionFor(member->name);
    const auto interceptor =
        interception.chain != nullptr
            ? std::make_shared<FrameInterceptor>(std::move(interception), audience_.topic())
            : nullptr;
    Lock lock(mutex_);
    // It may have been closed or removed meanwhile.
    if (carrier_ == nullptr || member->subscribers == 0) return;
    if (stream == nullptr) return OnStreamEnd(*member, status);
    member->stream.OnOpened(stream, interceptor);
    ++context_->topic_streams();
    WakeAt(Now() + kIdleStream);
    lock.unlock();
    ReadAcks(stream, interceptor, IfAlive(this, &PublisherCore::OnRead, member));
  });
}

void PublisherCore::OnRead(const MemberPtr& member, const std::shared_ptr<Stream>& stream,
                           const absl::StatusOr<std::optional<TopicAck>>& read) {
  Lock lock(mutex_);
  if (member->stream.get() != stream) return;
  if (!read.ok() || !read->has_value()) {
    OnStreamEnd(*member, read.status());
  } else if (const absl::Status taken = TakeAck(*member, **read); !taken.ok()) {
    unlocked_.push_back([stream] { stream->Cancel(); });
    OnStreamEnd(*member, taken);
  }
  Pump(lock);
}

absl::Status PublisherCore::TakeAck(TopicMember& member, const TopicAck& ack) {
  if (member.stream.state() == TopicStream::State::kUnconfirmed) member.stream.OnConfirmed(Now());
  member.stream.OnAck();
  for (const SlotProgress& done : ack.done) {
    const auto found = member.slots.find(done.slot);
    if (found == member.slots.end()) continue;
    TopicSubscriber& subscriber = *found->second;
    if (done.count > subscriber.queue.sent())
      return absl::InvalidArgumentError("topic: invalid acknowledgement");
    const size_t awaited = subscriber.queue.awaited();
    for (uint64_t i = 0; i < done.count; ++i) {
      const QueuedItem pending = subscriber.queue.Acknowledge();
      if (pending.item == nullptr) continue;
      absl::Status outcome = done.errors.empty() ? absl::OkStatus() : done.OutcomeOf(i);
      if (!outcome.ok()) outcome = subscriber.Error(outcome, Delivery::kExecuted);
      RecordOutcome(pending, subscriber.target, outcome);
    }
    subscriber.queue.OnSuccess(done.count);
    subscriber.presence.OnResponse();
    audience_.OutboxOf(*subscriber.target).Answered(*subscriber.target);
    if (subscriber.queue.awaited() != awaited) BeginNext(subscriber);
    MarkReady(found->second);
  }
  for (const auto& [slot, outcome, refusal] : ack.failed) {
    const auto found = member.slots.find(slot);
    if (found == member.slots.end()) continue;
    const SubscriberPtr subscriber = found->second;
    const absl::Status failure =
        refusal.ok() ? DecodeOutcome(BytesView(outcome)).status() : refusal;
    if (subscriber->queue.sent() == 0 || failure.ok())
      return absl::InvalidArgumentError("topic: invalid failure");
    const bool awaited = subscriber->queue[0].item != nullptr;
    Rewind(subscriber);
    if (awaited) OnFailure(subscriber, failure);
  }
  return absl::OkStatus();
}

void PublisherCore::Write(const MemberPtr& member) {
  TopicStream& topic = member->stream;
  unlocked_.push_back(
      [stream = topic.get(), interceptor = topic.interceptor(), frame = topic.BeginWrite(),
       written = IfAlive(this, &PublisherCore::OnWritten, member, topic.get())]() mutable {
        if (interceptor != nullptr) frame = interceptor->OnFrame(std::move(frame));
        stream->Write(std::move(frame), std::move(written));
      });
}

void PublisherCore::OnWritten(const MemberPtr& member, const std::shared_ptr<Stream>& stream,
                              const absl::Status& written) {
  Lock lock(mutex_);
  if (member->stream.get() != stream) return;
  if (written.ok()) {
    member->stream.OnWritten();
    // New frames are made only when these are written, so that each has as many messages as possible.
    if (member->stream.has_frames()) Write(member);
  } else {
    // The stream may still be open, if the frame was too large. The member then finishes what it
    // has got, and ends the stream. Until that end, kWriting keeps further frames back.
    unlocked_.push_back([stream] { stream->CloseSend(); });
  }
  Pump(lock);
}

void PublisherCore::CheckIdle(TopicMember& member) {
  if (member.stream.get() == nullptr) return;
  const auto idle = [](const auto& slot) { return slot.second->queue.awaited() == 0; };
  const bool due = member.stream.used() + kIdleStream <= Now();
  if (!due || !std::all_of(member.slots.begin(), member.slots.end(), idle)) {
    return WakeAt((due ? Now() : member.stream.used()) + kIdleStream);
  }
  CloseStream(member);
}

void PublisherCore::CloseStream(TopicMember& member) {
  if (member.stream.get() == nullptr) return;
  // A subscriber may never finish a message that was abandoned, so such a stream is cancelled.
  const auto settled = [](const auto& slot) { return slot.second->queue.sent() == 0; };
  const bool clean = member.stream.state() != TopicStream::State::kWriting &&
                     !member.stream.has_changes() &&
                     std::all_of(member.slots.begin(), member.slots.end(), settled);
  unlocked_.push_back([stream = member.stream.get(), clean] {
    if (clean) return stream->CloseSend();
    stream->Cancel();
  });
  OnStreamEnd(member, absl::OkStatus());
}

void PublisherCore::OnStreamEnd(TopicMember& member, const absl::Status& why) {
  if (member.stream.get() != nullptr) --context_->topic_streams();
  if (auto interceptor = member.stream.OnEnd(why, Now()))
    unlocked_.push_back([ended = std::move(interceptor)] {});
  std::vector<SubscriberPtr> subscribers;
  for (const auto& [slot, subscriber] : member.slots) subscribers.push_back(subscriber);
  // The order of a hash map differs from run to run.
  std::ranges::sort(subscribers, {}, [](const SubscriberPtr& one) { return one->queue.slot(); });
  for (const SubscriberPtr& subscriber : subscribers) {
    size_t lost = why.ok() || subscriber->presence.ended() ? 0 : subscriber->queue.OnStreamLost();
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
