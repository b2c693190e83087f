#include <algorithm>
#include <boost/json/serialize.hpp>
#include <cmath>
#include <limits>
#include <optional>
#include <string>

#include "absl/container/inlined_vector.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "grid/base/text.h"
#include "grid/json/json_parser.h"
#include "grid/json/messagepack_json.h"

namespace grid::internal {
namespace {

namespace json = boost::json;
using Kind = ValueType::Kind;

// From this size on, a double may stand for several integers.
constexpr double kExactIntegers = 0x1p53;
// From this size on, a double is rounded to a float that is infinite.
constexpr double kBeyondFloat = 0x1.ffffffp127;
constexpr size_t kMostFieldsInAnError = 30;

std::string_view TextOf(const json::string& text) { return {text.data(), text.size()}; }

std::string DescribeJson(const json::value& value) {
  if (value.is_string()) return "the string " + InQuotes(TextOf(value.get_string()));
  if (value.is_object()) return "an object";
  if (value.is_double()) return absl::StrCat(value.get_double());
  return value.is_array() ? "an array" : json::serialize(value);
}

// An integer of 64 bits with either sign.
struct Integer {
  bool negative = false;
  uint64_t magnitude = 0;
};

std::optional<Integer> IntegerIn(std::string_view text) {
  Integer integer{.negative = text.starts_with('-')};
  text.remove_prefix(integer.negative ? 1 : 0);
  const bool digits = std::all_of(text.begin(), text.end(), absl::ascii_isdigit);
  if (!digits || !absl::SimpleAtoi(Piece(text), &integer.magnitude)) return std::nullopt;
  return integer;
}

std::optional<Integer> IntegerIn(const json::value& value) {
  if (value.is_uint64()) return Integer{.magnitude = value.get_uint64()};
  if (value.is_int64()) {
    const auto bits = static_cast<uint64_t>(value.get_int64());
    return value.get_int64() < 0 ? Integer{true, 0 - bits} : Integer{false, bits};
  }
  if (value.is_string()) return IntegerIn(TextOf(value.get_string()));
  if (!value.is_double()) return std::nullopt;
  const double number = value.get_double();
  if (std::trunc(number) != number || std::abs(number) >= kExactIntegers) return std::nullopt;
  return Integer{number < 0, static_cast<uint64_t>(std::abs(number))};
}

std::optional<double> NumberIn(const json::value& value) {
  if (value.is_double()) return value.get_double();
  if (value.is_int64()) return static_cast<double>(value.get_int64());
  if (value.is_uint64()) return static_cast<double>(value.get_uint64());
  if (value == "NaN" || value == "nan") return std::numeric_limits<double>::quiet_NaN();
  if (value == "Infinity" || value == "inf") return std::numeric_limits<double>::infinity();
  if (value == "-Infinity" || value == "-inf") return -std::numeric_limits<double>::infinity();
  return std::nullopt;
}

// For a field, null means "not given", unless it is a value of the field's type.
bool IsGiven(const json::value& value, const ValueType& field) {
  return !value.is_null() || field.kind == Kind::kOptional || field.kind == Kind::kJson;
}

// Each function appends one value, and returns false after an error.
class ValuePacker {
 public:
  ValuePacker(std::span<const ValueType> types, BytesAs bytes_as, Buffer& out)
      : types_(types), bytes_as_(bytes_as), sink_(out) {}

  absl::Status PackRoot(const json::value& value) {
    if (Pack(value, types_.front())) return sink_.Finish(), absl::OkStatus();
    if (path_.starts_with('.')) path_.erase(0, 1);
    return absl::InvalidArgumentError(
        absl::StrCat(path_.empty() ? "the value" : "field " + InQuotes(path_), " ", problem_));
  }

 private:
  const ValueType& Part(const ValueType& type, size_t index) const {
    return types_[type.parts[index]];
  }
  bool Fail(std::string problem) {
    problem_ = std::move(problem);
    return false;
  }
  bool Expected(std::string_view what, const json::value& value) {
    return Fail(absl::StrCat("must be ", Piece(what), ", not ", DescribeJson(value)));
  }
  // The path of an error is built on the way back.
  bool InField(std::string_view name, bool packed) {
    if (!packed) path_.insert(0, absl::StrCat(".", Piece(name)));
    return packed;
  }
  bool InElement(size_t index, bool packed) {
    if (!packed) path_.insert(0, absl::StrCat("[", index, "]"));
    return packed;
  }

  bool Pack(const json::value& value, const ValueType& type) {
    if (depth_ == kMaxValueDepth) return Fail("is nested too deeply");
    ++depth_;
    const bool packed = PackValue(value, type);
    --depth_;
    return packed;
  }

