#include "serialization/split.h"

#include "serialization/checksum.h"
#include "serialization/internal/msgpack_cursor.h"

namespace grid {

Message SplitHeadOf(const Message& fragment, Buffer* inner, bool unchecked) {
  Message bare = fragment;
  bare.payload = {};
  inner->Resize(EncodedSize(bare));
  EncodeMessage(bare, inner->data());
  return {
      .seq = (fragment.flags & kFlagCrc) != 0 && !unchecked ? MessageChecksum(fragment.payload) : 0,
      .op = Op::kSplit,
      .payload = *inner};
}

// Not by DecodeMessage, which would verify a checksum over any other message that has begun.
DecodeError ReadSplitHead(BytesView bytes, SplitHead* head) {
  constexpr auto kOk = internal::MsgpackError::kOk;
  internal::MsgpackReader in(bytes);
  const auto next_is = [&in](uint64_t expected) {
    uint64_t value = 0;
    return in.ReadUint(UINT64_MAX, &value) == kOk && value == expected;
  };
  uint32_t count = 0;
  uint64_t checksum = 0;
  BytesView inner;
  if (in.ReadArrayHeader(&count) != kOk || count != 7 || !next_is(0) ||
      in.ReadUint(UINT32_MAX, &checksum) != kOk || !next_is(0) || !next_is(0) ||
      !next_is(static_cast<uint8_t>(Op::kSplit)) || !next_is(0) || in.ReadBin(&inner) != kOk) {
    return DecodeError::kNotAnArray;
  }
  head->size = bytes.size() - in.remaining();
  head->checksum = static_cast<uint32_t>(checksum);
  return DecodeMessage(inner, &head->fragment);
}

bool JoinSplit(BytesView tail, SplitHead* head, bool unchecked) {
  head->fragment.payload = tail;
  return unchecked || (head->fragment.flags & kFlagCrc) == 0 ||
         MessageChecksum(tail) == head->checksum;
}

}  // namespace grid
