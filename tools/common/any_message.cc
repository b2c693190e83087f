#include "tools/common/any_message.h"

#include <boost/json.hpp>
#include <cmath>

#include "grid/admin/report/json_text.h"

namespace grid::tools {
namespace {

namespace json = boost::json;

json::value FromObject(const msgpack::object& object) {
  switch (object.type) {
    case msgpack::type::NIL:
      return nullptr;
    case msgpack::type::BOOLEAN:
      return object.via.boolean;
    case msgpack::type::POSITIVE_INTEGER:
      return object.via.u64;
    case msgpack::type::NEGATIVE_INTEGER:
      return object.via.i64;
    case msgpack::type::FLOAT32:
    case msgpack::type::FLOAT64:
      if (std::isfinite(object.via.f64)) return object.via.f64;
      return std::isnan(object.via.f64) ? "nan" : object.via.f64 < 0 ? "-inf" : "inf";
    case msgpack::type::STR:
      return json::string(AsUtf8({object.via.str.ptr, object.via.str.size}));
    case msgpack::type::BIN:
      return json::string(AsUtf8({object.via.bin.ptr, object.via.bin.size}));
    case msgpack::type::EXT:
      return json::object{{"extension", object.via.ext.type()},
                          {"bytes", AsUtf8({object.via.ext.data(), object.via.ext.size})}};
    case msgpack::type::ARRAY: {
      json::array out;
      for (uint32_t i = 0; i < object.via.array.size; ++i) {
        out.push_back(FromObject(object.via.array.ptr[i]));
      }
      return out;
    }
    case msgpack::type::MAP: {
      json::object out;
      for (uint32_t i = 0; i < object.via.map.size; ++i) {
        const msgpack::object_kv& entry = object.via.map.ptr[i];
        const json::value key = FromObject(entry.key);
        out[key.is_string() ? key.get_string() : json::string(json::serialize(key))] =
            FromObject(entry.val);
      }
      return out;
    }
  }
  throw msgpack::type_error();
}

// Boost.JSON prints the double 1 as 1E0.
void ShowWholeNumbers(json::value& value) {
  constexpr double kExact = 1LL << 53;
  if (value.is_double()) {
    const double number = value.get_double();
    if (std::trunc(number) == number && std::abs(number) <= kExact) {
      value = static_cast<int64_t>(number);
    }
  } else if (value.is_array()) {
    for (json::value& element : value.get_array()) ShowWholeNumbers(element);
  } else if (value.is_object()) {
    for (auto& entry : value.get_object()) ShowWholeNumbers(entry.value());
  }
}

}  // namespace

std::optional<AnyMessage> AnyMessage::FromText(std::string_view text) {
  boost::system::error_code error;
  json::value value = json::parse(json::string_view(text.data(), text.size()), error);
  if (error) value = json::string_view(text.data(), text.size());
  if (value.is_null()) return std::nullopt;
  return AnyMessage{.value = std::move(value)};
}

void AnyMessage::msgpack_unpack(const msgpack::object& object) { value = FromObject(object); }

json::value ToJson(const std::optional<AnyMessage>& message) {
  if (!message.has_value()) return nullptr;
  json::value value = message->value;
  ShowWholeNumbers(value);
  return value;
}

}  // namespace grid::tools
