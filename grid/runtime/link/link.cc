#include "grid/runtime/link/link.h"

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/invariant.h"
#include "grid/base/prefetch.h"
#include "grid/base/text.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/io/loop_runner.h"
#include "grid/runtime/io/pool_trimmer.h"
#include "grid/runtime/link/running_call.h"
#include "grid/runtime/link/stream_end.h"
#include "grid/runtime/scheduler/dispatcher.h"
#include "handlers/delivery.h"
#include "handlers/internal/user_code.h"
#include "handlers/internal/wake_batch.h"

namespace grid {
namespace {

// How often a write in progress is looked at; what a stalled one lasts longer than the limit.
constexpr std::chrono::milliseconds kStallCheck{500};
constexpr std::chrono::milliseconds kStalledAfter{3'500};
// Added to that limit: TCP sends a lost segment again after about two round trips, then after four.
constexpr int kStallRoundTrips = 6;

// How often a drain checks whether it waits for a silent peer.
constexpr std::chrono::seconds kDrainCheck{2};

// Bytes of large payloads that one event writes before others have their turn: as much as is read
// at once.
constexpr size_t kBulkPerEvent = size_t{64} << 10;

// Completions of one event that may lead to others; then it is the turn of other events.
constexpr size_t kReadyPerEvent = 256;
// A message of this size counts for bulk_input_at. A busy link merges smaller ones.
constexpr size_t kBulkInputBytes = 1024;

CloseCode CodeFor(SessionEnd end) {
  switch (end) {
    case SessionEnd::kMalformedMessage:
    case SessionEnd::kBadChecksum:
    case SessionEnd::kNestedMerged:
    case SessionEnd::kBadMerged:
      return CloseCode::kProtocolError;
    case SessionEnd::kPingTimeout:
    case SessionEnd::kOutputOverflow:
    case SessionEnd::kTooManyResets:
      return CloseCode::kPolicyViolation;
    case SessionEnd::kPeerDisconnect:
    case SessionEnd::kCount:
      break;
  }
  return CloseCode::kNormal;
}

std::string_view CauseName(CloseCause cause) {
  switch (cause) {
    case CloseCause::kLocalClose:
      return "close-local";
    case CloseCause::kPeerClosed:
      return internal::kClosePeerClosed;
    case CloseCause::kPeerReplaced:
      return internal::kClosePeerReplaced;
    case CloseCause::kTextFrame:
      return "close-text-frame";
    case CloseCause::kBadFrame:
      return "close-bad-frame";
    case CloseCause::kMessageTooBig:
      return "close-message-too-big";
    case CloseCause::kIoError:
      break;
  }
  return "close-io-error";
}

SessionConfig ConfigFor(SessionConfig config, const IoLoop& loop, const Caller& peer) {
  config.calls = loop.calls();
  config.peer = peer.host;
  config.peer_address = peer.address;
  return config;
}

}  // namespace

// Brackets an event on the loop: whatever the session wants done is done once, at its end.
class Link::Event {
 public:
  explicit Event(Link& link) : link_(link), outer_(link.in_event_) {
    if (!outer_) link_.BeginEvent();
  }
  ~Event() {
    if (!outer_) link_.EndEvent(/*last=*/false);
  }

