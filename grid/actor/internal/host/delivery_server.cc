#include "grid/actor/internal/host/delivery_server.h"

#include <array>
#include <deque>
#include <mutex>
#include <new>

#include "absl/base/thread_annotations.h"
#include "absl/container/fixed_array.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/reply_to.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/send/delivery_order.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/base/timeouts.h"
#include "handlers/delivery.h"
#include "handlers/internal/described_call.h"
#include "handlers/internal/interceptor_chain.h"
#include "handlers/recycling_allocator.h"

namespace grid::internal {
namespace {

absl::Status RejectedLetter(absl::Status status) {
  return WithDelivery(std::move(status), Delivery::kRejected);
}

// Whether an actor's error is from the time after its nested calls have expired. It may be their timeout,
// whose outcome is unknown, so the message is left to its own deadline.
bool IsLateError(const LetterOutcome& outcome, TimePoint nested_deadline,
                 const ActorRuntime& runtime) {
  return !outcome.ok() && DeliveryOf(outcome.status()) == Delivery::kExecuted &&
         runtime.clock->Now() >= nested_deadline;
}

TimePoint NestedDeadline(const RequestContext& context) {
  return WithoutExcess(context.deadline(), context.excess_us());
}

// Whether a refusal ends the message here, and not at its sender (message_ends.h).
bool EndsAtRefusal(const ArrivedDelivery& arrived, const RequestContext& context) {
  return context.caller().is_client || arrived.publication.has_value();
}

EndedMessage MessageIn(const ArrivedDelivery& arrived, size_t index, BytesView payload,
                       const RequestContext& context) {
  const BytesView content = payload.subspan(arrived.type_offset);
  return {.actor = arrived.header.targets[index].name,
          .type = AsText(content.first(arrived.header.type_bytes)),
          .sender = context.caller(),
          .meta = context.meta(),
          .begun = context.received(),
          .bytes = content.size() - arrived.header.type_bytes,
          .published = arrived.publication.has_value()};
}

// The sender of a delivery. For a process that names no actor, one object serves many letters.
std::shared_ptr<const Sender> SenderOf(const ArrivedDelivery& arrived,
                                       const RequestContext& context) {
  const Caller& process = context.caller();
  const auto make = [&] {
    Sender sender{.process = process,
                  .actor = arrived.from,
                  .publication = arrived.publication,
                  .priority = context.priority(),
                  .for_all = arrived.header.for_all && arrived.publication.has_value(),
                  .excess_us = context.excess_us()};
    if (arrived.publication.has_value()) sender.set_topic(arrived.header.topic);
    if (!context.meta().empty()) {
      CallMeta meta = context.meta();
      if (arrived.header.targets.size() > 1) meta.span = 0;  // each target gets its own
      sender.meta = std::make_shared<const KeptCallMeta>(meta);
    }
    return std::make_shared<const Sender>(std::move(sender));
  };
  if (arrived.from.has_value() || arrived.publication.has_value() || !context.meta().empty() ||
      process.connection == 0 || context.priority() != Priority::kDefault ||
      context.excess_us() != kMaxExcessUs) {
    return make();
  }
  thread_local std::array<std::shared_ptr<const Sender>, 64> senders;
  std::shared_ptr<const Sender>& known = senders[process.connection % senders.size()];
  if (known == nullptr || known->process.connection != process.connection) known = make();
  return known;
}

// `message`: the type and the body begin at `offset`.
Letter LetterOf(const ArrivedDelivery& arrived, const RequestContext& context, Buffer message,
                size_t offset) {
  return {.message = std::move(message),
          .offset = static_cast<uint32_t>(offset),
          .type_bytes = arrived.header.type_bytes,
          .nil_body = arrived.header.nil_body,
          .acknowledge = static_cast<Acknowledgement>(arrived.header.acknowledge),
          .deadline = context.deadline(),
          .arrived = context.received()};
}

LocalDelivery To(const DeliverHeader& header, size_t index) {
  return {.name = header.targets[index].name,
          .epoch = header.targets[index].epoch,
          .deduplicate = std::chrono::milliseconds(header.deduplicate_ms),
          .call = header.call,
          .order = header.targets.size() == 1 ? header.order : DeliveryOrder()};
}

Buffer Encoded(LetterOutcome&& outcome, const RequestContext& context) {
  if (outcome.ok() && outcome->headroom() >= kOutcomeHeadroom) {
    return EncodeInPlace(*std::move(outcome));
  }
  Buffer answer = context.NewBuffer(outcome.ok() ? outcome->size() + 1 : 256);
  EncodeOutcome(outcome, answer);
  return answer;
}

// False: an interceptor has refused the letter, which is answered.
[[gnu::noinline]] bool Intercept(const InterceptorChain& chain, HandlerId handler,
                                 const LocalDelivery& to, Letter& letter) {
  const std::shared_ptr<const Sender> sender = letter.sender;
  const CallMeta meta = sender->meta != nullptr ? sender->meta->view() : CallMeta();
  std::string literal;
  InterceptedCall call(
      sender->process,
      {.kind = CallRoute::Kind::kActorMessage,
       .handler = handler,
       .action = sender->publication.has_value() ? CallAction::kPublish : CallAction::kSend,
       .target = InterceptedName(to.name, sender->topic(), literal),
       .message_type = letter.type()},
      meta);
  absl::StatusOr<OutcomeReport> report = chain.Run(call);
  if (!report.ok()) {
    letter.reply.Refuse(report.status());
    return false;
  }
  if (call.metadata().bytes().data() != meta.metadata.bytes().data()) {
    Sender changed = *sender;
    changed.meta = std::make_shared<const KeptCallMeta>(call.meta());
    letter.sender = std::make_shared<const Sender>(std::move(changed));
  }
  if (*report) {
    ObserveOutcome(letter.reply, [report = *std::move(report)](const LetterOutcome& outcome) {
      report.Send(outcome.status());
    });
  }
  return true;
}

}  // namespace

// One request: answered by the outcome, or when nobody wants it any more, whichever comes first.
// Any thread.
class DeliveryServer::Single final : public OutcomeSink,
                                     public SingleReply::Watcher,
                                     public DescribedCall {
 public:
  Single(DeliveryServer& server, RequestContext& context, SingleReply reply, std::string_view name,
         const Letter& letter)
      : server_(server),
        context_(context),
        runtime_(*server.runtime_),
        nested_deadline_(NestedDeadline(context)),
        reply_(std::move(reply)),
        published_(letter.sender->publication.has_value()),
        body_bytes_(letter.body().size()),
        name_bytes_(name.size()),
        name_and_type_(name.size() + letter.type_bytes) {
    name.copy(name_and_type_.data(), name.size());
    letter.type().copy(name_and_type_.data() + name.size(), letter.type_bytes);
  }

  // Makes the Single of a request, which answers `letter` and passes a cancellation on to it.
  static void Attach(DeliveryServer& server, RequestContext& context, SingleReply reply,
                     std::string_view name, Letter& letter) {
    auto shared = std::allocate_shared<Single>(RecyclingAllocator<Single>(), server, context,
                                               std::move(reply), name, letter);
    Single& single = *shared;
    single.reply_.Watch(shared);
    letter.cancellation = {shared, &single.cancellation_};
    single.as_sink_ = std::move(shared);
    letter.reply = ReplyToken(std::unique_ptr<OutcomeSink>(&single));
  }
  // The ReplyToken is one owner of three: its `delete` gives up its share, and destroys nothing.
  static void operator delete(Single* single, std::destroying_delete_t) {
    const std::shared_ptr<Single> share = std::move(single->as_sink_);
  }

  Buffer NewBuffer(size_t bytes) override {
    if (!SinkAnswers()) return OutcomeSink::NewBuffer(bytes);
    Buffer buffer = context_.NewBuffer(kOutcomeHeadroom + bytes);
    buffer.Resize(kOutcomeHeadroom);
    buffer.DropFront(kOutcomeHeadroom);
    return buffer;
  }
  void Complete(LetterOutcome outcome) override {
    if (!sink_answers_ && IsLateError(outcome, nested_deadline_, runtime_)) return;
    if (!SinkAnswers()) return;
    if (!outcome.ok() && (published_ || context_.caller().is_client) &&
        IsRefusal(outcome.status()) && ClaimFailure()) {
      server_.runtime_->ends.OnUnhandled(Message(), outcome.status());
    }
    Answer(std::move(outcome));
  }
  bool ClaimFailure() override { return !failed_.exchange(true); }
  void OnCancel(const absl::Status& why) override {
    if (!Claim()) return;
    ActorRuntime& runtime = *server_.runtime_;
    if (IsTimeout(context_.received(), context_.deadline(), runtime.clock->Now()) &&
        ClaimFailure()) {
      runtime.ends.OnTimeout(Message());
    }
    cancellation_.Cancel(why);
    Answer(why);
  }
  std::string_view actor() const override { return {name_and_type_.data(), name_bytes_}; }
  std::string_view message_type() const override {
    return {name_and_type_.data() + name_bytes_, name_and_type_.size() - name_bytes_};
  }

 private:
  // True for the first caller, which must Answer.
  bool Claim() { return !claimed_.exchange(true); }
  bool SinkAnswers() { return sink_answers_ = sink_answers_ || Claim(); }
  EndedMessage Message() const {
    return {actor(),     message_type(), context_.caller(), context_.meta(), context_.received(),
            body_bytes_, published_};
  }
  void Answer(LetterOutcome&& outcome) {
    --server_.open();
    reply_(Encoded(std::move(outcome), context_));
  }

  // Valid until the answer is given: so long the request keeps its handler, which owns the server.
  DeliveryServer& server_;
  RequestContext& context_;
  const ActorRuntime& runtime_;  // the actor that has executed the message keeps it
  const TimePoint nested_deadline_;
  SingleReply reply_;
  std::shared_ptr<Single> as_sink_;
  std::atomic<bool> claimed_{false}, failed_{false};
  bool sink_answers_ = false;
  const bool published_;
  const size_t body_bytes_;
  Cancellation cancellation_;
  // A copy, because the actor may have dropped the message by the time of its deadline.
  const size_t name_bytes_;
  absl::FixedArray<char, 128> name_and_type_;
};

// The stream of one message to several targets: writes their outcomes as they come. Any thread.
class DeliveryServer::Many final : public std::enable_shared_from_this<Many> {
 public:
  // `admitted`: how many of max_deliveries the targets have taken: all or none.
  // `arrived` refers to the stream's initial payload.
  Many(std::shared_ptr<DeliveryServer> server, Stream stream, const RequestContext& context,
       ArrivedDelivery arrived, size_t admitted)
      : server_(std::move(server)),
        stream_(std::move(stream)),
        context_(context),
        arrived_(std::move(arrived)),
        left_(arrived_.header.targets.size()),
        counted_(left_, false),
        admitted_(admitted),
        nested_deadline_(NestedDeadline(context)) {}

