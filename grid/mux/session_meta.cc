// Session: what the extensions let a Request or ConnectMux say besides version 1: metadata, a
// handler's id above 255, a priority; and the metadata of a Response.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/mux/session.h"

namespace grid {
namespace {

// What `meta` says to a peer that speaks it: a tracestate says nothing without a trace.
std::string_view TraceStateOf(const CallMeta& meta) {
  return meta.trace ? CarriedTraceState(meta.trace_state) : std::string_view();
}

}  // namespace

void Session::CountLeftOut(const CallMeta& meta) {
  const uint32_t spoken = config_.extensions.meta;
  const bool whole_state = spoken >= kMetaWithTraceState ? TraceStateOf(meta) == meta.trace_state
                                                         : meta.trace_state.empty();
  const bool whole_metadata =
      spoken >= kMetaLarge ||
      Metadata::SmallPartOf(meta.metadata).view().size() == meta.metadata.size();
  if (spoken == 0 || !whole_state || !whole_metadata) counters_.Count(Drop::kMetadataNotSent);
}

// What it says goes into the block beside `fields`. It fits (extension_block.cc).
OutputQueue::Ticket Session::PushOpening(Message& message, Priority priority, PayloadRef payload,
                                         const Compressed& compressed, const CallMeta& meta,
                                         ExtensionFields fields) {
  TraceContext::Text traceparent;
  Metadata small;
  if (config_.extensions.meta != 0) {
    if (meta.trace) {
      traceparent = meta.trace.ToText();
      fields.traceparent = {traceparent.data(), traceparent.size()};
    }
    const bool large = config_.extensions.meta >= kMetaLarge;
    if (!large) small = Metadata::SmallPartOf(meta.metadata);
    fields.metadata = (large ? meta.metadata : small.view()).bytes();
    if (config_.extensions.meta >= kMetaWithTraceState) fields.tracestate = TraceStateOf(meta);
  }
  if (message.handler > UINT8_MAX) fields.handler = message.handler;
  if (config_.extensions.fragments != 0) fields.priority = static_cast<uint8_t>(priority);
  return PushPayload(message, priority, payload, compressed, &fields);
}

// Of the message being processed, which has a block. False when it can't be read: the message was
// refused.
bool Session::TakeMeta(const Message& message, CallMeta* meta) {
  if (config_.extensions.meta == 0) return true;
  absl::Status status;
  if (!fields_.traceparent.empty()) {
    const absl::StatusOr<TraceContext> trace = TraceContext::Parse(fields_.traceparent);
    status = trace.status();
    if (trace.ok()) meta->trace = *trace;
    // One that can't be read is left out, as the standard has it: the trace goes on.
    meta->trace_state = CarriedTraceState(fields_.tracestate);
  }
  if (status.ok() && !IsNil(fields_.metadata)) {
    const absl::StatusOr<MetadataView> metadata = MetadataView::Parse(fields_.metadata);
    status = metadata.status();
    if (metadata.ok()) meta->metadata = *metadata;
  }
  if (status.ok()) return true;
  counters_.Count(Drop::kBadMetadata);
  SendMuxConnectError(message, status);
  return false;
}

// The size of a fragment leaves room for the largest block (ManagerCore::extensions).
size_t Session::RoomBeside(size_t payload) const {
  if (config_.extensions.fragments != 0) return kMaxLargeFieldBytes;
  const size_t taken = payload + kMaxExtensionOverhead;
  return payload_limit() - std::min(payload_limit(), taken);
}

BytesView Session::ResponseMetadata(MetadataView metadata, size_t payload) {
  const BytesView bytes = metadata.bytes();
  if (bytes.empty()) return {};
  if (config_.extensions.meta >= kMetaLarge && bytes.size() <= RoomBeside(payload)) return bytes;
  counters_.Count(Drop::kMetadataNotSent);
  return {};
}

// The handler has run, so its response is delivered even if the metadata can't be read.
void Session::TakeResponseMetadata(PendingCall* call) {
  const absl::StatusOr<MetadataView> metadata = MetadataView::Parse(fields_.metadata);
  if (!metadata.ok()) return counters_.Count(Drop::kBadMetadata);
  host_.OnResponseMetadata(call, *metadata);
}

}  // namespace grid
