// Link: one established connection: a Session, the Transport under it, and the I/O thread that both
// belong to. Moves the bytes, runs the handlers, and takes tasks of other threads from a queue.
//
// Life: made by a Peer after the handshake -> Start -> Close (or the transport or session fails) ->
// "down": every call and stream has ended, nothing gets in -> "gone": the transport is closed. A
// Link never comes back; the next connection is another one. Shared by its Peer, by streams,
// and by handlers that outlive the connection.
//
//   loop thread:   OnMessage -> session -> completions, handlers -> Flush -> transport.Write
//   other threads: Post(task) -> woken once per batch -> session -> Flush
//                  or, if no other call is in flight: session -> transport (link_direct.cc)
//                  and a blocking caller may read its response: transport -> session (link_loan.cc)
//
// Functions must be called on the loop's thread, unless they say otherwise.
#ifndef GRID_GRID_RUNTIME_LINK_LINK_H_
#define GRID_GRID_RUNTIME_LINK_LINK_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "grid/loop/loop_timer.h"
#include "grid/mux/session.h"
#include "grid/runtime/io/activity.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/call_cancellation.h"
#include "grid/runtime/link/caller_pace.h"
#include "grid/runtime/link/held_calls.h"
#include "grid/runtime/link/input_loan.h"
#include "grid/runtime/link/link_owner.h"
#include "grid/runtime/link/manager_context.h"
#include "grid/runtime/link/payload_compressor.h"
#include "grid/runtime/link/task_queue.h"
#include "grid/runtime/link/worker_responses.h"
#include "grid/runtime/scheduler/worker_pool.h"
#include "grid/transport/transport.h"
#include "handlers/completion.h"
#include "handlers/internal/reply_reader.h"
#include "handlers/requester.h"

