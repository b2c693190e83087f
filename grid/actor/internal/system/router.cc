#include "grid/actor/internal/system/router.h"

#include <chrono>
#include <limits>
#include <map>
#include <optional>
#include <utility>

#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/send/forwarding.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/internal/topics/local_stream.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "grid/actor/internal/topics/topic_server.h"
#include "grid/base/if_alive.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// A stream to several targets of one member, until each has answered.
class RemoteCalls final : public std::enable_shared_from_this<RemoteCalls> {
 public:
  RemoteCalls(Stream stream, std::vector<std::unique_ptr<OutcomeSink>> sinks)
      : stream_(std::move(stream)), sinks_(std::move(sinks)) {}

  void Start() {
    sinks_.front()->cancellation()->OnCancel(IfAlive(this, &RemoteCalls::Cancel));
    Read();
  }

 private:
  void Cancel() { stream_.Cancel(); }
  void Read() {
    stream_.Read([self = shared_from_this()](ReadResult read) { self->OnRead(std::move(read)); });
  }

  // One at a time.
  void OnRead(ReadResult read) {
    if (!read.ok()) return Fail(read.status());
    if (!read->has_value()) {
      return Fail(
          WithDelivery(absl::InternalError("the member ended the stream without a response"),
                       Delivery::kMaybeExecuted));
    }
    const BytesView bytes = (*read)->view();
    const std::optional<uint32_t> index = DecodeIndex(bytes);
    if (!index.has_value() || *index >= sinks_.size() || sinks_[*index] == nullptr) {
      stream_.Cancel();
      return Fail(
          WithDelivery(absl::InvalidArgumentError("received a response for an unknown target"),
                       Delivery::kMaybeExecuted));
    }
    std::exchange(sinks_[*index], nullptr)->Complete(DecodeOutcome(bytes.subspan(kIndexBytes)));
    // To the end, also behind the last one: a stream that is let go before is one that is given up.
    Read();
  }

  void Fail(const absl::Status& why) {
    for (auto& sink : sinks_) {
      if (sink != nullptr) std::exchange(sink, nullptr)->Complete(why);
    }
  }

  Stream stream_;
  std::vector<std::unique_ptr<OutcomeSink>> sinks_;  // null: answered
};

CallMeta MetaOf(const EncodedMessage& message) {
  return message.meta != nullptr ? message.meta->view() : CallMeta();
}

void Send(Peer& peer, PayloadRef payload, const EncodedMessage& message, const CallMeta& meta,
          Attempt::Request request) {
  peer.StartAttempt(kActorDeliver, payload, meta, message.deadline, message.priority(),
                    std::move(request.reply), request.cancellation);
}

// Reports the outcome of a message to its interceptors, and then passes it on.
class ObservedSink final : public OutcomeSink {
 public:
  ObservedSink(std::unique_ptr<OutcomeSink> sink, OutcomeReport report)
      : sink_(std::move(sink)), report_(std::move(report)) {}

  void Complete(LetterOutcome outcome) override {
    report_.Send(outcome.status());
    sink_->Complete(std::move(outcome));
  }
  std::shared_ptr<Cancellation> cancellation() override { return sink_->cancellation(); }

 private:
  const std::unique_ptr<OutcomeSink> sink_;
  const OutcomeReport report_;
};

}  // namespace

Router::Router(Manager& manager, std::shared_ptr<Residents> residents,
               std::shared_ptr<TopicServer> topics, std::shared_ptr<ActorRuntime> runtime)
    : letters_(std::make_shared<LocalLetters>(manager.local())),
      residents_(std::move(residents)),
      topics_(std::move(topics)),
      runtime_(std::move(runtime)),
      manager_(manager) {}

void Router::Close() {
  std::lock_guard lock(mutex_);
  closed_ = true;
}

absl::StatusOr<Connection> Router::To(const std::string& member) const {
  std::shared_lock lock(mutex_);
  if (closed_) return SystemStoppedError();
  return manager_.Connection(member);
}

std::shared_ptr<LetterBox> Router::BoxHere(const Target& target) {
  return residents_->Find(target.name.text(), target.epoch);
}

EndedMessage Router::Ended(std::string_view actor, const EncodedMessage& message,
                           TimePoint begun) const {
  return {.actor = actor,
          .type = message.type,
          .sender = message.client() != nullptr ? *message.client()->caller : letters_->process(),
          .meta = MetaOf(message),
          .begun = begun,
          .bytes = message.bytes().size(),
          .published = message.publication.has_value()};
}

void Router::OnTimeout(const Target& target, const EncodedMessage& message, TimePoint begun) {
  if (target.member != letters_->self() || message.client() != nullptr) return;
  runtime_->ends.OnTimeout(Ended(target.name.text(), message, begun));
}

