#include "grid/actor/internal/send/deliver_header.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <limits>

#include "absl/strings/str_cat.h"
#include "serialization/internal/msgpack_cursor.h"

namespace grid::internal {
namespace {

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
  return StoreBig32(static_cast<uint32_t>(count), out + 1);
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

}  // namespace grid::internal
