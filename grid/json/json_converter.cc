#include "grid/json/json_converter.h"

#include <boost/json/serialize.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/escape.h"
#include "grid/json/json_parser.h"
#include "grid/json/protobuf_json.h"
#include "serialization/attachment.h"

namespace grid::internal {
namespace {

namespace json = boost::json;
using Format = Schema::Format;

absl::StatusOr<Buffer> BytesIn(const json::value& value, std::string_view what) {
  const json::string* const text = value.if_string();
  absl::StatusOr<std::string> bytes;
  if (text != nullptr) bytes = FromBase64({text->data(), text->size()});
  if (bytes.ok()) return Buffer::CopyOf(AsBytes(*bytes));
  return absl::InvalidArgumentError(std::string(what) + " must be a string in base64");
}

}  // namespace

absl::StatusOr<JsonConverter> JsonConverter::Make(Schema schema) {
  JsonConverter converter;
  if (schema.format == Format::kMessagePack) {
    if (absl::Status valid = CheckTypes(schema.types); !valid.ok()) return valid;
  } else if (schema.format == Format::kProtobuf) {
    absl::StatusOr<std::shared_ptr<const ProtobufJson>> made = ProtobufJson::Make(schema);
    if (!made.ok()) return made.status();
    converter.protobuf_ = *std::move(made);
    schema.descriptors = {};
  } else if (schema.format != Format::kNoPayload) {
    schema.format = Format::kOpaque;  // also one of a later release
  }
  converter.schema_ = std::move(schema);
  return converter;
}

JsonConverter JsonConverter::ForAnyValue() {
  JsonConverter converter;
  converter.schema_ = {.format = Format::kMessagePack, .types = {ValueType()}};
  return converter;
}

bool JsonConverter::takes_any_value() const {
  if (format() != Format::kMessagePack) return false;
  const ValueType& root = schema_.types.front();
  const bool is_optional = root.kind == ValueType::Kind::kOptional;
  return (is_optional ? schema_.types[root.parts.front()] : root).kind == ValueType::Kind::kAny;
}

absl::StatusOr<Buffer> JsonConverter::FromJson(std::string_view text,
                                               const JsonOptions& options) const {
  if (TrimJson(text).empty()) return DefaultPayload();
  const absl::StatusOr<json::value> value = ParseJson(text, options.max_depth);
  if (!value.ok()) return value.status();
  return schema_.attachment ? FromValueAndAttachment(*value, options.bytes_as)
                            : FromValue(*value, options.bytes_as);
}

absl::StatusOr<Buffer> JsonConverter::DefaultPayload() const {
  if (format() != Format::kMessagePack) return Buffer();
  using enum ValueType::Kind;
  const ValueType& type = schema_.types.front();
  if (type.kind == kStruct || type.kind == kOptional || type.kind == kAny ||
      (type.kind == kTuple && !type.name.empty())) {
    return Buffer();
  }
  return absl::InvalidArgumentError("a JSON value is required, but the text is empty");
}

absl::StatusOr<Buffer> JsonConverter::FromValue(const json::value& value, BytesAs bytes_as) const {
  switch (format()) {
    case Format::kMessagePack:
      return JsonToMessagePack(value, schema_.types, bytes_as);
    case Format::kProtobuf:
      return value.is_null() ? Buffer() : protobuf_->FromJson(json::serialize(value));
    case Format::kNoPayload:
      if (value.is_null() || value == json::object()) return Buffer();
      return absl::InvalidArgumentError("no value is expected: send nothing, or {}");
    case Format::kOpaque:
      break;
  }
  return value.is_null() ? Buffer() : BytesIn(value, "the value");
}

absl::StatusOr<Buffer> JsonConverter::FromValueAndAttachment(const json::value& both,
                                                             BytesAs bytes_as) const {
  constexpr char kForm[] = "an object with the fields value and attachment";
  if (!both.is_object())
    return absl::InvalidArgumentError(absl::StrCat("the value must be ", kForm));
  for (const json::key_value_pair& field : both.get_object()) {
    if (field.key() == "value" || field.key() == "attachment") continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "field ", InQuotes({field.key().data(), field.key().size()}), " is unknown: send ", kForm));
  }
  const json::value* const value = both.get_object().if_contains("value");
  absl::StatusOr<Buffer> payload =
      value != nullptr ? FromValue(*value, bytes_as) : DefaultPayload();
  const json::value* const attached = both.get_object().if_contains("attachment");
  if (!payload.ok() || attached == nullptr || attached->is_null()) return payload;
  absl::StatusOr<Buffer> bytes = BytesIn(*attached, "field \"attachment\"");
  if (!bytes.ok()) return bytes;
  payload->Attach(*std::move(bytes));
  return payload;
}

absl::StatusOr<std::string> JsonConverter::ToValue(BytesView payload) const {
  switch (format()) {
    case Format::kMessagePack:
      return payload.empty() ? "null" : MessagePackToJson(payload, schema_.types);
    case Format::kProtobuf:
      return protobuf_->ToJson(payload);
    case Format::kNoPayload:
      return "{}";
    case Format::kOpaque:
      break;
  }
  return ToBase64Json(AsText(payload));
}

absl::StatusOr<std::string> JsonConverter::ToJson(const Buffer& payload) const {
  if (payload.has_attachment() && !schema_.attachment) {
    return absl::InvalidArgumentError("it has an attachment, but its type is no WithAttachment");
  }
  absl::StatusOr<std::string> value = ToValue(payload.view());
  if (!value.ok()) return value;
  if (!schema_.attachment) return EscapedJson(*value);
  const std::string_view attached = payload.attachment().text();
  return absl::StrCat("{\"value\":", EscapedJson(*value),
                      ",\"attachment\":", ToBase64Json(attached), "}");
}

json::object JsonConverter::Describe(JsonSchemas& schemas) const {
  json::object value = JsonSchemas::Bytes();
  if (format() == Format::kMessagePack) value = schemas.OfMessagePack(schema_.types);
  if (format() == Format::kProtobuf) value = protobuf_->Describe(schemas);
  if (format() == Format::kNoPayload) value = {{"type", "object"}, {"maxProperties", 0}};
  if (!schema_.attachment) return value;
  return {{"type", "object"},
          {"properties", json::object{{"value", value}, {"attachment", JsonSchemas::Bytes()}}}};
}

absl::StatusOr<SignatureJson> SignatureJson::Make(Signature signature) {
  SignatureJson made;
  for (const auto& [schema, converter] :
       {std::pair(&signature.request, &made.request), std::pair(&signature.input, &made.input),
        std::pair(&signature.response, &made.response)}) {
    absl::StatusOr<JsonConverter> one = JsonConverter::Make(std::move(*schema));
    if (!one.ok()) return one.status();
    *converter = *std::move(one);
  }
  return made;
}

}  // namespace grid::internal
