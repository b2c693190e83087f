#include "grid/json/protobuf_json.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/util/json_util.h>

#include <boost/json/array.hpp>
#include <climits>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace grid::internal {
namespace {

namespace json = boost::json;
namespace pb = google::protobuf;

json::object OfJsonType(const char* type) {
  json::object schema;
  schema["type"] = type;
  return schema;
}

json::object DescribeMessage(const pb::Descriptor& message, JsonSchemas& schemas);

// One value of a field, also if the field is repeated.
json::object DescribeElement(const pb::FieldDescriptor& field, JsonSchemas& schemas) {
  switch (field.cpp_type()) {
    case pb::FieldDescriptor::CPPTYPE_INT32:
      return JsonSchemas::Integer(true, 4);
    case pb::FieldDescriptor::CPPTYPE_UINT32:
      return JsonSchemas::Integer(false, 4);
    case pb::FieldDescriptor::CPPTYPE_INT64:
      return JsonSchemas::Integer(true, 8);
    case pb::FieldDescriptor::CPPTYPE_UINT64:
      return JsonSchemas::Integer(false, 8);
    case pb::FieldDescriptor::CPPTYPE_FLOAT:
      return JsonSchemas::Float(4);
    case pb::FieldDescriptor::CPPTYPE_DOUBLE:
      return JsonSchemas::Float(8);
    case pb::FieldDescriptor::CPPTYPE_BOOL:
      return OfJsonType("boolean");
    case pb::FieldDescriptor::CPPTYPE_STRING:
      return field.type() == pb::FieldDescriptor::TYPE_BYTES ? JsonSchemas::Bytes()
                                                             : OfJsonType("string");
    case pb::FieldDescriptor::CPPTYPE_MESSAGE:
      return DescribeMessage(*field.message_type(), schemas);
    case pb::FieldDescriptor::CPPTYPE_ENUM:
      break;
  }
  const pb::EnumDescriptor& values = *field.enum_type();
  const std::string name(values.full_name());
  if (name == "google.protobuf.NullValue") return OfJsonType("null");
  return schemas.Reference(name, name, [&] {
    json::array names;
    for (int i = 0; i < values.value_count(); ++i) {
      names.emplace_back(std::string(values.value(i)->name()));
    }
    return json::object{{"type", "string"}, {"enum", std::move(names)}};
  });
}

// The well-known types have a JSON form of their own.
std::optional<json::object> DescribeWellKnown(const pb::Descriptor& message, JsonSchemas& schemas) {
  if (message.file()->package() != "google.protobuf") return std::nullopt;
  const auto& name = message.name();
  if (name == "Timestamp") return JsonSchemas::Time();
  if (name == "Duration" || name == "FieldMask") return OfJsonType("string");
  if (name == "Struct" || name == "Any") return OfJsonType("object");
  if (name == "ListValue") return OfJsonType("array");
  if (name == "Value") return json::object();
  const bool is_wrapper = absl::EndsWith(name, "Value") && message.field_count() == 1 &&
                          message.field(0)->message_type() == nullptr;
  return is_wrapper ? std::optional(DescribeElement(*message.field(0), schemas)) : std::nullopt;
}

json::object DescribeMessage(const pb::Descriptor& message, JsonSchemas& schemas) {
  if (std::optional<json::object> known = DescribeWellKnown(message, schemas)) return *known;
  const std::string name(message.full_name());
  return schemas.Reference(name, name, [&] {
    json::object properties;
    for (int i = 0; i < message.field_count(); ++i) {
      const pb::FieldDescriptor& field = *message.field(i);
      json::object schema = DescribeElement(
          field.is_map() ? *field.message_type()->FindFieldByNumber(2) : field, schemas);
      if (field.is_map()) {
        schema = json::object{{"type", "object"}, {"additionalProperties", schema}};
      } else if (field.is_repeated()) {
        schema = json::object{{"type", "array"}, {"items", schema}};
      }
      properties[std::string(field.json_name())] = std::move(schema);
    }
    return json::object{{"type", "object"}, {"properties", std::move(properties)}};
  });
}

class DynamicProtobufJson final : public ProtobufJson {
 public:
  bool Load(const Schema& schema) {
    pb::FileDescriptorSet files;
    const Bytes& bytes = schema.descriptors;
    if (!files.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return false;
    for (const pb::FileDescriptorProto& file : files.file()) pool_.BuildFile(file);
    const pb::Descriptor* const type = pool_.FindMessageTypeByName(schema.message);
    if (type != nullptr) prototype_ = factory_.GetPrototype(type);
    return prototype_ != nullptr;
  }

  absl::StatusOr<Buffer> FromJson(const std::string& text) const override {
    const std::unique_ptr<pb::Message> message(prototype_->New());
    const auto parsed = pb::util::JsonStringToMessage(text, message.get());
    if (!parsed.ok()) return Invalid(std::string(parsed.message()));
    return Buffer::CopyOf(AsBytes(message->SerializePartialAsString()));
  }

  absl::StatusOr<std::string> ToJson(BytesView payload) const override {
    const std::unique_ptr<pb::Message> message(prototype_->New());
    if (payload.size() > INT_MAX ||
        !message->ParseFromArray(payload.data(), static_cast<int>(payload.size()))) {
      return Invalid("the bytes can't be parsed");
    }
    std::string text;
    const auto printed = pb::util::MessageToJsonString(*message, &text);
    if (!printed.ok()) return Invalid(std::string(printed.message()));
    return text;
  }

  json::object Describe(JsonSchemas& schemas) const override {
    return DescribeMessage(*prototype_->GetDescriptor(), schemas);
  }

 private:
  absl::Status Invalid(const std::string& why) const {
    constexpr size_t kMostBytes = 500;  // libprotobuf quotes the whole value
    return absl::InvalidArgumentError(
        absl::StrCat("not a valid ", std::string(prototype_->GetTypeName()), ": ",
                     absl::StripAsciiWhitespace(why).substr(0, kMostBytes)));
  }

  pb::DescriptorPool pool_;
  pb::DynamicMessageFactory factory_{&pool_};
  const pb::Message* prototype_ = nullptr;
};

}  // namespace

absl::StatusOr<std::shared_ptr<const ProtobufJson>> ProtobufJson::Make(const Schema& schema) {
  auto made = std::make_shared<DynamicProtobufJson>();
  if (made->Load(schema)) return made;
  return absl::InvalidArgumentError("the descriptors do not define " + schema.message);
}

}  // namespace grid::internal