  struct Sink final : OutcomeSink, RecyclingNew<Sink> {
    Sink(std::shared_ptr<Many> all, uint32_t target) : many(std::move(all)), index(target) {}
    void Complete(LetterOutcome outcome) override {
      if (!IsLateError(outcome, many->nested_deadline_, *many->server_->runtime_))
        many->Answer(index, outcome);
    }
    bool ClaimFailure() override {
      std::lock_guard lock(many->mutex_);
      return !std::exchange(many->counted_[index], true);
    }

    const std::shared_ptr<Many> many;
    const uint32_t index;
  };

  // The stream was cancelled. If that is a timeout, counts it for the targets that have not responded.
  void CountTimeouts() {
    ActorRuntime& runtime = *server_->runtime_;
    std::lock_guard lock(mutex_);
    if (ended_ || !IsTimeout(context_.received(), context_.deadline(), runtime.clock->Now()))
      return;
    for (size_t i = 0; i < counted_.size(); ++i) {
      if (!std::exchange(counted_[i], true)) runtime.ends.OnTimeout(MessageTo(i));
    }
  }

  void Answer(uint32_t index, const LetterOutcome& outcome) {
    Buffer message;
    EncodeIndex(index, message);
    EncodeOutcome(outcome, message);
    {
      std::lock_guard lock(mutex_);
      if (ended_) return;
      if (!std::exchange(counted_[index], true) && !outcome.ok() && IsRefusal(outcome.status()) &&
          EndsAtRefusal(arrived_, context_)) {
        server_->runtime_->ends.OnUnhandled(MessageTo(index), outcome.status());
      }
      unwritten_.push_back(std::move(message));
    }
    WriteNext();
  }

