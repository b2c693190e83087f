#include "grid/mux/session.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "handlers/delivery.h"
#include "serialization/merged.h"

namespace grid {
namespace {

constexpr uint8_t kVersion1Flags =
    kFlagCrc | kFlagEof | kFlagStateless | kFlagPayloadIsErr | kFlagPayloadIsZero | kFlagSubroute;

uint8_t KnownFlags(const Extensions& extensions) {
  uint8_t flags = kVersion1Flags;
  if (extensions != Extensions()) flags |= kFlagExtended;
  if (extensions.zstd != 0) flags |= kFlagCompressed;
  return flags;
}

OutputQueue::Config OutputConfigOf(const SessionConfig& config, size_t most_counted) {
  const Extensions& spoken = config.extensions;
  // The fragment that is being written takes room from the small messages.
  const size_t room = std::max<size_t>(spoken.fragments, config.max_output_bytes / 16);
  // A peer that does not state its limit is taken to have ours.
  return {.most_counted = most_counted,
          .most_incomplete =
              spoken.reassemblies != 0 ? spoken.reassemblies : config.reassembly.max_reassemblies,
          .drops_late = config.automatic,
          .split_checksums = config.checksums,
          .batch_checksums = config.checksums && spoken.batches != 0,
          .split_size = SplitSize(spoken.fragments, std::min<size_t>(spoken.bulk, room))};
}

// The order in which calls are withdrawn. Workers go on meanwhile, and must find no gap in a line.
std::vector<uint64_t> NewestFirst(std::vector<uint64_t> ids) {
  std::reverse(ids.begin(), ids.end());
  return ids;
}

}  // namespace

Session::Session(const SessionConfig& config, const HandlerTable& handlers, BufferPool& pool,
                 SessionCounters& counters, SessionHost& host, TimePoint now)
    : config_(config),
      handlers_(handlers),
      pool_(pool),
      counters_(counters),
      host_(host),
      base_flags_(config.checksums && config.extensions.batches == 0 ? kFlagCrc : 0),
      known_flags_(KnownFlags(config.extensions)),
      compressed_flag_(config.extensions == Extensions() ? 0 : kFlagCompressed),
      start_(now),
      now_(now),
      broken_streams_(config.max_resets, config.resets_per_second),
      share_(pool, *config_.memory, counters, config.max_window_bytes),
      output_(pool, counters, OutputConfigOf(config, config.max_output_bytes / kLargeAtOnce)),
      reassembly_(config.reassembly, pool),
      wheel_(now),
      calls_(config.first_generation),
      keepalive_(config.ping_interval, now) {
  counters_.relays = config.relays;
  prune_timer_.kind = kPrune;
  ping_timer_.kind = kPing;
  wheel_.Set(&ping_timer_, keepalive_.next_ping());
}

Session::~Session() = default;

void Session::OnMessage(BytesView message, TimePoint now) {
  if (failed_ || ended_) return;
  now_ = now;
  counters_.bytes_in.Add(message.size());
  keepalive_.OnAlive(now);
  Dispatch(message, false);
}

void Session::Dispatch(BytesView bytes, bool inside_merged) {
  Message message;
  BytesView rest;
  const DecodeError error = DecodeMessage(bytes, &message, &rest);
  if (error != DecodeError::kOk) return FailToDecode(error);
  if ((message.flags & ~known_flags_) != 0) counters_.Count(Drop::kUnknownFlags);
  if (!TakeFields(&message)) {
    return Fail(SessionEnd::kMalformedMessage, "the extension block can't be read");
  }
  if (message.op == Op::kMerged) {
    if (inside_merged) return Fail(SessionEnd::kNestedMerged, "a Merged inside a Merged");
    MergedReader reader(message.seq, rest);
    if (reader.ImpossibleCount()) {
      return Fail(SessionEnd::kBadMerged, "a Merged announces more messages than it has bytes for");
    }
    BytesView next;
    bool more = reader.Next(&next);
    while (more && !failed_ && !ended_) {
      const BytesView inner = next;
      more = reader.Next(&next);
      // Who waits for the next one is on its way into the cache while this one is handled.
      if (more && calls_.size() > 1) calls_.Prefetch(PeekMuxId(next));
      counters_.merged_in.Add(1);
      Dispatch(inner, true);
    }
    if (!reader.ok()) Fail(SessionEnd::kBadMerged, "a Merged is shorter than it announces");
    return;
  }
  if (message.op == Op::kSplit && takes_attachments()) return OnSplit(bytes, std::nullopt);
  CountReceived(message, bytes.size());
  const bool whole = !HasFragmentFields() && reassembly_.empty() && piece_readers_ == 0;
  if (whole || config_.extensions.fragments == 0) return Process(message);
  OnFragmentOrWhole(message, config_.extensions.fragments);
}

void Session::CountReceived(const Message& message, size_t bytes) {
  if (!config_.relays) [[likely]]
    return counters_.messages_in.Add(1);
  auto& traffic = DirectionOf(message).from_opener ? counters_.from_client : counters_.to_client;
  traffic.bytes.Add(bytes);
  traffic.messages.Add(1);
}

void Session::FailToDecode(DecodeError error) {
  const bool checksum = error == DecodeError::kCrcMismatch || error == DecodeError::kMissingCrc;
  Fail(checksum ? SessionEnd::kBadChecksum : SessionEnd::kMalformedMessage,
       DescribeDecodeError(error));
}

void Session::Process(const Message& message) {
  if ((message.flags & compressed_flag_) != 0) return HandleCompressed(message);
  Handle(message);
}

void Session::Handle(const Message& message) {
  switch (message.op) {
    case Op::kRequest:
      return OnRequest(message, FindHandler(message));
    case Op::kResponse:
      return OnResponse(message);
    case Op::kMuxServerMsg:
      return OnStreamMessage(message, StreamMux::Side::kCaller);
    case Op::kMuxClientMsg:
      return OnStreamMessage(message, StreamMux::Side::kHandler);
    case Op::kUnblockClMux:
      return OnUnblock(message, FindAlive(message.mux_id, StreamMux::Side::kCaller));
    case Op::kUnblockSrvMux:
      return OnUnblock(message, FindAlive(message.mux_id, StreamMux::Side::kHandler));
    case Op::kConnectMux:
      return OnConnectMux(message);
    case Op::kAckMux:
      return OnAckMux(message);
    case Op::kMuxConnectError:
      return OnMuxConnectError(message);
    case Op::kDisconnectClientMux:
      return OnDisconnectClientMux(message);
    case Op::kDisconnectServerMux:
      return OnDisconnectServerMux(message);
    case Op::kPing:
      return message.mux_id == 0 ? OnPing(message) : OnMuxPing(message);
    case Op::kPong:
      return message.mux_id == 0 ? OnPong(message) : OnMuxPong(message);
    case Op::kDisconnect:
      return OnDisconnect(message);
    case Op::kConnect:
    case Op::kConnectResponse:
      return counters_.Count(Drop::kUnexpectedOp);
    case Op::kInvalid:
    case Op::kMerged:
    case Op::kSplit:
      break;
  }
  counters_.Count(Drop::kUnknownOp);
}

// False for a block that should be there and is none.
bool Session::TakeFields(Message* message) {
  if (inbound_.has_fields) inbound_.fields = {};
  inbound_.has_fields = (message->flags & known_flags_ & kFlagExtended) != 0;
  if (!inbound_.has_fields) return true;
  if (IsNil(message->extension) || !ReadExtension(message->extension, &inbound_.fields))
    return false;
  if (inbound_.fields.handler != 0 && config_.extensions.handlers16 != 0) {
    message->handler = inbound_.fields.handler;
  }
  if (!takes_attachments()) inbound_.fields.attachment_bytes = inbound_.fields.payload_bytes = 0;
  return true;
}

void Session::Fail(SessionEnd why, std::string_view detail) {
  if (failed_ || ended_) return;
  failed_ = true;
  host_.OnSessionEnd(why, detail);
}

OutputQueue::Ticket Session::Push(Message& message, Priority priority, PayloadRef payload) {
  // After the end nothing can leave; while it approaches (failed_), what is pushed is dropped with
  // the queue.
  if (ended_) return {};
  message.flags |= base_flags_;
  if (!message.extension.empty()) message.flags |= kFlagExtended;
  const OutputQueue::Ticket ticket = config_.extensions.fragments == 0
                                         ? output_.Push(message)
                                         : Schedule(message, priority, payload);
  CheckOutput();
  return ticket;
}

// With a block that says what `fields` do.
OutputQueue::Ticket Session::PushExtended(Message message, const ExtensionFields& fields,
                                          Priority priority, PayloadRef payload) {
  ExtensionBlock block;
  block.Write(fields);
  message.extension = block.view();
  return Push(message, priority, payload);
}

// Of what answers the message being processed.
Priority Session::AnswerPriority(const HandlerEntry& entry) const {
  const bool valid = inbound_.fields.priority > 0 &&
                     inbound_.fields.priority <= static_cast<uint8_t>(Priority::kControl);
  return valid ? static_cast<Priority>(inbound_.fields.priority) : entry.priority;
}

// What answers a message with all its fields, unknown flags included, but for what is behind its
// array.
Message Session::CopyOf(const Message& message) const {
  Message copy = message;
  copy.flags &=
      static_cast<uint8_t>(~(kFlagSubroute | (known_flags_ & kFlagExtended) | compressed_flag_));
  copy.subroute = nullptr;
  copy.extension = {};
  return copy;
}

// Everything but the large messages that OutputAllows has let in.
size_t Session::AnswerBytes() const {
  return output_.bytes() - output_.large_bytes(Lane::kRequest) - output_.large_bytes(Lane::kStream);
}

// Requests and stream messages stop at OutputAllows, and responses become errors at MostAnswerBytes.
// What is left, errors and control messages, is small. Only a peer that goes on sending without reading
// can pile up so many of them.
void Session::CheckOutput() {
  if (AnswerBytes() > MostAnswerBytes() + config_.max_output_bytes) {
    Fail(SessionEnd::kOutputOverflow,
         absl::StrCat(AnswerBytes(), " bytes wait to be written: the peer does not read"));
  }
}

// Control messages, large requests, large stream messages and the rest have room of their own, so that
// none is refused because of another.
Session::Room Session::RoomFor(Lane::Kind kind, size_t payload, Priority priority) const {
  if (config_.extensions.fragments != 0 && payload > config_.extensions.fragments) {
    return kind == Lane::kStream ? Room::kLargeOfStreams : Room::kLargeRequests;
  }
  // Without fragments there are no classes.
  const bool control = priority == Priority::kControl && config_.extensions.fragments != 0;
  return control ? Room::kControl : Room::kOthers;
}

// Whether `payload` may wait there with what does. `reserved`: bytes to leave free among the rest.
bool Session::OutputAllows(Lane::Kind kind, size_t payload, Priority priority,
                           size_t reserved) const {
  const size_t limit = config_.max_output_bytes;
  const Room room = RoomFor(kind, payload, priority);
  if (room == Room::kControl) return output_.control_bytes() + payload <= kControlBytes;
  if (room != Room::kOthers) {
    return output_.counted_large(kind) + std::min(payload, limit / kLargeAtOnce) <= limit;
  }
  const size_t others = output_.other_bytes();
  return others == 0 || others + payload + kMaxMessageOverhead + reserved <= limit;
}

void Session::OnTimer(TimePoint now) {
  if (ended_) return;
  now_ = now;
  wheel_.Advance(now, [this](TimerNode* timer) {
    switch (timer->kind) {
      case kCallDeadline:
        return OnCallDeadline(static_cast<ClientMux*>(timer->owner));
      case kRequestDeadline:
        return OnRequestDeadline(static_cast<ServerMux*>(timer->owner));
      case kStreamDeadline:
        return OnStreamDeadline(static_cast<StreamMux*>(timer->owner));
      case kStreamPing:
        return OnStreamPingTimer(static_cast<StreamMux*>(timer->owner));
      case kPing:
        return OnPingTimer();
      case kReassembly:
        return GiveUpPayload(static_cast<Reassembly::Partial*>(timer->owner));
      case kLinger:
        return OnLingerTimer(static_cast<ServerMux*>(timer->owner));
      case kOutlived:
        return OnOutlived(static_cast<ServerMux*>(timer->owner));
      case kPrune:
        return OnPruneTimer();
    }
  });
}

// --- Connection keep-alive ---

WireTime Session::WallAt(TimePoint at) const {
  using std::chrono::duration_cast;
  using std::chrono::nanoseconds;
  const auto since_epoch =
      config_.wall_start.time_since_epoch() + duration_cast<nanoseconds>(at - start_);
  const auto seconds = std::chrono::floor<std::chrono::seconds>(since_epoch);
  return {seconds.count(), static_cast<int32_t>((since_epoch - seconds).count())};
}

void Session::OnPingTimer() {
  // Ping our own session only for its statistics, because it can't die.
  if (config_.is_both_ends()) keepalive_.OnAlive(now_);
  if (now_ >= keepalive_.dead_at())
    return Fail(SessionEnd::kPingTimeout, "nothing was received for two ping intervals");
  if (now_ >= keepalive_.next_ping()) SendPing();
  wheel_.Set(&ping_timer_, std::min(keepalive_.next_ping(), keepalive_.dead_at()));
}

void Session::SendPing() {
  scratch_.Resize(0);
  Encode(PingMessage{WallAt(now_)}, &scratch_);
  // In version 1 a ping has no checksum of its own. Its deadline field holds the interval.
  const Message ping{.deadline_ms = static_cast<uint32_t>(config_.ping_interval.count()),
                     .op = Op::kPing,
                     .payload = scratch_};
  output_.Push(ping,
               config_.extensions.fragments == 0 ? OutputQueue::kNormal : OutputQueue::kControl);
  keepalive_.OnPingSent(now_);
}

void Session::OnPing(const Message& message) {
  PingMessage ping;  // without a payload: Go's zero time
  if (!message.payload.empty() && !Decode(message.payload, &ping).ok()) {
    counters_.Count(Drop::kBadControlPayload);
    ping = {};
  }
  PongMessage pong;
  pong.time = ping.time;
  SendPong(message, pong);
}

void Session::SendPong(const Message& ping, const PongMessage& pong) {
  scratch_.Resize(0);
  Encode(pong, &scratch_);
  Message reply = CopyOf(ping);
  reply.op = Op::kPong;
  reply.payload = scratch_;
  Push(reply);
}

void Session::OnPong(const Message& message) {
  PongMessage pong;
  if (!Decode(message.payload, &pong).ok()) return counters_.Count(Drop::kBadControlPayload);
  if (!keepalive_.has_pinged()) return counters_.Count(Drop::kUnexpectedOp);
  counters_.last_pong_ns.Set(static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::nanoseconds>(now_.time_since_epoch()).count()));
  if (pong.time == WallAt(keepalive_.ping_sent())) {
    const Duration took = keepalive_.OnPong(now_);
    output_.OnRoundTrip(took);
    counters_.round_trip_ns.Set(static_cast<uint64_t>(std::chrono::nanoseconds(took).count()));
  } else {
    keepalive_.OnOtherPong();
  }
}

