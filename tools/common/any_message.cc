#include "tools/common/any_message.h"

#include <utility>

#include "grid/json/messagepack_json.h"
#include "serialization/internal/messagepack_encoder.h"
#include "serialization/internal/read_json.h"

namespace grid::tools {

std::optional<AnyMessage> AnyMessage::FromText(std::string_view text) {
  internal::JsonDocument document = internal::ReadJson(text);
  boost::json::value value = document.error ? boost::json::string(text) : std::move(document.value);
  if (value.is_null()) return std::nullopt;
  return AnyMessage{.value = std::move(value)};
}

Buffer AnyMessage::Packed() const {
  const internal::ValueType any;
  return internal::JsonToMessagePack(value, {&any, 1}, internal::BytesAs::kText).value();
}

void AnyMessage::msgpack_unpack(const msgpack::object& object) {
  Buffer packed = Buffer::Empty();
  internal::BufferSink sink(packed);
  internal::Packer packer(sink);  // keeps a whole double a double, unlike msgpack-c's own
  msgpack::adaptor::pack<msgpack::object>()(packer, object);
  sink.Finish();
  const absl::StatusOr<std::string> text =
      internal::MessagePackToJson(packed.view(), types, internal::BytesAs::kText);
  // A map may take two levels, and bytes may hold a document.
  internal::JsonDocument document =
      internal::ReadJson(text.value_or(""), 3 * internal::kMaxValueDepth);
  if (document.error) throw msgpack::type_error();
  value = std::move(document.value);
}

boost::json::value ToJson(const std::optional<AnyMessage>& message) {
  if (!message.has_value()) return nullptr;
  boost::json::value value = message->value;
  internal::ShowWholeNumbers(value);
  return value;
}

}  // namespace grid::tools
