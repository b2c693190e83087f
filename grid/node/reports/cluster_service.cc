#include "grid/node/reports/cluster_service.h"

#include <atomic>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <deque>
#include <mutex>
#include <optional>
#include <random>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/base/if_alive.h"
#include "handlers/completion.h"
#include "handlers/internal/interceptor_chain.h"
#include "serialization/bytes.h"

namespace grid::internal {
namespace {

// Messages that wait for who hears a topic; then the oldest go.
constexpr size_t kMostBehind = 1'000;
constexpr size_t kMostBytesBehind = size_t{16} << 20;
// For a lossless reader. Beyond it, the listener acknowledges no further message.
constexpr size_t kMostLosslessBytes = size_t{64} << 20;
// Bounds a stop's wait for a lossless reader's queue, because that reader may have stopped reading.
constexpr std::chrono::seconds kTimeToFlush{10};

size_t MemoryOf(const HeardMessage& message) {
  return sizeof(message) + message.type.size() + message.body.size() + message.from.size() +
         message.topic.size();
}

absl::Status Stops() { return absl::UnavailableError("this node is stopping"); }

// A subscriber that queues publications, and passes them on as fast as they are read. When the queue is
// full, it drops the oldest ones, or else lets the publishers wait. Any thread.
class TopicListener final : public std::enable_shared_from_this<TopicListener> {
 public:
  using Out = TypedStream<HeardMessage, NoPayload>;

  TopicListener(Out stream, OutcomeReport report, const HearTopic& request)
      : stream_(std::move(stream)),
        report_(std::move(report)),
        confirms_(request.confirm),
        lossless_(request.lossless),
        reports_gaps_(request.gaps),
        writes_(request.confirm) {}

  void Begin(ActorSystem& system, const Name& name, std::string_view filter,
             RequestContext& context) {
    if (IsPattern(filter)) checked_ = &context;
    alarms_ = SystemCore::Of(system).runtime().alarms;
    context.OnCancel([self = shared_from_this()] { self->End(absl::CancelledError("cancelled")); });
    system.Start(
        name,
        [self = shared_from_this()]() -> absl::StatusOr<std::unique_ptr<Actor>> {
          return std::make_unique<Subscriber>(self);
        },
        {.holding = Holding::kShared, .attributes = WithFilter({{kSingleUseName, "true"}}, filter)},
        [self = shared_from_this()](absl::StatusOr<ActorHandle> started) {
          self->OnStarted(std::move(started));
        });
  }

  void End(const absl::Status& why) {
    std::optional<ActorHandle> subscriber;
    {
      std::lock_guard lock(mutex_);
      if (std::exchange(ended_, true)) return;
      subscriber = std::exchange(subscriber_, std::nullopt);
      waiting_.clear();
    }
    report_.Send(why);
    stream_.Finish(why);
    Resume();
    if (subscriber.has_value()) Unsubscribe(*subscriber);
  }

 private:
  class Subscriber final : public Actor {
   public:
    explicit Subscriber(std::shared_ptr<TopicListener> listener) : listener_(std::move(listener)) {
      OnOther(CoroutineBehaviour(
          [this](Letter& letter, ActorContext&) { return listener_->Hear(letter); }));
    }
    void OnStop(const absl::Status& why) override {
      why.ok() ? listener_->Flush() : listener_->End(why);
    }

   private:
    std::function<void()> GapHandler() const override {
      if (!listener_->reports_gaps_) return nullptr;
      return [listener = listener_] {
        listener->Queue({.gap = true});
        listener->Write();
      };
    }

    const std::shared_ptr<TopicListener> listener_;
  };

  void OnStarted(absl::StatusOr<ActorHandle> started) {
    if (!started.ok()) return End(started.status());
    if (confirms_) Confirm(*started);
    {
      std::lock_guard lock(mutex_);
      if (!ended_) {
        subscriber_ = *std::move(started);
        return;
      }
    }
    Unsubscribe(*started);
  }
  // Acknowledges the messages in the mailbox, so that their publications do not fail.
  static void Unsubscribe(ActorHandle& subscriber) {
    subscriber.Stop(StopMode::kAfterQueue, asio::detached);
  }

