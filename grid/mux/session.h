// Session: one end of one established connection, as a state machine without I/O.
//
// Messages in (OnMessage), batches of messages out (StartWrite / FinishWrite), the time as an
// argument. It keeps calls, streams, credits, keep-alive and merging as in grid/docs/internals/protocol.md,
// knows no thread, no socket and no clock, and allocates nothing per message once warm. It reports
// outcomes through the callbacks of session_host.h, after its own state is final, so they may call
// it again.
//
// Owned by a Link (grid/runtime), which moves the bytes; one thread at a time calls it.
//
//   Session s(config, handlers, pool, host, now);
//   s.StartCall({.handler = 78, .payload = AsBytes("hi"), .deadline = now + 1s}, call, now);
//   while (s.CanStartWrite()) { transport.Write(s.StartWrite()); ... s.FinishWrite(); }
//   s.OnMessage(bytes, now);       // ... host.OnReply(call, payload)
#ifndef GRID_GRID_MUX_SESSION_H_
#define GRID_GRID_MUX_SESSION_H_

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/mux/call_ledger.h"
#include "grid/mux/counters.h"
#include "grid/mux/held_bytes.h"
#include "grid/mux/keepalive.h"
#include "grid/mux/memory_share.h"
#include "grid/mux/mux_table.h"
#include "grid/mux/ordered_calls.h"
#include "grid/mux/output_queue.h"
#include "grid/mux/rate_limit.h"
#include "grid/mux/reassembly.h"
#include "grid/mux/server_table.h"
#include "grid/mux/session_host.h"
#include "grid/mux/stream_mux.h"
#include "grid/mux/timer_wheel.h"
#include "handlers/delivery.h"
#include "handlers/handler_table.h"
#include "handlers/parent_call.h"
#include "handlers/priority.h"
#include "handlers/stream_window.h"
#include "serialization/buffer_pool.h"
#include "serialization/control_payloads.h"
#include "serialization/extensions.h"
#include "serialization/message.h"
#include "serialization/payload_ref.h"
#include "serialization/subroute_id.h"
#include "serialization/zstd_codec.h"

