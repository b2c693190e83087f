#include "grid/directory/internal/json_fields.h"

#include <boost/json/parse.hpp>

#include "absl/strings/numbers.h"

namespace grid::internal {
namespace {

const json::value& JsonField(const json::object& object, std::string_view field) {
  static const json::value kNull;
  const json::value* const value = object.if_contains({field.data(), field.size()});
  return value != nullptr ? *value : kNull;
}

}  // namespace

std::optional<json::value> ParseJson(std::string_view text) {
  boost::system::error_code ec;
  json::parse_options options;
  options.allow_invalid_utf8 = true;
  json::value value = json::parse({text.data(), text.size()}, ec, {}, options);
  if (ec) return std::nullopt;
  return std::make_optional<json::value>(std::move(value));
}

uint64_t JsonNumber(const json::object& object, std::string_view field) {
  const json::value& value = JsonField(object, field);
  if (value.is_uint64()) return value.get_uint64();
  if (value.is_int64()) return value.get_int64() > 0 ? static_cast<uint64_t>(value.get_int64()) : 0;
  uint64_t number = 0;
  return absl::SimpleAtoi(JsonText(object, field), &number) ? number : 0;
}

std::string JsonText(const json::object& object, std::string_view field) {
  const json::value& value = JsonField(object, field);
  return value.is_string() ? std::string(value.get_string()) : std::string();
}

bool JsonTrue(const json::object& object, std::string_view field) {
  const json::value& value = JsonField(object, field);
  return value.is_bool() && value.get_bool();
}

const json::object& JsonObject(const json::object& object, std::string_view field) {
  return JsonObject(JsonField(object, field));
}

const json::object& JsonObject(const json::value& value) {
  static const json::object kNone;
  return value.is_object() ? value.get_object() : kNone;
}

const json::array& JsonArray(const json::object& object, std::string_view field) {
  static const json::array kNone;
  const json::value& value = JsonField(object, field);
  return value.is_array() ? value.get_array() : kNone;
}

}  // namespace grid::internal
