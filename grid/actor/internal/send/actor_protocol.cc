#include "grid/actor/internal/send/actor_protocol.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <limits>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/message_type.h"
#include "grid/base/abseil_compat.h"
#include "handlers/delivery.h"
#include "serialization/internal/big_endian.h"
#include "serialization/internal/msgpack_cursor.h"
#include "serialization/messagepack.h"

namespace grid::internal {
namespace {

// --- The header ---

constexpr unsigned kHeaderFields = 8;  // without the optional ones, from order on
constexpr unsigned kOrderFields = 4;
constexpr size_t kMostNumberBytes = 9;  // at the most
constexpr size_t kMostArrayBytes = 5;
// More numbers are no publication, whichever they are.
constexpr size_t kMostPublished = 4;
// The header of most letters is that of a plain call. Between the number of its fields and the name
// it has: one target, of 2 fields. Behind type_bytes: a body, kProcessed, no call, no deduplication,
// no sending actor, no publication.
constexpr std::array<uint8_t, 2> kPlainBegin = {0x91, 0x92};
constexpr std::array<uint8_t, 6> kPlainEnd = {0xc2, 2, 0, 0, 0xa0, 0x90};

uint8_t* WriteArrayHeader(size_t count, uint8_t* out) {
  if (count < 16) return WriteFixArray(static_cast<unsigned>(count), out);
  *out = 0xdd;
  return StoreBig<uint32_t>(count, out + 1);
}

std::string_view FromOf(const EncodedMessage& message) {
  return message.from == nullptr ? std::string_view() : message.from->text();
}

bool IsPlainCall(const EncodedMessage& message) {
  return !IsNil(message.bytes()) && message.acknowledge == Acknowledgement::kProcessed &&
         message.call == 0 && message.deduplicate.count() == 0 && message.from == nullptr &&
         !message.publication.has_value();
}

// The fields from nil_body to published.
uint8_t* WriteDetails(const EncodedMessage& message, uint8_t* out) {
  out = WriteBool(IsNil(message.bytes()), out);
  out = WriteUint(static_cast<uint8_t>(message.acknowledge), out);
  out = WriteUint(message.call, out);
  out = WriteUint(static_cast<uint64_t>(message.deduplicate.count()), out);
  out = WriteStr(FromOf(message), out);
  if (!message.publication.has_value()) return WriteFixArray(0, out);
  out = WriteUint(message.publication->publisher, WriteFixArray(3, out));
  return WriteUint(message.publication->sequence, WriteUint(message.publication->incarnation, out));
}

template <typename Number>
MsgpackError ReadNumber(MsgpackReader& in, Number& number) {
  uint64_t value = 0;
  const MsgpackError error = in.ReadUint(std::numeric_limits<Number>::max(), &value);
  number = static_cast<Number>(value);
  return error;
}

MsgpackError ReadPublished(MsgpackReader& in, decltype(DeliverHeader::published)& published) {
  uint32_t count = 0;
  MsgpackError error = in.ReadArrayHeader(&count);
  if (count > kMostPublished) return MsgpackError::kTooMany;
  for (; count > 0 && error == MsgpackError::kOk; --count) {
    error = ReadNumber(in, published.emplace_back());
  }
  return error;
}

MsgpackError ReadTopic(MsgpackReader& in, DeliverHeader& header) {
  MsgpackReader number = in;
  uint32_t length = 0;
  if (header.targets.empty() || ReadNumber(number, length) != MsgpackError::kOk)
    return in.ReadStr(&header.topic);
  header.topic = header.targets[0].name.substr(0, length);
  return in.Skip();
}

absl::Status FieldError(const char* field, MsgpackError error) {
  const std::string_view what = DescribeMsgpackError(error);
  return absl::InvalidArgumentError(
      absl::StrCat("delivery: ", field, " ", absl::string_view(what.data(), what.size())));
}

MsgpackError ReadTarget(MsgpackReader& in, DeliverHeader::To& target) {
  uint32_t fields = 0;
  MsgpackError error = in.ReadArrayHeader(&fields);
  if (error == MsgpackError::kOk && fields > 0) error = in.ReadStr(&target.name);
  if (error == MsgpackError::kOk && fields > 1) error = ReadNumber(in, target.epoch);
  for (; error == MsgpackError::kOk && fields > 2; --fields) error = in.Skip();
  return error;
}

MsgpackError ReadOrder(MsgpackReader& in, DeliveryOrder& order) {
  uint32_t fields = 0;
  MsgpackError error = in.ReadArrayHeader(&fields);
  if (error == MsgpackError::kOk && fields > 0) error = ReadNumber(in, order.number);
  if (error == MsgpackError::kOk && fields > 1) error = ReadNumber(in, order.behind);
  if (error == MsgpackError::kOk && fields > 2) error = ReadNumber(in, order.lane);
  if (error == MsgpackError::kOk && fields > 3) error = in.ReadBool(&order.behind_large);
  for (; error == MsgpackError::kOk && fields > kOrderFields; --fields) error = in.Skip();
  return error;
}

template <size_t kSize>
bool BeginsWith(BytesView bytes, const std::array<uint8_t, kSize>& begin) {
  return bytes.size() >= kSize && std::memcmp(bytes.data(), begin.data(), kSize) == 0;
}

// False: it is another header, and `header` is unchanged.
bool ReadPlainCall(BytesView bytes, DeliverHeader& header) {
  constexpr uint8_t kWithoutOrder = 0x90 + kHeaderFields;
  if (bytes.empty() || !BeginsWith(bytes.subspan(1), kPlainBegin)) return false;
  const bool ordered = bytes[0] == kWithoutOrder + 1;
  if (!ordered && bytes[0] != kWithoutOrder) return false;
  MsgpackReader in(bytes.subspan(1 + kPlainBegin.size()));
  DeliverHeader::To to;
  uint32_t type_bytes = 0;
  if (in.ReadStr(&to.name) != MsgpackError::kOk || ReadNumber(in, to.epoch) != MsgpackError::kOk ||
      ReadNumber(in, type_bytes) != MsgpackError::kOk ||
      !BeginsWith(bytes.last(in.remaining()), kPlainEnd)) {
    return false;
  }
  MsgpackReader rest(bytes.last(in.remaining() - kPlainEnd.size()));
  DeliveryOrder order;
  if ((ordered && ReadOrder(rest, order) != MsgpackError::kOk) || rest.remaining() != 0) {
    return false;
  }
  header.order = order;
  header.targets.push_back(to);
  header.type_bytes = type_bytes;
  header.acknowledge = static_cast<uint8_t>(Acknowledgement::kProcessed);
  return true;
}

[[gnu::noinline]] absl::Status ReadFields(BytesView bytes, size_t max_targets,
                                          DeliverHeader& header) {
  MsgpackReader in(bytes);
  uint32_t fields = 0;
  uint32_t targets = 0;
  const char* field = "the header";
  MsgpackError error = in.ReadArrayHeader(&fields);
  // Whether there is a further field to read, which is then called `name`.
  const auto next = [&](const char* name) {
    if (error != MsgpackError::kOk || fields == 0) return false;
    --fields;
    field = name;
    return true;
  };
  if (next("targets")) error = in.ReadArrayHeader(&targets);
  if (targets > max_targets) {
    return absl::InvalidArgumentError(
        absl::StrCat("delivery: ", targets, " targets, more than ", max_targets));
  }
  for (; targets > 0 && error == MsgpackError::kOk; --targets) {
    error = ReadTarget(in, header.targets.emplace_back());
  }
  if (next("type_bytes")) error = ReadNumber(in, header.type_bytes);
  if (next("nil_body")) error = in.ReadBool(&header.nil_body);
  if (next("acknowledge")) error = ReadNumber(in, header.acknowledge);
  if (next("call")) error = ReadNumber(in, header.call);
  if (next("deduplicate_ms")) error = ReadNumber(in, header.deduplicate_ms);
  if (next("from")) error = in.ReadStr(&header.from);
  if (next("published")) error = ReadPublished(in, header.published);
  if (next("order")) error = ReadOrder(in, header.order);
  if (next("follows_actors")) error = in.ReadBool(&header.follows_actors);
  if (next("for_all")) error = in.ReadBool(&header.for_all);
  if (next("topic")) error = ReadTopic(in, header);
  while (next("what follows")) error = in.Skip();
  return error == MsgpackError::kOk ? absl::OkStatus() : FieldError(field, error);
}

// --- Deliveries and outcomes ---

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
  const size_t length = LoadBig<uint32_t>(payload.data());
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
  StoreBig<uint32_t>(end - begin, out);
  return std::copy_n(AsBytes(message.type).data(), message.type.size(), end);
}

}  // namespace