 private:
  Link& link_;
  const bool outer_;
};

Link::Link(const LinkConfig& config, internal::ManagerContext& context, IoLoop& loop, Caller caller,
           std::unique_ptr<Transport> transport, std::shared_ptr<LinkOwner> owner,
           Activity activity)
    : config_(config),
      context_(context),
      dispatcher_(context.dispatchers.empty() ? nullptr : context.dispatchers[loop.index()].get()),
      loop_(loop),
      runner_(context.options.io_contexts.empty() ? &context.loops->runner(loop.index()) : nullptr),
      caller_(std::move(caller)),
      has_interceptors_(!context.server_interceptors.empty()),
      owner_(std::move(owner)),
      activity_(std::move(activity)),
      session_(ConfigFor(config_.session, loop, caller_), context_.handlers, *context_.pool,
               counters_, *this, context_.clock->Now()),
      held_(session_),
      compressor_(config_.session.codec, config_.session.extensions, *context_.pool,
                  session_.payload_limit()),
      transport_(std::move(transport)),
      writes_directly_(config_.direct_writes && transport_->CanWriteDirectly()),
      // A loan must expire in real time.
      lends_input_(runner_ != nullptr && context.clock == RealClock()) {
  // Other threads may find the link before Start, and must not write to it then.
  Hold();
}

Link::~Link() = default;

void Link::Start(Buffer first, bool writing) {
  timer_.emplace(loop_.io(), *context_.clock, [this] { OnSessionTimer(); });
  stall_timer_.emplace(loop_.io(), *context_.clock, [this] { OnStallTimer(); });
  self_ = shared_from_this();
  transport_->SetMaxMessageBytes(config_.session.max_message_bytes);
  if (config_.session.extensions.unmasked != 0) transport_->StopMasking();
  gathers_ = transport_->CanGather();
  transport_->SetHandler(this);
  Event event(*this);
  if (!first.is_nil()) {
    first_ = std::move(first);
    if (writing) {
      AwaitWritten();
    } else if (const MessageParts message{first_.mutable_view()}; Write({&message, 1})) {
      first_ = Buffer();
    }
  }
}

void Link::Receive(std::span<const std::string> messages) {
  if (down_ || messages.empty()) return;
  Event event(*this);
  for (const std::string& message : messages) session_.OnMessage(AsBytes(message), now_);
}

// --- Bytes ---

void Link::BeginEvent() {
  GRID_INVARIANT(loop_.RunningHere() || loop_.DrivenByThisThread());
  Hold();
  if (borrower_ != nullptr) RecallInput();
  internal::WakeBatch::Begin();
  now_ = context_.clock->Now();
  if (!std::exchange(in_event_, true)) event_began_ = now_;
  session_.SetTime(now_);
}

void Link::EndEvent(bool last, bool of_read) {
  if (!held_.empty()) StartHeldCalls();
  // Renew the streams' room before the writers wake, because their next tasks would prevent it. Skip that
  // while no stream has asked for room, or a queued task may have messages that the session lacks.
  if (room_ahead_.load(std::memory_order_relaxed) != 0 && tasks_.empty() && !down_) {
    room_ahead_.store(static_cast<int64_t>(session_.SureRoomForStreams()),
                      std::memory_order_relaxed);
  }
  RunReady();
  in_event_ = false;
  if (!worker_responses_.empty() && !held_.IsFull()) worker_responses_.Clear();
  if (!for_workers_.empty()) {
    dispatcher_ != nullptr ? dispatcher_->Submit(for_workers_, now_, alone_)
                           : context_.workers->Submit(for_workers_);
  }
  if (held_.HasJustFilled()) HoldScheduledCalls();
  // Other threads can work while this one writes. Otherwise they are woken last: a caller that
  // preempts this thread should find the lock free for its next call.
  if (session_.output_bytes() != 0) internal::WakeBatch::End();
  Settle();
  if (of_read && loan_.IsWanted()) LendInput();
  if (last && writes_directly_) loop_.lock().Release();
  internal::WakeBatch::End();
}

// Still inside the event: what the handlers start and write joins the same batch.
void Link::RunReady() {
  size_t ran = 0;
  for (; ran < ready_.size() && ran < kReadyPerEvent; ++ran) {
    // The list may grow meanwhile.
    ReadyCompletion completion = std::move(ready_[ran]);
    completion.Run(&loop_.io());
    loop_.CountEvent();
  }
  ready_.erase(ready_.begin(), ready_.begin() + static_cast<std::ptrdiff_t>(ran));
  if (!ready_.empty()) PostEvent();
}

// The event goes on until OnReadEnd, so that what all messages of one read lead to leaves together;
// unless this peer is the only one to be kept busy, which must not wait for us then.
void Link::OnMessage(BytesView message) {
  if (down_) return;
  if (!in_event_) {
    alone_ = loop_.TakeTurn(this);
    // Among many connections, this one has probably left the cache.
    if (!alone_) internal::Prefetch(this, sizeof(Link));
  }
  BeginEvent();
  if (message.size() >= kBulkInputBytes) bulk_input_at_.store(now_, std::memory_order_relaxed);
  session_.OnMessage(message, now_);
  if (in_event_ && alone_ && session_.ShouldAnswer()) Flush();
}

MessagePlace Link::Place(BytesView begun, size_t size) {
  MessagePlace place;
  place.tail = session().RoomForTail(begun, size, &place.head_bytes);
  return place;
}

void Link::OnPlacedMessage(BytesView head, BytesView tail) {
  if (down_) return;
  if (!in_event_) alone_ = loop_.TakeTurn(this);
  BeginEvent();
  bulk_input_at_.store(now_, std::memory_order_relaxed);
  session_.OnSplitMessage(head, tail, now_);
}

void Link::OnReadEnd() {
  if (runner_ != nullptr) {
    const uint64_t bytes = counters_.bytes_in.Get() + counters_.bytes_out.Get();
    runner_->CountRead(bytes - std::exchange(bytes_reported_, bytes));
  }
  if (in_event_) return EndEvent(/*last=*/true, /*of_read=*/true);
  bulk_input_at_.store(Now(), std::memory_order_relaxed);  // the bytes have completed no message
}

bool Link::PostponesRead() const { return runner_ != nullptr && runner_->LeavesWhilePolling(); }

void Link::OnWritten() {
  Hold();
  writing_ = false;
  stalled_ = false;
  if (!first_.is_nil()) {
    first_ = Buffer();
  } else {
    session_.OnSlowWrite(Now());
    FinishWrite();
  }
  if (down_) return;
  Event event(*this);
}

void Link::OnClosed(CloseCause cause, std::string_view detail) {
  const bool drained = (cause == CloseCause::kPeerClosed || cause == CloseCause::kPeerReplaced) &&
                       session().peer_draining();
  Down(DisconnectedError(drained ? "the peer has drained" : detail, Delivery::kMaybeExecuted),
       drained ? "close-peer-drained" : CauseName(cause));
  // Not from inside the transport's own callback.
  loop_.Post([self = std::move(self_)] {
    self->timer_.reset();
    self->stall_timer_.reset();
    self->loan_timer_.reset();
    self->transport_.reset();
    // A handler may keep the link for long, but must not keep the memory of other calls.
    if (self->session_.writing()) self->FinishWrite();
    self->session_.ReleaseAttachments();
    self->context_.trimmer->Check();
    self->activity_.reset();
  });
}

void Link::Settle() {
  if (down_) return;
  if (session_end_.has_value()) {
    const std::string text =
        absl::StrCat(internal::Piece(SessionEndName(*session_end_)), ": ", session_end_detail_);
    // Clients share one limit, because each connection may bring a new name.
    if (session_end_ == SessionEnd::kBadChecksum &&
        context_.WarningIsDue(caller_.is_client ? "checksum" : "checksum " + caller_.host)) {
      context_.Log(
          LogLevel::kWarning,
          absl::StrCat("a message from ", caller_.Describe(),
                       " has a bad checksum, so its connection is closed; check the network, and "
                       "that the sender changes no attachment before its release"));
    }
    return Close(DisconnectedError(text, Delivery::kMaybeExecuted), CodeFor(*session_end_),
                 absl::StrCat("close-", internal::Piece(SessionEndName(*session_end_))));
  }
  session_.GoOn();
  const size_t unwritten = session_.output_bytes();
  Flush();
  // No write is left whose end would release them.
  if (!held_.empty() && unwritten != 0 && !writing_) PostEvent();
  ArmTimer();
  if (program_calls_ != nullptr && session_.ProgramDrained()) program_calls_.reset();
  if (!drained_ && session_.Drained()) {
    drained_ = true;
    owner_->OnLinkDrained(*this);
  }
  session_.ReleaseAttachments();
  context_.trimmer->Check();
  loop_.CountEvent();
}

void Link::Flush() {
  for (size_t bulk = 0; !writing_ && !down_ && session_.CanStartWrite();) {
    const bool is_bulk = session_.OnlyBulkWaits();
    if (is_bulk && bulk >= kBulkPerEvent) return PostEvent();
    session_.StartWrite();
    if (gathers_) session_.Gather();
    const std::span<const MessageParts> messages = session_.writing_parts();
    for (const MessageParts& message : messages) bulk += is_bulk ? message.size() : 0;
    if (Write(messages)) FinishWrite();
  }
}

// True: written already.
bool Link::Write(std::span<const MessageParts> messages) {
  if (gathers_ ? transport_->WriteGathered(messages) : WriteOne(messages.front())) return true;
  AwaitWritten();
  return false;
}

bool Link::WriteOne(MessageParts message) {
  if (message.tail.empty()) return transport_->Write(message.head);
  if (transport_->CanWriteInParts()) return transport_->WriteInParts(message.head, message.tail);
  joined_ = pool().Take(message.size());
  std::copy(message.tail.begin(), message.tail.end(),
            std::copy(message.head.begin(), message.head.end(), joined_.data()));
  return transport_->Write(joined_.mutable_view());
}

void Link::FinishWrite() {
  joined_ = Buffer();
  session_.FinishWrite();
}

void Link::AwaitWritten() {
  writing_ = true;
  stall_since_ = TimePoint();  // progress: a new write
  if (!stall_armed_ && !config_.session.is_both_ends()) {
    stall_armed_ = true;
    stall_timer_->Set(Now() + kStallCheck);
  }
}

void Link::Changed() {
  if (in_event_) {
    if (alone_ && session_.ShouldWrite()) Flush();
    return;
  }
  if (!down_) PostEvent();
}

void Link::PostEvent() {
  if (event_posted_) return;
  event_posted_ = true;
  loop_.Post([self = shared_from_this()] {
    self->event_posted_ = false;
    self->BeginEvent();
    self->EndEvent(/*last=*/true);
  });
}

void Link::Later(ReadyCompletion completion) {
  ready_.push_back(std::move(completion));
  if (!in_event_) PostEvent();
}

void Link::Drain(TimePoint deadline, bool stay) {
  if (down_) return;
  Event event(*this);
  session_.Drain(deadline, Now(), stay);
  if (deadline > Now()) WatchDrain(std::min<Duration>(kDrainCheck, (deadline - Now()) / 2));
}

void Link::WatchDrain(Duration delay) {
  const auto check = [this, weak = weak_from_this()] {
    const std::shared_ptr<Link> self = weak.lock();
    if (self == nullptr || down_ || drained_) return;
    if (session().drain_answered() && !stalled_) return WatchDrain(kDrainCheck);
    context_.Log(
        LogLevel::kWarning,
        absl::StrCat("the drain waits for ", caller_.Describe(),
                     ", which does not respond; check whether it is frozen or unreachable"));
  };
  context_.alarms->After(delay, [loop = home(), check] { loop.PostIfRunning(check); });
}

void Link::DrainProgram(Activity calls, bool stay) {
  if (down_) return;
  Event event(*this);
  if (calls != nullptr) program_calls_ = std::move(calls);
  session_.DrainProgram(stay);
}

void Link::AwaitDrained() {
  drained_ = false;
  Changed();
}

void Link::EndStreamsUnless(absl::FunctionRef<absl::Status(const CallRoute&)> check) {
  if (down_) return;
  Event event(*this);
  session_.ForEachRunning(
      [](RunningRequest*) {},
      [&](StreamSink* sink) { static_cast<StreamEnd*>(sink)->EndUnless(session_, check); });
}

void Link::OnHandlersRemoved(absl::FunctionRef<bool(const HandlerEntry*)> removed) {
  if (down_) return;
  Event event(*this);
  if (dispatcher_ != nullptr) dispatcher_->QueuePending();  // only queued calls can be withdrawn
  session_.ForEachToWithdraw(
      removed,
      [](RunningRequest* running) { static_cast<RunningCall*>(running)->OnHandlerRemoved(); },
      [&](StreamSink* sink) { static_cast<StreamEnd*>(sink)->OnHandlerRemoved(session_); });
}

void Link::ListIn(CallList& list) {
  if (down_) return;
  session().ForEachRunning(
      [&](RunningRequest* running) {
        const RunningCall& call = *static_cast<RunningCall*>(running);
        call.ListIn(list, held_.Holds(call) || deferred_.Holds(call));
      },
      [&](StreamSink* sink) { static_cast<StreamEnd*>(sink)->ListIn(list); });
  if (config_.session.relays) return;  // its outgoing calls are the same ones
  session_.ForEachOutgoing([&](const ClientMux& mux, TimePoint deadline) {
    CallInFlight call{
        .stream = mux.stream != nullptr, .handler = HandlerId(mux.handler), .peer = caller_.host};
    const CountedCall& counted = call.stream ? mux.stream->counted : mux.counted;
    if (counted.counters != nullptr) {
      call.handler_name = counted.counters->name();
      call.subroute = counted.counters->subroute();
    }
    if (call.stream && mux.stream->wants_credit)
      call.state = CallInFlight::State::kWaitingForCredit;
    list.Add(std::move(call), counted.begun, deadline);
  });
}

void Link::OnPeerDraining(DrainScope scope, bool stay) {
  const bool known = peer_drain_ != DrainScope::kNone;
  if (!known)
    asked_to_stay_ = stay;  // first, because other threads move as soon as they see the drain
  peer_drain_ = scope;
  owner_->OnPeerDraining(*this, known);
}

void Link::OnSessionEnd(SessionEnd why, std::string_view detail) {
  session_end_ = why;
  session_end_detail_ = std::string(detail);
  // From inside the session: nothing of it may be called. The end of the event acts on it.
  // After a direct write, NeedsEvent says so.
  if (loop_.RunningHere() && !in_event_ && !down_) PostEvent();
}

// --- Time ---

void Link::ArmTimer() {
  const TimePoint next = std::min(session_.NextTimer(), held_.next_check());
  if (next >= timer_at_) return;
  timer_at_ = next;
  timer_->Set(next);
}

void Link::OnSessionTimer() {
  Hold();
  timer_at_ = TimePoint::max();
  if (down_) return;
  Event event(*this);
  session_.OnBytesReceived(bulk_input_at());
  session_.OnTimer(Now());
}

void Link::OnStallTimer() {
  Hold();
  stall_armed_ = false;
  if (down_ || !writing_) return;
  const TimePoint now = Now();
  const uint64_t progress = transport_->write_progress();
  if (stall_since_ == TimePoint() || progress != stall_progress_) {
    stall_progress_ = progress;
    stall_since_ = now;
  }
  const Duration stuck =
      now - stall_since_ + kStallCheck - kStallRoundTrips * transport_->round_trip();
  stalled_ = stuck >= kStalledAfter;
  if (now > stall_since_ && stuck >= config_.write_stall) {
    return Close(DisconnectedError("a write made no progress", Delivery::kMaybeExecuted),
                 CloseCode::kPolicyViolation, internal::kCloseWriteStall);
  }
  // After two checks without progress, a frozen peer must not keep the caller's memory.
  if (now > stall_since_ && session_.WriteKeepsPayloads() &&
      (!joined_.is_nil() || transport_->CopyUnwrittenTails())) {
    session_.ReleaseTails();
    Changed();
  }
  stall_armed_ = true;
  stall_timer_->Set(now + kStallCheck);
}

// --- Other threads ---

bool Link::Post(std::unique_ptr<LinkTask>& task) {
  std::shared_ptr<Link> self;
  switch (tasks_.Push(task, [&] { self = shared_from_this(); })) {
    case TaskQueue::Pushed::kSealed:
      return false;
    case TaskQueue::Pushed::kFirst:
      // The link, and with it the manager, may have ended since: then Seal has run the task, and
      // the io_context may be stopped or gone.
      context_.loops->PostIfRunning(loop_.index(), [self] { self->RunTasks(); });
      return true;
    case TaskQueue::Pushed::kQueued:
      break;
  }
  return true;
}

void Link::PostOrJoinEvent(std::unique_ptr<LinkTask> task) {
  if (loop_.RunningHere() && in_event_) tasks_join_event_ = true;
  Post(task);
}

void Link::PostFunction(absl::AnyInvocable<void()> function) {
  struct Task final : LinkTask {
    explicit Task(absl::AnyInvocable<void()> given) : run(std::move(given)) {}
    void Run(Link&) override { run(); }
    absl::AnyInvocable<void()> run;
  };
  std::unique_ptr<LinkTask> task = std::make_unique<Task>(std::move(function));
  if (!Post(task))
    loop_.Post([self = shared_from_this(), task = std::move(task)] { task->Run(*self); });
}

void Link::RunTasks() {
  if (down_ || tasks_.empty()) return;
  BeginEvent();
  do {
    tasks_.Drain([this](std::unique_ptr<LinkTask> task) { task->Run(*this); });
  } while (std::exchange(tasks_join_event_, false) && !down_ && EventHasTimeLeft());
  EndEvent(/*last=*/true);
}

std::unique_ptr<WorkerTask> Link::Withdraw(WorkerTask& task) {
  if (std::unique_ptr<WorkerTask> held = held_.Withdraw(task)) return held;
  if (std::unique_ptr<WorkerTask> deferred = deferred_.Withdraw(task)) return deferred;
  return task.demand().entry->is_scheduled() ? context_.workers->Withdraw(task) : nullptr;
}

absl::Status Link::CountShed(Shed why, const HandlerEntry& entry) {
  Hold();
  if (CallLedger* const calls = loop_.calls(); calls != nullptr) calls->Served(entry).AddShed(why);
  return context_.workers->ErrorFor(why, entry);
}

// --- The end ---

void Link::Down(const absl::Status& status, std::string_view cause) {
  if (down_) return;
  Hold();
  if (borrower_ != nullptr) RecallInput();
  // The state first, so that whatever the completions start finds a link that is down.
  down_ = true;
  program_calls_.reset();
  timer_->Clear();
  stall_timer_->Clear();
  // The transport tells no end of an event any more.
  in_event_ = false;
  if (!ready_.empty()) PostEvent();
  owner_->OnLinkDown(*this, status, cause);
  session_.SetTime(Now());
  session_.Shutdown(status);
  context_.workers->Submit(for_workers_);  // the event may have no other end
  internal::WakeBatch::End();
  context_.workers->Forget(caller_.connection);
  const auto run = [this](std::unique_ptr<LinkTask> task) { task->Run(*this); };
  tasks_.Drain(run);
  // Before the queue is sealed: from then on other threads destroy the calls that they end.
  session_.ForEachRunning(
      [](RunningRequest* running) { static_cast<RunningCall*>(running)->Orphan(); },
      [](StreamSink* sink) { static_cast<StreamEnd*>(sink)->Orphan(); });
  tasks_.Seal(run);
  context_.links.Remove(config_.key);
}

void Link::Close(const absl::Status& status, CloseCode code, std::string_view cause) {
  if (down_) return;
  Down(status, cause);
  const std::string reason(status.message().substr(0, 120));  // a close frame holds 123 bytes
  const bool extended = config_.session.extensions != Extensions();
  if (extended && cause == internal::kCloseReplaced) code = CloseCode::kReplaced;
  // MinIO logs every close frame as an error. It stops by ending the socket, and so do we for its like.
  const bool quietly = code == CloseCode::kGoingAway && !extended;
  transport_->Close(quietly ? CloseCode::kNoFrame : code, reason);
}

// --- Calls ---

void Link::StartCall(CallArgs&& args, const Compression& compression, ReplyHandler handler,
                     const std::shared_ptr<CallCancellation>& cancellation) {
  Hold();
  if (cancellation != nullptr && cancellation->cancelled()) {
    if (CallLedger* const calls = loop_.calls(); calls != nullptr) {
      calls->AddUnsent(caller_.host, args.handler, args.subroute, absl::StatusCode::kCancelled);
    }
    return FailLater(home(), std::move(handler),
                     WithDelivery(absl::CancelledError("cancelled"), Delivery::kNotSent));
  }
  OutgoingPayload packed;
  // A thread of the caller's may have done it already.
  if (compression.enabled && !args.compressed.tried()) {
    packed = compressor_.Compress(compression, args.payload);
    args.payload = packed.Wire(args.payload);
    args.compressed = packed.compressed;
  }
  PendingCall* const call = handler.Release();
  const absl::StatusOr<uint64_t> started = session_.StartCall(args, call, NowFor(args.deadline));
  if (!started.ok()) return FailLater(home(), ReplyHandler::Of(call), started.status());
  if (cancellation != nullptr) cancellation->mux_id = *started;
  Changed();
}

void Link::CancelCall(CallCancellation& cancellation) {
  Hold();
  if (cancellation.mux_id == 0) return;
  session_.SetTime(Now());
  Delivery delivery = Delivery::kMaybeExecuted;
  PendingCall* const call = session_.CancelCall(cancellation.mux_id, &delivery);
  if (call == nullptr) return;
  Changed();
  FailLater(home(), ReplyHandler::Of(call),
            WithDelivery(absl::CancelledError("cancelled"), delivery));
}

void Link::OnReply(PendingCall* call, BytesView payload) {
  pace_.OnResponse(payload.size());
  Buffer whole = session_.TakePayload();
  ReplyHandler::Of(call).Reply(loop_.io(), pool(),
                               whole.is_nil() ? PayloadRef(payload) : PayloadRef(std::move(whole)));
}

void Link::OnCallFailed(PendingCall* call, const absl::Status& status) {
  ReplyHandler::Of(call).Fail(&loop_.io(), status);
}

void Link::OnResponseMetadata(PendingCall* call, MetadataView metadata) {
  static_cast<internal::ReplyOperation*>(call)->OnMetadata(metadata);
}

AttachmentMemory Link::MemoryFor(PendingCall* call, size_t size) {
  AttachmentMemory memory;
  if (call != nullptr) {
    memory.bytes = static_cast<internal::ReplyOperation*>(call)->attachment_memory();
  }
  if (IsNil(memory.bytes) && context_.options.attachment_memory != nullptr) {
    internal::RunCallback(nullptr, [&] { memory = context_.options.attachment_memory(size); });
  }
  return memory;
}

// --- Handlers ---

SessionHost::Admit Link::OnRequest(const HandlerEntry& entry, const InboundRequest& request,
                                   RunningRequest** running) {
  if (Intercepts(entry)) [[unlikely]] {
    return ServeIntercepted(entry, request, running);
  }
  return ServeTimed(entry, request, running, nullptr);
}

SessionHost::Admit Link::ServeIntercepted(const HandlerEntry& entry, InboundRequest request,
                                          RunningRequest** running) {
  InterceptedCall call(caller_,
                       internal::RouteOf(CallRoute::Kind::kRequest, entry.id, entry.subroute),
                       request.meta);
  const absl::StatusOr<internal::OutcomeReport> report = context_.server_interceptors.Run(call);
  if (!report.ok()) {
    session_.Deny(request, report.status());
    return Admit::kAnswered;
  }
  request.meta = call.meta();
  const Admit admitted = ServeTimed(entry, request, running, &*report);
  if (admitted == Admit::kRefused) report->Send(Session::NoRoomError());
  return admitted;
}

SessionHost::Admit Link::ServeTimed(const HandlerEntry& entry, const InboundRequest& request,
                                    RunningRequest** running,
                                    const internal::OutcomeReport* report) {
  const bool here = !entry.is_scheduled() || entry.waits_only_for_its_line();
  QuickCall call(here ? request.counted : nullptr, *context_.clock);
  const Admit admitted = Serve(entry, request, running, report);
  admitted == Admit::kAnswered ? call.Answered() : call.NotAnswered();
  loop_.CountEvent();  // a long batch of calls is progress too
  return admitted;
}

SessionHost::Admit Link::Serve(const HandlerEntry& entry, const InboundRequest& request,
                               RunningRequest** running, const internal::OutcomeReport* report) {
  const bool waits = Defers(entry, request.priority) || held_.MustWait(entry, request.priority);
  const auto* function = std::get_if<SingleFunction>(&entry.function);
  if (function != nullptr && !entry.is_scheduled() && !waits) {
    RequestContext context(caller_, entry.id, entry.subroute, request.deadline, context_.pool.get(),
                           &context_.server_interceptors);
    if (!request.meta.empty()) context.set_meta(request.meta);
    context.set_received(Now());
    context.set_excess_us(request.excess_us);
    context.set_priority(request.priority);
    context.set_attachment(session_.attachment());
    absl::StatusOr<Buffer> result = internal::RunHandler(
        [&]() -> absl::StatusOr<Buffer> { return (*function)(request.payload, context); });
    context.FinishReturned();
    if (report != nullptr) report->Send(result.status());
    if (result.ok()) {
      OutgoingPayload answer;
      if (entry.compression.enabled) answer = compressor_.Compress(entry.compression, *result);
      session_.Answer(request, nullptr, answer.Wire(*std::move(result)), Now(), answer.compressed,
                      context.added_metadata());
    } else {
      session_.AnswerError(request, nullptr, result.status(), Now(), context.added_metadata());
    }
    Changed();
    return Admit::kAnswered;
  }

  const Overdraft usual = session_.OverdraftFor(Op::kRequest, request.payload.size());
  const auto admitted = session_.AdmitBytes(&entry, usual, request.payload.size());
  const Overdraft overdraft = admitted.value_or(usual);
  // A payload that came in fragments has been checked against the peer's share already.
  Buffer payload = session_.TakePayload();
  if (payload.is_nil()) {
    const bool allowed = request.priority == Priority::kControl || admitted.has_value();
    if (!allowed || !context_.pool->TryCopy(request.payload, &payload, overdraft))
      return Admit::kRefused;
  }
  auto call = std::make_unique<RunningCall>(*this, entry, request, std::move(payload));
  if (!request.meta.empty() && !call->KeepMeta(request.meta, overdraft)) return Admit::kRefused;
  if (report != nullptr) call->ReportTo(*report);
  *running = call.get();
  if (waits) {
    Defers(entry, request.priority) ? Defer(std::move(call)) : held_.Hold(std::move(call));
  } else if (entry.is_scheduled() && !entry.waits_only_for_its_line()) {
    Schedule(std::move(call));
  } else if (const auto answered = RunningCall::StartAtOnce(std::move(call))) {
    answered->Give(nullptr);
    return Admit::kAnswered;
  }
  return Admit::kPending;
}

void Link::OnRequestCancelled(RunningRequest* running, const absl::Status& why) {
  static_cast<RunningCall*>(running)->Cancel(why);
}

void Link::OnRequestOutlived(RunningRequest* running) {
  static_cast<RunningCall*>(running)->JoinOrphans();
}

void Link::OnRequestDraining(RunningRequest* running) {
  static_cast<RunningCall*>(running)->Drain();
}

StreamSink* Link::OnStream(const HandlerEntry& entry, const InboundStream& stream) {
  if (Intercepts(entry)) [[unlikely]] {
    return ServeIntercepted(entry, stream);
  }
  return StreamEnd::Serve(shared_from_this(), entry, stream, {});
}

StreamSink* Link::ServeIntercepted(const HandlerEntry& entry, InboundStream stream) {
  InterceptedCall call(
      caller_, internal::RouteOf(CallRoute::Kind::kStream, entry.id, entry.subroute), stream.meta);
  const absl::StatusOr<internal::OutcomeReport> report = context_.server_interceptors.Run(call);
  if (!report.ok()) {
    session_.Reject(stream.mux, report.status(), Drop::kIntercepted);
    return nullptr;
  }
  stream.meta = call.meta();
  StreamSink* const sink = StreamEnd::Serve(shared_from_this(), entry, stream, *report);
  if (sink == nullptr) report->Send(Session::NoRoomError());
  return sink;
}

// --- Calls that are deferred on a new link ---

void Link::DeferHandlersBehind(IoLoop& loop) {
  defers_ = true;
  loop.Post([self = shared_from_this(), activity = activity_] {
    if (self->loop_.RunningHere()) return self->StartDeferredCalls();
    self->loop_.Post([self, activity] { self->StartDeferredCalls(); });
  });
}

void Link::StartDeferredCalls() {
  defers_ = false;
  if (deferred_.empty()) return;
  Event event(*this);
  while (!deferred_.empty()) {
    std::unique_ptr<WorkerTask> task = deferred_.TakeFirst(now_);
    const HandlerEntry& entry = *task->demand().entry;
    if (held_.MustWait(entry, task->demand().priority)) {
      held_.Hold(std::move(task));
    } else if (entry.is_scheduled() && (entry.is_stream() || !entry.waits_only_for_its_line())) {
      Schedule(std::move(task));
    } else if (entry.is_stream()) {
      StreamEnd::StartDeferred(*task, *this);
    } else {
      RunningCall::StartHeld(std::move(task));
    }
  }
}

// --- Calls that are held while the link is full ---

// Inside an event.
void Link::StartHeldCalls() {
  while (!down_) {
    std::unique_ptr<WorkerTask> call = held_.Next(now_);
    if (call == nullptr) return;
    if (call->demand().entry->is_scheduled()) {
      Schedule(std::move(call));
    } else {
      RunningCall::StartHeld(std::move(call));
    }
  }
}

void Link::TakeBack(std::unique_ptr<WorkerTask> call) {
  const HandlerEntry& entry = *call->demand().entry;
  if (held_.MustWait(entry, call->demand().priority)) return held_.Hold(std::move(call));
  // Let the route run until its next large response, or the call would come back at once.
  worker_responses_.Forget(entry);
  Schedule(std::move(call));
}

// The calls of a burst reach the scheduler before their first response shows the backlog.
void Link::HoldScheduledCalls() {
  if (dispatcher_ != nullptr) dispatcher_->QueuePending();
  std::vector<std::unique_ptr<WorkerTask>> calls;
  session_.ForEachRunning(
      [&](RunningRequest* running) {
        RunningCall& call = *static_cast<RunningCall*>(running);
        if (!held_.MustWait(*call.demand().entry, call.demand().priority)) return;
        if (auto task = context_.workers->Withdraw(call)) calls.push_back(std::move(task));
      },
      [](StreamSink*) {});
  std::stable_sort(calls.begin(), calls.end(), [](const auto& a, const auto& b) {
    return a->demand().received < b->demand().received;
  });
  for (auto& call : calls) held_.Hold(std::move(call));
}

}  // namespace grid