namespace grid {

struct SessionConfig {
  // Set the CRC on messages: unless both hosts are https.
  bool checksums = true;
  // The session is both ends of a node's connection to itself.
  bool to_self = false;
  // The session is both ends, and makes its calls for a client. They are counted only as served.
  bool relays = false;
  // What both ends speak.
  Extensions extensions = {};
  std::shared_ptr<ZstdCodec> codec = nullptr;  // where they speak zstd
  size_t max_message_bytes = size_t{32} << 20;
  ReassemblyLimits reassembly = {};  // where both ends speak fragments
  size_t max_output_bytes = size_t{64} << 20;
  bool automatic = true;            // Limits::automatic
  uint32_t max_inflight = 100'000;  // per direction; below 1 << MuxTable::kIndexBits
  uint32_t max_resets = 10'000;     // as in Limits
  uint32_t resets_per_second = 1'000;
  uint64_t max_window_bytes = uint64_t{256} << 20;
  std::shared_ptr<MemoryTotals> memory = std::make_shared<MemoryTotals>();  // the manager's
  std::chrono::milliseconds default_timeout{60'000};
  std::chrono::milliseconds ping_interval{10'000};
  std::chrono::milliseconds stream_ping_interval{15'000};
  // Where mux ids begin: random, per connection.
  uint32_t first_generation = 0;
  // The wall clock at the `now` of the constructor: what pings carry.
  WallTime wall_start;
  // Of the session's thread; outlives the session. Null: nobody counts calls by handler.
  CallLedger* calls = nullptr;
  std::string peer = {}, peer_address = {};  // for those who watch calls

  // Whether there is no other end that could die. A silence then means that this process was paused.
  bool is_both_ends() const { return to_self || relays; }
};

struct CallArgs {
  uint16_t handler = 0;
  const SubrouteId* subroute = nullptr;  // already for this handler
  PayloadRef payload = {};
  TimePoint deadline = {};
  Priority priority = Priority::kDefault;
  Compressed compressed = {};  // what `payload` was before compression; only with zstd
  const CallMeta& meta = kNoMeta;
  uint32_t fingerprint = 0;  // HandlerId::fingerprint
  bool ordered = false;      // HandlerId::ordered
  bool is_retry = false;
};

struct StreamArgs {
  uint16_t handler = 0;
  const SubrouteId* subroute = nullptr;
  BytesView initial = {};
  TimePoint deadline = TimePoint::max();
  bool has_input = false;
  uint32_t in_capacity = 1;
  uint32_t out_capacity = 1;
  StreamWindow window = {};  // instead of out_capacity, where credits are spoken
  bool read_pieces = false;  // OnPiece, where fragments are spoken too
  Priority priority = Priority::kDefault;
  Compressed compressed = {};  // what `initial` was before compression
  CallMeta meta = {};
  uint32_t fingerprint = 0;  // HandlerId::fingerprint
  bool of_library = false;   // HandlerId::of_library
};

class Session {
 public:
  // A call with at most this time left states it in microseconds. Others can spare a millisecond.
  static constexpr std::chrono::milliseconds kShortCall{10};

  // `handlers`, `pool`, `counters` and `host` must outlive the session.
  Session(const SessionConfig& config, const HandlerTable& handlers, BufferPool& pool,
          SessionCounters& counters, SessionHost& host, TimePoint now);
  ~Session();
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // --- The wire ---

  // One whole WebSocket message.
  void OnMessage(BytesView message, TimePoint now);
  // In place of OnMessage, and without any callback, if `message` is the successful response to the call
  // `mux_id` and has only a payload: ends that call, and returns it. Otherwise null, and nothing has changed.
  PendingCall* TakePlainResponse(BytesView message, uint64_t mux_id, TimePoint now,
                                 BytesView* payload);
  // For a message of `size` bytes that begins with `begun`: if it is a Split, the place of its tail
  // in the payload that it continues. Otherwise empty. Valid until the session is called again.
  MutableBytes RoomForTail(BytesView begun, size_t size, size_t* head_bytes);
  // As OnMessage, for a Split whose tail was read into that place.
  void OnSplitMessage(BytesView head, BytesView tail, TimePoint now);
  // Whether there is something to write. First drops what is no longer wanted.
  bool CanStartWrite() {
    if (!output_.CanStartWrite()) return false;
    PruneNext();
    return output_.CanStartWrite();
  }
  bool ShouldWrite() const { return output_.IsRipe(calls_.size()); }
  // Whether to write the answers so far. Only for an end that makes no calls itself: the peer sent
  // the requests of one WebSocket message together, and can go on with their answers together.
  bool ShouldAnswer() const { return calls_.size() == 0 && output_.PaysForWrite(); }
  // Whether only large payloads wait: then the writer may handle other events first.
  bool OnlyBulkWaits() const { return output_.OnlyLanesWait(); }
  // Only directly after CanStartWrite.
  MutableBytes StartWrite() {
    const MutableBytes bytes = output_.StartWrite();
    PruneSoon();
    return bytes;
  }
  // Adds further WebSocket messages to that write, as far as it is worth it.
  void Gather() {
    while (output_.has_waiting()) {
      PruneNext();
      if (!output_.ExtendWrite()) return;
    }
  }
  // The messages of the write. Only where both ends speak `bulk` have they more than a head.
  std::span<const MessageParts> writing_parts() const { return output_.writing_parts(); }
  BytesView writing_tail() const { return writing_parts().front().tail; }
  bool writing() const { return output_.writing(); }
  void FinishWrite() {
    output_.FinishWrite();
    GoOn();
  }
  // FinishWrite without GoOn, which runs callbacks. GoOn must follow unless the session IsQuiet.
  void FinishDirectWrite() { output_.FinishWrite(); }
  // Whether no message and no release waits, and nothing waits for the output to become shorter.
  bool IsQuiet() const {
    return !output_.has_waiting() && !has_output_waiters_ && !draining_ && !program_draining_ &&
           !answer_due_ && !output_.has_unneeded();
  }
  // Before FinishWrite, if the socket did not take the batch at once.
  void OnSlowWrite(TimePoint now) {
    // A write to the own session always ends in a later event, which says nothing about a rate.
    if (!config_.is_both_ends()) output_.OnSlowWrite(now);
    // On a slow link our Ping waits behind data that is with the kernel already. A full batch that has
    // come through is therefore as good as a Pong.
    if (output_.writing_bytes() >= OutputQueue::kBatchBytes / 2) keepalive_.OnAlive(now);
  }
  // A part of a message has arrived at that time.
  void OnBytesReceived(TimePoint at) { keepalive_.OnAlive(at); }
  // See OutputQueue.
  bool WriteKeepsPayloads() const { return output_.WriteKeepsPayloads(); }
  void ReleaseTails() { output_.ReleaseTails(); }
  // Drops the attachments that the session no longer needs. That runs the program's code, so it must
  // not be called from a callback.
  void ReleaseAttachments() { output_.ReleaseAttachments(); }
  Attachment TakeUnneededAttachment() { return output_.TakeUnneeded(); }
  // Resumes what waits for the output to become shorter. Must also be called after each event:
  // calls that end remove their messages from the output.
  void GoOn() {
    if (!ended_) share_.SetBacklog(output_.bytes() - output_.large_bytes(Lane::kRequest));
    if (has_output_waiters_) ResumeWaiters();
    if (answer_due_) AnswerDrain();
    if (drain_notice_due_) NotifyOfDrain();
    if (!output_.CanStartWrite()) PruneSoon();
  }

  // --- Time ---

  // For the functions that are not given the time, but need it: CanStartWrite, CancelCall,
  // CancelStream, Finish, Reject, Shutdown.
  void SetTime(TimePoint now) { now_ = now; }
  // When OnTimer is due; may be earlier than needed.
  TimePoint NextTimer() const { return wheel_.Next(); }
  void OnTimer(TimePoint now);

  // --- Calls ---

  // Sends a request and returns its mux id. Keeps `call`, which must not be null, until the host is
  // told its outcome or CancelCall returns it; a session that is destroyed without Shutdown does
  // neither. On an error, which carries its delivery class, `call` is not kept.
  absl::StatusOr<uint64_t> StartCall(const CallArgs& args, PendingCall* call, TimePoint now);
  // Cancels a call, tells the peer, and returns what StartCall was given. Null when the call has
  // ended already. Sets `delivery`, unless that is null, to how far the call came.
  PendingCall* CancelCall(uint64_t mux_id, Delivery* delivery = nullptr);

  // Answers a request. `running`: what OnRequest gave, or nullptr inside OnRequest. A late answer
  // is dropped.
  void Answer(const InboundRequest& request, RunningRequest* running, PayloadRef payload,
              TimePoint now, const Compressed& compressed = {}, MetadataView metadata = {});
  void AnswerError(const InboundRequest& request, RunningRequest* running,
                   const absl::Status& error, TimePoint now, MetadataView metadata = {});
  // Instead, when the request's payload could not be decompressed: the handler has not run.
  void RefuseCompressed(const InboundRequest& request, RunningRequest* running,
                        CompressionFault fault, TimePoint now);
  // Instead, when the handler has not run, and never will. A caller that still waits is told `why`.
  void Reject(const InboundRequest& request, RunningRequest* running, const absl::Status& why);
  // Inside OnRequest, instead of Answer: an interceptor has refused the request.
  void Deny(const InboundRequest& request, const absl::Status& why);
  // What the caller is told after Admit::kRefused.
  static absl::Status NoRoomError();
  // The error for an attachment, unless takes_attachments().
  static absl::Status NoAttachmentsError();
  bool takes_attachments() const { return config_.extensions.bulk != 0; }

  // --- The backlog of responses ---

  bool has_backlog() const { return AnswerBytes() > MemoryShare::kLeastBacklog; }
  // By how many bytes the backlog may grow before memory is short.
  size_t RoomForResponses() const;
  // The handler's largest response to this peer; 0 if all were small.
  size_t LargestResponseOf(const HandlerEntry& entry) const;
  // The handler was removed, and its calls have ended.
  void Forget(const HandlerEntry& entry) { largest_responses_.erase(&entry); }

  // --- Streams ---

  absl::StatusOr<StreamMux*> OpenStream(const StreamArgs& args, StreamSink* sink, TimePoint now);

  enum class SendResult {
    kSent,
    kNoCredit,
    kTooBig,
    kOutputFull,
    kClosed,
    kInPieces,
    kNoPieces,
    kNoAttachments
  };
  // Sends one message, if there is credit. kNoCredit: OnSendable will follow. With the extension
  // `credits`, whose windows are large, it also stands for a message that would fill more than half
  // of max_output_bytes. kTooBig, kOutputFull: a limit (payload_limit(), max_output_bytes); nothing
  // was sent. kClosed: after CloseSend, Finish or the end. kInPieces: use SendPiece, because a
  // message that it began has not ended, or because the peer reads in pieces and this message is
  // larger than a fragment and not compressed. kNoAttachments: the peer takes none, or reads in pieces.
  SendResult Send(StreamMux* mux, PayloadRef payload, const Compressed& compressed = {});
  // The largest message that Send can refuse only for the moment (kNoCredit) or because the stream
  // has ended. Nothing without the extension `credits`, or in the middle of a message in pieces.
  std::optional<size_t> LargestSureMessage(const StreamMux& mux) const {
    if (config_.extensions.credits == 0 || mux.sending.open) return std::nullopt;
    return mux.peer_reads_pieces ? std::min<size_t>(payload_limit(), config_.extensions.fragments)
                                 : payload_limit();
  }
  // How many bytes of unfragmented messages all streams together can send without waiting for the output.
  size_t SureRoomForStreams() const;
  // Sends the next piece of a message, which ends it if `last`. `*sent`: how many bytes of
  // `payload` have been sent; what is sent now is added. kNoCredit: call it again for the rest
  // after OnSendable. kNoPieces: the peer does not read this stream in pieces.
  SendResult SendPiece(StreamMux* mux, BytesView payload, bool last, size_t* sent);
  // The program has read `messages` messages, `bytes` of payload together. Gives the peer credit
  // for others, sooner or later.
  void Consumed(StreamMux* mux, uint32_t messages, size_t bytes, TimePoint now);
  // Caller's end: asks for StreamSink::OnReadReceipt. A peer may ignore the request.
  void RequestReadReceipt(StreamMux* mux);
  // How much more the program may read before a call of Consumed would send credit. `read` is the
  // amount that it has already read, and that has not been passed to Consumed yet.
  Credits UntilGrant(const StreamMux& mux, Credits read) const {
    return config_.extensions.credits != 0 ? mux.receive.UntilGrant(read) : Credits();
  }
  // Handler's end: asks the caller for credit for one last write of `bytes`, even if it does not read.
  // Idempotent. The caller may ignore the request.
  void RequestLastCredit(StreamMux* mux, size_t bytes);
  // Caller's end: nothing more follows. Idempotent.
  void CloseSend(StreamMux* mux);
  // Caller's end: cancels the stream and tells the peer. The sink is not called; `mux` is gone.
  void CancelStream(StreamMux* mux);
  // Handler's end: the handler has returned. The end is sent as soon as there is a credit for it.
  // `mux` must not be used afterwards, and the sink is not called any more.
  void Finish(StreamMux* mux, const absl::Status& status);
  // Instead of Finish, when the handler has not run, and never will.
  void Reject(StreamMux* mux, const absl::Status& why, Drop counter = Drop::kHandlerRefused);
  // Either end: ends the stream with `status`, which must not be OK, and tells the peer. The sink
  // gets OnEnd, unless the stream is over already (handler's end).
  void Abort(StreamMux* mux, const absl::Status& status);

  // --- Draining ---

  // A drain of the program's handlers only, which may precede Drain. The library's own go on serving.
  // `stay`: ExtensionFields::stay. Idempotent.
  void DrainProgram(bool stay = false);
  // Whether the calls have ended that those handlers were serving then.
  bool ProgramDrained() const { return program_calls_.empty(); }
  // Rejects new calls of the peer from now on, tells it so where both speak `goaway`, and tells the
  // running handlers, which go on. `deadline`: when the connection will be closed at the latest.
  // Idempotent.
  void Drain(TimePoint deadline, TimePoint now, bool stay = false);
  // After Drain: no call of the peer's runs or is on its way, and all answers have been written. Of
  // a peer without `goaway` calls may be on their way.
  bool Drained() const {
    return draining_ && drain_answered_ && serving_.empty() && output_.bytes() == 0 &&
           (!config_.to_self || calls_.size() == 0);
  }
  // After Drain: the peer has confirmed that it sends no more calls, or is not expected to.
  bool drain_answered() const { return drain_answered_; }
  // The peer drains: our new calls fail (rejected).
  bool peer_draining() const { return peer_drain_ == DrainScope::kAll; }
  // The lines of the ordered calls that the peer may still run if the connection ends now.
  std::vector<uint64_t> UnfinishedLines();
  // Counts those of an earlier session with the same process as abandoned.
  void TakeOverLines(const std::vector<uint64_t>& lines);

  // --- The end ---

  // Ends every call and stream with `status` (made not-sent for calls that never left), tells
  // handlers, and refuses everything afterwards. Idempotent.
  void Shutdown(const absl::Status& status);

  using RequestVisitor = absl::FunctionRef<void(RunningRequest*)>;
  using StreamVisitor = absl::FunctionRef<void(StreamSink*)>;
  // Calls one of the two for each handler that has not ended, the oldest first.
  void ForEachRunning(RequestVisitor request, StreamVisitor stream) {
    VisitRunning(serving_.Ids(), request, stream);
  }
  // The same for the `chosen` handlers, the newest call first. `chosen` may only compare the pointer.
  void ForEachToWithdraw(absl::FunctionRef<bool(const HandlerEntry*)> chosen,
                         RequestVisitor request, StreamVisitor stream);
  // Visits each of our own requests and streams, with its deadline. `visit` must not call the session.
  void ForEachOutgoing(absl::FunctionRef<void(const ClientMux&, TimePoint)> visit);

  // Whether a message of the peer is accepted although other peers have used up the budget: a stream
  // message that had credit, or a small call of a peer that has few.
  Overdraft OverdraftFor(Op op, size_t bytes) const;
  // Whether the peer may make us hold `bytes` more. It may hold four times as much of the pool as
  // is left for others, so the peer with the backlog is refused before the pool is full.
  // `own`: held already for the payload in question. It does not count, so that a single payload
  // can be as large as the pool allows.
  bool WithinShare(Overdraft overdraft, size_t bytes, size_t own = 0) const;
  // The overdraft with which the peer may make us hold `bytes` more for `route`; nothing if it may not.
  // That is `usual` within the peer's share. A route that holds few bytes needs no share and has an
  // overdraft, so that a hung disk can't shut out the others. A null `route` stands for responses to us.
  std::optional<Overdraft> AdmitBytes(const HandlerEntry* route, Overdraft usual, size_t bytes,
                                      size_t own = 0) const;

  // Inside OnRequest, OnReply and OnData: the payload, if it came in fragments or compressed, so
  // that it need not be copied; otherwise nil. Once. The view that came with the callback stays
  // valid while the Buffer is.
  Buffer TakePayload() { return std::move(inbound_.assembled); }
  // Before that: the payload's attachment; null if it has none.
  const Attachment* attachment() const {
    return inbound_.assembled.has_attachment() ? &inbound_.assembled.attachment() : nullptr;
  }

  bool ended() const { return ended_; }
  // The largest payload that can be sent, and the option that says so.
  size_t payload_limit() const {
    return config_.extensions.fragments != 0 ? config_.reassembly.max_payload_bytes
                                             : config_.max_message_bytes - kMaxMessageOverhead;
  }
  std::string_view payload_limit_name() const {
    return config_.extensions.fragments != 0 ? "max_payload_bytes" : "max_message_bytes";
  }
  size_t output_bytes() const { return output_.bytes(); }
  const SessionCounters& counters() const { return counters_; }
  // For tests: nothing is left in any table.
  bool Idle() const { return calls_.size() == 0 && serving_.empty() && reassembly_.empty(); }

 private:
  enum TimerKind : uint8_t {
    kCallDeadline,
    kRequestDeadline,
    kStreamDeadline,
    kStreamPing,
    kPing,
    kReassembly,
    kLinger,
    kOutlived,
    kPrune,
  };

  // The values of Seq in a Disconnect that does not end the connection.
  static constexpr uint32_t kDrainBegins = 0, kDrainAnswered = 1, kProgramDrains = 2;

  // Where an outgoing message waits to be written.
  enum class Room : uint8_t { kControl, kLargeRequests, kLargeOfStreams, kOthers, kCount };
  // Bytes of messages with Priority::kControl, beside max_output_bytes.
  static constexpr size_t kControlBytes = size_t{1} << 20;
  // Calls of that priority, beside max_inflight.
  static constexpr size_t kControlCalls = 1'000;
  // Large payloads of any length.
  static constexpr size_t kLargeAtOnce = 4;
  // The calls of a peer are small up to this part of the budget together: 256 KiB by default.
  static constexpr size_t kSmallCallsPerBudget = 4096;

  // How often a backlog in the output is searched for messages of calls that have ended.
  static constexpr std::chrono::milliseconds kPruneEvery{100};

  // A stream that has been told to wait for room in the output; it may have ended.
  struct Waiter {
    uint64_t id;
    StreamMux::Side side;
  };

  // session.cc
  void Dispatch(BytesView bytes, bool inside_merged);
  void CountReceived(const Message& message, size_t bytes);
  void FailToDecode(DecodeError error);
  void Process(const Message& message);
  void Handle(const Message& message);
  void Fail(SessionEnd why, std::string_view detail);
  void OnPing(const Message& message);
  void OnPong(const Message& message);
  void OnPingTimer();
  void SendPing();
  void SendPong(const Message& ping, const PongMessage& pong);
  // Sets the remaining flags and queues the message. `payload`: the message's payload, if its
  // Buffer may be taken; any other is ignored.
  OutputQueue::Ticket Push(Message& message, Priority priority = Priority::kDefault,
                           PayloadRef payload = {});
  // Queues the message with `payload`, which was compressed as `compressed` says. Adds an extension
  // block if `compressed` or `fields` (may be null) needs one.
  OutputQueue::Ticket PushPayload(Message& message, Priority priority, PayloadRef payload,
                                  const Compressed& compressed, ExtensionFields* fields = nullptr) {
    message.payload = payload.view();
    if (fields == nullptr && !compressed.tried()) return Push(message, priority, payload);
    return PushCompressed(message, priority, payload, compressed, fields);
  }
  OutputQueue::Ticket PushExtended(Message message, const ExtensionFields& fields,
                                   Priority priority, PayloadRef payload = {});
  bool TakeFields(Message* message);
  Message CopyOf(const Message& message) const;
  void CheckOutput();
  size_t MaxInflight(Priority priority) const {
    const size_t more = priority == Priority::kControl ? kControlCalls : 0;
    return std::min(config_.max_inflight + more, (size_t{1} << MuxTable::kIndexBits) - 1);
  }
  // A message with an attachment below this size is copied into a batch, and needs no lane.
  size_t SmallAttachmentLimit() const {
    return std::min(SplitSize::kLeast, Fragmenter::BytesOf(config_.extensions.fragments));
  }
  // The size to ask for room with.
  size_t OutputSizeOf(PayloadRef payload) const {
    const size_t size = payload.size() + payload.attached_bytes();
    if (size == payload.size() || size < SmallAttachmentLimit()) return size;
    return std::max<size_t>(size, config_.extensions.fragments + 1);
  }
  // Of the message being processed: its payload and its attachment.
  size_t BytesIn(const Message& message) const {
    return message.payload.size() + inbound_.attached_bytes;
  }
  Room RoomFor(Lane::Kind kind, size_t payload, Priority priority) const;
  bool OutputAllows(Lane::Kind kind, size_t payload, Priority priority, size_t reserved = 0) const;
  size_t AnswerBytes() const;
  size_t MostAnswerBytes() const { return 2 * config_.max_output_bytes + payload_limit(); }
  WireTime WallAt(TimePoint at) const;
  Priority AnswerPriority(const HandlerEntry& entry) const;

  // session_calls.cc
  void OnRequest(const Message& message, const HandlerEntry* entry);
  void OnResponse(const Message& message);
  void OnMuxConnectError(const Message& message);
  void OnDisconnectClientMux(const Message& message);
  void OnDisconnectServerMux(const Message& message);
  void OnCallDeadline(ClientMux* mux);
  void OnRequestDeadline(ServerMux* mux);
  PendingCall* ForgetCall(ClientMux* mux, Delivery delivery);
  void EndCall(ClientMux* mux, const absl::Status& status);
  void SendMuxConnectError(const Message& request, const absl::Status& why,
                           Priority priority = Priority::kDefault,
                           TimePoint deadline = TimePoint::max());
  void RefuseUnknownHandler(const Message& request);
  const HandlerEntry* FindHandler(const Message& message);
  bool HasLeft(const ClientMux& mux);
  bool EndRunning(const InboundRequest& request, RunningRequest* running, absl::StatusCode code,
                  BytesView payload = {}, size_t attached = 0);
  // Where a call of ours, or of a handler of ours, is counted from now on.
  CountedCall BeginCalled(uint16_t handler, const SubrouteId* subroute, size_t payload,
                          const TraceContext& trace);
  // Sets CallMeta::span.
  CountedCall BeginServed(const HandlerEntry& entry, size_t payload, CallMeta& meta);
  CountedCall Begin(CallCounters& counters, size_t payload, const TraceContext& trace);
  std::string TooBig(std::string_view what, size_t payload) const;
  // `payload`: its bytes before compression; `wire`: those after it; `extension`: those of a block.
  absl::Status CheckOutgoing(Lane::Kind kind, uint16_t handler, size_t payload, size_t wire,
                             size_t extension, Priority priority, TimePoint deadline);
  bool AdmitInbound(const Message& message, const HandlerEntry& entry);
  ServerMux* AddServer(const Message& message, const HandlerEntry& entry);
  void RemoveServer(ServerMux* mux);
  void CountServed();

  // session_encoding.cc: metadata
  // Whether a Request or ConnectMux needs an extension block.
  bool IsExtended(uint16_t handler, Priority priority, const CallMeta& meta) const {
    const Extensions& spoken = config_.extensions;
    return (spoken.meta != 0 && !meta.empty()) || handler > UINT8_MAX ||
           (spoken.fragments != 0 && priority != Priority::kDefault);
  }
  // ExtensionFields::nested_us for an outgoing call with `payload` bytes; 0 omits the key.
  uint16_t NestedUs(TimePoint deadline, size_t payload) const {
    return deadline > now_ + kShortCall ? 0 : NestedUsOfShortCall(deadline, payload);
  }
  uint16_t NestedUsOfShortCall(TimePoint deadline, size_t payload) const;
  // RequestContext::excess_us for the call being processed. A short call without nested_us keeps its
  // whole time, because it can't spare a millisecond.
  uint16_t ReceivedExcess(const Message& message) const {
    if (message.deadline_ms > kShortCall.count()) return internal::kMaxExcessUs;
    if (inbound_.fields.nested_us == 0) return 0;
    const int excess =
        static_cast<int>(message.deadline_ms) * 1000 - (inbound_.fields.nested_us - 1);
    return static_cast<uint16_t>(std::clamp<int>(excess, 0, internal::kMaxExcessUs));
  }
  // The most bytes that the block of a Request or ConnectMux adds.
  size_t BlockBytes(const CallMeta& meta) const {
    const size_t metadata = meta.metadata.bytes().size();
    const bool large = metadata > Metadata::kSmallBytes && config_.extensions.meta >= kMetaLarge;
    return kMaxExtensionOverhead + (meta.trace_state.empty() ? 0 : 1 + kMaxTraceStateField) +
           (large ? metadata : 0);
  }
  void CountLeftOut(const CallMeta& meta);
  OutputQueue::Ticket PushOpening(Message& message, Priority priority, PayloadRef payload,
                                  const Compressed& compressed, const CallMeta& meta,
                                  ExtensionFields fields);
  bool TakeMeta(const Message& message, CallMeta* meta);
  // The bytes that a block's large fields may take beside a payload of this size.
  size_t RoomBeside(size_t payload) const;
  // The bytes of `metadata` if a response with this payload can carry them; otherwise nil.
  BytesView ResponseMetadata(MetadataView metadata, size_t payload);
  void TakeResponseMetadata(PendingCall* call);

  // session_encoding.cc: errors
  OutputQueue::Ticket PushError(Message message, const absl::Status& error, Priority priority,
                                MetadataView metadata = {});
  OutputQueue::Ticket PushWithStatus(Message message, const absl::Status& error, Priority priority,
                                     MetadataView metadata = {});
  absl::Status RemoteError(std::string_view text, absl::StatusCode code, Delivery delivery);

  // session.cc: draining
  void SendDrainNotice(Message notice, bool stay);
  void OnDisconnect(const Message& message);
  void AnswerDrain();
  absl::Status PeerDrainingError();
  bool AdmitWhileDraining(const Message& message);
  void VisitRunning(const std::vector<uint64_t>& ids, RequestVisitor request, StreamVisitor stream);
  void NotifyOfDrain();
  void NotifyCallersOfDrain(DrainScope scope);

  // session_overload.cc
  bool HoldsFewBytes(const HandlerEntry* route, size_t more) const;
  void HoldUnread(StreamMux* mux, size_t bytes);
  void PruneSoon() {
    if (output_.has_waiting() && !prune_timer_.set()) wheel_.Set(&prune_timer_, now_ + kPruneEvery);
  }
  void PruneNext() {
    output_.PruneNext(now_, [this](const MessageNote& note) { return HasEnded(note); });
    if (!output_.late().empty()) ReportLate();
  }
  void ReportLate();
  void OnPruneTimer();
  bool HasEnded(const MessageNote& note);
  void ForgetAnswers(uint64_t id);
  void CountCancelled(ServerMux* mux);
  void AwaitHandler(ServerMux* mux, TimerKind kind);
  void OnOutlived(ServerMux* mux);
  void OnLingerTimer(ServerMux* mux);
  void StopLingering(ServerMux* mux);
  bool RefuseLingering(const Message& message, const HandlerEntry& entry);
  void CountBrokenStream();

  // session_streams.cc
  void OnConnectMux(const Message& message);
  void OnAckMux(const Message& message);
  void OnStreamMessage(const Message& message, StreamMux::Side side);
  void OnStreamData(const Message& message, StreamMux* mux);
  StreamMux* FindStream(uint64_t id, StreamMux::Side side);
  StreamMux* FindAlive(uint64_t id, StreamMux::Side side);
  bool CheckSequence(const Message& message, StreamMux* mux);
  bool CheckCredit(StreamMux* mux);
  void EndCallerStream(StreamMux* mux, const absl::Status& status);
  void EndHandlerStream(StreamMux* mux, const absl::Status& status);
  void SendEnd(StreamMux* mux);
  void SendStreamOp(StreamMux* mux, Op op, uint8_t flags, PayloadRef payload,
                    const Compressed& compressed = {}, ExtensionFields* fields = nullptr);
  void SendStreamError(StreamMux* mux, const absl::Status& error);
  void SendDisconnect(uint64_t mux_id, Op op, const absl::Status& error,
                      Priority priority = Priority::kDefault);
  std::unique_ptr<StreamMux> NewStream(StreamMux::Side side, uint64_t id, TimePoint deadline);

  // session_credits.cc
  void OnUnblock(const Message& message, StreamMux* mux);
  void TakeCredits(StreamMux* mux, Credits credits);
  void GrantLastCredit(StreamMux* mux, uint64_t bytes);
  bool LacksMemory(Room room) const;
  bool WaitForOutput(StreamMux* mux, size_t payload);
  void ResumeWaiters();
  void SendGrant(StreamMux* mux, Op op, uint8_t flags, PayloadRef payload,
                 const Compressed& compressed = {});
  static void AddWindow(const ReceiveWindow& window, ExtensionFields* fields);
  void SendReceiptIfDue(StreamMux* mux);
  void ReleaseWindow(StreamMux& mux);
  void MeasureRoundTrip();

  // session_streams.cc: timers
  void OnMuxPing(const Message& message);
  void OnMuxPong(const Message& message);
  void OnStreamDeadline(StreamMux* mux);
  void OnStreamPingTimer(StreamMux* mux);
  void StartStreamTimers(StreamMux* mux);

  // session_fragments.cc
  OutputQueue::Ticket Schedule(const Message& message, Priority priority, PayloadRef payload);
  OutputQueue::Ticket ScheduleInFragments(const Message& message, OutputQueue::Class of,
                                          PayloadRef payload);
  // Of the message being processed. A small attachment may be the only fragment of its message.
  bool HasFragmentFields() const {
    return inbound_.fields.more || inbound_.fields.offset != 0 ||
           inbound_.fields.attachment_bytes != 0;
  }
  void OnFragmentOrWhole(const Message& message, size_t largest_fragment);
  bool Accepted(Reassembly::Added added, const Message& fragment, Op op);
  const HandlerEntry* RouteOf(const Message& message);
  Reassembly::Partial* BeginPayload(const Message& message, MuxDirection from);
  bool AdmitPayload(const Message& message, Drop late = Drop::kLateFragment);
  void AwaitMore(Reassembly::Partial* partial);
  void FinishPayload(const Message& last, Reassembly::Partial* partial);
  void RefusePayload(const Message& fragment, Op op, Drop why, std::string_view what);
  void GiveUpPayload(Reassembly::Partial* partial);
  void DropPartsOfCaller(uint64_t id);
  void DropPartsOfHandler(uint64_t id);

  // session_fragments.cc: splits and attachments
  void OnSplit(BytesView head, std::optional<BytesView> tail);
  bool BeginAttachment(const Message& first, Reassembly::Partial* partial);

  // session_encoding.cc: compression
  OutputQueue::Ticket PushCompressed(Message& message, Priority priority, PayloadRef payload,
                                     const Compressed& compressed, ExtensionFields* fields);
  Compressed CompressedIn(const Message& message) const;
  void HandleCompressed(const Message& message);
  std::string DescribeFault(CompressionFault fault, const Compressed& compressed) const;
  // session_fragments.cc: pieces
  bool SpeaksPieces() const {
    return config_.extensions.credits != 0 && config_.extensions.fragments != 0;
  }
  void ReadInPieces(StreamMux* mux, ExtensionFields* fields);
  bool OnPiece(const Message& message);
  void OnPiece(const Message& message, StreamMux* mux);
  void SendPart(StreamMux* mux, BytesView part, bool ends);
  void RefusePiece(StreamMux* mux, std::string_view what);

  const SessionConfig config_;
  const HandlerTable& handlers_;
  BufferPool& pool_;
  SessionCounters& counters_;
  SessionHost& host_;
  const uint8_t base_flags_;
  const uint8_t known_flags_;
  const uint8_t compressed_flag_;  // never ignored, also without zstd; 0 with version 1
  const TimePoint start_;

  // The parts of the message being processed that Message does not hold.
  struct InboundMessage {
    ExtensionFields fields;
    bool has_fields = false;
    Buffer assembled;  // its payload, if that came in fragments or compressed
    size_t attached_bytes = 0;
  } inbound_;
  TimePoint now_;        // of the call being processed
  bool failed_ = false;  // OnSessionEnd was called: input is ignored
  bool ended_ = false;   // Shutdown was called

  bool draining_ = false;          // Drain was called
  bool program_draining_ = false;  // DrainProgram was called
  absl::flat_hash_set<uint64_t> program_calls_;
  bool drain_answered_ = false;  // the peer sends no more calls
  DrainScope peer_drain_ = DrainScope::kNone;
  bool drain_notice_due_ = false;  // calls to our own node have begun since Drain
  bool answer_due_ = false;        // our answer to its drain has to wait until our calls have left
  RateLimit broken_streams_;
  HeldBytes held_{pool_.budget() / kSmallCallsPerBudget, config_.memory->routes};
  absl::flat_hash_map<const HandlerEntry*, uint32_t> lingering_;  // see ServerMux::lingers
  // Calls that the peer has cancelled since the last pruning, while messages waited.
  absl::flat_hash_set<uint64_t> cancelled_by_peer_;

  MemoryShare share_;
  OutputQueue output_;
  Reassembly reassembly_;
  TimerWheel wheel_;
  MuxTable calls_;
  OrderedCalls ordered_;
  ServerTable serving_;
  uint32_t serving_streams_ = 0;  // of these, how many are streams
  uint32_t piece_readers_ = 0;    // streams that we read in pieces
  std::array<std::vector<Waiter>, static_cast<size_t>(Room::kCount)> output_waiters_;
  bool has_output_waiters_ = false;
  absl::flat_hash_map<const HandlerEntry*, size_t> largest_responses_;
  std::vector<std::unique_ptr<StreamMux>> stream_free_;
  Buffer scratch_;  // control payloads are encoded here

  TimerNode prune_timer_;
  TimerNode ping_timer_;
  Keepalive keepalive_;
};

}  // namespace grid

#endif  // GRID_GRID_MUX_SESSION_H_