// --- The end ---

void Session::Shutdown(const absl::Status& status) {
  if (ended_) return;
  // State first, then timers, then callbacks: whatever they call finds a session that is over.
  ended_ = true;
  wheel_.Clear(&ping_timer_);
  wheel_.Clear(&prune_timer_);
  output_waiters_ = {};
  has_output_waiters_ = false;
  const absl::Status maybe = WithDelivery(status, Delivery::kMaybeExecuted);
  const absl::Status unsent = WithDelivery(status, Delivery::kNotSent);

  // By id: a callback may end others of them.
  std::vector<std::pair<uint64_t, bool>> calls;  // and whether it has left
  calls.reserve(calls_.size());
  calls_.ForEach([&](const ClientMux& mux) {
    calls.emplace_back(mux.id, output_.HasLeft(mux.opening, {mux.id, true}));
  });
  output_.Clear();
  share_.SetBacklog(0);
  reassembly_.ForEach([this](Reassembly::Partial* partial) { GiveUpPayload(partial); });
  for (const auto& [id, left] : calls) {
    ClientMux* mux = calls_.Find(id);
    if (mux == nullptr) continue;
    const absl::Status& why = left ? maybe : unsent;
    if (mux->stream != nullptr) {
      EndCallerStream(mux->stream.get(), why);
    } else {
      EndCall(mux, why);
    }
  }

  for (const uint64_t id : NewestFirst(serving_.Ids())) {
    ServerMux* mux = serving_.Find(id);
    if (mux == nullptr) continue;
    mux->counted.End(maybe.code(), now_);
    wheel_.Clear(&mux->timer);
    if (mux->stream != nullptr) {
      EndHandlerStream(mux->stream.get(), maybe);
    } else if (!mux->cancelled) {
      mux->cancelled = true;
      host_.OnRequestCancelled(mux->running, maybe);
    }
  }
}

