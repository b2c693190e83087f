#include "grid/actor/internal/topics/topic_server.h"

#include <algorithm>
#include <boost/asio/defer.hpp>
#include <chrono>
#include <cstring>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "grid/base/if_alive.h"
#include "grid/base/light_mutex.h"
#include "grid/base/ring.h"
#include "handlers/delivery.h"
#include "handlers/internal/interceptor_chain.h"
#include "handlers/recycling_allocator.h"
#include "handlers/recycling_new.h"

namespace grid::internal {
namespace {

// An acknowledgement waits for the actors' threads to come to it, so that it covers many messages.
// A handler that ends later than this sends it by itself.
constexpr std::chrono::milliseconds kLongestAckDelay{1};

// If messages are acknowledged before they are handled, a burst would overflow the mailbox of a
// subscriber that is only waiting for the CPU. So a cursor pauses when the mailbox is nearly full,
// until it is half empty. A subscriber that needs longer than kLongestPause is slow, and gets no
// further pause until it has caught up.
constexpr double kNearlyFull = 0.75, kHalfEmpty = 0.5;
constexpr std::chrono::milliseconds kPauseStep{1}, kLongestPause{25};

// For the frames of all streams. Beyond it, publishers send their messages one by one, which the
// subscribers' mailboxes bound.
constexpr size_t kMaxBytesOfFrames = size_t{256} << 20;
// A stream that ends because of a limit waits this long for the messages that have begun. Until it
// has ended, the publisher's other subscribers on this member get nothing.
constexpr std::chrono::milliseconds kLongestStop{1'000};

// What the server's interceptors have made of one message to one subscriber.
struct Interception {
  absl::StatusOr<OutcomeReport> report;
  std::shared_ptr<const Sender> sender;
};

}  // namespace

// A frame, as the cursors share it.
struct TopicServer::Batch {
  // Its cursors keep the server.
  explicit Batch(std::atomic<size_t>& all) : total(all) {}
  ~Batch() { total -= bytes; }

  // `publisher`, with the number of one message. Made when the first cursor needs it.
  std::shared_ptr<const Sender> SenderOf(size_t index, const Sender& publisher) const {
    std::lock_guard lock(mutex);
    senders.resize(messages.size());
    if (senders[index] == nullptr) {
      auto sender = std::make_shared<Sender>(publisher);
      sender->publication->sequence = messages[index].sequence;
      senders[index] = std::move(sender);
    }
    return senders[index];
  }

  std::atomic<size_t>& total;
  size_t bytes = 0;  // counted in `total`
  Buffer frame;
  std::vector<TopicMessage> messages;
  mutable LightMutex mutex;
  mutable std::vector<std::shared_ptr<const Sender>> senders;
};

// The stream of one publisher.
class TopicServer::Session final : public std::enable_shared_from_this<Session> {
 public:
  Session(std::shared_ptr<TopicServer> owner, Stream stream, const TopicOpen& open, Sender sender,
          const InterceptorChain* interceptors)
      : server(std::move(owner)),
        acknowledge(static_cast<Acknowledgement>(open.acknowledge)),
        timeout(open.timeout_ms),
        stream_(std::move(stream)),
        sender_(std::move(sender)),
        interceptors_(interceptors) {}

  void Start() {
    Read();
    Flush();
  }
  // Begins no more messages, and ends the stream once those that have begun are acknowledged. These
  // are cancelled after `grace`.
  void Stop(std::chrono::milliseconds grace);
  // The same without any grace, once the actors' threads take no more work.
  void Close();
  // Ends the stream with an error.
  void Abort(const absl::Status& why);

  const Sender& sender() const { return sender_; }
  // Sends what the cursors have to acknowledge.
  void Flush();
  // For a cursor that has something to acknowledge; `first`: it had nothing before.
  void OnProgress(Cursor& cursor, bool first, TimePoint now);

  const std::shared_ptr<TopicServer> server;
  const Acknowledgement acknowledge;
  const std::chrono::milliseconds timeout;

 private:
  using CursorPtr = std::shared_ptr<Cursor>;

