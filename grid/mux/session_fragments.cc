// Session: large payloads in fragments, and the order in which messages leave. Only where both ends
// speak fragments.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/mux/session.h"
#include "handlers/delivery.h"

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
  if (output_.HasLane(from)) return output_.PushToLane(message, of, from);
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
  if (small && !output_.HasLane(from)) return output_.Push(std::move(cut), of);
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
  const Overdraft overdraft = OverdraftFor(partial->op, message.payload.size());
  if (from.from_opener && !WithinShare(overdraft, message.payload.size(), partial->received())) {
    return RefusePayload(message, partial->op, Drop::kReassemblyLimit,
                         "this caller's share of max_buffered_bytes is in use");
  }
  if (!Accepted(reassembly_.Add(partial, message, fields_.offset, overdraft), message, partial->op))
    return;
  if (fields_.more) return AwaitMore(partial);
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
    case Reassembly::Added::kTotalLimit:
      return refuse(Drop::kReassemblyLimit,
                    "incomplete payloads have reached the limit max_reassembly_bytes");
    case Reassembly::Added::kBufferedLimit:
      return refuse(Drop::kReassemblyLimit, "the limit max_buffered_bytes is reached");
  }
  return true;
}

// Null: it was refused, or nobody waits for it.
Reassembly::Partial* Session::BeginPayload(const Message& message, MuxDirection from) {
  const bool opens = Opens(message.op);
  if (fields_.offset != 0) {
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
  partial->payload.announced = static_cast<size_t>(fields_.payload_bytes);
  if (fields_.attachment_bytes != 0 && !BeginAttachment(message, partial)) return nullptr;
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
    case Op::kConnectMux:
      // Without a deadline it may take as long as it goes on.
      return wheel_.Set(&partial->timer,
                        std::min(partial->deadline, now_ + config_.default_timeout));
    case Op::kMuxClientMsg:
    case Op::kMuxServerMsg: {
      const bool to_handler = partial->op == Op::kMuxClientMsg;
      StreamMux* mux = FindAlive(partial->from.mux_id,
                                 to_handler ? StreamMux::Side::kHandler : StreamMux::Side::kCaller);
      if (mux != nullptr) mux->last_heard = now_;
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
  assembled_ = reassembly_.Remove(partial);
  whole.payload = assembled_;
  attached_bytes_ = assembled_.attachment().size();
  Process(whole);
  attached_bytes_ = 0;
  // It is still here if its handler has run inside Process, and may have kept the attachment.
  internal::HandOver(assembled_);
  output_.ReleaseLater(std::move(assembled_));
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

}  // namespace grid