void Session::ForEachOutgoing(absl::FunctionRef<void(const ClientMux&, TimePoint)> visit) {
  calls_.ForEach([&](const ClientMux& mux) {
    visit(mux, mux.stream != nullptr ? mux.stream->deadline : wheel_.DueAt(mux.deadline_timer));
  });
}

void Session::ForEachToWithdraw(absl::FunctionRef<bool(const HandlerEntry*)> chosen,
                                RequestVisitor request, StreamVisitor stream) {
  VisitRunning(NewestFirst(serving_.IdsOf(chosen)), request, stream);
}

void Session::VisitRunning(const std::vector<uint64_t>& ids, RequestVisitor request,
                           StreamVisitor stream) {
  for (const uint64_t id : ids) {
    const ServerMux* const mux = serving_.Find(id);
    if (mux == nullptr) continue;
    if (mux->stream == nullptr) {
      request(mux->running);
    } else if (mux->stream->sink != nullptr) {
      stream(mux->stream->sink);
    }
  }
}

// --- We drain ---

void Session::DrainProgram(bool stay) {
  if (draining_ || ended_ || std::exchange(program_draining_, true)) return;
  for (const uint64_t id : serving_.Ids()) {
    if (!serving_.Find(id)->of_library) program_calls_.insert(id);
  }
  if (config_.extensions.goaway != 0 && !config_.to_self)
    SendDrainNotice({.seq = kProgramDrains}, stay);
  NotifyOfDrain();
}