  // Nobody waits any more, or all has been said.
  void End(const absl::Status& why) {
    {
      std::lock_guard lock(mutex_);
      if (ended_) return;
      ended_ = true;
      unwritten_.clear();
    }
    server_->open() -= admitted_;
    stream_.Finish(why);
  }

 private:
  EndedMessage MessageTo(size_t index) const {
    EndedMessage message = MessageIn(arrived_, index, stream_.initial(), context_);
    message.meta.span = 0;
    return message;
  }

  // One at a time: the caller's window may hold them up, and there are as many as targets.
  void WriteNext() {
    Buffer message;
    {
      std::lock_guard lock(mutex_);
      if (writing_ || ended_ || unwritten_.empty()) return;
      writing_ = true;
      message = std::move(unwritten_.front());
      unwritten_.pop_front();
    }
    stream_.Write(std::move(message), [self = shared_from_this()](const absl::Status& written) {
      self->OnWritten(written);
    });
  }

  void OnWritten(const absl::Status& written) {
    bool last = false;
    {
      std::lock_guard lock(mutex_);
      writing_ = false;
      last = --left_ == 0;
    }
    if (!written.ok() || last) return End(written);
    WriteNext();
  }

  const std::shared_ptr<DeliveryServer> server_;
  Stream stream_;
  const RequestContext& context_;  // this and the next are valid until `ended_`
  const ArrivedDelivery arrived_;
  std::mutex mutex_;
  std::deque<Buffer> unwritten_ ABSL_GUARDED_BY(mutex_);
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;
  bool ended_ ABSL_GUARDED_BY(mutex_) = false;
  size_t left_ ABSL_GUARDED_BY(mutex_);
  absl::FixedArray<bool> counted_ ABSL_GUARDED_BY(mutex_);  // for each target: its outcome
  const size_t admitted_;
  const TimePoint nested_deadline_;
};

absl::Status DeliveryServer::Serve(Registrar& registrar, std::shared_ptr<DeliveryServer> server) {
  absl::Status status = registrar.RegisterSingle(
      {.id = kActorDeliver},
      SingleStarter([server](Buffer request, RequestContext& context, SingleReply reply) {
        server->ServeOne(std::move(request), context, std::move(reply));
      }));
  status.Update(
      registrar.RegisterStream({.id = kActorDeliverMany, .out_capacity = kDeliverManyCapacity},
                               StreamStarter([server](Stream stream, RequestContext& context) {
                                 server->ServeMany(std::move(stream), context);
                               })));
  return status;
}

absl::Status DeliveryServer::Admit(const DeliverHeader& header) {
  if (closed_.load()) {
    const absl::Status closed = ClosedError("the actor system was stopped");
    // The subscriptions of moving actors stay listed until the member's session ends.
    return header.follows_actors && header.published.empty() ? AsVanished(closed) : closed;
  }
  const size_t count = header.targets.size();
  if ((open() += count) > limits_.max_deliveries) {
    open() -= count;
    Count(runtime_->counters[&ActorStats::delivery_limit], count);
    return RejectedLetter(absl::ResourceExhaustedError(absl::StrCat(
        limits_.max_deliveries, " messages are already in flight (ActorLimits::max_deliveries)")));
  }
  return absl::OkStatus();
}

void DeliveryServer::ServeOne(Buffer request, RequestContext& context, SingleReply reply) {
  absl::StatusOr<ArrivedDelivery> arrived = DecodeDelivery(request.view(), 1);
  if (!arrived.ok()) {
    Count(runtime_->counters[&ActorStats::malformed]);
    return reply(Encoded(RejectedLetter(arrived.status()), context));
  }
  if (absl::Status admitted = Admit(arrived->header); !admitted.ok()) {
    const uint64_t sender = Residents::SenderKey(context.caller());
    if (IsRefusal(admitted) && EndsAtRefusal(*arrived, context))
      runtime_->ends.OnUnhandled(MessageIn(*arrived, 0, request.view(), context), admitted);
    reply(Encoded(std::move(admitted), context));
    return residents_->Skip(To(arrived->header, 0), sender);
  }
  Letter letter = LetterOf(*arrived, context, std::move(request), arrived->type_offset);
  letter.sender = SenderOf(*arrived, context);
  Single::Attach(*this, context, std::move(reply), arrived->header.targets[0].name, letter);
  Deliver(To(arrived->header, 0), std::move(letter), context);
}

void DeliveryServer::ServeMany(Stream stream, RequestContext& context) {
  absl::StatusOr<ArrivedDelivery> arrived = DecodeDelivery(stream.initial(), limits_.max_targets);
  if (!arrived.ok()) {
    Count(runtime_->counters[&ActorStats::malformed]);
    return stream.Finish(RejectedLetter(arrived.status()));
  }
  const size_t targets = arrived->header.targets.size();
  const absl::Status admitted = Admit(arrived->header);
  // Without the header, which has the names of all targets.
  const Buffer message = Buffer::CopyOf(stream.initial().subspan(arrived->type_offset));
  const std::shared_ptr<const Sender> sender = SenderOf(*arrived, context);
  const auto cancellation = std::make_shared<Cancellation>();
  auto many = std::make_shared<Many>(shared_from_this(), std::move(stream), context, *arrived,
                                     admitted.ok() ? targets : 0);
  context.OnCancel([&context, many, cancellation] {
    many->CountTimeouts();
    cancellation->Cancel(context.cancellation());
    many->End(context.cancellation());
  });
  // As outcomes, which carry their delivery class over any connection.
  for (uint32_t i = 0; !admitted.ok() && i < targets; ++i) many->Answer(i, admitted);
  if (!admitted.ok()) return;
  for (uint32_t i = 0; i < targets; ++i) {
    Letter letter = LetterOf(*arrived, context, Buffer::CopyOf(message.view()), 0);
    letter.sender = sender;
    letter.cancellation = cancellation;
    letter.reply = ReplyToken(std::make_unique<Many::Sink>(many, i));
    Deliver(To(arrived->header, i), std::move(letter), context);
  }
}

void DeliveryServer::Deliver(const LocalDelivery& to, Letter&& letter,
                             const RequestContext& context) {
  const InterceptorChain* const chain = context.interceptors();
  if (chain != nullptr && !chain->empty()) [[unlikely]] {
    if (!Intercept(*chain, context.handler(), to, letter)) {
      return residents_->Skip(to, Residents::SenderKey(letter.sender->process));
    }
  }
  residents_->Deliver(to, std::move(letter));
}

}  // namespace grid::internal
