#include "tools/common/any_message.h"

#include <boost/json.hpp>
#include <cmath>
#include <ctime>

#include "absl/strings/str_format.h"
#include "grid/admin/report/json_text.h"

namespace grid::tools {
namespace {

namespace json = boost::json;

// MessagePack's timestamps, and those of MinIO, in the form of RFC 3339. Nothing for other extensions.
std::optional<std::string> TimeIn(const msgpack::object_ext& extension) {
  constexpr int8_t kTimestamp = -1, kMinioTime = 5;
  const auto number = [&](size_t at, size_t size) {
    uint64_t value = 0;
    for (size_t i = at; i < at + size; ++i)
      value = value << 8 | static_cast<uint8_t>(extension.data()[i]);
    return value;
  };
  uint64_t seconds = 0, nanoseconds = 0;
  if (extension.type() == kMinioTime && extension.size == 12) {
    seconds = number(0, 8);
    nanoseconds = number(8, 4);
  } else if (extension.type() == kTimestamp && extension.size == 12) {
    nanoseconds = number(0, 4);
    seconds = number(4, 8);
  } else if (extension.type() == kTimestamp && (extension.size == 8 || extension.size == 4)) {
    nanoseconds = number(0, extension.size) >> 34;
    seconds = number(0, extension.size) & ((uint64_t{1} << 34) - 1);
  } else {
    return std::nullopt;
  }
  const auto time = static_cast<time_t>(seconds);
  tm utc = {};
  if (nanoseconds >= 1'000'000'000 || gmtime_r(&time, &utc) == nullptr) return std::nullopt;
  return absl::StrFormat("%04d-%02d-%02dT%02d:%02d:%02d.%09dZ", int64_t{utc.tm_year} + 1900,
                         utc.tm_mon + 1, utc.tm_mday, utc.tm_hour, utc.tm_min, utc.tm_sec,
                         nanoseconds);
}

// grid::Json, and MinIO, send a document as bytes.
json::value FromBytes(std::string_view bytes) {
  if (bytes.starts_with('{') || bytes.starts_with('[')) {
    boost::system::error_code error;
    json::value document = json::parse(json::string_view(bytes.data(), bytes.size()), error);
    if (!error) return document;
  }
  return json::string(admin::AsUtf8(bytes));
}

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
      return json::string(admin::AsUtf8({object.via.str.ptr, object.via.str.size}));
    case msgpack::type::BIN:
      return FromBytes({object.via.bin.ptr, object.via.bin.size});
    case msgpack::type::EXT: {
      json::object out{{"extension", object.via.ext.type()},
                       {"bytes", admin::AsUtf8({object.via.ext.data(), object.via.ext.size})}};
      if (const std::optional<std::string> time = TimeIn(object.via.ext)) out["time"] = *time;
      return out;
    }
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
