// Session: single requests, at both ends.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/base/timeouts.h"
#include "grid/mux/session.h"
#include "handlers/delivery.h"

namespace grid {
namespace {

[[gnu::cold, gnu::noinline]] std::unique_ptr<WatchedCall> Watched(CallWatch& watch,
                                                                  const CallCounters& counters,
                                                                  const SessionConfig& config,
                                                                  size_t payload,
                                                                  const TraceContext& trace) {
  return std::make_unique<WatchedCall>(
      WatchedCall{watch,
                  {.served = counters.side() == CallCounters::Side::kServed,
                   .peer = config.peer,
                   .handler = counters.handler(),
                   .subroute = counters.subroute(),
                   .request_bytes = payload,
                   .trace = trace,
                   .name = counters.name(),
                   .address = config.peer_address}});
}

// A response up to this size takes no more room than the error that would replace it.
constexpr size_t kErrorBytes = 256;

[[gnu::cold]] absl::Status ResponseLimitError(size_t max_output_bytes) {
  return absl::ResourceExhaustedError(absl::StrCat(
      "overloaded: the response was dropped, because those that wait for the connection "
      "exceed twice max_output_bytes (",
      max_output_bytes, ") plus the largest payload"));
}

}  // namespace

// --- The caller's end ---

std::string Session::TooBig(std::string_view what, size_t payload) const {
  const std::string_view option = payload_limit_name();
  const size_t limit = config_.extensions.fragments != 0 ? config_.reassembly.max_payload_bytes
                                                         : config_.max_message_bytes;
  return absl::StrCat(absl::string_view(what.data(), what.size()), " of ", payload,
                      " bytes exceeds ", absl::string_view(option.data(), option.size()), " (",
                      limit, ")");
}

absl::Status Session::CheckOutgoing(Lane::Kind kind, uint16_t handler, size_t payload, size_t wire,
                                    size_t extension, Priority priority, TimePoint deadline) {
  if (ended_ || failed_) {
    return DisconnectedError("the connection has ended", Delivery::kNotSent);
  }
  if (peer_draining()) return PeerDrainingError();
  if (handler == 0) {
    return WithDelivery(
        absl::InvalidArgumentError(absl::StrCat("handler id must be 1 to ", HandlerId::kMax)),
        Delivery::kNotSent);
  }
  if (handler > UINT8_MAX && config_.extensions.handlers16 == 0) {
    counters_.Count(Drop::kHandlerNotSent);
    return WithDelivery(absl::UnimplementedError(absl::StrCat(
                            "handler id ", handler,
                            " is above 255: the peer does not support the extension handlers16")),
                        Delivery::kNotSent);
  }
  // Where fragments are on, a block of its own is no part of the payload's limit.
  const size_t beside = config_.extensions.fragments != 0 ? 0 : extension;
  if (payload + beside > payload_limit()) {
    counters_.Count(Drop::kMessageTooBig);
    return WithDelivery(absl::InvalidArgumentError(TooBig("a payload", payload)),
                        Delivery::kNotSent);
  }
  if (calls_.size() >= MaxInflight(priority)) {
    counters_.Count(Drop::kInflightLimitOut);
    return WithDelivery(
        absl::ResourceExhaustedError(absl::StrCat("max_inflight (", config_.max_inflight,
                                                  ") requests and streams are in flight")),
        Delivery::kRejected);
  }
  if (!OutputAllows(kind, wire, priority)) {
    counters_.Count(Drop::kOutputLimit);
    return WithDelivery(absl::ResourceExhaustedError(absl::StrCat(
                            output_.bytes(), " bytes wait to be written, max_output_bytes is ",
                            config_.max_output_bytes)),
                        Delivery::kRejected);
  }
  if (deadline <= now_) {
    return WithDelivery(absl::DeadlineExceededError("the deadline had passed before sending"),
                        Delivery::kNotSent);
  }
  return absl::OkStatus();
}

CountedCall Session::BeginCalled(uint16_t handler, const SubrouteId* subroute, size_t payload,
                                 const TraceContext& trace) {
  if (config_.calls == nullptr || config_.relays) return {.begun = now_};
  return Begin(config_.calls->Called(handler, subroute), payload, trace);
}

CountedCall Session::BeginServed(const HandlerEntry& entry, size_t payload, CallMeta& meta) {
  if (config_.calls == nullptr) return {};
  CountedCall counted = Begin(config_.calls->Served(entry), payload, meta.trace);
  if (counted.watched != nullptr) [[unlikely]] {
    meta.span = counted.watched->call.span = counted.watched->watch.NewSpan(meta.trace);
  }
  return counted;
}

CountedCall Session::Begin(CallCounters& counters, size_t payload, const TraceContext& trace) {
  counters.Begin(payload);
  CountedCall counted{.counters = &counters, .begun = now_};
  if (CallWatch& watch = config_.calls->watch(); watch.active()) {
    counted.watched = Watched(watch, counters, config_, payload, trace);
  }
  return counted;
}

absl::StatusOr<uint64_t> Session::StartCall(const CallArgs& args, PendingCall* call,
                                            TimePoint now) {
  now_ = now;
  const bool extended =
      args.compressed.original_bytes != 0 || IsExtended(args.handler, args.priority, args.meta);
  const size_t attached = args.payload.attached_bytes();
  absl::Status allowed = CheckOutgoing(
      Lane::kRequest, args.handler, args.compressed.OriginalSize(args.payload.view()) + attached,
      OutputSizeOf(args.payload), extended ? BlockBytes(args.meta) : 0, args.priority,
      args.deadline);
  if (attached != 0 && !takes_attachments() && !ended_ && !failed_) {
    counters_.Count(Drop::kAttachmentNotSent);
    allowed = NotSent(NoAttachmentsError());
  }
  CountedCall counted =
      BeginCalled(args.handler, args.subroute, args.payload.size() + attached, args.meta.trace);
  counted.Inspect(CountedCall::Bytes::kOfRequest, args.payload.view());
  if (!allowed.ok()) {
    counted.Refuse(allowed.code());
    return allowed;
  }
  ClientMux* mux = calls_.Add();
  mux->call = call;
  mux->handler = args.handler;
  mux->too_late = false;
  mux->counted = std::move(counted);
  mux->deadline_timer.kind = kCallDeadline;
  mux->deadline_timer.owner = mux;
  wheel_.Set(&mux->deadline_timer, args.deadline);
  counters_.outgoing_requests.Add(1);
  if (!args.meta.empty()) CountLeftOut(args.meta);
  const uint64_t id = mux->id;
  // Version 1 never sets PayloadIsZero on a request: an empty one arrives as nil.
  Message message{.mux_id = id,
                  .deadline_ms = RemainingMs(args.deadline, now),
                  .handler = args.handler,
                  .op = Op::kRequest,
                  .flags = kFlagEof};
  if (args.subroute != nullptr) {
    message.flags |= kFlagSubroute;
    message.subroute = args.subroute->bytes.data();
  }
  mux->priority = args.priority;
  if (args.ordered) {
    mux->line = OrderedCalls::LineOf(args.handler, args.subroute, args.priority);
    ordered_.OnBegin();
    counters_.ordered_requests.Set(ordered_.count());
    output_.set_line(OutputQueue::LineOf(args.handler, args.subroute, args.priority));
  }
  const uint16_t nested_us = NestedUs(args.deadline, args.payload.size());
  // Omit the fingerprint if only nested_us needs the block, so that a timeout never decides whether the
  // peer checks it.
  mux->opening =
      extended || nested_us != 0
          ? PushOpening(message, args.priority, args.payload, args.compressed, args.meta,
                        {.fingerprint = extended ? args.fingerprint : 0, .nested_us = nested_us})
          : PushPayload(message, args.priority, args.payload, args.compressed);
  if (args.ordered) output_.set_line(std::nullopt);
  output_.SetDeadline(mux->opening, {id, true}, args.deadline, now);
  return id;
}

PendingCall* Session::ForgetCall(ClientMux* mux, Delivery delivery) {
  PendingCall* call = mux->call;
  wheel_.Clear(&mux->deadline_timer);
  DropPartsOfCaller(mux->id);
  if (mux->line != 0) [[unlikely]] {
    ordered_.OnEnd(std::exchange(mux->line, 0), mux->id, delivery);
    counters_.ordered_requests.Set(ordered_.count());
  }
  calls_.Remove(mux);
  counters_.outgoing_requests.Sub(1);
  return call;
}

void Session::EndCall(ClientMux* mux, const absl::Status& status) {
  mux->counted.End(status.code(), now_);
  host_.OnCallFailed(ForgetCall(mux, DeliveryOf(status)), status);
}

std::vector<uint64_t> Session::UnfinishedLines() {
  std::vector<uint64_t> lines = ordered_.AbandonedLines();
  calls_.ForEach([&](const ClientMux& mux) {
    if (mux.line != 0 && output_.HasLeft(mux.opening, {mux.id, true})) lines.push_back(mux.line);
  });
  return lines;
}

void Session::TakeOverLines(const std::vector<uint64_t>& lines) {
  for (const uint64_t line : lines) ordered_.AddAbandoned(line);
  counters_.ordered_requests.Set(ordered_.count());
}

// For a call that is about to end. False: the peer will never get the whole request.
bool Session::HasLeft(const ClientMux& mux) {
  if (output_.HasLeft(mux.opening, {mux.id, true})) return true;
  output_.OnCallEnded();
  return false;
}

PendingCall* Session::CancelCall(uint64_t mux_id, Delivery* delivery) {
  ClientMux* mux = calls_.Find(mux_id);
  if (mux == nullptr || mux->call == nullptr) return nullptr;
  const bool left = HasLeft(*mux);
  // The peer may hold the first fragments of a large request.
  const bool peer_knows = left || mux->opening.lane != 0;
  const Delivery reached = left ? Delivery::kMaybeExecuted : Delivery::kNotSent;
  if (delivery != nullptr) *delivery = reached;
  mux->counted.End(absl::StatusCode::kCancelled, now_);
  PendingCall* call = ForgetCall(mux, reached);
  if (peer_knows) {
    SendDisconnect(mux_id, Op::kDisconnectServerMux, absl::OkStatus(), Priority::kControl);
  }
  return call;
}

void Session::OnCallDeadline(ClientMux* mux) {
  if (mux->too_late) {
    return EndCall(mux, NotSent(absl::ResourceExhaustedError(
                            "overloaded: the connection is too slow or too full to carry the "
                            "request before its deadline")));
  }
  if (HasLeft(*mux)) {
    return EndCall(mux, WithDelivery(absl::DeadlineExceededError("no response before the deadline"),
                                     Delivery::kMaybeExecuted));
  }
  EndCall(mux, NotSent(absl::DeadlineExceededError(
                   "the deadline passed while the request waited to be sent")));
}

void Session::OnResponse(const Message& message) {
  ClientMux* mux = calls_.Find(message.mux_id);
  if (mux == nullptr || mux->call == nullptr) return counters_.Count(Drop::kLateResponse);
  if (inbound_.has_fields && !inbound_.fields.metadata.empty()) TakeResponseMetadata(mux->call);
  if ((message.flags & kFlagPayloadIsErr) != 0) {
    return EndCall(
        mux, RemoteError(AsText(message.payload), absl::StatusCode::kUnknown, Delivery::kExecuted));
  }
  mux->counted.AddBytes(CountedCall::Bytes::kOfResponse, BytesIn(message));
  mux->counted.Inspect(CountedCall::Bytes::kOfResponse, message.payload);
  mux->counted.End(absl::StatusCode::kOk, now_);
  host_.OnReply(ForgetCall(mux, Delivery::kExecuted), message.payload);
}

PendingCall* Session::TakePlainResponse(BytesView message, uint64_t mux_id, TimePoint now,
                                        BytesView* payload) {
  constexpr uint8_t kPlainFlags = kFlagCrc | kFlagEof | kFlagStateless | kFlagPayloadIsZero;
  ClientMux* const mux = calls_.Find(mux_id);
  Message response;
  BytesView rest;
  if (failed_ || ended_ || !reassembly_.empty() || mux == nullptr || mux->call == nullptr ||
      mux->counted.watched != nullptr ||
      DecodeMessage(message, &response, &rest) != DecodeError::kOk ||
      response.op != Op::kResponse || response.mux_id != mux_id ||
      (response.flags & ~kPlainFlags) != 0) {
    return nullptr;
  }
  now_ = now;
  keepalive_.OnAlive(now);
  counters_.bytes_in.Add(message.size());
  counters_.messages_in.Add(1);
  mux->counted.AddBytes(CountedCall::Bytes::kOfResponse, response.payload.size());
  mux->counted.End(absl::StatusCode::kOk, now);
  *payload = response.payload;
  return ForgetCall(mux, Delivery::kExecuted);
}

void Session::OnMuxConnectError(const Message& message) {
  ClientMux* mux = calls_.Find(message.mux_id);
  if (mux == nullptr) return counters_.Count(Drop::kLateResponse);
  MuxConnectError error;
  if (!Decode(message.payload, &error).ok()) {
    counters_.Count(Drop::kBadControlPayload);
    error.error = "refused by the peer without a readable reason";
  }
  // The only text of version 1 stable enough to be told apart (grid/docs/internals/protocol.md, "Version 1
  // peers").
  const bool unknown = absl::StartsWith(error.error, "Invalid Handler");
  if (unknown) error.error += "; check the peer's call of Register";
  const absl::Status status = RemoteError(
      error.error, unknown ? absl::StatusCode::kUnimplemented : absl::StatusCode::kUnavailable,
      Delivery::kRejected);
  if (mux->stream != nullptr) return EndCallerStream(mux->stream.get(), status);
  EndCall(mux, status);
}

void Session::OnDisconnectClientMux(const Message& message) {
  ClientMux* mux = calls_.Find(message.mux_id);
  // It follows the end of every stream, whose mux is gone by then: nothing to count.
  if (mux == nullptr) return;
  const bool has_reason = (message.flags & kFlagPayloadIsErr) != 0;
  const absl::Status status =
      has_reason
          ? RemoteError(AsText(message.payload), absl::StatusCode::kUnknown, Delivery::kExecuted)
          : WithDelivery(absl::AbortedError("ended by the peer without a response"),
                         Delivery::kMaybeExecuted, /*remote=*/true);
  if (mux->stream != nullptr) return EndCallerStream(mux->stream.get(), status);
  EndCall(mux, status);
}

// --- The handler's end ---

void Session::RefuseUnknownHandler(const Message& request) {
  counters_.Count(Drop::kUnknownHandler);
  // It gets no counters, because a peer could name 65,535 ids.
  if (config_.calls != nullptr) config_.calls->AddUnknown(request.handler);
  if (config_.calls != nullptr && config_.calls->watch().active()) {
    config_.calls->watch().Report({.served = true,
                                   .peer = config_.peer,
                                   .handler = request.handler,
                                   .code = absl::StatusCode::kUnimplemented,
                                   .request_bytes = request.payload.size(),
                                   .address = config_.peer_address});
  }
  // The beginning is what version 1 knows it by.
  std::string text = "Invalid Handler";
  if (request.handler != 0) {
    absl::StrAppend(&text, " for type: ", int{request.handler},
                    request.subroute != nullptr ? " on that subroute" : "");
  }
  if (request.subroute == nullptr && handlers_.NeedsSubroute(request.handler)) {
    text += " without a subroute: it is registered only on subroutes";
  } else if (const HandlerEntry* const other =
                 request.handler != 0 ? handlers_.Find(request.handler, request.subroute) : nullptr;
             other != nullptr && other->is_stream() != (request.op == Op::kConnectMux)) {
    text += other->is_stream() ? ": it serves streams, not requests"
                               : ": it serves requests, not streams";
  }
  SendMuxConnectError(request, absl::UnimplementedError(text));
}

void Session::SendMuxConnectError(const Message& request, const absl::Status& why,
                                  Priority priority, TimePoint deadline) {
  scratch_.Resize(0);
  Encode(MuxConnectError{std::string(why.message())}, &scratch_);
  Message reply = CopyOf(request);
  reply.op = Op::kMuxConnectError;
  reply.payload = scratch_;
  const OutputQueue::Ticket ticket =
      PushWithStatus(reply, WithDelivery(why, Delivery::kRejected), priority);
  // Rejections can fill a link too.
  if (deadline != TimePoint::max())
    output_.SetDeadline(ticket, {request.mux_id, false}, deadline, now_);
}

absl::Status Session::NoRoomError() {
  return absl::ResourceExhaustedError(
      "overloaded: max_buffered_bytes, or this caller's share of it, is in use");
}

// Null also if the id was derived from the name of another method than the caller means.
const HandlerEntry* Session::FindHandler(const Message& message) {
  if (message.handler == 0) return nullptr;
  const HandlerEntry* const entry = handlers_.Find(message.handler, message.subroute);
  if (entry == nullptr || entry->is_stream() != (message.op == Op::kConnectMux)) return nullptr;
  const uint32_t ours = entry->id.fingerprint(), theirs = inbound_.fields.fingerprint;
  return ours == 0 || theirs == 0 || ours == theirs ? entry : nullptr;
}

bool Session::AdmitInbound(const Message& message, const HandlerEntry& entry) {
  if (!serving_.empty() && serving_.Find(message.mux_id) != nullptr) {
    counters_.Count(Drop::kDuplicateMux);
    return false;
  }
  const bool drains = draining_ || (program_draining_ && !entry.id.of_library());
  if (drains && !AdmitWhileDraining(message)) return false;
  if (serving_.size() >= MaxInflight(static_cast<Priority>(inbound_.fields.priority))) {
    counters_.Count(Drop::kInflightLimitIn);
    SendMuxConnectError(message, absl::ResourceExhaustedError(
                                     absl::StrCat("too many requests and streams in flight (limit ",
                                                  config_.max_inflight, "): see max_inflight")));
    return false;
  }
  if (!cancelled_by_peer_.empty()) cancelled_by_peer_.erase(message.mux_id);  // it is used again
  return lingering_.empty() || !RefuseLingering(message, entry);
}

void Session::OnRequest(const Message& message, const HandlerEntry* entry) {
  if (entry == nullptr) return RefuseUnknownHandler(message);
  if (!AdmitInbound(message, *entry)) return;
  const auto timeout = message.deadline_ms == 0 ? config_.default_timeout
                                                : std::chrono::milliseconds(message.deadline_ms);
  InboundRequest request{.mux_id = message.mux_id,
                         .seq = message.seq,
                         .excess_us = ReceivedExcess(message),
                         .deadline = now_ + timeout,
                         .payload = message.payload,
                         .priority = AnswerPriority(*entry),
                         .compressed = CompressedIn(message),
                         .entry = entry};
  if (inbound_.has_fields && !TakeMeta(message, &request.meta)) return;
  CountedCall counted = BeginServed(*entry, BytesIn(message), request.meta);
  request.counted = &counted;
  RunningRequest* running = nullptr;
  switch (host_.OnRequest(*entry, request, &running)) {
    case SessionHost::Admit::kAnswered:
      return;
    case SessionHost::Admit::kRefused:
      counters_.Count(Drop::kHandlerRefused);
      counted.Refuse(NoRoomError().code(), Shed::kBufferLimit);
      return SendMuxConnectError(message, NoRoomError());
    case SessionHost::Admit::kPending:
      break;
  }
  ServerMux* mux = AddServer(message, *entry);
  mux->seq = message.seq;
  mux->counted = std::move(counted);
  mux->running = running;
  running->mux = mux;
  mux->timer.kind = kRequestDeadline;
  wheel_.Set(&mux->timer, request.deadline);
  CountServed();
}

void Session::Answer(const InboundRequest& request, RunningRequest* running, PayloadRef payload,
                     TimePoint now, const Compressed& compressed, MetadataView metadata) {
  const size_t attached = payload.attached_bytes();
  if (attached != 0 && !takes_attachments()) {
    counters_.Count(Drop::kAttachmentNotSent);
    return AnswerError(request, running, NoAttachmentsError(), now);
  }
  const size_t size = compressed.OriginalSize(payload.view()) + attached;
  if (size > payload_limit()) {
    counters_.Count(Drop::kMessageTooBig);
    return AnswerError(request, running, absl::OutOfRangeError(TooBig("a reply", size)), now);
  }
  if (size >= SplitSize::kLeast) [[unlikely]] {
    size_t& largest = largest_responses_[request.entry];
    largest = std::max(largest, size);
    output_.set_response_deadline(request.deadline);
  }
  if (size > kErrorBytes && AnswerBytes() + payload.size() + attached > MostAnswerBytes())
      [[unlikely]] {
    counters_.Count(Drop::kResponseLimit);
    return AnswerError(request, running, ResponseLimitError(config_.max_output_bytes), now);
  }
  now_ = now;
  if (!EndRunning(request, running, absl::StatusCode::kOk, payload.view(), attached)) return;
  Message message{
      .mux_id = request.mux_id, .seq = request.seq, .op = Op::kResponse, .flags = kFlagEof};
  if (payload.size() == 0 && !IsNil(payload.view())) message.flags |= kFlagPayloadIsZero;
  OutputQueue::Ticket ticket;
  if (metadata.empty()) [[likely]] {
    ticket = PushPayload(message, request.priority, payload, compressed);
  } else {
    ExtensionFields fields{.metadata = ResponseMetadata(metadata, payload.size())};
    ticket = PushPayload(message, request.priority, payload, compressed,
                         fields.metadata.empty() ? nullptr : &fields);
  }
  output_.SetDeadline(ticket, {request.mux_id, false}, request.deadline, now);
  // The next call of a burst may start within this event.
  if (size >= SplitSize::kLeast)
    share_.SetBacklog(output_.bytes() - output_.large_bytes(Lane::kRequest));
}

void Session::AnswerError(const InboundRequest& request, RunningRequest* running,
                          const absl::Status& error, TimePoint now, MetadataView metadata) {
  now_ = now;
  if (!EndRunning(request, running, error.code())) return;
  // The handler has run, whatever a call of its own may have met with.
  const OutputQueue::Ticket ticket =
      PushError({.mux_id = request.mux_id,
                 .seq = request.seq,
                 .op = Op::kResponse,
                 .flags = kFlagEof | kFlagPayloadIsErr},
                WithDelivery(error, Delivery::kExecuted), request.priority, metadata);
  output_.SetDeadline(ticket, {request.mux_id, false}, request.deadline, now);
}

void Session::Reject(const InboundRequest& request, RunningRequest* running,
                     const absl::Status& why) {
  ServerMux* const mux = running->mux;
  const bool waits = !ended_ && !mux->cancelled && request.deadline > now_;
  mux->counted.Refuse(why.code());
  RemoveServer(mux);
  if (!waits) return;
  counters_.Count(Drop::kHandlerRefused);
  SendMuxConnectError({.mux_id = request.mux_id, .seq = request.seq, .flags = kFlagEof}, why,
                      request.priority, request.deadline);
}

void Session::Deny(const InboundRequest& request, const absl::Status& why) {
  counters_.Count(Drop::kIntercepted);
  request.counted->Refuse(why.code());
  SendMuxConnectError({.mux_id = request.mux_id, .seq = request.seq, .flags = kFlagEof}, why,
                      request.priority);
}

// False when nobody waits for the answer any more.
bool Session::EndRunning(const InboundRequest& request, RunningRequest* running,
                         absl::StatusCode code, BytesView payload, size_t attached) {
  // Drop an error that the handler returns after the deadline of its nested calls. The error may be
  // the timeout of a nested call, whose outcome is unknown, but a response would count as executed.
  // The caller times out instead, which reports an unknown outcome.
  const bool in_time = (code == absl::StatusCode::kOk
                            ? request.deadline
                            : internal::WithoutExcess(request.deadline, request.excess_us)) > now_;
  bool waits = !ended_ && in_time;
  CountedCall pending;
  if (running != nullptr) {
    ServerMux* const mux = running->mux;
    // Its own entry stays until it answers, so this is only a safeguard against a host that answers
    // twice.
    if (mux == nullptr || mux->running != running) {
      waits = false;
    } else {
      if (mux->cancelled) waits = false;
      pending = std::exchange(mux->counted, {});
      pending.Handled(running->queued, now_);
      RemoveServer(mux);
    }
  }
  if (!waits) {
    counters_.Count(Drop::kExpiredReply);
    code = in_time ? absl::StatusCode::kCancelled : absl::StatusCode::kDeadlineExceeded;
  }
  CountedCall* const counted = running != nullptr ? &pending : request.counted;
  if (counted == nullptr) return waits;
  if (waits) counted->AddBytes(CountedCall::Bytes::kOfResponse, payload.size() + attached);
  running != nullptr ? counted->End(code, now_) : counted->EndUntimed(code);
  return waits;
}

void Session::OnRequestDeadline(ServerMux* mux) {
  mux->counted.Fail(absl::StatusCode::kDeadlineExceeded);
  AwaitHandler(mux, kOutlived);
  mux->cancelled = true;
  host_.OnRequestCancelled(mux->running, absl::DeadlineExceededError("the deadline has passed"));
}

void Session::OnDisconnectServerMux(const Message& message) {
  DropPartsOfHandler(message.mux_id);
  ServerMux* mux = serving_.Find(message.mux_id);
  if (mux == nullptr || mux->stream != nullptr) ForgetAnswers(message.mux_id);
  if (mux == nullptr) return;  // it has been answered meanwhile
  const absl::Status why = absl::CancelledError("cancelled by the caller");
  const auto count_error = [&](CountedCall& call, TimePoint deadline) {
    const bool late = internal::IsTimeout(call.begun, deadline, now_);
    call.Fail(late ? absl::StatusCode::kDeadlineExceeded : why.code());
  };
  if (mux->stream != nullptr) {
    count_error(mux->stream->counted, mux->stream->deadline);
    if (!mux->stream->over) CountCancelled(mux);
    return EndHandlerStream(mux->stream.get(), why);
  }
  if (mux->cancelled) return;
  count_error(mux->counted, wheel_.DueAt(mux->timer));
  CountCancelled(mux);
  mux->cancelled = true;
  host_.OnRequestCancelled(mux->running, why);
}

ServerMux* Session::AddServer(const Message& message, const HandlerEntry& entry) {
  ServerMux* const mux = serving_.Add(message.mux_id);
  mux->timer.owner = mux;
  mux->entry = &entry;
  mux->of_library = entry.id.of_library();
  mux->payload.route = &entry;
  const size_t bytes = BytesIn(message);
  held_.Add(mux->payload, bytes, std::max<size_t>(bytes, CompressedIn(message).original_bytes),
            now_);
  mux->cancelled = false;
  return mux;
}

void Session::RemoveServer(ServerMux* mux) {
  GiveUpPayload(reassembly_.Find({mux->id, true}));
  const bool awaited = !program_calls_.empty() && program_calls_.erase(mux->id) != 0;
  if ((draining_ || awaited) && !ended_) counters_.drained.Add(1);
  wheel_.Clear(&mux->timer);
  if (mux->lingers) StopLingering(mux);
  held_.Release(mux->payload);
  if (mux->stream != nullptr) {
    held_.Release(mux->stream->unread);
    wheel_.Clear(&mux->stream->deadline_timer);
    wheel_.Clear(&mux->stream->ping_timer);
    ReleaseWindow(*mux->stream);
    stream_free_.push_back(std::move(mux->stream));
    --serving_streams_;
  }
  mux->running = nullptr;
  serving_.Remove(mux);
  CountServed();
}

void Session::CountServed() {
  counters_.incoming_streams.Set(serving_streams_);
  counters_.incoming_requests.Set(serving_.size() - serving_streams_);
}

}  // namespace grid
