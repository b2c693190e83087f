#include "grid/actor/internal/send/actor_protocol.h"

#include <algorithm>
#include <array>
#include <limits>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/message_type.h"
#include "grid/base/abseil_compat.h"
#include "handlers/delivery.h"
#include "serialization/internal/msgpack_cursor.h"
#include "serialization/messagepack.h"

namespace grid::internal {
namespace {

constexpr size_t kLengthBytes = 4;

// The first byte of an outcome.
enum : uint8_t { kNil = 0, kBytes = 1, kError = 2 };

struct ErrorMessage {
  int32_t code = 0;  // of absl::Status
  std::string text = {};
  uint8_t delivery = 0;
  std::map<std::string, std::string> details = {};  // payloads of the status
  MSGPACK_DEFINE_ARRAY(code, text, delivery, details);
};

[[gnu::cold]] absl::Status Wrong(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("delivery: ", what));
}

absl::Status ReadDelivery(BytesView payload, size_t max_targets, ArrivedDelivery& arrived) {
  if (payload.size() < kLengthBytes) return Wrong("it is too short");
  const size_t length = LoadBig32(payload.data());
  if (length > payload.size() - kLengthBytes) return Wrong("the header is cut off");
  arrived.type_offset = kLengthBytes + length;
  DeliverHeader& header = arrived.header;
  absl::Status read = ReadHeader(payload.subspan(kLengthBytes, length), max_targets, header);
  if (!read.ok()) return read;
  const size_t behind = payload.size() - arrived.type_offset;
  if (header.targets.empty()) return Wrong("there is no target");
  if (header.type_bytes == 0 || header.type_bytes > kMaxMessageTypeBytes) {
    return Wrong(
        absl::StrCat("type_bytes is ", header.type_bytes, ", not 1 to ", kMaxMessageTypeBytes));
  }
  if (header.type_bytes > behind) return Wrong("the type is cut off");
  if (header.nil_body && header.type_bytes != behind) return Wrong("a nil body has bytes");
  if (header.acknowledge > static_cast<uint8_t>(Acknowledgement::kProcessed)) {
    return Wrong(absl::StrCat("acknowledge is ", header.acknowledge, ", not 0 to 2"));
  }
  if (header.order.lane >= DeliveryOrder::kLanes || header.order.behind > header.order.number) {
    return Wrong("order has an invalid lane or predecessor");
  }
  if (header.deduplicate_ms > std::numeric_limits<uint32_t>::max()) {
    return Wrong("deduplicate_ms is more than 49 days");
  }
  if (!header.from.empty()) {
    absl::StatusOr<Name> from = Name::Parse(header.from);
    if (!from.ok()) return Wrong(absl::StrCat("from: ", from.status().message()));
    arrived.from = *std::move(from);
  }
  if (header.published.empty()) return absl::OkStatus();
  absl::StatusOr<std::optional<Publication>> publication = PublicationFrom(header.published);
  if (!publication.ok()) return Wrong(publication.status().message());
  // Skip the check of a topic that is part of the only target's name, because an invalid name finds no actor.
  const bool in_name =
      header.targets.size() == 1 && header.topic.data() == header.targets[0].name.data();
  if (!header.topic.empty() && !in_name && !Path::Parse(header.topic).ok())
    return Wrong("topic is no valid path");
  arrived.publication = *publication;
  return absl::OkStatus();
}

bool HasValidType(const EncodedMessage& message) {
  return !message.type.empty() && message.type.size() <= kMaxMessageTypeBytes;
}

// What comes before the body.
size_t MostFrontBytes(std::span<const Target> targets, const EncodedMessage& message) {
  return kLengthBytes + MostHeaderBytes(targets, message) + message.type.size();
}

uint8_t* WriteFront(std::span<const Target> targets, const EncodedMessage& message, uint8_t* out) {
  uint8_t* const begin = out + kLengthBytes;
  uint8_t* const end = WriteHeader(targets, message, begin);
  StoreBig32(static_cast<uint32_t>(end - begin), out);
  return std::copy_n(AsBytes(message.type).data(), message.type.size(), end);
}

}  // namespace

absl::StatusOr<Buffer> EncodeDelivery(std::span<const Target> targets,
                                      const EncodedMessage& message, BufferPool& pool) {
  const BytesView body = message.bytes();
  if (!HasValidType(message)) {
    return absl::InvalidArgumentError(absl::StrCat("the message type's name must have 1 to ",
                                                   kMaxMessageTypeBytes, " bytes, not ",
                                                   message.type.size()));
  }
  Buffer payload = pool.Take(MostFrontBytes(targets, message) + body.size());
  uint8_t* end = WriteFront(targets, message, payload.data());
  end = std::copy_n(body.data(), body.size(), end);
  payload.Resize(static_cast<size_t>(end - payload.data()));
  return payload;
}

