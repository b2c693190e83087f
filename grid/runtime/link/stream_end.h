// StreamEnd: one end of a stream, between a session and the Stream handle of the public API.
//
// A mutex guards what has arrived and the read that waits, so that reading needs no trip to the I/O
// thread; the session is used only there. A StreamEnd may outlive its link: then what was received
// can still be read, and other operations return how the stream ended.
//
// A Write or Read never completes inside the function that starts it. On the connection's thread,
// Link::Later runs the completion at the end of the event, so that its writes join the same batch.
// The link yields to other events after 256 completions. From another thread, a write is a task for
// the I/O thread and its completion is posted back, unless the StreamOutbox takes it. A completion
// that is ready at once is posted straight to its own executor, if it has one. Written data is kept
// only while it waits for credit, or in the outbox.
//
// Fragments of a stream that is read in pieces bypass Reassembly. Its writer holds one piece at a
// time, besides the data that fits into max_output_bytes.
#ifndef GRID_GRID_RUNTIME_LINK_STREAM_END_H_
#define GRID_GRID_RUNTIME_LINK_STREAM_END_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/base/light_mutex.h"
#include "grid/loop/alarms.h"
#include "grid/mux/session.h"
#include "grid/runtime/io/activity.h"
#include "grid/runtime/link/link.h"
#include "grid/runtime/link/stream_inbox.h"
#include "grid/runtime/link/stream_outbox.h"
#include "grid/runtime/scheduler/stream_work.h"
#include "handlers/context.h"
#include "handlers/internal/nested_call.h"
#include "handlers/stream.h"

namespace grid {

// StreamIdleTimeout: adds up how long the reads of a stream have waited since the peer last sent data.
//
// It has no lock: its StreamEnd guards it. A read does not move the alarm. The alarm may therefore fire
// early, and Check then sets it again.
class StreamIdleTimeout {
 public:
  // `on_alarm` must lead to a call of Check. `alarms` must outlive this object.
  StreamIdleTimeout(Duration limit, internal::Alarms& alarms, std::function<void()> on_alarm)
      : limit_(limit), alarms_(alarms), on_alarm_(std::move(on_alarm)) {}

  void OnReadWaits() {
    due_ = alarms_.Now() + left_;
    if (!alarm_.has_value()) alarm_ = alarms_.At(*due_, on_alarm_);
  }
  void OnReadCancelled() {
    if (due_.has_value()) left_ = *due_ - alarms_.Now();
    due_.reset();
  }
  void OnFragment() {
    left_ = limit_;
    if (due_.has_value()) OnReadWaits();
  }
  void OnMessage() {
    left_ = limit_;
    due_.reset();
  }
  void OnEnd() {
    if (alarm_.has_value()) alarms_.Cancel(*alarm_);
  }

  // Returns true if the reads have waited for the whole limit.
  bool Check() {
    alarm_.reset();
    if (!due_.has_value()) return left_ <= Duration::zero();
    if (*due_ <= alarms_.Now()) return true;
    alarm_ = alarms_.At(*due_, on_alarm_);
    return false;
  }