void Session::Drain(TimePoint deadline, TimePoint now, bool stay) {
  if (draining_ || ended_) return;
  now_ = now;
  draining_ = true;
  // Without the extension it is not known what is on its way, and Disconnect would end it all.
  drain_answered_ = config_.extensions.goaway == 0 || config_.to_self;
  if (!drain_answered_)
    SendDrainNotice({.seq = kDrainBegins, .deadline_ms = RemainingMs(deadline, now)}, stay);
  NotifyOfDrain();
}

void Session::SendDrainNotice(Message notice, bool stay) {
  notice.op = Op::kDisconnect;
  if (stay) {
    PushExtended(notice, {.stay = true}, Priority::kDefault);
  } else {
    Push(notice);
  }
}

void Session::NotifyOfDrain() {
  drain_notice_due_ = false;
  if (config_.to_self) NotifyCallersOfDrain(draining_ ? DrainScope::kAll : DrainScope::kProgram);
  // By id, because a handler that is notified may end, and others with it.
  for (const uint64_t id : serving_.Ids()) {
    ServerMux* mux = serving_.Find(id);
    if (mux == nullptr || mux->cancelled || (!draining_ && mux->of_library)) continue;
    if (mux->stream == nullptr) {
      host_.OnRequestDraining(mux->running);
    } else if (!mux->stream->over && !mux->stream->finishing) {
      mux->stream->sink->OnDraining();
    }
  }
}

