#include "serialization/extension_block.h"

#include "serialization/internal/msgpack_cursor.h"
#include "serialization/metadata.h"
#include "serialization/trace_context.h"

namespace grid {
namespace {

using internal::MsgpackError;
using internal::MsgpackReader;

enum Key : uint8_t {
  kGrantMessages = 1,
  kGrantBytes,
  kWindowMessages,
  kWindowBytes,
  kOffset,
  kMore,
  kOriginalBytes,
  kDictionary,
  kTraceparent,
  kMetadata,
  kCode,
  kDelivery,
  kHandler,
  kPriority,
  kPieces,
  kTracestate,
  kFingerprint,
  kDetails,
  kAttachmentBytes,
  kPayloadBytes,
  kUnchecked,
  kNestedUs,
  kStay,
};

template <typename T>
MsgpackError ReadField(MsgpackReader& in, T* field) {
  uint64_t value = 0;
  const MsgpackError error = in.ReadUint(static_cast<T>(~T{0}), &value);
  *field = static_cast<T>(value);
  return error;
}

MsgpackError ReadValue(MsgpackReader& in, uint64_t key, ExtensionFields* fields) {
  switch (key) {
    case kGrantMessages:
      return ReadField(in, &fields->grant_messages);
    case kGrantBytes:
      return ReadField(in, &fields->grant_bytes);
    case kWindowMessages:
      return ReadField(in, &fields->window_messages);
    case kWindowBytes:
      return ReadField(in, &fields->window_bytes);
    case kOffset:
      return ReadField(in, &fields->offset);
    case kMore:
      return in.ReadBool(&fields->more);
    case kOriginalBytes:
      return ReadField(in, &fields->original_bytes);
    case kDictionary:
      return ReadField(in, &fields->dictionary);
    case kTraceparent:
      return in.ReadStr(&fields->traceparent);
    case kMetadata:
      return in.ReadBin(&fields->metadata);
    case kCode:
      return ReadField(in, &fields->code);
    case kDelivery:
      return ReadField(in, &fields->delivery);
    case kHandler:
      return ReadField(in, &fields->handler);
    case kPriority:
      return ReadField(in, &fields->priority);
    case kPieces:
      return in.ReadBool(&fields->pieces);
    case kTracestate:
      return in.ReadStr(&fields->tracestate);
    case kFingerprint:
      return ReadField(in, &fields->fingerprint);
    case kDetails:
      return in.ReadBin(&fields->details);
    case kAttachmentBytes:
      return ReadField(in, &fields->attachment_bytes);
    case kPayloadBytes:
      return ReadField(in, &fields->payload_bytes);
    case kUnchecked:
      return in.ReadBool(&fields->unchecked);
    case kNestedUs:
      return ReadField(in, &fields->nested_us);
    case kStay:
      return in.ReadBool(&fields->stay);
    default:
      return in.Skip();
  }
}

// Writes entries behind the map's header, which it counts them for.
class Entries {
 public:
  explicit Entries(uint8_t* p) : p_(p) {}

  uint8_t* Add(Key key) {
    ++count_;
    return p_ = internal::WriteUint(key, p_);
  }
  void AddUint(Key key, uint64_t value) {
    if (value != 0) p_ = internal::WriteUint(value, Add(key));
  }
  void AddTrue(Key key, bool value) {
    if (value) p_ = internal::WriteBool(true, Add(key));
  }
  void AddStr(Key key, std::string_view text) {
    if (!text.empty()) p_ = internal::WriteStr(text, Add(key));
  }
  void AddBin(Key key, BytesView bytes) {
    if (!bytes.empty()) p_ = internal::WriteBin(bytes, Add(key));
  }
  unsigned count() const { return count_; }
  const uint8_t* end() const { return p_; }

 private:
  uint8_t* p_;
  unsigned count_ = 0;
};

}  // namespace

bool ExtensionBlock::Write(const ExtensionFields& fields) {
  size_ = 0;
  // A header, 22 keys, 6 integers of 64 bits, 4 of 32, 4 bools, one of 16, 3 of 8, and two headers.
  static_assert(1 + 22 + 6 * 9 + 4 * 5 + 4 + 3 + 3 * 2 + 2 * internal::kMaxStrHeader <=
                kMaxFixedPart);
  // A Request or ConnectMux has room for any small metadata, whatever else it says: a header, 13
  // keys, 3 integers of 64 bits, 3 of 32, 3 bools, one of 16, one of 8, and two headers.
  static_assert(1 + 13 + 3 * 9 + 3 * 5 + 3 + 3 + 2 + 2 * 2 + std::tuple_size_v<TraceContext::Text> +
                    Metadata::kSmallBytes <=
                kMaxExtensionBytes);
  if (fields.traceparent.size() > kMaxExtensionBytes ||
      fields.metadata.size() > Metadata::kMaxBytes ||
      fields.tracestate.size() > kMaxTraceStateBytes ||
      fields.details.size() > internal::kMaxErrorDetailBytes) {
    return false;
  }
  Entries out(bytes_.data() + 1);
  out.AddUint(kGrantMessages, fields.grant_messages);
  out.AddUint(kGrantBytes, fields.grant_bytes);
  out.AddUint(kWindowMessages, fields.window_messages);
  out.AddUint(kWindowBytes, fields.window_bytes);
  out.AddUint(kOffset, fields.offset);
  out.AddTrue(kMore, fields.more);
  out.AddUint(kOriginalBytes, fields.original_bytes);
  out.AddUint(kDictionary, fields.dictionary);
  out.AddStr(kTraceparent, fields.traceparent);
  const bool small = fields.metadata.size() <= Metadata::kSmallBytes;
  if (small) out.AddBin(kMetadata, fields.metadata);
  out.AddUint(kCode, fields.code);
  out.AddUint(kDelivery, fields.delivery);
  out.AddUint(kHandler, fields.handler);
  out.AddUint(kPriority, fields.priority);
  out.AddTrue(kPieces, fields.pieces);
  out.AddUint(kFingerprint, fields.fingerprint);
  out.AddUint(kAttachmentBytes, fields.attachment_bytes);
  out.AddUint(kPayloadBytes, fields.payload_bytes);
  out.AddTrue(kUnchecked, fields.unchecked);
  out.AddTrue(kStay, fields.stay);
  if (out.end() + 4 <= bytes_.data() + kMaxExtensionBytes) out.AddUint(kNestedUs, fields.nested_us);
  const auto usual = static_cast<size_t>(out.end() - bytes_.data());
  out.AddStr(kTracestate, fields.tracestate);
  if (!small) out.AddBin(kMetadata, fields.metadata);
  out.AddBin(kDetails, fields.details);
  if (usual > kMaxExtensionBytes || out.count() > kMaxFields) return false;
  internal::WriteFixMap(out.count(), bytes_.data());
  size_ = static_cast<size_t>(out.end() - bytes_.data());
  return true;
}

// Inline the readers, because each call of a class has a block for its fingerprint.
[[gnu::flatten]] bool ReadExtension(BytesView block, ExtensionFields* fields) {
  *fields = {};
  MsgpackReader in(block);
  uint32_t count = 0;
  if (in.ReadMapHeader(&count) != MsgpackError::kOk) return false;
  for (; count > 0; --count) {
    uint64_t key = 0;
    if (in.ReadUint(UINT64_MAX, &key) != MsgpackError::kOk ||
        ReadValue(in, key, fields) != MsgpackError::kOk) {
      return false;
    }
  }
  return in.remaining() == 0;
}

}  // namespace grid
