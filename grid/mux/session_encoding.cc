// Session: what extensions add to a message: metadata, large handler ids, priorities, the codes of
// errors, and compression.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/mux/session.h"
#include "handlers/delivery.h"
#include "serialization/error_details.h"

namespace grid {
namespace {

// What `meta` says to a peer that speaks it: a tracestate says nothing without a trace.
std::string_view TraceStateOf(const CallMeta& meta) {
  return meta.trace ? CarriedTraceState(meta.trace_state) : std::string_view();
}

std::string ErrorText(const absl::Status& error) {
  return error.message().empty() ? absl::StatusCodeToString(error.code())
                                 : std::string(error.message());
}

// A code that the peer knows but this build does not is kUnknown.
absl::StatusCode CodeFrom(uint8_t value, absl::StatusCode otherwise) {
  if (value == 0) return otherwise;
  return value <= static_cast<uint8_t>(absl::StatusCode::kUnauthenticated)
             ? static_cast<absl::StatusCode>(value)
             : absl::StatusCode::kUnknown;
}

Drop DropFor(CompressionFault fault) {
  switch (fault) {
    case CompressionFault::kUnknownDictionary:
      return Drop::kUnknownDictionary;
    case CompressionFault::kTooBig:
      return Drop::kPayloadTooBig;
    case CompressionFault::kNoRoom:
      return Drop::kBufferedLimit;
    case CompressionFault::kNone:
    case CompressionFault::kCorrupt:
      break;
  }
  return Drop::kBadCompression;
}

// Of what nobody waits for: the same as if it had come uncompressed.
Drop LateFor(Op op) { return op == Op::kResponse ? Drop::kLateResponse : Drop::kLateStreamMessage; }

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

uint16_t Session::NestedUsOfShortCall(TimePoint deadline, size_t payload) const {
  // Omit the key if the peer takes no extension block, or the payload leaves no room for one.
  if ((known_flags_ & kFlagExtended) == 0) return 0;
  if (config_.extensions.fragments == 0 && payload + kMaxExtensionOverhead > payload_limit())
    return 0;
  // Charge each hop a part of the time, so that a circle of instant handlers expires within 80 hops.
  const Duration hop = std::max<Duration>((deadline - now_) / 16, std::chrono::microseconds(25));
  const Duration nested = std::max(deadline - now_ - hop, Duration::zero());
  return static_cast<uint16_t>(nested / std::chrono::microseconds(1) + 1);
}

// Of the message being processed, which has a block. False when it can't be read: the message was
// refused.
bool Session::TakeMeta(const Message& message, CallMeta* meta) {
  if (config_.extensions.meta == 0) return true;
  absl::Status status;
  if (!inbound_.fields.traceparent.empty()) {
    const absl::StatusOr<TraceContext> trace = TraceContext::Parse(inbound_.fields.traceparent);
    status = trace.status();
    if (trace.ok()) meta->trace = *trace;
    // One that can't be read is left out, as the standard has it: the trace goes on.
    meta->trace_state = CarriedTraceState(inbound_.fields.tracestate);
  }
  if (status.ok() && !IsNil(inbound_.fields.metadata)) {
    const absl::StatusOr<MetadataView> metadata = MetadataView::Parse(inbound_.fields.metadata);
    status = metadata.status();
    if (metadata.ok()) meta->metadata = *metadata;
  }
  if (status.ok()) return true;
  counters_.Count(Drop::kBadMetadata);
  SendMuxConnectError(message, status);
  return false;
}

// The size of a fragment leaves room for the largest block (ManagerContext::extensions).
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
  const absl::StatusOr<MetadataView> metadata = MetadataView::Parse(inbound_.fields.metadata);
  if (!metadata.ok()) return counters_.Count(Drop::kBadMetadata);
  host_.OnResponseMetadata(call, *metadata);
}

// --- Errors ---
//
// Version 1 carries only their text. The extension `status` adds their
// code, their delivery class and their details.

// Sends the text of `error` as the payload. An error must always fit, so a long text is cut.
OutputQueue::Ticket Session::PushError(Message message, const absl::Status& error,
                                       Priority priority, MetadataView metadata) {
  const size_t block = config_.extensions.status != 0 ? kMaxExtensionOverhead : 0;
  const std::string text =
      ErrorText(error).substr(0, config_.max_message_bytes - kMaxMessageOverhead - block);
  message.payload = AsBytes(text);
  return PushWithStatus(message, error, priority, metadata);
}

OutputQueue::Ticket Session::PushWithStatus(Message message, const absl::Status& error,
                                            Priority priority, MetadataView metadata) {
  const uint32_t spoken = config_.extensions.status;
  ExtensionFields fields{.metadata = ResponseMetadata(metadata, message.payload.size())};
  const size_t room = RoomBeside(message.payload.size() + fields.metadata.size());
  const internal::EncodedDetails details =
      internal::EncodeDetails(error, spoken >= kStatusWithDetails ? room : 0);
  if (!details.complete) counters_.Count(Drop::kDetailsNotSent);
  if (spoken == 0 && fields.metadata.empty()) return Push(message, priority);
  if (spoken != 0) {
    fields.code = static_cast<uint8_t>(error.code());
    fields.delivery = static_cast<uint8_t>(1 + static_cast<int>(DeliveryOf(error)));
    fields.details = details.bytes;
  }
  return PushExtended(message, fields, priority);
}

// The error in the message being processed. `code` and `delivery` apply unless its block has them.
absl::Status Session::RemoteError(std::string_view text, absl::StatusCode code, Delivery delivery) {
  if (inbound_.fields.delivery > 0 &&
      inbound_.fields.delivery <= 1 + static_cast<int>(Delivery::kExecuted)) {
    delivery = static_cast<Delivery>(inbound_.fields.delivery - 1);
  }
  absl::Status error(CodeFrom(inbound_.fields.code, code), {text.data(), text.size()});
  if (!inbound_.fields.details.empty() &&
      !internal::DecodeDetails(inbound_.fields.details, error)) {
    counters_.Count(Drop::kBadMetadata);
  }
  return WithDelivery(std::move(error), delivery, /*remote=*/true);
}

// --- Compressed payloads ---
//
// Both ends must speak zstd. Otherwise a compressed payload ends its request or stream.
//
// The runtime compresses, on the thread that hands the payload over. The session decompresses, except
// for requests to handlers on workers, whose payload changes threads anyway. Responses and stream
// messages are not worth two thread switches, because zstd decompresses at 1 GB/s and more.

// --- Sending ---

// Or with `fields` only; what it takes to decompress the payload is added to them.
OutputQueue::Ticket Session::PushCompressed(Message& message, Priority priority, PayloadRef payload,
                                            const Compressed& compressed, ExtensionFields* fields) {
  ExtensionFields own;
  if (compressed.skipped) counters_.compression_skipped.Add(1);
  if (compressed.original_bytes != 0) {
    counters_.compressed_out.Add(1);
    counters_.saved_bytes_out.Add(compressed.original_bytes - payload.size());
    if (fields == nullptr) fields = &own;
    fields->original_bytes = compressed.original_bytes;
    fields->dictionary = compressed.dictionary;
    message.flags |= kFlagCompressed;
  }
  return fields == nullptr ? Push(message, priority, payload)
                           : PushExtended(message, *fields, priority, payload);
}

// --- Receiving ---

// Of the message being processed; nothing when it is not compressed, or not any more.
Compressed Session::CompressedIn(const Message& message) const {
  if ((message.flags & compressed_flag_) == 0) return {};
  return {.original_bytes = inbound_.fields.original_bytes,
          .dictionary = inbound_.fields.dictionary};
}

std::string Session::DescribeFault(CompressionFault fault, const Compressed& compressed) const {
  if (fault == CompressionFault::kTooBig) {
    return TooBig("a compressed payload", compressed.original_bytes);
  }
  if (fault == CompressionFault::kUnknownDictionary) {
    return absl::StrCat(DescribeCompressionFault(fault), ": ", compressed.dictionary);
  }
  return DescribeCompressionFault(fault);
}

void Session::HandleCompressed(const Message& message) {
  // A Pong and a refusal may have copied the flags of what they answer.
  if (!CarriesPayload(message.op)) return Handle(message);
  if (!AdmitPayload(message, LateFor(message.op))) return;
  if (config_.codec == nullptr || config_.extensions.zstd == 0) {
    return RefusePayload(message, message.op, Drop::kBadCompression,
                         "a compressed payload, but zstd was not agreed upon");
  }
  const Compressed compressed = CompressedIn(message);
  ZstdCodec& codec = *config_.codec;
  CompressionFault fault = codec.Check(message.payload, compressed, payload_limit());
  if (fault == CompressionFault::kNone) {
    counters_.compressed_in.Add(1);
    const uint64_t came = message.payload.size();
    counters_.saved_bytes_in.Add(compressed.original_bytes -
                                 std::min(compressed.original_bytes, came));
    // A worker decompresses by itself. A second lookup could find another handler, or none.
    const HandlerEntry* const entry = message.op == Op::kRequest ? FindHandler(message) : nullptr;
    if (entry != nullptr && entry->run_on == RunOn::kWorkerPool) return OnRequest(message, entry);
    Buffer payload;
    const Overdraft usual = OverdraftFor(message.op, compressed.original_bytes);
    fault = codec.Decompress(
        message.payload, compressed, pool_, &payload,
        AdmitBytes(RouteOf(message), usual, compressed.original_bytes).value_or(usual));
    if (fault == CompressionFault::kNone) {
      Message whole = message;
      whole.flags &= static_cast<uint8_t>(~kFlagCompressed);
      inbound_.assembled = std::move(payload);
      whole.payload = inbound_.assembled;
      Handle(whole);
      inbound_.assembled = Buffer();
      return;
    }
  }
  const std::string text = DescribeFault(fault, compressed);
  RefusePayload(message, message.op, DropFor(fault), text);
}

void Session::RefuseCompressed(const InboundRequest& request, RunningRequest* running,
                               CompressionFault fault, TimePoint now) {
  now_ = now;
  counters_.Count(DropFor(fault));
  const std::string text = DescribeFault(fault, request.compressed);
  const bool broken = fault == CompressionFault::kCorrupt;
  const absl::Status why = broken ? absl::DataLossError(text) : absl::ResourceExhaustedError(text);
  if (!EndRunning(request, running, why.code())) return;
  SendMuxConnectError({.mux_id = request.mux_id, .seq = request.seq, .flags = kFlagEof}, why,
                      request.priority);
}

}  // namespace grid