bool Session::AdmitWhileDraining(const Message& message) {
  // Running calls may need their own node. The Peer lets only their nested calls through.
  if (config_.to_self) {
    drain_notice_due_ = true;
    return true;
  }
  counters_.Count(Drop::kDraining);
  SendMuxConnectError(message, absl::UnavailableError(internal::kHostDrains));
  return false;
}

// --- The peer drains ---

void Session::OnDisconnect(const Message& message) {
  if (config_.extensions.goaway == 0 || (message.flags & kFlagEof) != 0) {
    return Fail(SessionEnd::kPeerDisconnect, "the peer is going away");
  }
  if (message.seq == kDrainAnswered && draining_ && !drain_answered_) {
    drain_answered_ = true;
    return;
  }
  const DrainScope scope = message.seq == kDrainBegins     ? DrainScope::kAll
                           : message.seq == kProgramDrains ? DrainScope::kProgram
                                                           : DrainScope::kNone;
  if (scope <= peer_drain_) return counters_.Count(Drop::kUnexpectedOp);
  peer_drain_ = scope;
  counters_.peer_draining.Set(1);
  answer_due_ = scope == DrainScope::kAll;
  if (answer_due_) AnswerDrain();
  host_.OnPeerDraining(scope, inbound_.fields.stay);
  NotifyCallersOfDrain(scope);
}

void Session::NotifyCallersOfDrain(DrainScope scope) {
  std::vector<uint64_t> ids;
  calls_.ForEach([&](const ClientMux& mux) {
    if (mux.stream != nullptr && (scope == DrainScope::kAll || !mux.stream->of_library))
      ids.push_back(mux.id);
  });
  for (const uint64_t id : ids) {
    StreamMux* mux = FindStream(id, StreamMux::Side::kCaller);
    if (mux != nullptr) mux->sink->OnDraining();
  }
}

// Once every call that we have made is on its way: where there are classes and fragments, it may
// leave later than what was pushed behind it.
void Session::AnswerDrain() {
  bool all_left = true;
  if (config_.extensions.fragments != 0) {
    calls_.ForEach([&](const ClientMux& mux) {
      all_left = all_left && output_.HasLeft(mux.opening, {mux.id, true});
    });
  }
  if (!all_left) return;
  answer_due_ = false;
  Message answered{.seq = kDrainAnswered, .op = Op::kDisconnect};
  Push(answered);
}

absl::Status Session::PeerDrainingError() {
  counters_.Count(Drop::kPeerDraining);
  return WithDelivery(absl::UnavailableError(std::string("the peer") + internal::kPeerDrains),
                      Delivery::kRejected);
}

}  // namespace grid
