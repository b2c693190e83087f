#include "grid/actor/internal/topics/topic_server.h"

#include <algorithm>
#include <boost/asio/defer.hpp>
#include <chrono>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/internal/topics/topic_session.h"

namespace grid::internal {
namespace {

// An acknowledgement waits for the actors' threads to come to it, so that it covers many messages.
// A handler that ends later than this sends it by itself.
constexpr std::chrono::milliseconds kLongestAckDelay{1};
// A frame is answered within this time, so that a slow handler does not look like a silent member.
constexpr std::chrono::milliseconds kReceiptDelay{25};

// For the frames of all streams. Beyond it, publishers send their messages one by one, which the
// subscribers' mailboxes bound.
constexpr size_t kMaxBytesOfFrames = size_t{256} << 20;
// A stream that ends because of a limit waits this long for the messages that have begun. Until it
// has ended, the publisher's other subscribers on this member get nothing.
constexpr std::chrono::milliseconds kLongestStop{1'000};

}  // namespace

// --- Session ---

void TopicServer::Session::OnRead(ReadResult read) {
  if (!read.ok()) return Abort(read.status());
  if (!read->has_value()) return Stop(kLongestStop);
  std::unique_lock lock(mutex_);
  const bool takes = taking_ = !stopping_;
  unanswered_ = true;
  if (takes && !std::exchange(receipt_alarm_, true))
    server->runtime_->alarms->After(kReceiptDelay, IfAlive(this, &Session::SendReceipt));
  lock.unlock();
  // Discard the frame and read on, because the connection reserves no memory for unread ones.
  if (!takes) return Read();
  const absl::Status taken = Take(**std::move(read));
  lock.lock();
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
  for (const SlotMeta& meta : header.meta) {
    if (!meta.metadata.empty()) read.Update(MetadataView::Parse(meta.metadata).status());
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
  const auto by_slot = [](const SlotMeta& a, const SlotMeta& b) { return a.slot < b.slot; };
  std::stable_sort(header.meta.begin(), header.meta.end(), by_slot);
  for (const CursorPtr& cursor : receivers) {
    const auto [first, last] = std::equal_range(header.meta.cbegin(), header.meta.cend(),
                                                SlotMeta{.slot = cursor->target().slot}, by_slot);
    cursor->Append(batch, Intercept(*batch, cursor->target().name, {first, last}));
  }
  return absl::OkStatus();
}

std::vector<Interception> TopicServer::Session::Intercept(const Batch& batch,
                                                          const std::string& name,
                                                          std::span<const SlotMeta> meta) const {
  std::vector<Interception> interceptions;
  if (interceptors_ == nullptr && meta.empty()) return interceptions;
  interceptions.reserve(batch.messages.size());
  std::string literal;
  const std::string_view target = InterceptedName(name, sender_.topic(), literal);
  for (size_t i = 0; i < batch.messages.size(); ++i) {
    const TopicMessage& message = batch.messages[i];
    CallMeta sent;
    if (!meta.empty() && meta.front().message == i) {
      if (meta.front().refused) {
        // The cursor ends at the first of these.
        interceptions.resize(
            batch.messages.size(),
            {.report = absl::AbortedError("refused by the publisher"), .sender = {}});
        break;
      }
      sent.metadata = MetadataView::Of(meta.front().metadata);
      meta = meta.subspan(1);
    }
    InterceptedCall call(sender_.process,
                         {.kind = CallRoute::Kind::kActorMessage,
                          .handler = kTopicStream,
                          .action = CallAction::kPublish,
                          .target = target,
                          .message_type = AsText(message.content.first(message.type_bytes))},
                         sent);
    Interception interception{
        .report = interceptors_ != nullptr ? interceptors_->Run(call) : OutcomeReport(),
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

void TopicServer::Session::SendReceipt() {
  std::unique_lock lock(mutex_);
  receipt_alarm_ = false;
  if (!unanswered_) return;
  must_ack_ = true;
  lock.unlock();
  Flush();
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
  error_bytes.store(0, std::memory_order_relaxed);
  const std::vector<CursorPtr> progressed = std::exchange(progressed_, {});
  for (const CursorPtr& cursor : progressed) {
    if (!cursor->Acknowledge(ack)) cursors_.erase(cursor->target().slot);
  }
  if (!std::exchange(must_ack_, false) && ack.done.empty() && ack.failed.empty()) {
    const auto settled = [](const auto& entry) { return entry.second->settled(); };
    if (stopped_ && std::all_of(cursors_.begin(), cursors_.end(), settled)) {
      return Finish(lock, absl::OkStatus());
    }
    return lock.unlock();
  }
  writing_ = true;
  unanswered_ = false;
  lock.unlock();
  Buffer bytes;
  Encode(ack, bytes).IgnoreError();  // numbers and bytes, which MessagePack has room for
  stream_.Write(std::move(bytes), IfAlive(this, &Session::OnWritten));
}

void TopicServer::Session::OnWritten(const absl::Status& written) {
  if (!written.ok()) return Abort(written);
  std::unique_lock lock(mutex_);
  writing_ = false;
  if (!stopping_ && !must_ack_) {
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
      .publication = Publication{.publisher = open.publisher, .incarnation = open.incarnation},
      .for_all = open.for_all};
  if (!open.topic.empty()) valid.Update(Path::Parse(open.topic).status());
  sender.set_topic(open.topic);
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
  decltype(sessions_) sessions;
  {
    std::lock_guard lock(mutex_);
    closed_ = true;
    sessions = sessions_;
  }
  for (const std::shared_ptr<Session>& session : sessions) session->Close();
}

}  // namespace grid::internal
