#include <algorithm>
#include <array>
#include <boost/json/serialize.hpp>
#include <charconv>
#include <cmath>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "grid/base/escape.h"
#include "grid/base/text.h"
#include "grid/base/text_scan.h"
#include "grid/json/json_parser.h"
#include "grid/json/messagepack_json.h"
#include "serialization/internal/big_endian.h"
#include "serialization/internal/read_json.h"

namespace grid::internal {
namespace {

bool NeedsJsonEscape(uint8_t byte) { return byte < 0x20 || byte == '"' || byte == '\\'; }

void AppendJsonEscape(char byte, std::string* out) {
  constexpr std::string_view kBytes = "\n\"\\\r\t\b\f", kLetters = "n\"\\rtbf";
  *out += '\\';
  if (const size_t index = kBytes.find(byte); index != std::string_view::npos) {
    *out += kLetters[index];
  } else {
    absl::StrAppend(out, "u", absl::Hex(byte, absl::kZeroPad4));
  }
}

// Each function reads one value and appends its JSON. It returns false if the bytes are malformed.
class JsonPrinter {
 public:
  JsonPrinter(BytesView payload, std::span<const ValueType> types, BytesAs bytes_as)
      : in_(payload), types_(types), as_text_(bytes_as == BytesAs::kText) {}

  absl::StatusOr<std::string> PrintRoot() {
    out_.reserve(in_.remaining());  // enough for one long string
    if (Print(types_.empty() ? any_ : types_.front(), 0)) return std::move(out_);
    return absl::InvalidArgumentError(
        absl::StrCat("the value is not MessagePack, or is nested deeper than ", kMaxValueDepth));
  }

 private:
  using Kind = ValueType::Kind;

  // Applies a reading function, and moves on only if it succeeds.
  template <typename Read>
  bool Try(Read read) {
    MsgpackReader attempt = in_;
    if (read(attempt) != MsgpackError::kOk) return false;
    in_ = attempt;
    return true;
  }
  const ValueType& Part(const ValueType& type, size_t index) const {
    return index < type.parts.size() ? types_[type.parts[index]] : any_;
  }

  const ValueType& Field(const ValueType& type, std::string_view name) const {
    return Part(type,
                static_cast<size_t>(std::ranges::find(type.fields, name) - type.fields.begin()));
  }

  bool Print(const ValueType& type, int depth) {
    if (depth == kMaxValueDepth || in_.remaining() == 0) return false;
    if (in_.ReadNil()) return out_ += "null", true;
    if (type.kind == Kind::kOptional) return Print(Part(type, 0), depth + 1);
    bool flag = false;
    uint32_t count = 0;
    std::string_view text;
    BytesView bytes;
    if (const std::optional<std::string> integer = ReadInteger()) {
      // Many readers of JSON keep numbers as doubles, which have only 53 bits.
      const bool wide =
          !as_text_ && (type.kind == Kind::kInt || type.kind == Kind::kUint) && type.size > 4;
      return absl::StrAppend(&out_, wide ? "\"" : "", *integer, wide ? "\"" : ""), true;
    }
    if (Try([&](auto& in) { return in.ReadStr(&text); })) return PrintBytes(text, type, true), true;
    if (Try([&](auto& in) { return in.ReadBin(&bytes); })) {
      return PrintBytes(AsText(bytes), type, false), true;
    }
    if (Try([&](auto& in) { return in.ReadBool(&flag); }))
      return out_ += flag ? "true" : "false", true;
    if (Try([&](auto& in) { return in.ReadArrayHeader(&count); })) {
      return PrintArray(count, type, depth + 1);
    }
    if (Try([&](auto& in) { return in.ReadMapHeader(&count); })) {
      return as_text_ ? PrintMapAsText(count, type, depth + 1) : PrintMap(count, type, depth + 1);
    }
    return PrintFloat() || PrintExtension();
  }

  std::optional<std::string> ReadInteger() {
    uint64_t positive = 0;
    int64_t negative = 0;
    if (Try([&](auto& in) { return in.ReadUint(UINT64_MAX, &positive); })) {
      return absl::StrCat(positive);
    }
    if (Try([&](auto& in) { return in.ReadInt(INT64_MIN, INT64_MAX, &negative); })) {
      return absl::StrCat(negative);
    }
    return std::nullopt;
  }

