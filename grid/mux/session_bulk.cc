// Session: Splits and attachments that arrive. Only where both ends speak bulk.
#include <optional>
#include <utility>

#include "grid/mux/session.h"
#include "serialization/split.h"

namespace grid {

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
  alive_at_ = now;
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
  const bool unchecked = fields_.unchecked && config_.extensions.unchecked != 0;
  if (!JoinSplit(tail.value_or(head.subspan(split.size)), &split, unchecked)) {
    return FailToDecode(DecodeError::kCrcMismatch);
  }
  counters_.messages_in.Add(1);
  OnFragmentOrWhole(fragment, config_.extensions.bulk);
}

// False: the message was refused, and `partial` is gone.
bool Session::BeginAttachment(const Message& first, Reassembly::Partial* partial) {
  if (first.op == Op::kConnectMux || (first.flags & (compressed_flag_ | kFlagPayloadIsErr)) != 0) {
    RefusePayload(first, first.op, Drop::kBadFragment, "this message can't have an attachment");
    return false;
  }
  if (fields_.attachment_bytes > config_.reassembly.max_payload_bytes) {
    return Accepted(Reassembly::Added::kPayloadLimit, first, first.op);
  }
  const size_t size = partial->attachment.announced = fields_.attachment_bytes;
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

}  // namespace grid
