#include "serialization/message.h"

#include <cassert>
#include <cstring>
#include <limits>

#include "serialization/checksum.h"
#include "serialization/internal/big_endian.h"
#include "serialization/internal/msgpack_cursor.h"

namespace grid {
namespace {

using internal::MsgpackError;
using internal::MsgpackReader;

constexpr uint8_t kArrayOf7 = 0x97;
constexpr std::string_view kOpNames[] = {
    "Unknown",
    "Connect",
    "ConnectResponse",
    "Ping",
    "Pong",
    "ConnectMux",
    "MuxConnectError",
    "DisconnectClientMux",
    "DisconnectServerMux",
    "MuxClientMsg",
    "MuxServerMsg",
    "UnblockSrvMux",
    "UnblockClMux",
    "AckMux",
    "Request",
    "Response",
    "Disconnect",
    "Merged",
    "Split",
};
static_assert(sizeof(kOpNames) / sizeof(kOpNames[0]) == kMaxOp + 1);

// What the array says of the handler.
uint64_t ArrayHandler(const Message& message) {
  return message.handler <= UINT8_MAX ? message.handler : 0;
}

// The checksum trailer is the protocol's only little-endian integer.
uint32_t LoadLittle32(const uint8_t* p) {
  uint32_t v;
  std::memcpy(&v, p, sizeof(v));
  return v;
}

// Reads an unsigned field; `bad` is what to say when it is there but unfit.
template <typename T>
[[gnu::always_inline]] inline DecodeError ReadField(MsgpackReader& in, DecodeError bad, T* field) {
  uint64_t value = 0;
  const MsgpackError error = in.ReadUint(static_cast<T>(~T{0}), &value);
  *field = static_cast<T>(value);
  if (error == MsgpackError::kOk) [[likely]] {
    return DecodeError::kOk;
  }
  return error == MsgpackError::kTruncated ? DecodeError::kTruncated : bad;
}

// Anything but the one-byte header that every peer writes.
DecodeError ReadWideArrayHeader(MsgpackReader& in) {
  uint32_t count = 0;
  switch (in.ReadArrayHeader(&count)) {
    case MsgpackError::kOk:
      return count == 7 ? DecodeError::kOk : DecodeError::kWrongArity;
    case MsgpackError::kTruncated:
      return DecodeError::kTruncated;
    default:
      return DecodeError::kNotAnArray;
  }
}

// The array in every form that MessagePack allows.
DecodeError ReadAnyArray(BytesView bytes, Message* message, BytesView* payload) {
  MsgpackReader in(bytes);
  uint8_t handler = 0;
  uint8_t op = 0;
  DecodeError error = DecodeError::kOk;
  if (!bytes.empty() && bytes[0] == kArrayOf7) [[likely]] {
    in = MsgpackReader(bytes.subspan(1));
  } else if ((error = ReadWideArrayHeader(in)) != DecodeError::kOk) {
    return error;
  }
  if ((error = ReadField(in, DecodeError::kBadMuxId, &message->mux_id)) != DecodeError::kOk ||
      (error = ReadField(in, DecodeError::kBadSeq, &message->seq)) != DecodeError::kOk ||
      (error = ReadField(in, DecodeError::kBadDeadline, &message->deadline_ms)) !=
          DecodeError::kOk ||
      (error = ReadField(in, DecodeError::kBadHandler, &handler)) != DecodeError::kOk ||
      (error = ReadField(in, DecodeError::kBadOp, &op)) != DecodeError::kOk ||
      (error = ReadField(in, DecodeError::kBadFlags, &message->flags)) != DecodeError::kOk)
      [[unlikely]] {
    return error;
  }
  message->handler = handler;
  message->op = static_cast<Op>(op);

  if (const MsgpackError bin = in.ReadBin(payload); bin != MsgpackError::kOk) [[unlikely]] {
    return bin == MsgpackError::kTruncated ? DecodeError::kTruncated : DecodeError::kBadPayload;
  }
  return DecodeError::kOk;
}

// Reads an unsigned form that is no wider than T, without a look at the end of the bytes.
template <typename T>
[[gnu::always_inline]] inline bool TakeUnsigned(const uint8_t*& p, T* field) {
  const auto take = [&](uint64_t value, size_t size) {
    *field = static_cast<T>(value);
    p += size;
    return true;
  };
  if (*p < 0x80) return take(*p, 1);
  if (sizeof(T) >= 8 && *p == 0xcf) return take(internal::LoadBig<uint64_t>(p + 1), 9);
  if (sizeof(T) >= 2 && *p == 0xcd) return take(internal::LoadBig<uint16_t>(p + 1), 3);
  if (sizeof(T) >= 4 && *p == 0xce) return take(internal::LoadBig<uint32_t>(p + 1), 5);
  return *p == 0xcc && take(p[1], 2);
}

// The array as all known peers write it, which saves a quarter of the decoding: one check of the
// length covers all fields. Returns the payload; nil leaves the message to ReadAnyArray.
BytesView ReadUsualArray(BytesView bytes, Message* message) {
  constexpr size_t kLongestHead = kMaxMessageOverhead - kSubrouteIdSize - kCrcSize;
  if (bytes.size() < kLongestHead || bytes[0] != kArrayOf7) return {};
  const uint8_t* p = bytes.data() + 1;
  uint8_t handler = 0;
  if (!TakeUnsigned(p, &message->mux_id) || !TakeUnsigned(p, &message->seq) ||
      !TakeUnsigned(p, &message->deadline_ms) || !TakeUnsigned(p, &handler) ||
      !TakeUnsigned(p, &message->op) || !TakeUnsigned(p, &message->flags) ||
      (*p != 0xc4 && *p != 0xc5)) {
    return {};
  }
  message->handler = handler;
  const size_t size = *p == 0xc4 ? p[1] : internal::LoadBig<uint16_t>(p + 1);
  const BytesView behind(p + (*p == 0xc4 ? 2 : 3), bytes.data() + bytes.size());
  return size <= behind.size() ? behind.first(size) : BytesView();
}

// Most fields of most messages take one byte.
size_t FieldSize(uint64_t value) { return value < 0x80 ? 1 : internal::UintSize(value); }

// The extension block that is all of `tail`; nil: there is none. No bytes are no map.
BytesView ExtensionIn(BytesView tail) {
  BytesView block;
  MsgpackReader reader(tail);
  if (reader.ReadBin(&block) != MsgpackError::kOk || reader.remaining() != 0) return {};
  return block.empty() ? BytesView() : block;
}

}  // namespace

std::string_view OpName(Op op) {
  const auto value = static_cast<uint8_t>(op);
  return kOpNames[value <= kMaxOp ? value : 0];
}

std::string_view DescribeDecodeError(DecodeError error) {
  switch (error) {
    case DecodeError::kOk:
      return "no error";
    case DecodeError::kTruncated:
      return "message is truncated: the array or its payload is longer than the bytes";
    case DecodeError::kNotAnArray:
      return "message does not start with an array";
    case DecodeError::kWrongArity:
      return "message array does not have 7 elements";
    case DecodeError::kBadMuxId:
      return "MuxID is not an unsigned integer of 64 bits";
    case DecodeError::kBadSeq:
      return "Seq is not an unsigned integer of 32 bits";
    case DecodeError::kBadDeadline:
      return "DeadlineMS is not an unsigned integer of 32 bits";
    case DecodeError::kBadHandler:
      return "Handler is not an unsigned integer of 8 bits";
    case DecodeError::kBadOp:
      return "Op is not an unsigned integer of 8 bits";
    case DecodeError::kBadFlags:
      return "Flags is not an unsigned integer of 8 bits";
    case DecodeError::kBadPayload:
      return "Payload is not a bin";
    case DecodeError::kMissingCrc:
      return "CRC flag set, but fewer than 4 bytes follow the array";
    case DecodeError::kCrcMismatch:
      return "CRC does not match the message";
    case DecodeError::kMissingSubroute:
      return "Subroute flag set, but fewer than 32 bytes follow the array";
  }
  return "unknown decode error";
}

size_t EncodedSize(const Message& message) {
  const size_t payload = message.payload.size();
  size_t size = 1 + FieldSize(message.mux_id) + FieldSize(message.seq) +
                FieldSize(message.deadline_ms) + FieldSize(ArrayHandler(message)) +
                FieldSize(static_cast<uint8_t>(message.op)) + FieldSize(message.flags) +
                internal::BinHeaderSizeFor(payload) + payload;
  if (const size_t block = message.extension.size(); block != 0) {
    size += internal::BinHeaderSizeFor(block) + block;
  }
  if ((message.flags & kFlagSubroute) != 0) size += kSubrouteIdSize;
  if ((message.flags & kFlagCrc) != 0) size += kCrcSize;
  return size;
}

uint8_t* EncodeMessage(const Message& message, uint8_t* out) {
  assert(message.payload.size() <= UINT32_MAX);
  uint8_t* p = out;
  *p++ = kArrayOf7;
  p = internal::WriteUint(message.mux_id, p);
  p = internal::WriteUint(message.seq, p);
  p = internal::WriteUint(message.deadline_ms, p);
  p = internal::WriteUint(ArrayHandler(message), p);
  p = internal::WriteUint(static_cast<uint8_t>(message.op), p);
  p = internal::WriteUint(message.flags, p);
  p = internal::WriteBin(message.payload, p);
  if (!message.extension.empty()) p = internal::WriteBin(message.extension, p);
  if ((message.flags & kFlagSubroute) != 0) {
    assert(message.subroute != nullptr);
    std::memcpy(p, message.subroute, kSubrouteIdSize);
    p += kSubrouteIdSize;
  }
  if ((message.flags & kFlagCrc) != 0) {
    const uint32_t crc = MessageChecksum({out, p});
    std::memcpy(p, &crc, kCrcSize);
    p += kCrcSize;
  }
  return p;
}

MutableBytes AddChecksum(MutableBytes encoded) {
  // The flags are the sixth integer, and their last byte has the CRC bit in either form.
  MsgpackReader in(encoded.subspan(1));
  uint64_t field = 0;
  for (int i = 0; i < 6; ++i) static_cast<void>(in.ReadUint(UINT64_MAX, &field));
  if ((field & kFlagCrc) != 0) return encoded;
  encoded[encoded.size() - in.remaining() - 1] |= kFlagCrc;
  const uint32_t crc = MessageChecksum(encoded);
  std::memcpy(encoded.data() + encoded.size(), &crc, kCrcSize);
  return {encoded.data(), encoded.size() + kCrcSize};
}

DecodeError DecodeMessage(BytesView bytes, Message* message, BytesView* rest) {
  message->payload = {};
  message->subroute = nullptr;
  message->extension = {};
  if (rest != nullptr) *rest = {};

  BytesView payload = ReadUsualArray(bytes, message);
  if (IsNil(payload)) {
    if (const DecodeError error = ReadAnyArray(bytes, message, &payload); error != DecodeError::kOk)
      return error;
  }

  // The trailers are taken off the end, last one first: something that only a newer peer knows may
  // stand between the array and them.
  const uint8_t* const tail = payload.data() + payload.size();
  auto tail_size = static_cast<size_t>(bytes.data() + bytes.size() - tail);
  const uint8_t flags = message->flags;
  if ((flags & kFlagCrc) != 0) {
    if (tail_size < kCrcSize) return DecodeError::kMissingCrc;
    tail_size -= kCrcSize;
    const uint8_t* crc = tail + tail_size;
    if (LoadLittle32(crc) != MessageChecksum({bytes.data(), crc})) return DecodeError::kCrcMismatch;
  }
  if ((flags & kFlagSubroute) != 0) {
    if (tail_size < kSubrouteIdSize) return DecodeError::kMissingSubroute;
    tail_size -= kSubrouteIdSize;
    message->subroute = tail + tail_size;
  }
  if (!payload.empty() || (flags & kFlagPayloadIsZero) != 0) message->payload = payload;
  // Whether the flag means anything is not known here: without the extension that defines it, it is
  // no error.
  if ((flags & kFlagExtended) != 0) {
    message->extension = ExtensionIn({tail, tail_size});
  }
  if (rest != nullptr) *rest = {tail, tail_size};
  return DecodeError::kOk;
}

uint64_t PeekMuxId(BytesView bytes) {
  if (bytes.empty() || bytes[0] != kArrayOf7) return 0;
  if (bytes.size() >= 10 && bytes[1] == 0xcf)
    return internal::LoadBig<uint64_t>(&bytes[2]);  // as ours are
  uint64_t id = 0;
  MsgpackReader in(bytes.subspan(1));
  return in.ReadUint(std::numeric_limits<uint64_t>::max(), &id) == MsgpackError::kOk ? id : 0;
}

}  // namespace grid