  bool PackValue(const json::value& value, const ValueType& type) {
    // The decoder reads nil as the default value of any type.
    if (value.is_null()) return packer_.pack_nil(), true;
    switch (type.kind) {
      case Kind::kNil:
        return Expected("null", value);
      case Kind::kBool:
        if (!value.is_bool()) return Expected("true or false", value);
        return WriteValue(sink_, value.get_bool()), true;
      case Kind::kInt:
      case Kind::kUint:
        return PackInteger(value, type);
      case Kind::kFloat:
        return PackFloat(value, type);
      case Kind::kString:
      case Kind::kBytes:
        return PackBytes(value, type);
      case Kind::kTime:
        return PackTime(value);
      case Kind::kJson:
        if (bytes_as_ == BytesAs::kText && value.is_string()) return PackAny(value);
        return WriteBytes(json::serialize(value) + "\n", /*as_string=*/false), true;
      case Kind::kOptional:
        return Pack(value, Part(type, 0));
      case Kind::kList:
      case Kind::kTuple:
        return PackArray(value, type);
      case Kind::kMap:
      case Kind::kMultimap:
        return PackMap(value, Part(type, 0), Part(type, 1));
      case Kind::kStruct:
        return PackStruct(value, type);
      case Kind::kVariant:
        return PackVariant(value, type);
      case Kind::kAny:
        break;
    }
    return PackAny(value);  // also for a kind of a later release
  }

  bool PackInteger(const json::value& value, const ValueType& type) {
    const bool has_sign = type.kind == Kind::kInt;
    const uint64_t most = UINT64_MAX >> (64 - 8 * type.size + (has_sign ? 1 : 0));
    const uint64_t most_negative = has_sign ? most + 1 : 0;
    const std::optional<Integer> integer = IntegerIn(value);
    if (!integer.has_value() || integer->magnitude > (integer->negative ? most_negative : most)) {
      return Expected(
          absl::StrCat("an integer from ", has_sign ? "-" : "", most_negative, " to ", most),
          value);
    }
    if (integer->negative) {
      packer_.pack_int64(static_cast<int64_t>(0 - integer->magnitude));
    } else {
      packer_.pack_uint64(integer->magnitude);
    }
    return true;
  }

  bool PackFloat(const json::value& value, const ValueType& type) {
    const std::optional<double> number = NumberIn(value);
    if (!number.has_value()) return Expected("a number", value);
    if (type.size != sizeof(float)) return WriteValue(sink_, *number), true;
    if (std::isfinite(*number) && std::abs(*number) >= kBeyondFloat) {
      return Expected("within the range of a float", value);
    }
    return WriteValue(sink_, static_cast<float>(*number)), true;
  }

  void WriteBytes(std::string_view bytes, bool as_string) {
    uint8_t* const room = sink_.Room(kMaxHeader + bytes.size());
    sink_.Advance(as_string ? WriteStr(bytes, room) : WriteBin(AsBytes(bytes), room));
  }

  // The text of {"base64": TEXT}; null for any other value.
  static const json::string* Base64In(const json::value& value) {
    const json::object* const object = value.if_object();
    if (object == nullptr || object->size() != 1 || !object->contains("base64")) return nullptr;
    return object->at("base64").if_string();
  }

  bool PackBytes(const json::value& value, const ValueType& type) {
    const bool as_string = type.kind == Kind::kString;
    const bool is_text = as_string || bytes_as_ == BytesAs::kText;
    const json::string* const text = value.is_string() ? &value.get_string() : Base64In(value);
    if (text == nullptr && is_text && !as_string && value.is_structured()) {
      return PackBytes(json::string(json::serialize(value)), type);
    }
    if (text == nullptr) return Expected(is_text ? "a string" : "a string in base64", value);
    std::string_view bytes = TextOf(*text);
    absl::StatusOr<std::string> decoded;
    if (!is_text || !value.is_string()) {
      decoded = FromBase64(bytes);
      if (!decoded.ok()) return Expected("base64", *text);
      bytes = *decoded;
    }
    if (type.size != 0 && bytes.size() > type.size) {
      return Fail(absl::StrCat("has ", bytes.size(), " bytes, but holds at most ", type.size));
    }
    return WriteBytes(bytes, as_string), true;
  }