  bool PrintFloat() {
    constexpr uint8_t kFloat32 = 0xca, kFloat64 = 0xcb;
    const uint8_t* const at = in_.position();
    if ((*at != kFloat32 && *at != kFloat64) || in_.Skip() != MsgpackError::kOk) return false;
    const double number = *at == kFloat32 ? std::bit_cast<float>(LoadBig<uint32_t>(at + 1))
                                          : std::bit_cast<double>(LoadBig<uint64_t>(at + 1));
    if (as_text_) {
      out_ += std::isfinite(number) ? boost::json::serialize(boost::json::value(number))
                                    : absl::StrCat("\"", number, "\"");
      return true;
    }
    if (std::isnan(number)) return out_ += "\"NaN\"", true;
    if (std::isinf(number)) return out_ += number > 0 ? "\"Infinity\"" : "\"-Infinity\"", true;
    // Parsers read -0 as an integer, which has no sign.
    if (number == 0 && std::signbit(number)) return out_ += "-0.0", true;
    std::array<char, 32> text{};
    char* end = text.data();
    double read_back = 0;
    if (*at == kFloat32) {
      // Readers take a float's digits as a double first, and so round twice.
      end = std::to_chars(text.data(), text.data() + text.size(), static_cast<float>(number)).ptr;
      std::from_chars(text.data(), end, read_back);
    }
    if (*at == kFloat64 || static_cast<float>(read_back) != number) {
      end = std::to_chars(text.data(), text.data() + text.size(), number).ptr;
    }
    return out_.append(text.data(), end), true;
  }

  bool PrintExtension() {
    WireTime wire;
    std::string time;
    if (MsgpackReader peek = in_; ReadTime(peek, &wire) == MsgpackError::kOk) {
      time = absl::FormatTime(
          as_text_ ? "\"%E4Y-%m-%dT%H:%M:%E9SZ\"" : "\"%E4Y-%m-%dT%H:%M:%E*SZ\"",
          absl::FromUnixSeconds(wire.seconds) + absl::Nanoseconds(wire.nanoseconds),
          absl::UTCTimeZone());
    }
    int8_t number = 0;
    BytesView bytes;
    if (in_.ReadExt(&number, &bytes) != MsgpackError::kOk) return false;
    if (as_text_) {
      absl::StrAppend(&out_, "{\"extension\":", int{number}, ",\"bytes\":");
      PrintBytesAsText(AsText(bytes), any_, /*is_str=*/true);
      absl::StrAppend(&out_, time.empty() ? "" : ",\"time\":", time, "}");
    } else if (time.empty()) {
      absl::StrAppend(&out_, "{\"extension\":", int{number},
                      ",\"base64\":", ToBase64Json(AsText(bytes)), "}");
    } else {
      out_ += time;
    }
    return true;
  }

  // Boost.JSON copies a string byte by byte, into a result that grows several times.
  void PrintString(std::string_view text) {
    out_ += '"';
    for (size_t plain = 0; (plain = CountUntil<NeedsJsonEscape>(text)) < text.size();) {
      out_ += text.substr(0, plain);
      AppendJsonEscape(text[plain], &out_);
      text.remove_prefix(plain + 1);
    }
    out_.append(text) += '"';
  }

  void PrintBytes(std::string_view bytes, const ValueType& type, bool is_str) {
    if (as_text_) return PrintBytesAsText(bytes, type, is_str);
    if (type.kind == Kind::kJson) {
      const absl::StatusOr<boost::json::value> document = ParseJson(bytes, kMaxValueDepth);
      if (document.ok()) return void(out_ += boost::json::serialize(*document));
    }
    if (type.kind == Kind::kBytes) return void(out_ += ToBase64Json(bytes));
    if ((is_str || type.kind == Kind::kString) && IsUtf8(bytes)) return PrintString(bytes);
    absl::StrAppend(&out_, "{\"base64\":", ToBase64Json(bytes), "}");
  }

  void PrintBytesAsText(std::string_view bytes, const ValueType& type, bool is_str) {
    // Nest a document, as grid::Json and MinIO send it, unless that would convert back to other bytes.
    if (!is_str && (bytes.starts_with('{') || bytes.starts_with('['))) {
      JsonDocument document = ReadJson(bytes);
      const auto converts_back = [&] {
        ShowWholeNumbers(document.value);
        return boost::json::serialize(document.value) == bytes &&
               !bytes.starts_with("{\"base64\":");
      };
      if (!document.error &&
          (type.kind == Kind::kAny || type.kind == Kind::kJson || converts_back()))
        return void(out_ += bytes);
    }
    if (IsUtf8(bytes)) return PrintString(bytes);
    if (type.kind == Kind::kAny) return PrintString(absl::CHexEscape(Piece(bytes)));
    absl::StrAppend(&out_, "{\"base64\":", ToBase64Json(bytes), "}");
  }

  bool PrintArray(uint32_t count, const ValueType& type, int depth) {
    uint64_t alternative = UINT64_MAX;
    if (MsgpackReader peek = in_; peek.ReadUint(UINT32_MAX, &alternative) != MsgpackError::kOk) {
      alternative = UINT64_MAX;
    }
    out_ += '[';
    for (uint32_t i = 0; i < count; ++i) {
      if (i > 0) out_ += ',';
      const ValueType& element = type.kind == Kind::kList                ? Part(type, 0)
                                 : type.kind == Kind::kTuple             ? Part(type, i)
                                 : type.kind == Kind::kVariant && i == 1 ? Part(type, alternative)
                                                                         : any_;
      if (!Print(element, depth)) return false;
    }
    return out_ += ']', true;
  }