void Router::OnUnhandled(std::string_view actor, const EncodedMessage& message, TimePoint begun,
                         const absl::Status& why) {
  runtime_->ends.OnUnhandled(Ended(actor, message, begun), why);
}

void Router::DeliverHere(const Target& target, const EncodedMessage& message,
                         std::unique_ptr<OutcomeSink> sink) {
  Letter letter = letters_->Make(message);
  letter.cancellation = sink->cancellation();
  letter.reply = ReplyToken(std::move(sink));
  residents_->Deliver({.name = target.name.text(),
                       .epoch = target.epoch,
                       .deduplicate = message.deduplicate,
                       .call = message.call,
                       .local_order = message.order},
                      std::move(letter));
}

absl::StatusOr<std::shared_ptr<Peer>> Router::FindPeer(Destination& to) const {
  const absl::StatusOr<Connection> found = To(to.target.member);
  if (!found.ok()) return found.status();
  if (!found->peer()->ended()) to.KeepPeer(found->peer());
  return found->peer();
}

void Router::Deliver(Destination& to, EncodedMessage& message, Attempt& attempt) {
  if (message.client() != nullptr) [[unlikely]] {
    return Forward(to.target, message, attempt);
  }
  std::shared_ptr<Peer> peer = to.peer();
  if (peer == nullptr || peer->ended() || closed_) [[unlikely]] {
    if (to.target.member == letters_->self()) {
      return DeliverHere(to.target, message, attempt.AsSink());
    }
    absl::StatusOr<std::shared_ptr<Peer>> found = FindPeer(to);
    if (!found.ok()) return attempt.AsSink()->Complete(found.status());
    peer = *std::move(found);
  }
  if (peer->interceptors() != nullptr) [[unlikely]] {
    Sinks sinks;
    sinks.push_back(attempt.AsSink());
    return SendIntercepted(*peer, {to.target}, message, std::move(sinks));
  }
  if (const BytesView payload = EncodeDeliveryInPlace(to.target, message); !IsNil(payload))
      [[likely]] {
    return Send(*peer, payload, message, MetaOf(message), attempt.AsRequest());
  }
  absl::StatusOr<Buffer> payload = EncodeDelivery({&to.target, 1}, message, peer->pool());
  if (!payload.ok()) return attempt.AsSink()->Complete(NotSent(payload.status()));
  Send(*peer, *std::move(payload), message, MetaOf(message), attempt.AsRequest());
}

// Also our own member gets it over its connection, because that is where a client's calls are checked.
void Router::Forward(const Target& target, const EncodedMessage& message, Attempt& attempt) {
  const absl::StatusOr<Connection> to = To(target.member);
  if (!to.ok()) return attempt.AsSink()->Complete(to.status());
  Peer& peer = *to->peer();
  const absl::StatusOr<Buffer> delivery = EncodeDelivery({&target, 1}, message, peer.pool());
  if (!delivery.ok()) return attempt.AsSink()->Complete(NotSent(delivery.status()));
  Attempt::Request request = attempt.AsRequest();
  peer.StartAttempt(reserved::kForward,
                    EncodeForwarded(*message.client()->caller, kActorDeliver, delivery->view()),
                    MetaOf(message), message.deadline, message.priority(), std::move(request.reply),
                    request.cancellation);
}

void Router::DeliverMany(const std::string& member, const std::vector<Target>& targets,
                         const EncodedMessage& message,
                         std::vector<std::unique_ptr<OutcomeSink>> sinks) {
  if (member == letters_->self()) {
    for (size_t i = 0; i < targets.size(); ++i) {
      DeliverHere(targets[i], message, std::move(sinks[i]));
    }
    return;
  }
  const absl::StatusOr<Connection> to = To(member);
  if (!to.ok()) {
    for (const auto& sink : sinks) sink->Complete(to.status());
  } else if (to->peer()->interceptors() != nullptr) {
    SendIntercepted(*to->peer(), targets, message, std::move(sinks));
  } else {
    SendMany(*to->peer(), targets, message, MetaOf(message), std::move(sinks));
  }
}