std::vector<uint64_t> WirePublication(const std::optional<Publication>& publication) {
  if (!publication.has_value()) return {};
  return {publication->publisher, publication->incarnation, publication->sequence};
}

absl::StatusOr<std::optional<Publication>> PublicationFrom(absl::Span<const uint64_t> wire) {
  if (wire.empty()) return std::nullopt;
  if (wire.size() != 3) {
    return absl::InvalidArgumentError(
        absl::StrCat("published has ", wire.size(), " numbers, not 0 or 3"));
  }
  const Publication publication{.publisher = wire[0], .incarnation = wire[1], .sequence = wire[2]};
  if (publication.publisher == 0 || publication.incarnation == 0 || publication.sequence == 0) {
    return absl::InvalidArgumentError("published has a 0");
  }
  return publication;
}

size_t MostHeaderBytes(std::span<const Target> targets, const EncodedMessage& message) {
  size_t bytes = 2 + 2 * kMostArrayBytes + (5 + kMostPublished + kOrderFields) * kMostNumberBytes +
                 kMaxStrHeader + FromOf(message).size();
  if (!message.topic.empty()) bytes += kMostNumberBytes + message.topic.size();
  for (const Target& target : targets) {
    bytes += 1 + kMaxStrHeader + target.name.text().size() + kMostNumberBytes;
  }
  return bytes;
}

