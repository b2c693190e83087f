// The parts of a TopicServer: a Session serves the stream of one publisher (topic_server.cc), and has
// a Cursor for each subscriber (topic_cursor.cc).
#ifndef GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_SESSION_H_
#define GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_SESSION_H_

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "grid/actor/internal/topics/topic_protocol.h"
#include "grid/actor/internal/topics/topic_server.h"
#include "grid/base/if_alive.h"
#include "grid/base/light_mutex.h"
#include "grid/base/ring.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid::internal {

// What the interceptors at both ends have made of one message to one subscriber.
struct Interception {
  absl::StatusOr<OutcomeReport> report;
  std::shared_ptr<const Sender> sender;
};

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
class TopicServer::Session final : public CreationNumber,
                                   public std::enable_shared_from_this<Session> {
 public:
  Session(std::shared_ptr<TopicServer> owner, Stream stream, const TopicOpen& open, Sender sender,
          const InterceptorChain* interceptors)
      : server(std::move(owner)),
        acknowledge(static_cast<Acknowledgement>(open.acknowledge)),
        takes_errors(open.takes_errors),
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
  const bool takes_errors;  // see TopicOpen
  const std::chrono::milliseconds timeout;
  std::atomic<size_t> error_bytes{0};  // of the next acknowledgement

 private:
  using CursorPtr = std::shared_ptr<Cursor>;

  void Read() { stream_.Read(IfAlive(this, &Session::OnRead)); }
  void OnRead(ReadResult read);
  absl::Status Take(Buffer frame);
  // `meta`: the entries of the frame's header for that subscriber.
  std::vector<Interception> Intercept(const Batch& batch, const std::string& name,
                                      std::span<const SlotMeta> meta) const;
  void PostFlush() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SendReceipt();
  void StopCursors(bool now);
  void OnWritten(const absl::Status& written);
  // Finishes the stream, unless a frame is being taken: that needs the stream's context.
  void Finish(std::unique_lock<std::mutex>& lock, absl::Status why) ABSL_NO_THREAD_SAFETY_ANALYSIS;

  Stream stream_;
  const Sender sender_;
  const InterceptorChain* const interceptors_;  // null: none. Valid until the stream is finished
  std::atomic<TimePoint> flush_due_{TimePoint::max()};

  std::mutex mutex_;
  std::map<uint64_t, CursorPtr> cursors_ ABSL_GUARDED_BY(mutex_);  // by slot
  std::vector<CursorPtr> progressed_ ABSL_GUARDED_BY(mutex_);
  bool must_ack_ ABSL_GUARDED_BY(mutex_) = true;     // even without progress
  bool unanswered_ ABSL_GUARDED_BY(mutex_) = false;  // no acknowledgement since the last frame
  bool receipt_alarm_ ABSL_GUARDED_BY(mutex_) = false;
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
  void Announce(Lock& lock, TimePoint now) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Hands over messages until one is in the subscriber's hands. Releases the lock.
  void Advance(Lock& lock) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  bool MustPause(LetterBox& box, TimePoint now);
  void OnPaused();
  Letter NextLetter(TimePoint now);
  // Notes a handler's error for the next acknowledgement. False: `failure` must end the slot.
  bool KeepError(const absl::Status& failure);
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
  std::map<uint64_t, Bytes> errors_;  // see SlotProgress
  absl::Status failure_;
  bool announced_ = false;  // to the Session
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_TOPICS_TOPIC_SESSION_H_