  bool PackTime(const json::value& value) {
    if (bytes_as_ == BytesAs::kText && value.is_object() && value.get_object().contains("time")) {
      return PackTime(value.at("time"));
    }
    absl::Time time;
    std::string error;
    const json::string* const text = value.if_string();
    // Abseil also reads the words "infinite-future" and "infinite-past".
    if (text == nullptr ||
        !absl::ParseTime(absl::RFC3339_full, Piece(TextOf(*text)), &time, &error) ||
        time == absl::InfiniteFuture() || time == absl::InfinitePast()) {
      return Expected("a time as in RFC 3339, such as \"2024-05-17T09:30:00Z\"", value);
    }
    const int64_t seconds = absl::ToUnixSeconds(time);
    const int64_t nanoseconds = absl::ToInt64Nanoseconds(time - absl::FromUnixSeconds(seconds));
    sink_.Advance(
        WriteTimestamp({seconds, static_cast<int32_t>(nanoseconds)}, sink_.Room(kMaxTimeSize)));
    return true;
  }

  bool PackArray(const json::value& value, const ValueType& type) {
    const json::array* const array = value.if_array();
    if (array == nullptr) return Expected("an array", value);
    const bool is_tuple = type.kind == Kind::kTuple;
    const uint64_t most = is_tuple ? type.parts.size() : type.size != 0 ? type.size : UINT32_MAX;
    if (array->size() > most) {
      return Fail(absl::StrCat("has ", array->size(), " elements, but holds at most ", most));
    }
    size_t size = array->size();
    while (is_tuple && size > 0 && !IsGiven((*array)[size - 1], Part(type, size - 1))) --size;
    packer_.pack_array(static_cast<uint32_t>(size));
    for (size_t i = 0; i < size; ++i) {
      // A position can't be left out before one that is given.
      const ValueType& part = Part(type, is_tuple ? i : 0);
      const bool left_out = is_tuple && !IsGiven((*array)[i], part);
      if (left_out && i < type.defaults.size() && !type.defaults[i].empty()) {
        sink_.write(AsText(type.defaults[i]).data(), type.defaults[i].size());
      } else if (left_out && (part.kind == Kind::kStruct || part.kind == Kind::kTuple)) {
        part.kind == Kind::kStruct ? packer_.pack_map(0) : packer_.pack_array(0);
      } else if (!InElement(i, Pack((*array)[i], part))) {
        return false;
      }
    }
    return true;
  }

  bool PackMap(const json::value& value, const ValueType& key, const ValueType& item) {
    if (value.is_array()) return PackPairs(value.get_array(), key, item);
    // A key of another type may be written as a string, too. PackKey finds that out.
    if (!value.is_object()) {
      return Expected(IsObjectKey(key) ? "an object" : "an array of [key, value]", value);
    }
    packer_.pack_map(static_cast<uint32_t>(value.get_object().size()));
    for (const json::key_value_pair& entry : value.get_object()) {
      const std::string_view name(entry.key().data(), entry.key().size());
      json::value written = entry.key();
      if (bytes_as_ == BytesAs::kText && !IsObjectKey(key) && HasJsonAsKey(key)) {
        written = ParseJson(name, kMaxValueDepth).value_or(written);
      }
      if (!InField(name, PackKey(written, key) && Pack(entry.value(), item))) return false;
    }
    return true;
  }

  bool PackKey(const json::value& key, const ValueType& type) {
    if (!key.is_null() && Pack(key, type)) return true;
    return Fail(key.is_null() ? "has null as a key" : "has a key that " + problem_);
  }

  bool PackPairs(const json::array& pairs, const ValueType& key, const ValueType& item) {
    packer_.pack_map(static_cast<uint32_t>(pairs.size()));
    for (size_t i = 0; i < pairs.size(); ++i) {
      const json::array* const pair = pairs[i].if_array();
      if (pair == nullptr || pair->size() != 2) {
        return InElement(i, Expected("[key, value]", pairs[i]));
      }
      const bool may_be_null = key.kind == Kind::kOptional;
      if (!InElement(i, may_be_null ? Pack((*pair)[0], key) : PackKey((*pair)[0], key)) ||
          !InElement(i, InElement(1, Pack((*pair)[1], item)))) {
        return false;
      }
    }
    return true;
  }

  bool PackStruct(const json::value& value, const ValueType& type) {
    if (!value.is_object()) return Expected("an object", value);
    absl::InlinedVector<std::pair<size_t, const json::value*>, 16> given;
    for (const json::key_value_pair& entry : value.get_object()) {
      const std::string_view name(entry.key().data(), entry.key().size());
      const auto field = std::find(type.fields.begin(), type.fields.end(), name);
      if (field == type.fields.end()) return InField(name, FailUnknownField(type));
      const auto index = static_cast<size_t>(field - type.fields.begin());
      if (IsGiven(entry.value(), Part(type, index))) given.emplace_back(index, &entry.value());
    }
    packer_.pack_map(static_cast<uint32_t>(given.size()));
    for (const auto& [index, field] : given) {
      WriteBytes(type.fields[index], /*as_string=*/true);
      if (!InField(type.fields[index], Pack(*field, Part(type, index)))) return false;
    }
    return true;
  }