uint8_t* WriteHeader(std::span<const Target> targets, const EncodedMessage& message, uint8_t* out) {
  const DeliveryOrder& order = message.order;
  const unsigned optional_fields = !message.topic.empty()   ? 4
                                   : message.for_all        ? 3
                                   : message.follows_actors ? 2
                                   : order.number != 0      ? 1
                                                            : 0;
  out = WriteFixArray(kHeaderFields + optional_fields, out);
  out = WriteArrayHeader(targets.size(), out);
  for (const Target& target : targets) {
    out = WriteFixArray(2, out);
    out = WriteStr(target.name.text(), out);
    out = WriteUint(target.epoch, out);
  }
  out = WriteUint(message.type.size(), out);
  out = IsPlainCall(message) ? std::copy(kPlainEnd.begin(), kPlainEnd.end(), out)
                             : WriteDetails(message, out);
  if (optional_fields == 0) return out;
  out = WriteFixArray(kOrderFields, out);
  out = WriteUint(order.number, out);
  out = WriteUint(order.behind, out);
  out = WriteUint(order.lane, out);
  out = WriteBool(order.behind_large, out);
  if (optional_fields > 1) out = WriteBool(message.follows_actors, out);
  if (optional_fields > 2) out = WriteBool(message.for_all, out);
  if (optional_fields < 4) return out;
  return targets[0].name.text().starts_with(message.topic) ? WriteUint(message.topic.size(), out)
                                                           : WriteStr(message.topic, out);
}

absl::Status ReadHeader(BytesView bytes, size_t max_targets, DeliverHeader& header) {
  if (max_targets > 0 && ReadPlainCall(bytes, header)) return absl::OkStatus();
  return ReadFields(bytes, max_targets, header);
}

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

absl::StatusCode ErrorCodeIn(BytesView outcome) {
  if (outcome.empty() || outcome[0] != kError) return absl::StatusCode::kOk;
  const absl::Status error = DecodeOutcome(outcome).status();
  return IsNoSuchTarget(error) || IsClosed(error) ? absl::StatusCode::kOk : error.code();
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
  StoreBig<uint32_t>(index, out.data() + out.size() - kIndexBytes);
}

std::optional<uint32_t> DecodeIndex(BytesView bytes) {
  if (bytes.size() < kIndexBytes) return std::nullopt;
  return LoadBig<uint32_t>(bytes.data());
}

}  // namespace grid::internal