  // The next value as the key of an object; nothing if it can't be one.
  std::optional<std::string> ReadKey() {
    std::string_view text;
    if (!Try([&](auto& in) { return in.ReadStr(&text); })) return ReadInteger();
    return IsUtf8(text) ? std::optional<std::string>(text) : std::nullopt;
  }

  bool HasObjectKeys(uint32_t count) {
    const MsgpackReader before = in_;
    uint32_t passed = 0;
    while (passed < count && ReadKey().has_value() && in_.Skip() == MsgpackError::kOk) ++passed;
    in_ = before;
    return passed == count;
  }

  bool PrintMap(uint32_t count, const ValueType& type, int depth) {
    const bool typed = type.kind == Kind::kMap || type.kind == Kind::kMultimap;
    const ValueType& key = typed ? Part(type, 0) : any_;
    const ValueType& item = typed ? Part(type, 1) : any_;
    if (type.kind == Kind::kMultimap || (typed && !IsObjectKey(key)) || !HasObjectKeys(count)) {
      return PrintPairs(count, key, item, depth);
    }
    out_ += '{';
    for (uint32_t i = 0; i < count; ++i) {
      if (i > 0) out_ += ',';
      const std::string name = ReadKey().value_or("");
      PrintString(name);
      out_ += ':';
      if (!Print(type.kind == Kind::kStruct ? Field(type, name) : item, depth)) return false;
    }
    return out_ += '}', true;
  }

  // An object whose keys are the JSON of those that are no text; pairs if that would not convert back.
  bool PrintMapAsText(uint32_t count, const ValueType& type, int depth) {
    const bool typed = type.kind == Kind::kMap || type.kind == Kind::kMultimap;
    const ValueType& key = typed ? Part(type, 0) : any_;
    const ValueType& item = typed ? Part(type, 1) : any_;
    std::string before = std::move(out_);
    std::vector<std::pair<std::string, std::string>> entries;
    std::set<std::string> names;
    bool as_pairs = key.kind == Kind::kOptional;
    for (uint32_t i = 0; i < count; ++i) {
      std::string_view field;
      if (MsgpackReader peek = in_; peek.ReadStr(&field) != MsgpackError::kOk) field = {};
      out_.clear();
      if (!Print(key, depth)) return false;
      const std::string name = std::exchange(out_, {});
      as_pairs = as_pairs || (type.kind == Kind::kMultimap && !names.insert(name).second) ||
                 ((key.kind == Kind::kString || key.kind == Kind::kBytes) && name[0] != '"');
      if (!Print(type.kind == Kind::kStruct ? Field(type, field) : item, depth)) return false;
      entries.emplace_back(name, std::move(out_));
    }
    out_ = std::move(before) + (as_pairs ? '[' : '{');
    for (const char* comma = ""; const auto& [name, value] : entries) {
      absl::StrAppend(&out_, std::exchange(comma, ","), as_pairs ? "[" : "");
      as_pairs || name[0] == '"' ? void(out_ += name) : PrintString(name);
      absl::StrAppend(&out_, as_pairs ? "," : ":", value, as_pairs ? "]" : "");
    }
    out_ += as_pairs ? ']' : '}';
    return true;
  }

  bool PrintPairs(uint32_t count, const ValueType& key, const ValueType& item, int depth) {
    out_ += '[';
    for (uint32_t i = 0; i < count; ++i) {
      out_ += i > 0 ? ",[" : "[";
      if (!Print(key, depth)) return false;
      out_ += ',';
      if (!Print(item, depth)) return false;
      out_ += ']';
    }
    return out_ += ']', true;
  }

  MsgpackReader in_;
  const std::span<const ValueType> types_;
  const bool as_text_;
  const ValueType any_;
  std::string out_;
};

}  // namespace

std::string ToBase64Json(std::string_view bytes) {
  return absl::StrCat("\"", absl::Base64Escape(Piece(bytes)), "\"");
}

absl::StatusOr<std::string> MessagePackToJson(BytesView payload, std::span<const ValueType> types,
                                              BytesAs bytes_as) {
  return JsonPrinter(payload, types, bytes_as).PrintRoot();
}

void ShowWholeNumbers(boost::json::value& value) {
  constexpr double kExact = 1LL << 53;
  if (value.is_double()) {
    const double number = value.get_double();
    if (std::trunc(number) == number && std::abs(number) <= kExact &&
        !(number == 0 && std::signbit(number))) {
      value = static_cast<int64_t>(number);
    }
  } else if (value.is_array()) {
    for (boost::json::value& element : value.get_array()) ShowWholeNumbers(element);
  } else if (value.is_object()) {
    for (auto& entry : value.get_object()) ShowWholeNumbers(entry.value());
  }
}

}  // namespace grid::internal