BytesView EncodeDeliveryInPlace(const Target& target, EncodedMessage& message) {
  std::array<uint8_t, 2 * ScratchBuffer::kHeadroom> room;  // MostFrontBytes is generous
  if (message.same != nullptr || !HasValidType(message) ||
      MostFrontBytes({&target, 1}, message) > room.size()) {
    return {};
  }
  return message.body.Behind({room.data(), WriteFront({&target, 1}, message, room.data())});
}

absl::StatusOr<ArrivedDelivery> DecodeDelivery(BytesView payload, size_t max_targets) {
  absl::StatusOr<ArrivedDelivery> arrived(kInPlace);
  if (absl::Status read = ReadDelivery(payload, max_targets, *arrived); !read.ok()) arrived = read;
  return arrived;
}

void EncodeOutcome(const LetterOutcome& outcome, Buffer& out) {
  if (outcome.ok()) {
    const size_t at = out.size();
    out.Resize(at + 1 + outcome->size());
    out.data()[at] = outcome->is_nil() ? kNil : kBytes;
    std::copy_n(outcome->data(), outcome->size(), out.data() + at + 1);
    return;
  }
  const absl::Status& status = outcome.status();
  ErrorMessage message{.code = static_cast<int32_t>(status.raw_code()),
                       .text = std::string(status.message()),
                       .delivery = static_cast<uint8_t>(DeliveryOf(status))};
  status.ForEachPayload([&](absl::string_view url, const absl::Cord& payload) {
    message.details.emplace(std::string(url), std::string(payload));
  });
  const uint8_t kind = kError;
  out.Append(BytesView(&kind, 1));
  // Strings and numbers, which MessagePack has room for.
  Encode(message, out).IgnoreError();
}

Buffer EncodeInPlace(Buffer answer) {
  answer.GrowFront(kOutcomeHeadroom);
  answer.data()[0] = kBytes;
  return answer;
}

std::optional<BytesView> AnswerIn(BytesView outcome) {
  if (outcome.empty() || outcome[0] != kBytes) return std::nullopt;
  return outcome.subspan(1);
}

LetterOutcome DecodeOutcome(BytesView bytes, BufferPool* pool) {
  const auto wrong = [](absl::string_view why) {
    return WithDelivery(absl::InvalidArgumentError(absl::StrCat("invalid response: ", why)),
                        Delivery::kMaybeExecuted);
  };
  if (bytes.empty()) return wrong("it is empty");
  const BytesView rest = bytes.subspan(1);
  switch (bytes[0]) {
    case kNil:
      return Buffer();
    case kBytes:
      return pool != nullptr ? pool->Copy(rest) : Buffer::CopyOf(rest);
    case kError:
      break;
    default:
      return wrong(absl::StrCat("its kind is ", bytes[0], ", not 0 to 2"));
  }
  ErrorMessage message;
  if (absl::Status status = Decode(rest, message); !status.ok()) return wrong(status.message());
  if (message.code == 0 || message.delivery > static_cast<uint8_t>(Delivery::kExecuted)) {
    return wrong("it is no error");
  }
  // Codes that we don't know are kUnknown.
  absl::Status status(static_cast<absl::StatusCode>(message.code), message.text);
  for (const auto& [url, payload] : message.details) status.SetPayload(url, absl::Cord(payload));
  return WithDelivery(std::move(status), static_cast<Delivery>(message.delivery), /*remote=*/true);
}

LetterOutcome DecodeOutcome(Buffer bytes) {
  if (!AnswerIn(bytes).has_value()) return DecodeOutcome(bytes.view());
  bytes.DropFront(1);
  return bytes;
}

ReplyHandler ReplyHandlerFor(std::unique_ptr<OutcomeSink> sink) {
  struct Decoder {
    LetterOutcome operator()(BytesView reply, BufferPool& pool) const {
      return DecodeOutcome(reply, &pool);
    }
    LetterOutcome operator()(Buffer reply) const { return DecodeOutcome(std::move(reply)); }
  };
  return {[sink = std::move(sink)](LetterOutcome outcome) { sink->Complete(std::move(outcome)); },
          Decoder()};
}

void EncodeIndex(uint32_t index, Buffer& out) {
  out.Resize(out.size() + kIndexBytes);
  StoreBig32(index, out.data() + out.size() - kIndexBytes);
}

std::optional<uint32_t> DecodeIndex(BytesView bytes) {
  if (bytes.size() < kIndexBytes) return std::nullopt;
  return LoadBig32(bytes.data());
}

}  // namespace grid::internal
