#include "tools/common/any_message.h"

#include <boost/json.hpp>
#include <cmath>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/time/time.h"
#include "grid/admin/report/json_text.h"
#include "grid/base/escape.h"
#include "serialization/internal/big_endian.h"
#include "serialization/internal/read_json.h"

namespace grid::tools {
namespace {

namespace json = boost::json;
using internal::ValueType;

// MessagePack's timestamps, and those of MinIO, in the form of RFC 3339. Nothing for other extensions.
std::optional<std::string> TimeIn(const msgpack::object_ext& extension) {
  constexpr int8_t kTimestamp = -1, kMinioTime = 5;
  const auto number = [&](size_t at, size_t size) -> uint64_t {
    const char* const from = extension.data() + at;
    return size == 4 ? internal::LoadBig<uint32_t>(from) : internal::LoadBig<uint64_t>(from);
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
  if (nanoseconds >= 1'000'000'000) return std::nullopt;
  const absl::Time time =
      absl::FromUnixSeconds(static_cast<int64_t>(seconds)) + absl::Nanoseconds(nanoseconds);
  return absl::FormatTime("%E4Y-%m-%dT%H:%M:%E9SZ", time, absl::UTCTimeZone());
}

// The type of a value within a schema.
struct TypeAt {
  ValueType::Kind kind() const { return type != nullptr ? type->kind : ValueType::Kind::kAny; }
  TypeAt Part(size_t index) const {
    return {all,
            type != nullptr && index < type->parts.size() ? &all[type->parts[index]] : nullptr};
  }

  std::span<const ValueType> all;
  const ValueType* type;
};

json::value FromText(std::string_view text, ValueType::Kind kind) {
  if (kind == ValueType::Kind::kAny || internal::IsUtf8(text))
    return json::string(admin::AsUtf8(text));
  return json::object{{"base64", absl::Base64Escape({text.data(), text.size()})}};
}

// grid::Json, and MinIO, send a document as bytes.
json::value FromBytes(std::string_view bytes, ValueType::Kind kind) {
  if (!bytes.starts_with('{') && !bytes.starts_with('[')) return FromText(bytes, kind);
  internal::JsonDocument document = internal::ReadJson(bytes);
  const bool converts_back = kind == ValueType::Kind::kAny || kind == ValueType::Kind::kJson ||
                             (json::serialize(ToJson(AnyMessage{document.value})) == bytes &&
                              !bytes.starts_with("{\"base64\":"));
  return !document.error && converts_back ? std::move(document.value) : FromText(bytes, kind);
}

json::value FromObject(const msgpack::object& object, TypeAt at);

json::value FromMap(const msgpack::object_map& map, TypeAt at) {
  const bool is_struct = at.kind() == ValueType::Kind::kStruct;
  const TypeAt of_key = at.Part(is_struct ? SIZE_MAX : 0);
  const bool text_keys =
      of_key.kind() == ValueType::Kind::kString || of_key.kind() == ValueType::Kind::kBytes;
  bool as_pairs = of_key.kind() == ValueType::Kind::kOptional;
  json::array pairs;
  json::object entries;
  std::vector<json::string> names;
  for (const msgpack::object_kv& entry : std::span(map.ptr, map.size)) {
    json::value key = FromObject(entry.key, of_key);
    const json::string& name =
        names.emplace_back(key.is_string() ? key.get_string() : json::string(json::serialize(key)));
    size_t part = 1;
    if (is_struct)
      part = static_cast<size_t>(absl::c_find(at.type->fields, std::string_view(name)) -
                                 at.type->fields.begin());
    const bool repeated = !entries.emplace(name, nullptr).second;
    as_pairs = as_pairs || (text_keys && !key.is_string()) ||
               (repeated && at.kind() == ValueType::Kind::kMultimap);
    json::array& pair = pairs.emplace_back(json::array()).get_array();
    pair.push_back(std::move(key));
    pair.push_back(FromObject(entry.val, at.Part(part)));
  }
  if (as_pairs) return pairs;
  for (size_t i = 0; i < names.size(); ++i) entries[names[i]] = std::move(pairs[i].get_array()[1]);
  return entries;
}

json::value FromObject(const msgpack::object& object, TypeAt at) {
  // A schema may have cycles.
  for (size_t i = 0; i < at.all.size() && at.kind() == ValueType::Kind::kOptional; ++i)
    at = at.Part(0);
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
      return FromText({object.via.str.ptr, object.via.str.size}, at.kind());
    case msgpack::type::BIN:
      return FromBytes({object.via.bin.ptr, object.via.bin.size}, at.kind());
    case msgpack::type::EXT: {
      json::object out{{"extension", object.via.ext.type()},
                       {"bytes", admin::AsUtf8({object.via.ext.data(), object.via.ext.size})}};
      if (const std::optional<std::string> time = TimeIn(object.via.ext)) out["time"] = *time;
      return out;
    }
    case msgpack::type::ARRAY: {
      json::array out;
      for (uint32_t i = 0; i < object.via.array.size; ++i) {
        size_t part = at.kind() == ValueType::Kind::kTuple ? i : 0;
        if (at.kind() == ValueType::Kind::kVariant && i == 1 && out[0].is_uint64())
          part = out[0].get_uint64();
        out.push_back(FromObject(object.via.array.ptr[i], at.Part(part)));
      }
      return out;
    }
    case msgpack::type::MAP:
      return FromMap(object.via.map, at);
  }
  throw msgpack::type_error();
}

// Boost.JSON prints the double 1 as 1E0.
void ShowWholeNumbers(json::value& value) {
  constexpr double kExact = 1LL << 53;
  if (value.is_double()) {
    const double number = value.get_double();
    if (std::trunc(number) == number && std::abs(number) <= kExact &&
        !(number == 0 && std::signbit(number))) {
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
  internal::JsonDocument document = internal::ReadJson(text);
  json::value value = document.error ? json::string(text) : std::move(document.value);
  if (value.is_null()) return std::nullopt;
  return AnyMessage{.value = std::move(value)};
}

void AnyMessage::msgpack_unpack(const msgpack::object& object) {
  value = FromObject(object, {types, types.empty() ? nullptr : types.data()});
}

json::value ToJson(const std::optional<AnyMessage>& message) {
  if (!message.has_value()) return nullptr;
  json::value value = message->value;
  ShowWholeNumbers(value);
  return value;
}

}  // namespace grid::tools