  bool FailUnknownField(const ValueType& type) {
    const auto shown =
        std::span(type.fields).first(std::min(type.fields.size(), kMostFieldsInAnError));
    return Fail(absl::StrCat("is unknown: ", type.name, " has ",
                             shown.empty() ? "no fields" : absl::StrJoin(shown, ", "),
                             shown.size() < type.fields.size() ? " and more" : ""));
  }

  bool PackVariant(const json::value& value, const ValueType& type) {
    const json::array* const pair = value.if_array();
    const std::optional<Integer> index =
        pair != nullptr && pair->size() == 2 ? IntegerIn(pair->front()) : std::nullopt;
    if (!index.has_value() || index->negative || index->magnitude >= type.parts.size()) {
      return Fail(absl::StrCat("must be [index, value], with an index below ", type.parts.size()));
    }
    packer_.pack_array(2).pack_uint64(index->magnitude);
    return InElement(1, Pack(pair->back(), Part(type, index->magnitude)));
  }

  bool PackAny(const json::value& value) {
    static const ValueType* const any = new ValueType();
    if (value.is_bool()) return WriteValue(sink_, value.get_bool()), true;
    if (value.is_int64()) return WriteValue(sink_, value.get_int64()), true;
    if (value.is_uint64()) return WriteValue(sink_, value.get_uint64()), true;
    if (value.is_double()) return WriteValue(sink_, value.get_double()), true;
    if (value.is_string()) return WriteBytes(TextOf(value.get_string()), /*as_string=*/true), true;
    if (bytes_as_ == BytesAs::kBase64 && Base64In(value) != nullptr) {
      return PackBytes(value, {.kind = Kind::kBytes});
    }
    if (value.is_object()) return PackMap(value, {.kind = Kind::kString}, *any);
    packer_.pack_array(static_cast<uint32_t>(value.get_array().size()));
    for (size_t i = 0; i < value.get_array().size(); ++i) {
      if (!InElement(i, Pack(value.get_array()[i], *any))) return false;
    }
    return true;
  }

  const std::span<const ValueType> types_;
  const BytesAs bytes_as_;
  BufferSink sink_;
  Packer packer_{sink_};
  int depth_ = 0;
  std::string path_, problem_;
};

bool HasItsParts(const ValueType& type) {
  switch (type.kind) {
    case Kind::kInt:
    case Kind::kUint:
      return type.size >= 1 && type.size <= sizeof(uint64_t);
    case Kind::kOptional:
    case Kind::kList:
      return type.parts.size() == 1;
    case Kind::kMap:
    case Kind::kMultimap:
      return type.parts.size() == 2;
    case Kind::kStruct:
      return type.parts.size() == type.fields.size();
    default:
      return true;
  }
}

}  // namespace

absl::Status CheckTypes(std::span<const ValueType> types) {
  const auto is_valid = [&](const ValueType& type) {
    return HasItsParts(type) && std::all_of(type.parts.begin(), type.parts.end(),
                                            [&](uint32_t part) { return part < types.size(); });
  };
  if (!types.empty() && std::all_of(types.begin(), types.end(), is_valid)) return absl::OkStatus();
  return absl::InvalidArgumentError("the schema is malformed");
}

bool IsObjectKey(const ValueType& key) {
  return key.kind == Kind::kString || key.kind == Kind::kInt || key.kind == Kind::kUint;
}

bool HasJsonAsKey(const ValueType& key) {
  return key.kind != Kind::kString && key.kind != Kind::kBytes && key.kind != Kind::kOptional &&
         key.kind != Kind::kAny;
}

absl::StatusOr<std::string> FromBase64(std::string_view text) {
  std::string bytes;
  if (absl::Base64Unescape(Piece(text), &bytes)) return bytes;
  if (absl::WebSafeBase64Unescape(Piece(text), &bytes)) return bytes;
  return absl::InvalidArgumentError("must be base64");
}

absl::StatusOr<Buffer> JsonToMessagePack(const json::value& value, std::span<const ValueType> types,
                                         BytesAs bytes_as) {
  Buffer out;
  if (absl::Status packed = ValuePacker(types, bytes_as, out).PackRoot(value); !packed.ok()) {
    return packed;
  }
  return out;
}

}  // namespace grid::internal
