// Session: large payloads in fragments, and the order in which messages leave. Only where both ends
// speak fragments.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/mux/session.h"
#include "handlers/delivery.h"
#include "serialization/split.h"

namespace grid {
namespace {

// What may not come between the fragments of its mux.
bool IsInOrder(Op op) {
  return CarriesPayload(op) || op == Op::kAckMux || op == Op::kUnblockClMux ||
         op == Op::kUnblockSrvMux || op == Op::kPing;
}

absl::StatusCode CodeOf(Drop why) {
  if (why == Drop::kUnknownDictionary) return absl::StatusCode::kFailedPrecondition;
  const bool broken = why == Drop::kBadFragment || why == Drop::kBadCompression;
  return broken ? absl::StatusCode::kDataLoss : absl::StatusCode::kResourceExhausted;
}

}  // namespace

// --- Sending ---

OutputQueue::Ticket Session::Schedule(const Message& message, Priority priority,
                                      PayloadRef payload) {
  if (message.op == Op::kDisconnect && message.seq == kDrainAnswered) {
    // The answer to a drain: behind every call that we have made.
    output_.PushLast(message);
    return {};
  }
  // Not behind what it is to keep alive.
  if (message.mux_id == 0 || message.op == Op::kPong) {
    return output_.Push(message, OutputQueue::kControl);
  }
  const OutputQueue::Class of = OutputQueue::ClassOf(priority);
  const MuxDirection from = DirectionOf(message);
  const bool large =
      message.payload.size() > config_.extensions.fragments || payload.attached_bytes() != 0;
  if (large && CarriesPayload(message.op)) return ScheduleInFragments(message, of, payload);
  if (output_.NeedsLane(from)) return output_.PushToLane(message, of, from);
  return output_.Push(message, of);
}

// Out of line, like the receiving side, so that small messages don't pay for its stack frame.
[[gnu::noinline]] OutputQueue::Ticket Session::ScheduleInFragments(const Message& message,
                                                                   OutputQueue::Class of,
                                                                   PayloadRef payload) {
  if (payload.view().data() != message.payload.data()) payload = message.payload;
  const size_t most = Fragmenter::BytesOf(config_.extensions.fragments);
  Fragmenter cut(
      message, payload.Take(pool_), most, pool_,
      {.announces = takes_attachments(), .unchecked = config_.extensions.unchecked != 0});
  const MuxDirection from = DirectionOf(message);
  // Large metadata could push the second fragment into another batch.
  const bool small =
      cut.left() < SmallAttachmentLimit() && message.extension.size() <= kMaxExtensionBytes;
  if (small && !output_.NeedsLane(from)) return output_.Push(std::move(cut), of);
  return output_.PushToLane(std::move(cut), of, from);
}

// --- Receiving ---

[[gnu::noinline]] void Session::OnFragmentOrWhole(const Message& message, size_t largest_fragment) {
  if (piece_readers_ > 0 && OnPiece(message)) return;
  const bool fragment = HasFragmentFields() && CarriesPayload(message.op);
  const MuxDirection from = DirectionOf(message);
  Reassembly::Partial* partial = reassembly_.Find(from);
  if (partial == nullptr) {
    if (!fragment) return Process(message);
    partial = BeginPayload(message, from);
    if (partial == nullptr) return;
  } else if (!IsInOrder(message.op)) {
    return Process(message);
  }
  if (!fragment || message.payload.size() > largest_fragment) {
    return RefusePayload(message, partial->op, Drop::kBadFragment,
                         fragment ? "a fragment is larger than agreed"
                                  : "a message came between the fragments of another");
  }
  const Overdraft usual = OverdraftFor(partial->op, message.payload.size());
  const auto overdraft =
      AdmitBytes(partial->route, usual, message.payload.size(), partial->received());
  if (from.from_opener && !overdraft.has_value()) {
    return RefusePayload(message, partial->op, Drop::kReassemblyLimit,
                         "this caller's share of max_buffered_bytes is in use");
  }
  if (!Accepted(
          reassembly_.Add(partial, message, inbound_.fields.offset, overdraft.value_or(usual)),
          message, partial->op))
    return;
  if (inbound_.fields.more) return AwaitMore(partial);
  if (!partial->lacks_attachment()) return FinishPayload(message, partial);
  RefusePayload(message, partial->op, Drop::kBadFragment,
                "the attachment is shorter than announced");
}

// Refuses the payload, of a message `op`, unless `added` is kYes.
bool Session::Accepted(Reassembly::Added added, const Message& fragment, Op op) {
  const auto refuse = [&](Drop why, std::string_view what) {
    RefusePayload(fragment, op, why, what);
    return false;
  };
  switch (added) {
    case Reassembly::Added::kYes:
      break;
    case Reassembly::Added::kMisfit:
      return refuse(Drop::kBadFragment, "a fragment is out of order");
    case Reassembly::Added::kPayloadLimit:
      return refuse(Drop::kPayloadTooBig, "the payload exceeds max_payload_bytes");
    case Reassembly::Added::kAboveBudget:
      return refuse(Drop::kPayloadTooBig, "the payload exceeds max_buffered_bytes");
    case Reassembly::Added::kTotalLimit:
      return refuse(Drop::kReassemblyLimit,
                    "incomplete payloads have reached the limit max_reassembly_bytes");
    case Reassembly::Added::kBufferedLimit:
      return refuse(Drop::kReassemblyLimit, "the limit max_buffered_bytes is reached");
  }
  return true;
}

// The handler that a message is for; null if it belongs to a call of ours.
const HandlerEntry* Session::RouteOf(const Message& message) {
  if (Opens(message.op)) return FindHandler(message);
  const ServerMux* const mux =
      message.op == Op::kMuxClientMsg ? serving_.Find(message.mux_id) : nullptr;
  return mux != nullptr ? mux->entry : nullptr;
}

// Null: the payload was refused, or its call has ended.
Reassembly::Partial* Session::BeginPayload(const Message& message, MuxDirection from) {
  const bool opens = Opens(message.op);
  if (inbound_.fields.offset != 0) {
    // Of a payload that was refused or given up, unless there is a mux that should have its
    // beginning.
    if (opens) {
      counters_.Count(Drop::kLateFragment);
    } else {
      RefusePayload(message, message.op, Drop::kBadFragment, "the first fragments are missing");
    }
    return nullptr;
  }
  if (!AdmitPayload(message)) return nullptr;
  Reassembly::Partial* partial = reassembly_.Begin(from, message);
  if (partial == nullptr) {
    RefusePayload(message, message.op, Drop::kReassemblyLimit,
                  "incomplete payloads have reached the limit max_reassemblies");
    return nullptr;
  }
  partial->route = RouteOf(message);
  partial->payload.announced = static_cast<size_t>(inbound_.fields.payload_bytes);
  if (inbound_.fields.attachment_bytes != 0 && !BeginAttachment(message, partial)) return nullptr;
  // Requests and new streams have no mux yet whose deadline would end them.
  if (opens) {
    partial->timer.kind = kReassembly;
    partial->timer.owner = partial;
    if (message.deadline_ms != 0) {
      partial->deadline = now_ + std::chrono::milliseconds(message.deadline_ms);
    } else if (message.op == Op::kRequest) {
      partial->deadline = now_ + config_.default_timeout;
    }
  }
  return partial;
}

// What would be refused when it is whole is neither collected nor decompressed; what nobody waits
// for counts as `late`.
bool Session::AdmitPayload(const Message& message, Drop late) {
  switch (message.op) {
    case Op::kRequest:
    case Op::kConnectMux: {
      const HandlerEntry* entry = FindHandler(message);
      if (entry == nullptr) {
        RefuseUnknownHandler(message);
        return false;
      }
      return AdmitInbound(message, *entry);
    }
    case Op::kResponse: {
      const ClientMux* mux = calls_.Find(message.mux_id);
      if (mux != nullptr && mux->call != nullptr) return true;
      break;
    }
    default: {
      const bool to_handler = message.op == Op::kMuxClientMsg;
      StreamMux* mux = FindAlive(message.mux_id,
                                 to_handler ? StreamMux::Side::kHandler : StreamMux::Side::kCaller);
      if (mux == nullptr) break;
      if (message.seq != mux->next_receive) return CheckSequence(message, mux);
      return mux->finishing || CheckCredit(mux);
    }
  }
  counters_.Count(late);
  return false;
}

void Session::AwaitMore(Reassembly::Partial* partial) {
  switch (partial->op) {
    case Op::kRequest:
    case Op::kConnectMux: {
      // Drop the request at its deadline, or if no fragment arrives for the default timeout. The
      // second limit does not apply to the own node, which can't vanish in the middle of a request.
      const TimePoint silent =
          config_.is_both_ends() ? TimePoint::max() : now_ + config_.default_timeout;
      const TimePoint until = std::min(partial->deadline, silent);
      if (until != TimePoint::max()) wheel_.Set(&partial->timer, until);
      return;
    }
    case Op::kMuxClientMsg:
    case Op::kMuxServerMsg: {
      const bool to_handler = partial->op == Op::kMuxClientMsg;
      StreamMux* mux = FindAlive(partial->from.mux_id,
                                 to_handler ? StreamMux::Side::kHandler : StreamMux::Side::kCaller);
      if (mux == nullptr) return;
      mux->last_heard = now_;
      if (mux->on_fragment != nullptr) mux->on_fragment();
      return;
    }
    default:
      return;
  }
}

void Session::FinishPayload(const Message& last, Reassembly::Partial* partial) {
  Message whole = last;
  // The time that it took counts.
  if (last.deadline_ms != 0 && partial->deadline != TimePoint::max()) {
    whole.deadline_ms = RemainingMs(partial->deadline, now_);
  }
  wheel_.Clear(&partial->timer);
  inbound_.assembled = reassembly_.Remove(partial);
  whole.payload = inbound_.assembled;
  inbound_.attached_bytes = inbound_.assembled.attachment().size();
  Process(whole);
  inbound_.attached_bytes = 0;
  // It is still here if its handler has run inside Process, and may have kept the attachment.
  internal::HandOver(inbound_.assembled);
  output_.ReleaseLater(std::move(inbound_.assembled));
}

// Ends the mux of a payload, of a message `op`, that can't be completed or decompressed: the
// connection goes on.
void Session::RefusePayload(const Message& fragment, Op op, Drop why, std::string_view what) {
  GiveUpPayload(reassembly_.Find(DirectionOf(fragment)));
  const absl::string_view text(what.data(), what.size());
  const absl::Status error(CodeOf(why), text);
  const absl::Status status = WithDelivery(error, Delivery::kMaybeExecuted);
  switch (op) {
    case Op::kRequest:
    case Op::kConnectMux:
      counters_.Count(why);
      return SendMuxConnectError(fragment, error);
    case Op::kResponse: {
      ClientMux* mux = calls_.Find(fragment.mux_id);
      if (mux == nullptr || mux->call == nullptr) break;
      counters_.Count(why);
      SendDisconnect(fragment.mux_id, Op::kDisconnectServerMux, absl::OkStatus(), mux->priority);
      return EndCall(mux, status);
    }
    default: {
      StreamMux* mux =
          FindAlive(fragment.mux_id,
                    op == Op::kMuxClientMsg ? StreamMux::Side::kHandler : StreamMux::Side::kCaller);
      if (mux == nullptr) break;
      counters_.Count(why);
      if (op == Op::kMuxClientMsg) CountBrokenStream();
      return Abort(mux, status);
    }
  }
  counters_.Count(Drop::kLateFragment);
}

// Null: there is none.
void Session::GiveUpPayload(Reassembly::Partial* partial) {
  if (partial == nullptr) return;
  wheel_.Clear(&partial->timer);
  output_.ReleaseLater(reassembly_.Remove(partial));
}

// --- Ends ---

// Nobody waits for what is left of a call or stream of ours, here or at the peer.
void Session::DropPartsOfCaller(uint64_t id) {
  if (config_.extensions.fragments == 0) return;
  output_.DropLane({id, true}, now_);
  GiveUpPayload(reassembly_.Find({id, false}));
}

// The caller has given up.
void Session::DropPartsOfHandler(uint64_t id) {
  if (config_.extensions.fragments == 0) return;
  output_.DropLane({id, false}, now_);
  GiveUpPayload(reassembly_.Find({id, true}));
}

// --- Splits and attachments, where both ends speak bulk ---

absl::Status Session::NoAttachmentsError() {
  return absl::UnimplementedError(
      "can't send an attachment: the peer does not support the extension bulk, or one end has "
      "turned it off");
}

// Nothing is decided here. The fragment passes all checks when it is whole, and until then its bytes
// lie in memory that its payload does not use yet.
MutableBytes Session::RoomForTail(BytesView begun, size_t size, size_t* head_bytes) {
  if (failed_ || ended_ || !takes_attachments() || reassembly_.empty()) return {};
  SplitHead head;
  ExtensionFields fields;
  if (ReadSplitHead(begun, &head) != DecodeError::kOk ||
      !ReadExtension(head.fragment.extension, &fields)) {
    return {};
  }
  Reassembly::Partial* const partial = reassembly_.Find(DirectionOf(head.fragment));
  if (partial == nullptr || partial->op != head.fragment.op) return {};
  *head_bytes = head.size;
  return Reassembly::RoomFor(partial, fields.offset, size - head.size);
}

void Session::OnSplitMessage(BytesView head, BytesView tail, TimePoint now) {
  if (failed_ || ended_) return;
  now_ = now;
  counters_.bytes_in.Add(head.size() + tail.size());
  keepalive_.OnAlive(now);
  OnSplit(head, tail);
}

// Without `tail`, that follows the head in `head`.
void Session::OnSplit(BytesView head, std::optional<BytesView> tail) {
  SplitHead split;
  if (const DecodeError error = ReadSplitHead(head, &split); error != DecodeError::kOk) {
    return FailToDecode(error);
  }
  Message& fragment = split.fragment;
  if (!fragment.payload.empty() || !CarriesPayload(fragment.op) || !TakeFields(&fragment) ||
      !HasFragmentFields()) {
    return Fail(SessionEnd::kMalformedMessage, "a Split does not hold a fragment");
  }
  const bool unchecked = inbound_.fields.unchecked && config_.extensions.unchecked != 0;
  if (!JoinSplit(tail.value_or(head.subspan(split.size)), &split, unchecked)) {
    return FailToDecode(DecodeError::kCrcMismatch);
  }
  CountReceived(fragment, head.size() + tail.value_or(BytesView()).size());
  OnFragmentOrWhole(fragment, config_.extensions.bulk);
}

// False: the message was refused, and `partial` is gone.
bool Session::BeginAttachment(const Message& first, Reassembly::Partial* partial) {
  if (first.op == Op::kConnectMux || (first.flags & (compressed_flag_ | kFlagPayloadIsErr)) != 0) {
    RefusePayload(first, first.op, Drop::kBadFragment, "this message can't have an attachment");
    return false;
  }
  if (inbound_.fields.attachment_bytes > config_.reassembly.max_payload_bytes) {
    return Accepted(Reassembly::Added::kPayloadLimit, first, first.op);
  }
  const size_t size = partial->attachment.announced = inbound_.fields.attachment_bytes;
  if (!reassembly_.MayProvide(size)) return true;
  // AdmitPayload has found the call.
  PendingCall* const call = first.op == Op::kResponse ? calls_.Find(first.mux_id)->call : nullptr;
  AttachmentMemory memory = host_.MemoryFor(call, size);
  if (memory.bytes.size() >= size) {
    reassembly_.Provide(partial, std::move(memory));
  } else if (memory.release != nullptr) {
    output_.ReleaseLater(Attachment(memory.bytes, std::move(memory.release)));
  }
  return true;
}

// --- Stream messages in pieces ---
//
// They have any length, and reach the sink as they arrive, each fragment within the window. Both ends
// must speak fragments and credits, and the receiver must ask for pieces.

// We read this stream in pieces, and say so.
void Session::ReadInPieces(StreamMux* mux, ExtensionFields* fields) {
  if (!SpeaksPieces()) return;
  mux->reads_pieces = true;
  ++piece_readers_;
  fields->pieces = true;
}

// --- Sending ---

Session::SendResult Session::SendPiece(StreamMux* mux, BytesView payload, bool last, size_t* sent) {
  if (ended_ || mux->over || mux->sent_eof || mux->finishing) return SendResult::kClosed;
  if (!mux->peer_reads_pieces) {
    // The caller learns it with AckMux, as it does what it may send.
    const bool unknown = SpeaksPieces() && mux->side == StreamMux::Side::kCaller && !mux->acked;
    mux->wants_credit = unknown;
    return unknown ? SendResult::kNoCredit : SendResult::kNoPieces;
  }
  if (payload.empty() && !last) return SendResult::kSent;
  const size_t most = Fragmenter::BytesOf(config_.extensions.fragments);
  do {
    const BytesView part = payload.subspan(*sent, std::min(most, payload.size() - *sent));
    if (!(mux->sending.open ? mux->send.open_for_more() : mux->send.open())) {
      mux->wants_credit = true;
      return SendResult::kNoCredit;
    }
    if (WaitForOutput(mux, part.size())) return SendResult::kNoCredit;
    *sent += part.size();
    SendPart(mux, part, last && *sent == payload.size());
  } while (*sent < payload.size());
  return SendResult::kSent;
}

void Session::SendPart(StreamMux* mux, BytesView part, bool ends) {
  OpenMessage& open = mux->sending;
  const bool caller = mux->side == StreamMux::Side::kCaller;
  Message message{.mux_id = mux->id,
                  .seq = open.seq,
                  .op = caller ? Op::kMuxClientMsg : Op::kMuxServerMsg,
                  .flags = base_flags_,
                  .payload = part};
  if (part.empty()) message.flags |= kFlagPayloadIsZero;
  if (open.open) {
    mux->send.UseMore(part.size());
  } else {
    mux->send.Use(part.size());
    open = {.seq = mux->next_send++};
    message.seq = open.seq;
  }
  ExtensionBlock block;
  if (open.open || !ends) {
    block.Write({.offset = open.offset, .more = !ends});
    message.flags |= kFlagExtended;
    message.extension = block.view();
  }
  open.open = !ends;
  open.offset += part.size();
  mux->CountSent(part.size());
  // Behind everything else, as other large payloads are.
  output_.PushToLane(message, OutputQueue::ClassOf(mux->priority), {mux->id, caller});
  CheckOutput();
}

// --- Receiving ---

// False: it is none of a stream that is read in pieces.
bool Session::OnPiece(const Message& message) {
  const bool to_handler = message.op == Op::kMuxClientMsg;
  if (!to_handler && message.op != Op::kMuxServerMsg) return false;
  StreamMux* mux =
      FindAlive(message.mux_id, to_handler ? StreamMux::Side::kHandler : StreamMux::Side::kCaller);
  if (mux == nullptr || !mux->reads_pieces) return false;
  // An error is no piece of a message, however long its text is.
  if (!to_handler && (message.flags & kFlagPayloadIsErr) != 0) return false;
  // Compressed, it has to be whole before it can be read.
  if ((message.flags & compressed_flag_) != 0 && !mux->receiving.open) return false;
  OnPiece(message, mux);
  return true;
}

void Session::OnPiece(const Message& message, StreamMux* mux) {
  OpenMessage& open = mux->receiving;
  const size_t size = message.payload.size();
  const bool compressed = (message.flags & compressed_flag_) != 0;
  if (inbound_.fields.attachment_bytes != 0) {
    return RefusePiece(mux, "a stream in pieces can't carry attachments");
  }
  if (compressed || (!inbound_.fields.more && inbound_.fields.offset == 0)) {
    if (!open.open || (message.flags & kFlagPayloadIsErr) != 0) return Process(message);
    return RefusePiece(mux, (message.flags & kFlagEof) != 0
                                ? "the stream ended inside a message"
                                : "a message came between the fragments of another");
  }
  if (open.open ? message.seq != open.seq || inbound_.fields.offset != open.offset
                : inbound_.fields.offset != 0) {
    return RefusePiece(mux, "a fragment is out of order");
  }
  if (size > config_.extensions.fragments) {
    return RefusePiece(mux, "a fragment is larger than agreed");
  }
  if (size == 0 && inbound_.fields.more) return RefusePiece(mux, "a fragment is empty");
  const bool first = !open.open;
  // All of them have the number of the first.
  if (first && !CheckSequence(message, mux)) return;
  mux->last_heard = now_;
  if ((first || !mux->receive.open_for_more()) && !CheckCredit(mux)) return;
  if (first) {
    mux->receive.Receive(size);
    open = {.seq = message.seq};
  } else {
    mux->receive.ReceiveMore(size);
  }
  open.open = inbound_.fields.more;
  open.offset += size;
  mux->CountReceived(size);
  HoldUnread(mux, size);
  // The sink may end the stream.
  const Credits grant{inbound_.fields.grant_messages, inbound_.fields.grant_bytes};
  const StreamMux::Side side = mux->side;
  mux->sink->OnPiece(IsNil(message.payload) ? EmptyBytes() : message.payload,
                     !inbound_.fields.more);
  mux = FindAlive(message.mux_id, side);
  if (mux != nullptr) TakeCredits(mux, grant);
}

void Session::RefusePiece(StreamMux* mux, std::string_view what) {
  counters_.Count(Drop::kBadFragment);
  if (mux->side == StreamMux::Side::kHandler) CountBrokenStream();
  Abort(mux,
        WithDelivery(absl::DataLossError({what.data(), what.size()}), Delivery::kMaybeExecuted));
}

}  // namespace grid
