#include "grid/admin/report/json_text.h"

#include <boost/json/serialize.hpp>

#include "absl/strings/escaping.h"
#include "grid/base/escape.h"
#include "grid/base/text.h"

namespace grid::admin {

namespace json = boost::json;

std::string AsUtf8(std::string_view text) {
  return internal::IsUtf8(text) ? std::string(text) : absl::CHexEscape(internal::Piece(text));
}

json::value WithUtf8Strings(const json::value& value) {
  if (value.is_string()) return json::string(AsUtf8(value.get_string()));
  if (value.is_array()) {
    json::array items;
    for (const json::value& item : value.get_array()) items.push_back(WithUtf8Strings(item));
    return items;
  }
  if (!value.is_object()) return value;
  json::object items;
  for (const auto& item : value.get_object()) {
    items[AsUtf8(item.key())] = WithUtf8Strings(item.value());
  }
  return items;
}

std::string SerializeJson(const json::value& value) {
  return internal::EscapedJson(json::serialize(WithUtf8Strings(value)));
}

}  // namespace grid::admin
