// JsonConverter: converts between JSON and the payloads that a Schema describes, whatever their
// format is. grid/docs/reference/formats.md, "JSON", has the mapping.
//
//   absl::StatusOr<JsonConverter> converter = JsonConverter::Make(SchemaOf<Item>());
//   absl::StatusOr<Buffer> payload = converter->FromJson(R"({"count": 2})");
//
// Immutable; any thread.
#ifndef GRID_GRID_JSON_JSON_CONVERTER_H_
#define GRID_GRID_JSON_JSON_CONVERTER_H_

#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/json/json_schema.h"
#include "grid/json/messagepack_json.h"
#include "handlers/internal/schema.h"
#include "serialization/buffer.h"

namespace grid::internal {

class ProtobufJson;

struct JsonOptions {
  int max_depth = 32;
  BytesAs bytes_as = BytesAs::kBase64;
};

class JsonConverter {
 public:
  // For opaque bytes, which are a string in base64.
  JsonConverter() = default;
  // Fails if `schema` is malformed, or if the library was built without its format.
  static absl::StatusOr<JsonConverter> Make(Schema schema);
  // For MessagePack of an unknown type.
  static JsonConverter ForAnyValue();

  Schema::Format format() const { return schema_.format; }
  const std::vector<ValueType>& types() const { return schema_.types; }
  // Whether the payload is bytes of an unknown format, and has no attachment.
  bool is_opaque() const { return format() == Schema::Format::kOpaque && !schema_.attachment; }
  // Whether there is nothing to carry.
  bool is_empty() const { return format() == Schema::Format::kNoPayload && !schema_.attachment; }

  // Whether the payload is MessagePack of any shape.
  bool takes_any_value() const;

  // The result is nil if there is no payload. Text that is empty stands for the default value of a
  // type that has one. Errors are kInvalidArgument, and name the field.
  absl::StatusOr<Buffer> FromJson(std::string_view text, const JsonOptions& options = {}) const;
  // One line without control characters.
  absl::StatusOr<std::string> ToJson(const Buffer& payload) const;

  // The JSON Schema of that JSON.
  boost::json::object Describe(JsonSchemas& schemas) const;

 private:
  absl::StatusOr<Buffer> FromValue(const boost::json::value& value, BytesAs bytes_as) const;
  absl::StatusOr<Buffer> FromValueAndAttachment(const boost::json::value& both,
                                                BytesAs bytes_as) const;
  absl::StatusOr<Buffer> DefaultPayload() const;
  absl::StatusOr<std::string> ToValue(BytesView payload) const;

  Schema schema_;
  std::shared_ptr<const ProtobufJson> protobuf_;
};

// The converters for the payloads of a handler or of a type of message.
struct SignatureJson {
  static absl::StatusOr<SignatureJson> Make(Signature signature);

  JsonConverter request = {}, input = {}, response = {};
};

}  // namespace grid::internal

#endif  // GRID_GRID_JSON_JSON_CONVERTER_H_