  void Read() { stream_.Read(IfAlive(this, &Session::OnRead)); }
  void OnRead(ReadResult read);
  absl::Status Take(Buffer frame);
  std::vector<Interception> Intercept(const Batch& batch, const std::string& name) const;
  void PostFlush() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void StopCursors(bool now);
  void OnWritten(const absl::Status& written);
  // Finishes the stream, unless a frame is being taken: that needs the stream's context.
  void Finish(std::unique_lock<std::mutex>& lock, absl::Status why);

  Stream stream_;
  const Sender sender_;
  const InterceptorChain* const interceptors_;  // null: none. Valid until the stream is finished
  std::atomic<TimePoint> flush_due_{TimePoint::max()};

  std::mutex mutex_;
  std::map<uint64_t, CursorPtr> cursors_ ABSL_GUARDED_BY(mutex_);  // by slot
  std::vector<CursorPtr> progressed_ ABSL_GUARDED_BY(mutex_);
  bool greeted_ ABSL_GUARDED_BY(mutex_) = false;
  bool flush_posted_ ABSL_GUARDED_BY(mutex_) = false;
  bool writing_ ABSL_GUARDED_BY(mutex_) = false;
  bool taking_ ABSL_GUARDED_BY(mutex_) = false;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;  // and all cursors know of that
  // Nothing may be posted to the actors' threads.
  bool threads_gone_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<absl::Status> ended_ ABSL_GUARDED_BY(mutex_);
};

// The position of one subscriber in the frames that it has yet to get. Its lock is taken after that
// of the Session.
class TopicServer::Cursor final : public std::enable_shared_from_this<Cursor> {
 public:
  Cursor(std::shared_ptr<Session> session, SlotTarget target)
      : session_(std::move(session)), server_(*session_->server), target_(std::move(target)) {}
  ~Cursor() {
    DropRuns();
    --server_.cursors_;
  }

  const SlotTarget& target() const { return target_; }

  // `interceptions`: one for each message, or none.
  void Append(std::shared_ptr<const Batch> batch, std::vector<Interception> interceptions);
  void Skip(uint64_t position);
  // Begins no more messages. With `now`, the one that has begun is cancelled, and fails.
  void Stop(bool now);
  // Moves its progress into `ack`. False: it has failed, and its slot is gone.
  bool Acknowledge(TopicAck& ack);
  // Whether all messages that it has begun are acknowledged.
  bool settled();

 private:
  class Sink;
  using Lock = std::unique_lock<LightMutex>;
  struct Run {
    std::shared_ptr<const Batch> batch;
    std::vector<Interception> interceptions;
    size_t next = 0;

    // What it takes of ActorLimits::max_deliveries.
    size_t weight() const { return std::max<size_t>(interceptions.size(), 1); }
  };

  void OnOutcome(uint64_t position, const absl::Status& outcome);
  // The message at `position` has succeeded. If the next one of its frame has the same type, this
  // copies it into `letter` and returns its sequence number.
  std::optional<uint64_t> Continue(uint64_t position, Letter& letter, TimePoint now);
  // Releases the lock.
  void Announce(Lock& lock, TimePoint now);
  // Hands over messages until one is in the subscriber's hands. Releases the lock.
  void Advance(Lock& lock);
  bool MustPause(LetterBox& box, TimePoint now);
  void OnPaused();
  Letter NextLetter(TimePoint now);
  void Pop(const absl::Status& outcome);
  void Fail(const absl::Status& why);
  static void Discard(const Run& run);
  void DropRuns();
  std::atomic_ref<uint64_t> deliveries() const {
    return server_.runtime_->counters[&ActorStats::deliveries];
  }

  const std::shared_ptr<Session> session_;
  TopicServer& server_;
  const SlotTarget target_;

