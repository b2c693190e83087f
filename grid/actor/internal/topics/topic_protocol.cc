#include "grid/actor/internal/topics/topic_protocol.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "serialization/codec.h"
#include "serialization/internal/big_endian.h"
#include "serialization/internal/msgpack_cursor.h"

namespace grid::internal {
namespace {

constexpr size_t kHeaderLengthBytes = 4;
constexpr size_t kMessageFrontBytes = 8 + 1 + 4;
constexpr uint32_t kNilBody = UINT32_MAX;

absl::Status BadFrame(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("topic frame: ", what));
}

}  // namespace

absl::Status SlotProgress::OutcomeOf(uint64_t position) const {
  const auto error = errors.find(position);
  return error == errors.end() ? absl::OkStatus()
                               : DecodeOutcome(BytesView(error->second)).status();
}

Buffer EncodeTopicHeader(const TopicHeader& header, size_t more) {
  Buffer frame = Buffer::Unpooled(64 + 3 * header.to.size() + more);
  frame.Resize(kHeaderLengthBytes);
  // Strings and numbers, which MessagePack has room for.
  Encode(header, frame).IgnoreError();
  StoreBig<uint32_t>(frame.size() - kHeaderLengthBytes, frame.data());
  frame.Reserve(frame.size() + more);
  return frame;
}

size_t TopicMessageBytes(const EncodedMessage& message) {
  return kMessageFrontBytes + message.type.size() + message.bytes().size();
}

void AppendTopicMessage(const EncodedMessage& message, Buffer& frame) {
  const BytesView body = message.bytes();
  const size_t at = frame.size();
  frame.Resize(at + TopicMessageBytes(message));
  uint8_t* out = StoreBig<uint64_t>(message.publication->sequence, frame.data() + at);
  *out++ = static_cast<uint8_t>(message.type.size());
  out = StoreBig<uint32_t>(IsNil(body) ? kNilBody : static_cast<uint32_t>(body.size()), out);
  out = std::copy_n(AsBytes(message.type).data(), message.type.size(), out);
  std::copy_n(body.data(), body.size(), out);
}

void AppendTopicMessage(const TopicMessage& message, Buffer& frame) {
  const auto body_bytes = static_cast<uint32_t>(message.content.size() - message.type_bytes);
  const size_t at = frame.size();
  frame.Resize(at + kMessageFrontBytes);
  uint8_t* out = StoreBig<uint64_t>(message.sequence, frame.data() + at);
  *out++ = message.type_bytes;
  StoreBig<uint32_t>(message.nil_body ? kNilBody : body_bytes, out);
  frame.Append(message.content);
}

absl::Status DecodeTopicFrame(BytesView frame, TopicHeader& header,
                              std::vector<TopicMessage>& messages) {
  if (frame.size() < kHeaderLengthBytes) return BadFrame("it is too short");
  const size_t length = LoadBig<uint32_t>(frame.data());
  BytesView rest = frame.subspan(kHeaderLengthBytes);
  if (length > rest.size()) return BadFrame("the header is cut off");
  if (absl::Status read = Decode(rest.first(length), header); !read.ok()) {
    return BadFrame(read.message());
  }
  for (rest = rest.subspan(length); !rest.empty();) {
    if (rest.size() < kMessageFrontBytes) return BadFrame("a message is cut off");
    if (messages.size() == kMaxMessagesPerFrame) return BadFrame("it has too many messages");
    const uint32_t body_bytes = LoadBig<uint32_t>(rest.data() + 9);
    TopicMessage message{.sequence = LoadBig<uint64_t>(rest.data()),
                         .type_bytes = rest[8],
                         .nil_body = body_bytes == kNilBody};
    const size_t size = size_t{message.type_bytes} + (message.nil_body ? 0 : body_bytes);
    rest = rest.subspan(kMessageFrontBytes);
    if (size > rest.size()) return BadFrame("a message is cut off");
    if (message.sequence == 0) return BadFrame("a message has the sequence number 0");
    if (message.type_bytes == 0) return BadFrame("a message has no type");
    message.content = rest.first(size);
    messages.push_back(message);
    rest = rest.subspan(size);
  }
  return absl::OkStatus();
}

}  // namespace grid::internal