  // `writes_` is set from the start, so that publications wait behind the confirmation.
  void Confirm(const ActorHandle& subscriber) {
    const auto known = [self = shared_from_this()](const absl::Status&) {
      self->stream_.Write({}, [self](const absl::Status& written) { self->OnWritten(written); });
    };
    SystemCore::AwaitPublishers(subscriber, /*spends_credit=*/false,
                                Completion<absl::Status>(known));
  }

  asio::awaitable<void> Hear(Letter& letter) {
    const Sender& sender = *letter.sender;
    // It was meant for somebody who does something about it.
    if (!sender.publication.has_value()) {
      co_return letter.reply.Refuse(
          absl::UnimplementedError("this subscriber accepts only published messages"));
    }
    HeardMessage message{
        .type = std::string(letter.type()),
        .body = std::string(AsText(letter.body())),
        .from = sender.actor.has_value() ? sender.actor->text() : sender.process.host,
        .number = sender.publication->sequence,
        .topic = std::string(sender.topic())};
    const bool full = Queue(std::move(message));
    Write();
    if (full) {
      (void)co_await Initiate<const asio::use_awaitable_t<>, absl::Status>(
          asio::use_awaitable, &TopicListener::AwaitRoom, this);
    }
    if (letter.reply) letter.reply.Answer(Buffer());
  }

  // Ends the stream only after a lossless reader's queue, because its messages have been acknowledged.
  // A stop hook could do that too, but would take a permit from the hooks that save states.
  void Flush() {
    if (!lossless_) return End(Stops());
    {
      std::lock_guard lock(mutex_);
      if (ended_) return;
      flushes_ = true;
    }
    const absl::Status late = absl::DataLossError(absl::StrCat(
        "the node has stopped, and has dropped the messages that were not read within ",
        kTimeToFlush.count(), " s"));
    alarms_->After(kTimeToFlush, IfAlive(this, &TopicListener::End, late));
    Write();
  }

  // Returns whether the next message must wait for room.
  bool Queue(HeardMessage message) {
    std::lock_guard lock(mutex_);
    if (ended_ || (!message.gap && !MayReceive(message.topic))) return false;
    bytes_ += MemoryOf(message);
    waiting_.push_back(std::move(message));
    if (lossless_) return IsFull();
    while (waiting_.size() > kMostBehind || (bytes_ > kMostBytesBehind && waiting_.size() > 1)) {
      bytes_ -= MemoryOf(waiting_.front());
      waiting_[1].gap |= waiting_.front().gap;
      missed_ += !waiting_.front().type.empty();
      waiting_.pop_front();
    }
    return false;
  }
  bool IsFull() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return !ended_ && bytes_ > kMostLosslessBytes;
  }
  void AwaitRoom(Completion<absl::Status> completion) {
    if (asio::cancellation_slot slot = completion.cancellation_slot(); slot.is_connected())
      slot.assign([this](asio::cancellation_type) { Resume(); });  // the subscriber is killed
    std::lock_guard lock(mutex_);
    if (!IsFull()) return completion.Post(absl::OkStatus());
    room_ = std::move(completion);
  }
  void Resume() {
    std::lock_guard lock(mutex_);
    if (room_) room_.Post(absl::OkStatus());
  }

  // Checks a topic as if the caller subscribed to it. The lock keeps the stream, and so its context, open.
  bool MayReceive(std::string_view topic) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (checked_ == nullptr || checked_->interceptors() == nullptr) return true;
    InterceptedCall call(
        checked_->caller(),
        {CallRoute::Kind::kStream, kHearTopic.id(), {}, CallAction::kSubscribe, topic},
        checked_->meta());
    const absl::StatusOr<OutcomeReport> report = checked_->interceptors()->Run(call);
    if (report.ok()) report->Send(absl::OkStatus());
    return report.ok();
  }

