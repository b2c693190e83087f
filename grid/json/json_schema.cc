#include "grid/json/json_schema.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "grid/base/escape.h"
#include "grid/base/text.h"
#include "grid/json/messagepack_json.h"

namespace grid::internal {
namespace {

namespace json = boost::json;

// Containers without a name inside each other. Deeper ones are described as any value.
constexpr int kMaxUnnamedDepth = 12;

// A text that is equal for two types if their values are, whichever Schema they come from.
void AppendIdentity(std::span<const ValueType> types, const ValueType& type,
                    std::vector<const ValueType*>& seen, std::string& out) {
  if (const auto known = std::find(seen.begin(), seen.end(), &type); known != seen.end()) {
    return absl::StrAppend(&out, "#", known - seen.begin());
  }
  seen.push_back(&type);
  absl::StrAppend(&out, "(", static_cast<int>(type.kind), " ", type.name, " ", type.size, " ",
                  absl::StrJoin(type.fields, ","));
  for (const uint32_t part : type.parts) AppendIdentity(types, types[part], seen, out);
  out += ')';
}

json::object TupleSchema(json::array items, size_t least) {
  json::object schema{{"type", "array"}, {"minItems", least}, {"maxItems", items.size()}};
  if (!items.empty()) schema["prefixItems"] = std::move(items);
  return schema;
}

}  // namespace

std::string ComponentKey(std::string_view name) {
  std::string key = absl::StrReplaceAll(Piece(name), {{"::", "."}});
  const auto is_forbidden = [](char c) {
    return !absl::ascii_isalnum(static_cast<unsigned char>(c)) && c != '.' && c != '-';
  };
  std::replace_if(key.begin(), key.end(), is_forbidden, '_');
  return key;
}

json::object JsonSchemas::Integer(bool has_sign, uint64_t bytes) {
  if (bytes > 4) {
    return {{"type", json::array{"string", "integer"}}, {"format", has_sign ? "int64" : "uint64"}};
  }
  const int64_t most = (int64_t{1} << (8 * bytes - (has_sign ? 1 : 0))) - 1;
  return {{"type", "integer"}, {"minimum", has_sign ? -most - 1 : 0}, {"maximum", most}};
}

json::object JsonSchemas::Float(uint64_t bytes) {
  json::object number{{"type", "number"}, {"format", bytes == sizeof(float) ? "float" : "double"}};
  json::object special;
  special["enum"] = json::array{"NaN", "Infinity", "-Infinity"};
  json::object schema;
  schema["anyOf"] = json::array{std::move(number), std::move(special)};
  return schema;
}

json::object JsonSchemas::Bytes() { return {{"type", "string"}, {"contentEncoding", "base64"}}; }

json::object JsonSchemas::Time() { return {{"type", "string"}, {"format", "date-time"}}; }

json::object JsonSchemas::Reference(std::string_view name, const std::string& identity,
                                    absl::FunctionRef<json::object()> define) {
  const auto [known, is_new] = keys_.emplace(identity, ComponentKey(name));
  std::string& key = known->second;
  if (is_new) {
    for (int number = 2; definitions_.contains(key); ++number) {
      key = absl::StrCat(ComponentKey(name), "-", number);
    }
    definitions_[key] = nullptr;
    json::object definition = define();
    definitions_[key] = std::move(definition);
  }
  json::object reference;
  reference["$ref"] = prefix_ + key;
  return reference;
}

json::object JsonSchemas::OfMessagePack(std::span<const ValueType> types) {
  return OfType(types, types.front(), 0);
}

json::object JsonSchemas::OfType(std::span<const ValueType> types, const ValueType& type,
                                 int depth) {
  if (type.name.empty())
    return depth < kMaxUnnamedDepth ? Define(types, type, depth) : json::object();
  if (type.kind != ValueType::Kind::kStruct && type.kind != ValueType::Kind::kTuple) {
    json::object schema = type.parts.empty() ? Define(types, type, depth) : json::object();
    schema["description"] = Escaped(type.name);
    return schema;
  }
  std::vector<const ValueType*> seen;
  std::string identity;
  AppendIdentity(types, type, seen, identity);
  return Reference(type.name, identity, [&] { return Define(types, type, 0); });
}

json::object JsonSchemas::Define(std::span<const ValueType> types, const ValueType& type,
                                 int depth) {
  using enum ValueType::Kind;
  json::array parts;
  for (const uint32_t part : type.parts) parts.push_back(OfType(types, types[part], depth + 1));
  json::object schema, null;
  null["type"] = "null";
  switch (type.kind) {
    case kNil:
      return null;
    case kBool:
    case kString:
      schema["type"] = type.kind == kBool ? "boolean" : "string";
      break;
    case kInt:
    case kUint:
      return Integer(type.kind == kInt, type.size);
    case kFloat:
      return Float(type.size);
    case kBytes:
      return Bytes();
    case kTime:
      return Time();
    case kOptional:
      parts.push_back(std::move(null));
      schema["anyOf"] = std::move(parts);
      break;
    case kList:
      schema = {{"type", "array"}, {"items", parts.front()}};
      if (type.size != 0) schema["maxItems"] = type.size;
      break;
    case kMap:
    case kMultimap:
      if (type.kind == kMap && IsObjectKey(types[type.parts.front()])) {
        return {{"type", "object"}, {"additionalProperties", parts.back()}};
      }
      return {{"type", "array"}, {"items", TupleSchema(std::move(parts), 2)}};
    case kStruct: {
      json::object properties;
      for (size_t i = 0; i < parts.size(); ++i) properties[Escaped(type.fields[i])] = parts[i];
      return {{"type", "object"}, {"properties", std::move(properties)}};
    }
    case kTuple:
      return TupleSchema(std::move(parts), 0);
    case kVariant:
      for (size_t i = 0; i < parts.size(); ++i) {
        json::object index;
        index["const"] = i;
        parts[i] = TupleSchema(json::array{std::move(index), parts[i]}, 2);
      }
      schema["oneOf"] = std::move(parts);
      break;
    case kAny:
    case kJson:
      break;
  }
  return schema;
}

}  // namespace grid::internal