void Router::SendIntercepted(Peer& peer, const std::vector<Target>& targets,
                             const EncodedMessage& message, Sinks sinks) {
  struct Batch {
    KeptCallMeta meta;
    std::vector<Target> targets;
    Sinks sinks;
  };
  // Targets that have the same metadata afterwards still share one message on the wire.
  std::map<std::string, Batch> batches;
  const std::shared_ptr<const Caller> remote = peer.Remote();
  for (size_t i = 0; i < targets.size(); ++i) {
    std::string literal;
    InterceptedCall call(
        *remote,
        {.kind = CallRoute::Kind::kActorMessage,
         .handler = targets.size() == 1 ? kActorDeliver : kActorDeliverMany,
         .action = message.publication.has_value() ? CallAction::kPublish : CallAction::kSend,
         .target = InterceptedName(targets[i].name.text(), message.topic, literal),
         .message_type = message.type},
        MetaOf(message));
    absl::StatusOr<OutcomeReport> report = peer.interceptors()->Run(call);
    if (!report.ok()) {
      sinks[i]->Complete(NotSent(report.status()));
      continue;
    }
    Batch& batch = batches[std::string(AsText(call.metadata().bytes()))];
    if (batch.targets.empty()) batch.meta = KeptCallMeta(call.meta());
    batch.targets.push_back(targets[i]);
    batch.sinks.push_back(std::make_unique<ObservedSink>(std::move(sinks[i]), *std::move(report)));
  }
  for (auto& [metadata, batch] : batches) {
    SendMany(peer, batch.targets, message, batch.meta.view(), std::move(batch.sinks));
  }
}

void Router::SendMany(Peer& peer, const std::vector<Target>& targets, const EncodedMessage& message,
                      const CallMeta& meta, Sinks sinks) {
  const auto fail = [&](const absl::Status& why) {
    for (const auto& sink : sinks) sink->Complete(why);
  };
  if (message.deadline <= runtime_->clock->Now()) {
    return fail(NotSent(absl::DeadlineExceededError("the deadline has passed")));
  }
  absl::StatusOr<Buffer> payload = EncodeDelivery(targets, message, peer.pool());
  if (!payload.ok()) return fail(NotSent(payload.status()));
  // A request costs a third of a stream.
  if (targets.size() == 1) {
    const auto request = CallCancellation::Make();
    sinks.front()->cancellation()->OnCancel([request] { CallCancellation::Cancel(request); });
    return Send(peer, *std::move(payload), message, meta,
                {ReplyHandlerFor(std::move(sinks.front())), request});
  }
  absl::StatusOr<Stream> stream = peer.OpenStream(kActorDeliverMany, nullptr, payload->view(),
                                                  {.out_capacity = kDeliverManyCapacity,
                                                   .priority = message.priority(),
                                                   .trace = meta.trace,
                                                   .metadata = meta.metadata,
                                                   .trace_state = meta.trace_state,
                                                   .deadline = message.deadline});
  if (!stream.ok()) return fail(stream.status());
  std::make_shared<RemoteCalls>(*std::move(stream), std::move(sinks))->Start();
}

absl::StatusOr<Stream> Router::OpenTopic(const std::string& member, BytesView open) {
  if (member == letters_->self()) {
    auto [ours, theirs] = MakeLocalStream(Buffer::CopyOf(open));
    topics_->Serve(std::move(theirs), letters_->process(), nullptr);
    return std::move(ours);
  }
  const absl::StatusOr<Connection> to = To(member);
  if (!to.ok()) return to.status();
  return to->peer()->OpenStream(
      kTopicStream, nullptr, open,
      {.has_input = true, .in_capacity = kTopicCapacity, .out_capacity = kTopicCapacity});
}

ClientInterception Router::InterceptionFor(const std::string& member) {
  if (member == letters_->self()) return {};
  const absl::StatusOr<Connection> to = To(member);
  const InterceptorChain* const chain = to.ok() ? to->peer()->interceptors() : nullptr;
  if (chain == nullptr) return {};
  return {.chain = {to->peer(), chain}, .remote = to->peer()->Remote()};
}

TimePoint Router::LastBulkInputFrom(const std::string& member) const {
  if (member == letters_->self()) return {};
  const absl::StatusOr<Connection> to = To(member);
  return to.ok() ? to->peer()->LastBulkInput() : TimePoint();
}

absl::Status Router::CheckMayBlock() const {
  std::shared_lock lock(mutex_);
  if (closed_) return absl::OkStatus();
  if (runtime_->threads.get_executor().running_in_this_thread() ||
      runtime_->control.get_executor().running_in_this_thread()) {
    return absl::FailedPreconditionError(
        "a blocking call could deadlock: this thread runs actors; use a completion or a coroutine");
  }
  return CoreAccess::Of(manager_)->context().loops->CheckMayBlock();
}

void Router::WhenConnected(const std::string& member, absl::AnyInvocable<void(absl::Status)> done) {
  // As long as it takes: names of a member that is gone for good are soon gone as well.
  constexpr std::chrono::milliseconds kForEver{std::numeric_limits<uint32_t>::max()};
  const absl::StatusOr<Connection> peer = To(member);
  if (!peer.ok()) return done(peer.status());
  peer->WaitConnected(kForEver, std::move(done));
}

}  // namespace grid::internal