  // One thread is in the loop: what completes inside Write comes back here, and is left to it.
  void Write() {
    std::unique_lock lock(mutex_);
    if (std::exchange(in_loop_, true)) return;
    while (!waiting_.empty() && !writes_ && !ended_) {
      HeardMessage next = std::move(waiting_.front());
      waiting_.pop_front();
      bytes_ -= MemoryOf(next);
      if (room_ && !IsFull()) room_.Post(absl::OkStatus());
      if (!next.type.empty()) next.missed = std::exchange(missed_, 0);
      writes_ = true;
      lock.unlock();
      stream_.Write(next, [self = shared_from_this()](const absl::Status& written) {
        self->OnWritten(written);
      });
      lock.lock();
    }
    in_loop_ = false;
    if (!flushes_ || writes_) return;
    lock.unlock();
    End(Stops());
  }
  void OnWritten(const absl::Status& written) {
    {
      std::lock_guard lock(mutex_);
      writes_ = false;
    }
    written.ok() ? Write() : End(written);
  }

  Out stream_;
  const OutcomeReport report_;
  const bool confirms_, lossless_, reports_gaps_;
  const RequestContext* checked_ = nullptr;  // set for a pattern; valid until `ended_`
  std::shared_ptr<Alarms> alarms_;
  std::mutex mutex_;
  std::optional<ActorHandle> subscriber_ ABSL_GUARDED_BY(mutex_);
  std::deque<HeardMessage> waiting_ ABSL_GUARDED_BY(mutex_);
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;               // their memory
  Completion<absl::Status> room_ ABSL_GUARDED_BY(mutex_);  // set while the subscriber waits
  uint64_t missed_ ABSL_GUARDED_BY(mutex_) = 0;
  bool writes_ ABSL_GUARDED_BY(mutex_);
  bool flushes_ ABSL_GUARDED_BY(mutex_) = false;
  bool in_loop_ ABSL_GUARDED_BY(mutex_) = false;
  bool ended_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace

ClusterReport ReportOf(const Membership& members, const SharedState& state) {
  const std::shared_ptr<const MembershipView> view = members.View();
  ClusterReport report{.majority = view->majority};
  for (const Member& member : view->members) {
    report.members.push_back({.name = member.name,
                              .state = std::string(MemberStateName(member.state)),
                              .incarnation = member.incarnation,
                              .attributes = member.attributes});
  }
  for (const std::string& key : state.Keys()) {
    for (SharedValue& value : state.Get(key)) {
      report.values.push_back({.key = key,
                               .member = std::move(value.member),
                               .value = std::move(value.value),
                               .age_ms = static_cast<uint64_t>(value.age.count())});
    }
  }
  return report;
}

absl::Status ServeCluster(Registrar& registrar, std::weak_ptr<ClusterMembership> members,
                          std::weak_ptr<ActorSystem> actors) {
  // Operators need this report most when all workers are stuck.
  absl::Status status = kClusterReport.Register(
      registrar,
      [members = std::move(members)](const NoPayload&) -> absl::StatusOr<ClusterReport> {
        const std::shared_ptr<ClusterMembership> known = members.lock();
        if (known == nullptr) return Stops();
        return ReportOf(*known, known->gossip().state());
      },
      {.run_on = RunOn::kIoThread});
  status.Update(kHearTopic.Register(
      registrar,
      // Each has a name of its own, so that they share nothing.
      [actors = std::move(actors),
       number = std::make_shared<std::atomic<uint32_t>>(std::random_device()())](
          const HearTopic& topic, TopicListener::Out stream, RequestContext& context) {
        const std::shared_ptr<ActorSystem> system = actors.lock();
        if (system == nullptr) return stream.Finish(Stops());
        const absl::StatusOr<Name> name =
            SubscriberName(topic.path, absl::StrCat("heard-", ++*number));
        if (!name.ok()) return stream.Finish(name.status());
        const auto report = InterceptInHandler(context, CallAction::kSubscribe, topic.path);
        if (!report.ok()) return stream.Finish(report.status());
        std::make_shared<TopicListener>(std::move(stream), *report, topic)
            ->Begin(*system, *name, topic.path, context);
      }));
  return status;
}

}  // namespace grid::internal