namespace grid {

class StreamEnd;

struct LinkConfig {
  LinkTable::Key key;  // its owner adds the link to the table, and the link removes itself
  SessionConfig session;
  std::chrono::milliseconds write_stall{20'000};
  bool direct_writes = false;                 // other threads may write, if the transport allows it
  DrainScope peer_drain = DrainScope::kNone;  // as the handshake has announced it
};

class Link final : public std::enable_shared_from_this<Link>,
                   private TransportHandler,
                   private SessionHost {
 public:
  // `owner` keeps `context` alive. `activity` is released when the link is gone.
  Link(const LinkConfig& config, internal::ManagerContext& context, IoLoop& loop, Caller caller,
       std::unique_ptr<Transport> transport, std::shared_ptr<LinkOwner> owner, Activity activity);
  ~Link() override;

  // Takes over from the handshake. `first`: a message to write before anything else; may be nil.
  // With `writing` the transport is writing it already, and OnWritten has yet to come.
  void Start(Buffer first, bool writing);
  // After Start, before the loop runs on: the messages that have arrived since the handshake.
  void Receive(std::span<const std::string> messages);
  // Before Start. No handler starts until `loop` has run the functions that it has now. The library's
  // control calls, such as its heartbeats, do not wait.
  void DeferHandlersBehind(IoLoop& loop);
  bool Defers(const HandlerEntry& entry, Priority priority) const {
    return defers_ && !(entry.id.of_library() && priority == Priority::kControl);
  }
  void Defer(std::unique_ptr<WorkerTask> task) { deferred_.Append(std::move(task)); }
  // Ends every call with `status`, then closes the transport. Idempotent; not from inside a session
  // callback.
  void Close(const absl::Status& status, CloseCode code, std::string_view cause);

  // Refuses new calls of the peer, and tells it and the handlers so. `stay`: ExtensionFields::stay.
  // Idempotent.
  void Drain(TimePoint deadline, bool stay);
  // As Session::DrainProgram. Holds `calls` until the calls of the program's handlers have ended.
  void DrainProgram(Activity calls, bool stay);
  // After Drain: calls OnLinkDrained once more, as soon as that holds.
  void AwaitDrained();
  // Any thread. Whether a write has made no progress for so long that groups should avoid the peer.
  bool stalled() const { return stalled_; }
  // Any thread. When a large message, or a part of one, has last arrived. Other input may wait behind it.
  TimePoint bulk_input_at() const { return bulk_input_at_.load(std::memory_order_relaxed); }
  // Any thread. Which new calls the peer refuses.
  DrainScope peer_drain() const { return peer_drain_; }
  // Any thread. Whether the peer's drain has begun during this connection, and has asked us to stay.
  bool asked_to_stay() const { return asked_to_stay_; }
  // Rejects their waiting requests, notifies the running ones, and ends their streams.
  void OnHandlersRemoved(absl::FunctionRef<bool(const HandlerEntry*)> removed);
  // Ends each served stream for whose route `check` returns an error, with that error.
  void EndStreamsUnless(absl::FunctionRef<absl::Status(const CallRoute&)> check);
  // Adds the calls of both directions, except those that are among the Orphans.
  void ListIn(CallList& list);

  // Any thread. False when the link is down; `task` stays with the caller then. The link must be
  // alive at the call, but `task` may be all that keeps it so.
  bool Post(std::unique_ptr<LinkTask>& task);
  // As Post, but drops the task if the link is down. If another task calls this, both run in one
  // event, so that their output shares a write.
  void PostOrJoinEvent(std::unique_ptr<LinkTask> task);
  // As Post, for a function, which also runs if the link is down. Its loop must still run. Calls that
  // are made later, on any thread, do not overtake the ordered calls that the function starts.
  void PostFunction(absl::AnyInvocable<void()> function);

  // Any thread but the loop's. Each writes a small message on this thread if no other call is in flight
  // in its direction, or the caller is slow. They run no code of the program. False: nothing was done.
  //
  // As StartCall, for a payload that is compressed already. Takes `handler` only if it returns true.
  bool TryCallDirectly(const CallArgs& args, ReplyHandler& handler,
                       CallCancellation* cancellation) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // As Session::Answer. The attachment stays with `payload`.
  bool TryAnswerDirectly(const InboundRequest& request, RunningRequest& running,
                         const Buffer& payload, const Compressed& compressed,
                         MetadataView metadata) ABSL_NO_THREAD_SAFETY_ANALYSIS;

  // Submits `task` to the scheduler at the end of the present event.
  void Schedule(std::unique_ptr<WorkerTask> task) { for_workers_.push_back(std::move(task)); }
  WorkerResponses& worker_responses() { return worker_responses_; }
  // Holds a call that a worker has handed back, or schedules it again.
  void TakeBack(std::unique_ptr<WorkerTask> call);
  // Takes back a call that is deferred, held, or waits in the scheduler. Null for any other.
  std::unique_ptr<WorkerTask> Withdraw(WorkerTask& task);
  // Counts a call whose handler will not run, and returns its error.
  absl::Status CountShed(Shed why, const HandlerEntry& entry);

  // Sends a request, its payload compressed as `compression` says unless that was tried already;
  // completes through the loop.
  void StartCall(CallArgs&& args, const Compression& compression, ReplyHandler handler,
                 const std::shared_ptr<CallCancellation>& cancellation);
  void CancelCall(CallCancellation& cancellation);
  // For StreamEnd: the session to work on; changes are written after the present event.
  Session& session() {
    Hold();
    return session_;
  }
  void Changed();
  // Any thread. Whether a stream may complete the write of `bytes` before the session has them.
  bool TakeRoomAhead(size_t bytes) {
    const auto size = static_cast<int64_t>(bytes);
    return room_ahead_.fetch_sub(size, std::memory_order_relaxed) >= size;
  }
  // Calls a completion handler after the caller has returned: at the end of the present event,
  // before the output of that event is written, or else in an event of its own. Also while the link
  // goes down.
  void Later(ReadyCompletion completion);
  bool has_later_completions() const { return !ready_.empty(); }

  IoLoop& loop() const { return loop_; }
  LoopRef home() const { return {context_.loops, loop_.index()}; }
  const Caller& caller() const { return caller_; }
  const Extensions& extensions() const { return config_.session.extensions; }
  BufferPool& pool() const { return *context_.pool; }
  internal::ManagerContext& context() const { return context_; }
  const Activity& activity() const { return activity_; }
  // Loop thread. During an event the time when it began: the clock is read once for many messages.
  TimePoint Now() const { return in_event_ ? now_ : context_.clock->Now(); }
  // As Now, for starting a call. Reads the clock for a short one, so that its parent's work counts.
  TimePoint NowFor(TimePoint deadline) {
    if (in_event_ && deadline <= now_ + Session::kShortCall) now_ = context_.clock->Now();
    return Now();
  }
  // Whether the present event may start another call of a line, or should let other events run.
  bool EventHasTimeLeft() const {
    return context_.clock->Now() - event_began_ < InlineBudget::kMost;
  }
  bool down() const { return down_; }
  // False if the link is up, and its socket shows no sign of an end.
  bool MayHaveEnded() const { return down_ || transport_->HasUnreadInput(); }
  void CountBufferedLimit() {
    Hold();
    counters_.Count(Drop::kBufferedLimit);
  }
  // Any thread.
  const SessionCounters& counters() const { return counters_; }
  const PayloadCompressor& compressor() const { return compressor_; }

 private:
  class Borrower;
  class Event;

  // TransportHandler
  void OnMessage(BytesView message) override;
  MessagePlace Place(BytesView begun, size_t size) override;
  void OnPlacedMessage(BytesView head, BytesView tail) override;
  void OnReadEnd() override;
  bool PostponesRead() const override;
  void OnWritten() override;
  void OnClosed(CloseCause cause, std::string_view detail) override;
  // SessionHost
  void OnReply(PendingCall* call, BytesView payload) override;
  void OnCallFailed(PendingCall* call, const absl::Status& status) override;
  void OnResponseMetadata(PendingCall* call, MetadataView metadata) override;
  AttachmentMemory MemoryFor(PendingCall* call, size_t size) override;
  Admit OnRequest(const HandlerEntry& entry, const InboundRequest& request,
                  RunningRequest** running) override;
  void OnRequestCancelled(RunningRequest* running, const absl::Status& why) override;
  void OnRequestOutlived(RunningRequest* running) override;
  void OnRequestDraining(RunningRequest* running) override;
  void OnPeerDraining(DrainScope scope, bool stay) override;
  StreamSink* OnStream(const HandlerEntry& entry, const InboundStream& stream) override;
  void OnSessionEnd(SessionEnd why, std::string_view detail) override;

  bool Intercepts(const HandlerEntry& entry) const {
    return has_interceptors_ && !internal::IsInterceptedInHandler(entry.id, entry.subroute);
  }
  [[gnu::noinline]] Admit ServeIntercepted(const HandlerEntry& entry, InboundRequest request,
                                           RunningRequest** running);
  [[gnu::noinline]] StreamSink* ServeIntercepted(const HandlerEntry& entry, InboundStream stream);
  // `report`: null if the request was not intercepted.
  Admit ServeTimed(const HandlerEntry& entry, const InboundRequest& request,
                   RunningRequest** running, const internal::OutcomeReport* report);
  Admit Serve(const HandlerEntry& entry, const InboundRequest& request, RunningRequest** running,
              const internal::OutcomeReport* report);
  // Every way from the loop into the session, or to `writing_` and the timers, passes this.
  void Hold() { loop_.lock().Hold(); }
  // link_direct.cc
  std::unique_lock<LoopLock> LockIfQuiet(PayloadRef payload) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  void WriteDirectly(std::unique_lock<LoopLock> lock) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  bool NeedsEvent() const;
  void AfterDirectWrite(bool written);
  // link_loan.cc
  InputLoan::Step StepOfCall(const CallArgs& args, const ReplyHandler& handler, TimePoint now);
  bool HasNoCalls() const;
  void LendInput();
  void RecallInput();
  void OnLoanTimer();

  void StartDeferredCalls();
  // Calls that are held while the link is full.
  void StartHeldCalls();
  void HoldScheduledCalls();

  void RunTasks();
  void RunReady();
  void Settle();
  void PostEvent();
  void BeginEvent();
  // `last`: the thread returns to its io_context next. `of_read`: it is inside OnReadEnd.
  void EndEvent(bool last, bool of_read = false);
  void Flush();
  bool Write(std::span<const MessageParts> messages);
  bool WriteOne(MessageParts message);
  void FinishWrite();
  void AwaitWritten();
  void Down(const absl::Status& status, std::string_view cause);
  void ArmTimer();
  void OnSessionTimer();
  void OnStallTimer();
  // Logs a warning if the drain waits for a silent peer after `delay`, or at a later check.
  void WatchDrain(Duration delay);

  const LinkConfig config_;
  internal::ManagerContext& context_;
  Dispatcher* const dispatcher_;  // of this loop; null: calls go straight to the pool
  IoLoop& loop_;
  LoopRunner* const runner_;  // of loop_; null if the program runs it
  const Caller caller_;
  const bool has_interceptors_;
  const std::shared_ptr<LinkOwner> owner_;
  Activity activity_;
  Activity program_calls_;
  std::shared_ptr<Link> self_;  // from Start until the transport is closed

  SessionCounters counters_;
  uint64_t bytes_reported_ = 0;  // to runner_
  Session session_;
  WorkerResponses worker_responses_;
  HeldCalls held_;
  HeldCalls deferred_{session_};
  bool defers_ = false;
  const PayloadCompressor compressor_;
  std::unique_ptr<Transport> transport_;
  const bool writes_directly_;
  const bool lends_input_;
  InputLoan loan_;
  std::shared_ptr<internal::ReplyReader::Source> borrower_;  // null in InputLoan's state kOwn
  std::optional<LoopTimer> loan_timer_;
  TaskQueue tasks_;
  WorkerTasks for_workers_;  // until the event ends

  Buffer first_;
  Buffer joined_;  // the message being written, if the transport can't write it in two parts
  bool in_event_ = false;  // Settle follows by itself
  bool alone_ = true;      // no other link of this loop has read since the last event
  TimePoint event_began_;
  TimePoint now_;              // of the event, or of its present WebSocket message
  bool event_posted_ = false;  // an event has been posted, and Settle follows with it
  // Completions for the end of the event, oldest first. While there are any, an event is under way
  // or posted.
  std::vector<ReadyCompletion> ready_;
  bool tasks_join_event_ = false;
  bool gathers_ = false;  // Transport::CanGather
  bool writing_ = false;
  bool down_ = false;
  bool drained_ = false;  // the owner was told
  // What ended the session, until Settle acts on it.
  std::optional<SessionEnd> session_end_;
  std::string session_end_detail_;

  std::optional<LoopTimer> timer_;
  TimePoint timer_at_ = TimePoint::max();
  std::optional<LoopTimer> stall_timer_;
  bool stall_armed_ = false;
  uint64_t stall_progress_ = 0;
  TimePoint stall_since_;
  std::atomic<bool> stalled_{false};
  std::atomic<int64_t> room_ahead_{0};
  CallerPace pace_;
  std::atomic<DrainScope> peer_drain_{config_.peer_drain};
  std::atomic<bool> asked_to_stay_{false};
  std::atomic<TimePoint> bulk_input_at_{};
};

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_LINK_LINK_H_