 private:
  const Duration limit_;
  internal::Alarms& alarms_;
  const std::function<void()> on_alarm_;
  Duration left_ = limit_;        // for the next read
  std::optional<TimePoint> due_;  // while a read waits
  std::optional<internal::Alarms::Id> alarm_;
};

// What the caller of a stream asked for; kept until there is a link.
struct OutgoingStream {
  HandlerId handler{0};
  std::optional<SubrouteId> subroute;  // for this handler
  Buffer initial;
  TimePoint deadline = TimePoint::max();
  bool has_input = false;
  uint32_t in_capacity = 1;
  uint32_t out_capacity = 1;
  StreamWindow window;
  bool read_pieces = false;
  Priority priority = Priority::kDefault;
  Compressed compressed;  // what `initial` was before compression
  KeptCallMeta meta;
};

// Learns how a stream fares, whether or not the program reads it. Called on any thread, without locks.
class StreamObserver {
 public:
  virtual ~StreamObserver() = default;
  virtual void OnFirstMessage() = 0;
  // Once. `drains`: the serving host has begun to drain.
  virtual void OnEnded(const absl::Status& status, bool drains) = 0;
};

class StreamEnd final : public StreamBackend,
                        public StreamSink,
                        public std::enable_shared_from_this<StreamEnd> {
 public:
  // Not yet connected. `home`: where completions without an executor run. `compression`: of what
  // this end sends. `read_pieces`: Read is refused, ReadPiece is used. `report` gets the stream's end.
  StreamEnd(std::shared_ptr<BufferPool> pool, LoopRef home,
            std::shared_ptr<internal::Alarms> alarms, const Compression& compression,
            bool read_pieces, internal::OutcomeReport report);
  ~StreamEnd() override;

  // Takes over a stream that a Peer has opened. Dropping the result does not cancel it.
  static std::shared_ptr<StreamEnd> Take(Stream stream) {
    return std::static_pointer_cast<StreamEnd>(std::exchange(stream.backend_, nullptr));
  }
  // Caller's end, at most once. It also reports what has happened already. Any thread.
  void Observe(std::shared_ptr<StreamObserver> observer);
  // Caller's end, at most once: calls `read` on the loop's thread once the handler has read all messages
  // up to the half-close. MinIO does not report that. Any thread.
  void AfterInputIsRead(absl::AnyInvocable<void()> read);
  // Caller's end: whether the session has got all messages and the half-close. Any thread.
  bool half_closed() const { return half_closed_.load(std::memory_order_acquire); }

  // Caller's end, before the object is shared: errors name `handler`, and cancelling `parent`
  // cancels the stream. `idle_timeout` is that of StreamOptions.
  void BeginCall(HandlerId handler, const ParentCall& parent,
                 std::chrono::milliseconds idle_timeout);
  // Caller's end, before the program has the stream: there is no connection to open it on yet.
  void set_waits_for_connection() { waits_for_connection_ = true; }
  // Caller's end: calls `over` once the stream has opened or ended. Any thread.
  void AfterWait(absl::AnyInvocable<void()> over);
  // Loop thread of `link`: opens the stream, then does what was asked of it before.
  void Open(const std::shared_ptr<Link>& link, const OutgoingStream& out);
  // There is no link and will be none. Any thread.
  void Fail(const absl::Status& status);

  // Loop thread: the handler's end. Starts the handler. Null when there is no memory to run it, or
  // the stream has been rejected.
  static StreamSink* Serve(std::shared_ptr<Link> link, const HandlerEntry& entry,
                           const InboundStream& stream, const internal::OutcomeReport& report);
  // Loop thread: starts a handler that Serve has given to Link::Defer, and that needs no scheduler.
  static void StartDeferred(WorkerTask& task, Link& link);
  // Loop thread, handler's end: the link has gone down, and the handler has not finished.
  void Orphan();
  // Loop thread, handler's end.
  void ListIn(CallList& list);
  // Loop thread, handler's end: the handler of this stream is being removed.
  void OnHandlerRemoved(Session& session);
  // Loop thread, handler's end: see Link::EndStreamsUnless.
  void EndUnless(Session& session, absl::FunctionRef<absl::Status(const CallRoute&)> check);

  // StreamBackend
  void StartRead(ReadHandler handler) override;
  void StartWrite(PayloadRef payload, WriteHandler handler) override;
  bool MayReadAtOnce() override;
  bool MayWriteAtOnce(PayloadRef payload) override;
  std::optional<Buffer> TryReadAtOnce() override;
  bool TryWriteAtOnce(PayloadRef payload) override;
  ReadResult ReadBlocking() override;
  absl::Status WriteBlocking(PayloadRef payload) override;
  void StartReadPiece(PieceHandler handler) override;
  void StartWritePiece(PayloadRef piece, bool last, WriteHandler handler) override;
  PieceResult ReadPieceBlocking() override;
  absl::Status WritePieceBlocking(PayloadRef piece, bool last) override;
  PieceResult ReadBlockingFor(bool piece, std::chrono::milliseconds timeout) override;
  absl::Status WriteBlockingFor(PayloadRef payload, std::optional<bool> last,
                                std::chrono::milliseconds timeout) override;
  void CloseSend() override;
  void Cancel() override;
  void Finish(absl::Status status) override;
  void Abandon() override;
  BytesView initial() const override { return initial_; }
  bool draining() const override { return draining_.load(std::memory_order_acquire); }
  void OnDrain(absl::AnyInvocable<void()> callback) override;

  // StreamSink
  void OnData(BytesView payload) override { Arrive(payload, true); }
  void OnPiece(BytesView payload, bool last) override { Arrive(payload, last); }
  void OnEof() override;
  void OnSendable() override;
  void OnReadReceipt() override { std::exchange(on_input_read_, nullptr)(); }
  void OnDraining() override;
  void OnEnd(const absl::Status& status) override;
  void OnOutlived() override;

 private:
  // Something to do with the session. Runs on the loop's thread; with nulls, on any thread, when
  // the link is down or there never was one.
  using Action = absl::AnyInvocable<void(StreamEnd&, Session*, StreamMux*)>;
  using Timeout = std::optional<std::chrono::milliseconds>;  // of a blocking call
  class Task;
  class HandlerTask;
  // A write that waits for credit or for the link, with its completion.
  struct BlockedWrite {
    Buffer payload;
    OutgoingMessage message;
    WriteHandler handler;
  };
  // The operations that a coroutine completes without yielding its executor.
  class TimeSlice {
   public:
    // False: this operation must yield, and begins the next slice.
    bool Continues(const Clock& clock) {
      // Check the first operation and then every fourth, because the clock costs a tenth of a read.
      if (left_-- % 4 != 0) return true;
      const TimePoint now = clock.Now();
      if (left_ > 0 && now < end_) return true;
      left_ = 64;  // bounds the slice on a simulated clock
      end_ = now + std::chrono::microseconds(50);
      return false;
    }

   private:
    int left_ = 0;
    TimePoint end_ = {};
  };

  bool is_handler() const { return context_.has_value(); }
  // True in a forked child: only threads of the parent know the state of the stream.
  bool Inherited() const { return home_.loops->Inherited(); }
  void Run(Action action);
  // Runs the write and the actions that have waited for Open.
  void RunBeforeOpen(Session* session);
  std::shared_ptr<Link> CurrentLink();
  // The stream's link, on its own thread; otherwise null. Valid until the caller returns to the
  // loop.
  Link* LinkHere() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return link_ != nullptr && link_->loop().RunningHere() ? link_.get() : nullptr;
  }
  Link* FindLinkHere() {
    std::lock_guard lock(mutex_);
    return LinkHere();
  }
  void Later(Link* here, ReadyCompletion completion);
  internal::Alarms::Id After(std::chrono::milliseconds timeout, absl::AnyInvocable<void()> expire);