  LightMutex mutex_;  // guards all below
  Ring<Run> runs_;
  uint64_t position_ = 0;  // of the first message in runs_
  uint64_t appended_ = 0;
  absl::flat_hash_set<uint64_t> skipped_;
  // Null until it is needed, and between runs, because the subscriber may end.
  std::shared_ptr<LetterBox> box_;
  std::shared_ptr<Cancellation> cancellation_ = std::make_shared<Cancellation>();
  bool busy_ = false;  // the subscriber has the first message
  bool advancing_ = false, stopped_ = false;
  bool overflowed_ = false;  // a frame was refused, so it fails after those before
  bool paused_ = false, slow_ = false;
  std::optional<TimePoint> paused_since_;
  // What is not acknowledged yet.
  uint64_t done_ = 0;
  absl::Status failure_;
  bool announced_ = false;  // to the Session
};

class TopicServer::Cursor::Sink final : public OutcomeSink, public RecyclingNew<Sink> {
 public:
  Sink(std::shared_ptr<Cursor> cursor, uint64_t position)
      : cursor_(std::move(cursor)), position_(position) {}
  void Complete(LetterOutcome outcome) override { cursor_->OnOutcome(position_, outcome.status()); }
  bool Continue(Letter& letter, TimePoint now) override {
    const std::optional<uint64_t> sequence = cursor_->Continue(position_, letter, now);
    if (!sequence.has_value()) return false;
    ++position_;
    if (sender_ == nullptr) letter.sender = sender_ = std::make_shared<Sender>(*letter.sender);
    sender_->publication->sequence = *sequence;
    return true;
  }

