// Arbitrary bytes as JSON, as a payload and as a schema. The conversion refuses them with a reason, or
// succeeds. A value that a handler can decode comes back from JSON as the same value.
#include <google/protobuf/type.pb.h>

#include <array>
#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/match.h"
#include "fuzz/require.h"
#include "grid/json/json_converter.h"
#include "grid/json/json_parser.h"
#include "handlers/internal/schema_of.h"
#include "serialization/protobuf.h"

namespace grid::fuzz {
namespace {

using internal::JsonConverter;

struct Corner {
  int8_t x = 0;
  uint64_t y = 0;
  MSGPACK_DEFINE(x, y);
};

struct Document {
  bool flag = false;
  int64_t number = 0;
  double wide = 0;
  float narrow = 0;
  std::string text;
  Bytes bytes;
  std::chrono::sys_time<std::chrono::microseconds> time;
  std::array<int16_t, 2> fixed{};
  std::optional<Corner> corner;
  std::map<std::string, std::variant<std::monostate, uint32_t, Bytes>> names;
  std::map<int64_t, Corner> numbers;
  std::multimap<bool, std::string> pairs;
  std::vector<Document> children;
  MSGPACK_DEFINE_MAP(flag, number, wide, narrow, text, bytes, time, fixed, corner, names, numbers,
                     pairs, children);
};

// Deep enough for the JSON of any value that the decoder accepts.
constexpr internal::JsonOptions kDeep{.max_depth = 100};

// Both directions with the same bytes. Returns the payload if they are valid JSON for `converter`.
std::optional<Buffer> Convert(const JsonConverter& converter, std::string_view input) {
  if (const absl::StatusOr<std::string> text = converter.ToJson(Buffer::CopyOf(input)); text.ok()) {
    Require(text->find('\n') == std::string::npos, "the JSON has several lines");
    // Only malformed MessagePack has a key twice.
    const absl::Status parsed = internal::ParseJson(*text, 4 * internal::kMaxValueDepth).status();
    Require(parsed.ok() || absl::StrContains(parsed.message(), "repeats the key"),
            "the output is no JSON");
  }
  absl::StatusOr<Buffer> payload = converter.FromJson(input);
  if (payload.ok()) return *std::move(payload);
  Require(absl::IsInvalidArgument(payload.status()) && !payload.status().message().empty(),
          "an error without a reason");
  return std::nullopt;
}

std::string JsonOf(const JsonConverter& converter, const Document& document) {
  Buffer payload;
  Require(Encode(document, payload).ok(), "a decoded value can't be encoded");
  const absl::StatusOr<std::string> text = converter.ToJson(payload);
  Require(text.ok(), "a value has no JSON");
  return *text;
}

void CheckRoundTrip(const JsonConverter& converter, BytesView payload) {
  Document first, second;
  if (!Decode(payload, first).ok()) return;
  const std::string text = JsonOf(converter, first);
  const absl::StatusOr<Buffer> again = converter.FromJson(text, kDeep);
  Require(again.ok() && Decode(again->view(), second).ok(), "the JSON of a value is refused");
  Require(second.number == first.number && second.text == first.text &&
              second.bytes == first.bytes && second.time == first.time &&
              JsonOf(converter, second) == text,
          "a round trip has changed the value");
}

void FuzzJson(std::string_view input) {
  static const JsonConverter document = JsonConverter::Make(internal::SchemaOf<Document>()).value();
  static const JsonConverter message =
      JsonConverter::Make(internal::SchemaOf<google::protobuf::Field>()).value();
  CheckRoundTrip(document, AsBytes(input));
  if (const std::optional<Buffer> payload = Convert(document, input))
    CheckRoundTrip(document, payload->view());
  Convert(JsonConverter::ForAnyValue(), input);
  Convert(message, input);

  internal::Schema schema;
  if (!Decode(AsBytes(input), schema).ok() || schema.format == internal::Schema::Format::kProtobuf)
    return;
  if (const absl::StatusOr<JsonConverter> foreign = JsonConverter::Make(schema); foreign.ok()) {
    Convert(*foreign, R"({"a": [1, {"b": [0, "x"]}], "c": 1.5})");
    Convert(*foreign, input);
  }
}

}  // namespace
}  // namespace grid::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  grid::fuzz::FuzzJson({reinterpret_cast<const char*>(data), size});
  return 0;
}