  // stream_end_handler.cc
  static bool RejectIfStuck(Link& link, const HandlerEntry& entry, StreamMux* mux,
                            const internal::OutcomeReport& report);
  void StartOnLoop(Link& link);
  static asio::awaitable<void> RunCoroutine(std::shared_ptr<StreamEnd> end);
  bool WithdrawHandler(const absl::Status& why);
  void Reject(Shed why);
  internal::Alarms::Id WatchPermits();
  void WarnIfPermitsAreStuck();

  // stream_end_reads.cc
  void StartRead(StreamReader reader);
  void Arrive(BytesView payload, bool last);
  void ReportFirstMessage();
  void GiveCredits();
  // Handler's end, after a failure. `before`: the unread pieces at the last check; 0 at the first.
  void DropUnreadIfHung(size_t before);
  // The program may keep a message that it has read for as long as it likes.
  PieceResult HandedOver(PieceResult read) const;
  void HandOver(const Buffer& message) const;
  PieceResult ReadBlocking(Timeout timeout);
  void EndRead(uint64_t number, const absl::Status& why);

  // stream_end_writes.cc
  void StartWrite(PayloadRef payload, OutgoingMessage message, WriteHandler handler);
  absl::Status WriteBlocking(PayloadRef payload, OutgoingMessage message, Timeout timeout = {});
  // Reports earlier reads to the session, so that their credit can travel with the next message.
  void SettleBeforeWrite(std::unique_lock<internal::LightMutex>& lock)
      ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // False if the write has to wait for the I/O thread. Otherwise it has released `lock`.
  bool WriteAhead(std::unique_lock<internal::LightMutex>& lock, PayloadRef payload,
                  const OutgoingMessage& message) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Sends what was written ahead. False if some of it has to wait for room in the output.
  bool SendOutbox(Session* session, StreamMux* mux);
  void LendCredit(Session& session, StreamMux* mux);
  // Continues a write that began on another thread, or before Open. Runs as an Action does.
  void SendKept(Session* session, StreamMux* mux, BlockedWrite write);
  void SendOrBlock(Link* here, Session* session, StreamMux* mux, PayloadRef payload,
                   OutgoingMessage* message, WriteHandler handler);
  std::optional<absl::Status> Send(Session* session, StreamMux* mux, PayloadRef payload,
                                   OutgoingMessage* message);
  void FinishWrite(Link* here, WriteHandler handler, absl::Status status);
  void FinishBlockedWrite(absl::Status status);
  void FailBlockedWrite();
  bool IsBlocked(uint64_t number, StreamMux* mux);
  void CancelWrite(uint64_t number);
  void ExpireWrite(uint64_t number);
  void AfterWrite(Session* session, StreamMux* mux);
  absl::Status WhyClosed();
  absl::Status SendError() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  void HalfClose(Session& session, StreamMux* mux);
  void FinishAfterWrites(Session* session, StreamMux* mux, absl::Status status);
  // During a drain, after Finish with an error: requests credit for the blocked write, so that a paused
  // caller neither holds up the drain nor loses the message.
  void RequestLastCredit(Session* session, StreamMux* mux);
  void FinishNow(Session* session, StreamMux* mux, const absl::Status& status);
  void WarnIfOverLimit(Link& link, const absl::Status& status) const;
  void SetEnd(const absl::Status& status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void End(const absl::Status& status);
  void Release();

  const std::shared_ptr<BufferPool> pool_;
  const LoopRef home_;
  const std::shared_ptr<internal::Alarms> alarms_;
  const Compression compression_;
  const bool read_pieces_;
  const internal::OutcomeReport report_;
  // Caller's end; set by BeginCall.
  std::string_view name_;
  internal::ParentWatch parent_;
  std::unique_ptr<StreamIdleTimeout> idle_;  // null if off; used with mutex_ held
  bool waits_for_connection_ = false;
  // Handler's end; set before the object is shared.
  std::shared_ptr<const HandlerEntry> entry_;
  Activity use_;             // HandlerEntry::use, until Release
  bool of_library_ = false;  // the messages that it has read are still buffered
  Buffer initial_;
  KeptCallMeta meta_;
  std::optional<StreamContext> context_;

  // Loop thread only.
  StreamMux* mux_ = nullptr;  // null before Open, and when the session is done with it
  std::optional<BlockedWrite> blocked_write_;
  MessageRun unsent_;  // taken from the outbox; comes before blocked_write_
  bool close_after_write_ = false;
  absl::AnyInvocable<void()> on_input_read_;
  std::optional<absl::Status> finish_after_write_;
  std::weak_ptr<asio::cancellation_signal> coroutine_;  // of the handler
  bool kept_ = false;                                   // a StreamStarter has got the stream
  std::shared_ptr<Link> former_link_;  // of a kept stream, whose context refers to it

  std::atomic<bool> draining_{false};
  std::atomic<bool> half_closed_{false};
  std::atomic<bool> reports_message_{false};  // to observer_
  // The program writes from another thread than the loop's. Until then the outbox is not used.
  std::atomic<bool> writes_ahead_{false};
  // Set with mutex_ held and cleared without, so that a write on the loop's thread locks once.
  std::atomic<bool> write_pending_{false};

  internal::LightMutex mutex_;
  std::shared_ptr<Link> link_ ABSL_GUARDED_BY(mutex_);       // null before Open and after Release
  std::shared_ptr<StreamEnd> self_ ABSL_GUARDED_BY(mutex_);  // the same; the session refers to this
  Activity activity_ ABSL_GUARDED_BY(mutex_);                // handler's end, until it has finished
  WorkerTask* scheduled_ ABSL_GUARDED_BY(mutex_) = nullptr;  // until it runs or is rejected
  HeldPermit permit_ ABSL_GUARDED_BY(mutex_);  // of a handler on the I/O thread that has a limit
  std::shared_ptr<void> orphan_ ABSL_GUARDED_BY(mutex_);  // its place among the Orphans
  std::optional<BlockedWrite> write_before_open_ ABSL_GUARDED_BY(mutex_);  // precedes before_open_
  std::vector<Action> before_open_ ABSL_GUARDED_BY(mutex_);
  std::vector<absl::AnyInvocable<void()>> on_drain_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<StreamObserver> observer_ ABSL_GUARDED_BY(mutex_);  // until the end
  StreamInbox inbox_ ABSL_GUARDED_BY(mutex_);
  StreamOutbox outbox_ ABSL_GUARDED_BY(mutex_);
  TimeSlice read_slice_ ABSL_GUARDED_BY(mutex_), write_slice_ ABSL_GUARDED_BY(mutex_);
  uint64_t write_number_ ABSL_GUARDED_BY(mutex_) = 0;  // tells writes apart, for cancellation
  bool send_closed_ ABSL_GUARDED_BY(mutex_) = false;  // CloseSend or Finish was called, or no input
  bool released_ ABSL_GUARDED_BY(mutex_) = false;     // no session any more
  std::optional<absl::Status> end_ ABSL_GUARDED_BY(mutex_);  // how the stream ended
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_STREAM_END_H_