 private:
  const std::shared_ptr<Cursor> cursor_;
  uint64_t position_;
  std::shared_ptr<Sender> sender_;  // that of the letter, once it has continued
};

// --- Cursor ---

void TopicServer::Cursor::Append(std::shared_ptr<const Batch> batch,
                                 std::vector<Interception> interceptions) {
  Run run{.batch = std::move(batch), .interceptions = std::move(interceptions)};
  Lock lock(mutex_);
  if (stopped_ || overflowed_) return Discard(run);
  const uint64_t in_flight = appended_ - position_ + run.batch->messages.size();
  if ((deliveries() += run.weight()) > server_.limits_.max_deliveries ||
      in_flight > kMaxMessagesPerFrame) {
    deliveries() -= run.weight();
    Count(server_.runtime_->counters[&ActorStats::delivery_limit]);
    overflowed_ = true;
    Discard(run);
  } else {
    appended_ += run.batch->messages.size();
    runs_.PushBack(std::move(run));
  }
  Advance(lock);
}

void TopicServer::Cursor::Skip(uint64_t position) {
  Lock lock(mutex_);
  if (position < position_ || position >= appended_ || runs_.empty()) return;
  if (position > position_ || !busy_) {
    skipped_.insert(position);
    return;
  }
  const absl::Status why = absl::CancelledError("the publisher has stopped waiting");
  const auto cancellation = std::exchange(cancellation_, std::make_shared<Cancellation>());
  busy_ = false;
  Pop(why);
  lock.unlock();
  cancellation->Cancel(why);
  lock.lock();
  Advance(lock);
}

void TopicServer::Cursor::Stop(bool now) {
  // A Reply may keep the cursor for longer than the actor's threads exist, but not the actor.
  std::shared_ptr<LetterBox> released;  // without the lock
  Lock lock(mutex_);
  stopped_ = true;
  if (!advancing_) released.swap(box_);
  if (!now || !std::exchange(busy_, false)) return;
  const absl::Status why = absl::UnavailableError("the topic's stream has ended");
  const std::shared_ptr<Cancellation> cancellation = cancellation_;
  Fail(WithDelivery(why, Delivery::kMaybeExecuted));
  lock.unlock();
  cancellation->Cancel(why);
}

void TopicServer::Cursor::OnOutcome(uint64_t position, const absl::Status& outcome) {
  Lock lock(mutex_);
  if (!busy_ || position != position_) return;
  busy_ = false;
  outcome.ok() ? Pop(outcome) : Fail(outcome);
  Advance(lock);
}

std::optional<uint64_t> TopicServer::Cursor::Continue(uint64_t position, Letter& letter,
                                                      TimePoint now) {
  Lock lock(mutex_);
  if (!busy_ || position != position_ || stopped_ || !skipped_.empty()) return std::nullopt;
  const Run& run = runs_.front();
  const std::vector<TopicMessage>& messages = run.batch->messages;
  if (run.next + 1 == messages.size() || !run.interceptions.empty()) return std::nullopt;
  const TopicMessage& next = messages[run.next + 1];
  if (AsText(next.content.first(next.type_bytes)) != letter.type()) return std::nullopt;
  Pop(absl::OkStatus());
  letter.message.Resize(0);
  letter.message.Append(next.content);
  letter.nil_body = next.nil_body;
  letter.deadline = now + session_->timeout;
  letter.arrived = now;
  const uint64_t sequence = next.sequence;
  Announce(lock, now);
  return sequence;
}

void TopicServer::Cursor::Pop(const absl::Status& outcome) {
  Run& run = runs_.front();
  if (!run.interceptions.empty() && run.interceptions[run.next].report.ok()) {
    run.interceptions[run.next].report->Send(outcome);
  }
  ++position_;
  ++done_;
  if (++run.next < run.batch->messages.size()) return;
  deliveries() -= run.weight();
  runs_.DropFront();
}

void TopicServer::Cursor::Fail(const absl::Status& why) {
  if (!runs_.empty()) {
    Pop(why);
    --done_;
  }
  failure_ = why;
  stopped_ = true;
  DropRuns();
}

void TopicServer::Cursor::Discard(const Run& run) {
  for (size_t i = run.next; i < run.interceptions.size(); ++i) {
    if (!run.interceptions[i].report.ok()) continue;
    run.interceptions[i].report->Send(WithDelivery(
        absl::AbortedError("an earlier message of the publisher has failed"), Delivery::kRejected));
  }
}

void TopicServer::Cursor::DropRuns() {
  for (; !runs_.empty(); runs_.DropFront()) {
    Discard(runs_.front());
    deliveries() -= runs_.front().weight();
  }
}

Letter TopicServer::Cursor::NextLetter(TimePoint now) {
  const Run& run = runs_.front();
  const TopicMessage& message = run.batch->messages[run.next];
  // An acknowledged message may still wait in the mailbox, and must not be cancelled with this one.
  if (session_->acknowledge != Acknowledgement::kProcessed && cancellation_.use_count() > 1) {
    cancellation_ = std::allocate_shared<Cancellation>(RecyclingAllocator<Cancellation>());
  } else {
    cancellation_->Forget();
  }
  return {.message = server_.pool_->Copy(message.content),
          .type_bytes = message.type_bytes,
          .nil_body = message.nil_body,
          .acknowledge = session_->acknowledge,
          .deadline = now + session_->timeout,
          .sender = run.interceptions.empty() ? run.batch->SenderOf(run.next, session_->sender())
                                              : run.interceptions[run.next].sender,
          .cancellation = cancellation_,
          .reply = ReplyToken(std::make_unique<Sink>(shared_from_this(), position_)),
          .arrived = now};
}

bool TopicServer::Cursor::MustPause(LetterBox& box, TimePoint now) {
  const double fill = box.fill();
  if (fill <= kHalfEmpty) {
    slow_ = false;
    paused_since_.reset();
  }
  if (slow_ || (!paused_since_.has_value() && fill < kNearlyFull)) return false;
  paused_since_ = paused_since_.value_or(now);
  slow_ = now - *paused_since_ >= kLongestPause;
  paused_ = !slow_;
  if (paused_) server_.runtime_->alarms->At(now + kPauseStep, IfAlive(this, &Cursor::OnPaused));
  return paused_;
}

void TopicServer::Cursor::OnPaused() {
  Lock lock(mutex_);
  paused_ = false;
  Advance(lock);
  session_->Flush();
}

void TopicServer::Cursor::Advance(Lock& lock) {
  // An outcome that comes inside Put returns here, and the loop below goes on for it.
  if (std::exchange(advancing_, true)) return lock.unlock();
  const TimePoint now = server_.runtime_->clock->Now();
  absl::InlinedVector<std::shared_ptr<LetterBox>, 1> released;  // without the lock
  while (!busy_ && !stopped_ && !paused_ && !runs_.empty()) {
    const Run& run = runs_.front();
    if (!skipped_.empty() && skipped_.erase(position_) > 0) {
      Pop(absl::CancelledError("the publisher has stopped waiting"));
      continue;
    }
    if (!run.interceptions.empty() && !run.interceptions[run.next].report.ok()) {
      Fail(WithDelivery(run.interceptions[run.next].report.status(), Delivery::kRejected));
      break;
    }
    // For each frame, because the subscriber may have registered again under another epoch.
    if (box_ == nullptr || run.next == 0) {
      auto found = server_.residents_->Find(target_.name, target_.epoch, &session_->sender());
      if (found != box_ && box_ != nullptr) released.push_back(std::move(box_));
      box_ = std::move(found);
    }
    // Only this loop changes it.
    LetterBox* const box = box_.get();
    const bool unhandled = session_->acknowledge != Acknowledgement::kProcessed;
    if (unhandled && box != nullptr && MustPause(*box, now)) break;
    Letter letter = NextLetter(now);
    busy_ = true;
    lock.unlock();
    if (box == nullptr) {
      // It is refused there, or kept until the subscriber's registration has completed.
      server_.residents_->Deliver({.name = target_.name, .epoch = target_.epoch},
                                  std::move(letter));
    } else {
      box->Put(std::move(letter));
    }
    lock.lock();
  }
  if (overflowed_ && runs_.empty() && !stopped_) {
    Fail(WithDelivery(
        absl::ResourceExhaustedError(absl::StrCat(
            "too many messages are in flight: the limit ActorLimits::max_deliveries is ",
            server_.limits_.max_deliveries, ", and that of one subscriber is ",
            kMaxMessagesPerFrame)),
        Delivery::kRejected));
  }
  if (runs_.empty() || stopped_) released.push_back(std::move(box_));
  advancing_ = false;
  Announce(lock, now);
}

void TopicServer::Cursor::Announce(Lock& lock, TimePoint now) {
  const bool progressed = done_ > 0 || !failure_.ok();
  const bool first = progressed && !std::exchange(announced_, true);
  lock.unlock();
  if (progressed) session_->OnProgress(*this, first, now);
}

bool TopicServer::Cursor::Acknowledge(TopicAck& ack) {
  std::lock_guard lock(mutex_);
  announced_ = false;
  if (done_ > 0) ack.done.push_back({.slot = target_.slot, .number = std::exchange(done_, 0)});
  if (failure_.ok()) return true;
  Buffer outcome;
  EncodeOutcome(std::exchange(failure_, absl::OkStatus()), outcome);
  ack.failed.push_back(
      {.slot = target_.slot, .outcome = Bytes(outcome.view().begin(), outcome.view().end())});
  return false;
}

bool TopicServer::Cursor::settled() {
  std::lock_guard lock(mutex_);
  return !busy_ && done_ == 0 && failure_.ok();
}

// --- Session ---

void TopicServer::Session::OnRead(ReadResult read) {
  if (!read.ok()) return Abort(read.status());
  if (!read->has_value()) return Stop(kLongestStop);
  {
    std::lock_guard lock(mutex_);
    if (stopping_) return;
    taking_ = true;
  }
  const absl::Status taken = Take(**std::move(read));
  std::unique_lock lock(mutex_);
  taking_ = false;
  if (ended_.has_value()) return Finish(lock, *ended_);
  lock.unlock();
  if (!taken.ok()) return Abort(taken);
  // These levels don't wait for the actors' threads, which may all be busy.
  if (acknowledge != Acknowledgement::kProcessed) Flush();
  Read();
}

absl::Status TopicServer::Session::Take(Buffer frame) {
  const auto batch = std::make_shared<Batch>(server->bytes_);
  batch->frame = std::move(frame);
  TopicHeader header;
  absl::Status read = DecodeTopicFrame(batch->frame, header, batch->messages);
  if (read.ok() && header.to.size() * batch->messages.size() > kMaxDeliveriesInFlight) {
    read = absl::InvalidArgumentError(
        absl::StrCat("topic frame: too many deliveries: the limit is ", kMaxDeliveriesInFlight));
  }
  if (!read.ok()) {
    Count(server->runtime_->counters[&ActorStats::malformed]);
    return read;
  }
  batch->bytes =
      batch->frame.size() + batch->messages.size() * (sizeof(Sender) + sizeof(TopicMessage));
  if (server->bytes_.fetch_add(batch->bytes) >= kMaxBytesOfFrames ||
      server->cursors_ + header.added.size() > server->limits_.max_deliveries) {
    // The publisher sends its messages one by one instead, and each gets its own error.
    Count(server->runtime_->counters[&ActorStats::delivery_limit]);
    Stop(kLongestStop);
    return absl::OkStatus();
  }

  std::vector<CursorPtr> removed, receivers;
  std::vector<std::pair<CursorPtr, uint64_t>> skipped;
  {
    std::lock_guard lock(mutex_);
    if (stopping_) return absl::OkStatus();
    for (SlotTarget& target : header.added) {
      if (target.name.size() > Path::kMaxBytes || cursors_.contains(target.slot)) {
        return absl::InvalidArgumentError("topic frame: a slot is taken, or its name is too long");
      }
      ++server->cursors_;
      const uint64_t slot = target.slot;
      cursors_[slot] = std::make_shared<Cursor>(shared_from_this(), std::move(target));
    }
    for (const auto& [slot, position] : header.skipped) {
      if (const auto at = cursors_.find(slot); at != cursors_.end()) {
        skipped.emplace_back(at->second, position);
      }
    }
    for (const uint64_t slot : header.removed) {
      if (auto gone = cursors_.extract(slot)) removed.push_back(std::move(gone.mapped()));
    }
    for (const uint64_t slot : header.to) {
      if (const auto at = cursors_.find(slot); at != cursors_.end())
        receivers.push_back(at->second);
    }
  }
  for (const auto& [cursor, position] : skipped) cursor->Skip(position);
  for (const CursorPtr& cursor : removed) cursor->Stop(/*now=*/true);
  if (batch->messages.empty()) return absl::OkStatus();
  for (const CursorPtr& cursor : receivers) {
    cursor->Append(batch, Intercept(*batch, cursor->target().name));
  }
  return absl::OkStatus();
}

std::vector<Interception> TopicServer::Session::Intercept(const Batch& batch,
                                                          const std::string& name) const {
  std::vector<Interception> interceptions;
  for (size_t i = 0; interceptors_ != nullptr && i < batch.messages.size(); ++i) {
    const TopicMessage& message = batch.messages[i];
    InterceptedCall call(sender_.process,
                         {.kind = CallRoute::Kind::kActorMessage,
                          .handler = kTopicStream,
                          .action = CallAction::kPublish,
                          .target = name,
                          .message_type = AsText(message.content.first(message.type_bytes))});
    Interception interception{.report = interceptors_->Run(call),
                              .sender = batch.SenderOf(i, sender_)};
    if (!call.meta().empty()) {
      auto sender = std::make_shared<Sender>(*interception.sender);
      sender->meta = std::make_shared<const KeptCallMeta>(call.meta());
      interception.sender = std::move(sender);
    }
    interceptions.push_back(std::move(interception));
  }
  return interceptions;
}

void TopicServer::Session::OnProgress(Cursor& cursor, bool first, TimePoint now) {
  if (first) {
    std::lock_guard lock(mutex_);
    if (ended_.has_value()) return;
    if (progressed_.empty()) flush_due_.store(now + kLongestAckDelay, std::memory_order_relaxed);
    progressed_.push_back(cursor.shared_from_this());
    PostFlush();
  }
  if (now >= flush_due_.load(std::memory_order_relaxed)) Flush();
}

void TopicServer::Session::PostFlush() {
  if (writing_ || threads_gone_ || std::exchange(flush_posted_, true)) return;
  // From an actor's thread, this wakes no other one.
  asio::defer(server->runtime_->threads, IfAlive(this, &Session::Flush));
}

void TopicServer::Session::Flush() {
  std::unique_lock lock(mutex_);
  flush_posted_ = false;
  flush_due_.store(TimePoint::max(), std::memory_order_relaxed);
  if (writing_ || ended_.has_value()) return;
  if (stopping_) {
    for (const auto& [slot, cursor] : cursors_) progressed_.push_back(cursor);
  }
  TopicAck ack;
  const std::vector<CursorPtr> progressed = std::exchange(progressed_, {});
  for (const CursorPtr& cursor : progressed) {
    if (!cursor->Acknowledge(ack)) cursors_.erase(cursor->target().slot);
  }
  if (std::exchange(greeted_, true) && ack.done.empty() && ack.failed.empty()) {
    const auto settled = [](const auto& entry) { return entry.second->settled(); };
    if (stopped_ && std::all_of(cursors_.begin(), cursors_.end(), settled)) {
      return Finish(lock, absl::OkStatus());
    }
    return lock.unlock();
  }
  writing_ = true;
  lock.unlock();
  Buffer bytes;
  Encode(ack, bytes).IgnoreError();  // numbers and bytes, which MessagePack has room for
  stream_.Write(std::move(bytes), IfAlive(this, &Session::OnWritten));
}

void TopicServer::Session::OnWritten(const absl::Status& written) {
  if (!written.ok()) return Abort(written);
  std::unique_lock lock(mutex_);
  writing_ = false;
  if (!stopping_) {
    if (!progressed_.empty()) PostFlush();
    return;
  }
  lock.unlock();
  Flush();
}

void TopicServer::Session::Stop(std::chrono::milliseconds grace) {
  const ActorRuntime& runtime = *server->runtime_;
  runtime.alarms->At(runtime.clock->Now() + grace, IfAlive(this, &Session::StopCursors, true));
  StopCursors(/*now=*/false);
}

void TopicServer::Session::Close() {
  {
    std::lock_guard lock(mutex_);
    threads_gone_ = true;
  }
  StopCursors(/*now=*/true);
}

void TopicServer::Session::StopCursors(bool now) {
  std::map<uint64_t, CursorPtr> cursors;
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
    cursors = cursors_;
  }
  for (const auto& [slot, cursor] : cursors) cursor->Stop(now);
  {
    std::lock_guard lock(mutex_);
    stopped_ = true;
  }
  Flush();
}

void TopicServer::Session::Abort(const absl::Status& why) {
  std::unique_lock lock(mutex_);
  if (!ended_.has_value()) Finish(lock, why);
}

void TopicServer::Session::Finish(std::unique_lock<std::mutex>& lock, absl::Status why) {
  const bool taking = taking_;
  ended_ = why;
  stopping_ = true;
  const std::map<uint64_t, CursorPtr> cursors = std::exchange(cursors_, {});
  const std::vector<CursorPtr> progressed = std::exchange(progressed_, {});
  lock.unlock();
  for (const auto& [slot, cursor] : cursors) cursor->Stop(/*now=*/true);
  if (taking) return;
  const std::shared_ptr<Session> self = shared_from_this();
  stream_.Finish(std::move(why));
  std::lock_guard sessions(server->mutex_);
  server->sessions_.erase(self);
}

// --- TopicServer ---

absl::Status TopicServer::Register(Registrar& registrar) {
  return registrar.RegisterStream(
      {.id = kTopicStream, .in_capacity = kTopicCapacity, .out_capacity = kTopicCapacity},
      StreamStarter([self = shared_from_this()](Stream stream, RequestContext& context) {
        self->Serve(std::move(stream), context.caller(), &context);
      }));
}

void TopicServer::Serve(Stream stream, const Caller& caller, RequestContext* context) {
  TopicOpen open;
  absl::Status valid = Decode(stream.initial(), open);
  Sender sender{
      .process = caller,
      .publication = Publication{.publisher = open.publisher, .incarnation = open.incarnation}};
  if (!open.from.empty()) {
    absl::StatusOr<Name> from = Name::Parse(open.from);
    valid.Update(from.status());
    if (from.ok()) sender.actor = *std::move(from);
  }
  if (open.publisher == 0 || open.incarnation == 0 ||
      open.acknowledge > static_cast<uint8_t>(Acknowledgement::kProcessed)) {
    valid.Update(absl::InvalidArgumentError("topic: invalid publisher or acknowledgement level"));
  }
  if (!valid.ok()) {
    Count(runtime_->counters[&ActorStats::malformed]);
    return stream.Finish(valid);
  }
  const InterceptorChain* chain = context != nullptr ? context->interceptors() : nullptr;
  if (chain != nullptr && chain->empty()) chain = nullptr;
  const auto session = std::make_shared<Session>(shared_from_this(), std::move(stream), open,
                                                 std::move(sender), chain);
  if (context != nullptr)
    context->OnDrain(IfAlive(session.get(), &Session::Stop, session->timeout));
  bool closed = false;
  {
    std::lock_guard lock(mutex_);
    closed = closed_;
    if (!closed) sessions_.insert(session);
  }
  closed ? session->Abort(absl::UnavailableError("the actor system was stopped"))
         : session->Start();
}

void TopicServer::Close() {
  std::set<std::shared_ptr<Session>> sessions;
  {
    std::lock_guard lock(mutex_);
    closed_ = true;
    sessions = sessions_;
  }
  for (const std::shared_ptr<Session>& session : sessions) session->Close();
}

}  // namespace grid::internal
