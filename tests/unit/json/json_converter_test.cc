// The conversion between JSON and MessagePack, by schemas that are derived from C++ types.
#include "grid/json/json_converter.h"

#include <gmock/gmock.h>

#include <array>
#include <bit>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <cmath>
#include <deque>
#include <map>
#include <random>
#include <set>
#include <variant>

#include "absl/strings/str_format.h"
#include "grid/json/json_parser.h"
#include "handlers/internal/schema_of.h"
#include "handlers/internal/type_name.h"
#include "serialization/json.h"

namespace grid::internal {
namespace json_test {

using ::testing::HasSubstr;

enum class State : uint8_t { kOnline, kHealing };

struct Position {
  int16_t x = 0, y = 0;
  MSGPACK_DEFINE(x, y);
};

struct Drive {
  std::string name;
  State state = State::kOnline;
  int64_t offset = 0;
  uint64_t size = 0;
  float ratio = 0;
  bool healthy = false;
  Bytes key;
  std::chrono::sys_time<std::chrono::nanoseconds> checked;
  std::chrono::duration<int32_t, std::milli> latency{};
  std::optional<Position> position;
  std::map<std::string, uint32_t> counts;
  std::vector<Drive> mirrors;
  MSGPACK_DEFINE_MAP(name, state, offset, size, ratio, healthy, key, checked, latency, position,
                     counts, mirrors);
};

struct Renamed {
  int value = 0;
  char code[4] = {};
  MSGPACK_DEFINE_MAP(MSGPACK_NVP("Value", value), code);
};

struct ConvertsItself {
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    packer.pack_array(1).pack(number);
  }
  void msgpack_unpack(const msgpack::object& object) {
    number = object.as<std::array<int, 1>>()[0];
  }
  int number = 0;
};

struct ThrowsWhenMade {
  ThrowsWhenMade() { throw std::runtime_error("no"); }
  int number = 0;
  MSGPACK_DEFINE_MAP(number);
};

struct HandWritten {};

template <typename T>
JsonConverter ConverterOf() {
  return JsonConverter::Make(SchemaOf<T>()).value();
}

// What a handler of the type T gets.
template <typename T>
T Read(std::string_view text) {
  T value{};
  const absl::StatusOr<Buffer> payload = ConverterOf<T>().FromJson(text);
  EXPECT_EQ(payload.ok() ? Decode(payload->view(), value) : payload.status(), absl::OkStatus())
      << text;
  return value;
}

template <typename T>
std::string Written(const T& value) {
  Buffer payload;
  EXPECT_EQ(Encode(value, payload), absl::OkStatus());
  return ConverterOf<T>().ToJson(payload).value();
}

template <typename T>
std::string ErrorOf(std::string_view text) {
  const absl::Status status = ConverterOf<T>().FromJson(text).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument) << text;
  return std::string(status.message());
}

template <typename T>
void ExpectRoundTrip(const std::string& text) {
  EXPECT_EQ(Written(Read<T>(text)), text);
}

}  // namespace json_test
}  // namespace grid::internal

// A program's own form for a type of the standard library.
using JsonTestId = std::array<uint8_t, 13>;
namespace msgpack {
MSGPACK_API_VERSION_NAMESPACE(MSGPACK_DEFAULT_API_NS) {
  template <>
  struct adaptor::pack<JsonTestId> {
    template <typename Stream>
    packer<Stream>& operator()(packer<Stream>& out, const JsonTestId&) const {
      return out.pack(std::string("more than thirteen bytes"));
    }
  };
}
}  // namespace msgpack

template <>
struct grid::Codec<grid::internal::json_test::HandWritten> {
  static absl::Status Encode(const internal::json_test::HandWritten&, Buffer&) { return {}; }
  static absl::Status Decode(BytesView, internal::json_test::HandWritten&, const DecodeLimits&) {
    return {};
  }
};

namespace grid::internal::json_test {

TEST(JsonConverter, EveryFieldOfAStructSurvivesARoundTrip) {
  const std::string text =
      R"({"name":"d1","state":1,"offset":"-9223372036854775808","size":"18446744073709551615",)"
      R"("ratio":0.1,"healthy":true,"key":"AP8=","checked":"2024-05-17T09:30:00.000000001Z",)"
      R"("latency":-5,"position":[1,-2],"counts":{"a":4294967295},"mirrors":[]})";
  const auto drive = Read<Drive>(text);
  EXPECT_EQ(drive.offset, INT64_MIN);
  EXPECT_EQ(drive.size, UINT64_MAX);
  EXPECT_EQ(drive.key, (Bytes{0, 255}));
  EXPECT_EQ(drive.checked.time_since_epoch().count(), 1715938200'000000001);
  EXPECT_EQ(Written(drive), text);
}

TEST(JsonConverter, ContainersHaveAFormThatLosesNothing) {
  ExpectRoundTrip<std::map<int64_t, bool>>(R"({"-9007199254740993":true})");
  ExpectRoundTrip<std::map<std::pair<int, int>, int>>("[[[1,2],3]]");
  ExpectRoundTrip<std::multimap<std::string, int>>(R"([["a",1],["a",2]])");
  ExpectRoundTrip<StringMap>(R"([[{"base64":"/w=="},"not UTF-8"]])");
  ExpectRoundTrip<std::vector<std::variant<std::monostate, int64_t, Bytes>>>(
      R"([[0,null],[1,"1"],[2,"AA=="]])");
  ExpectRoundTrip<std::tuple<std::set<int>, std::vector<bool>, std::deque<uint8_t>>>(
      "[[1,2],[true],[7]]");
  ExpectRoundTrip<std::array<uint8_t, 2>>(R"("AQI=")");
  ExpectRoundTrip<std::vector<std::unique_ptr<uint64_t>>>(R"([null,"1"])");
  ExpectRoundTrip<Json>(R"({"a":[1,null]})");
  ExpectRoundTrip<Renamed>(R"({"Value":3,"code":"abc"})");
  ExpectRoundTrip<ConvertsItself>("[4]");
}

TEST(JsonConverter, TextStaysText) {
  EXPECT_EQ(Written(std::string("a\n\x1b\x7f\u2028\"é")), R"("a\n\u001b\u007f\u2028\"é")");
  EXPECT_EQ(Written(std::string("\xf0\x80")), R"({"base64":"8IA="})");
  EXPECT_EQ(Read<std::string>(R"({"base64":"8IA="})"), "\xf0\x80");
  EXPECT_EQ(Read<std::string>(R"("\ud83d\ude00\u0000")"), std::string("\U0001F600\0", 5));
  EXPECT_THAT(ErrorOf<std::string>("\"\xff\""), HasSubstr("UTF-8"));
}

TEST(JsonConverter, EscapesEachAsciiCharacterAsBoostDoes) {
  for (char byte = 0; byte < 0x7f; ++byte) {
    for (size_t place = 0; place <= 40; ++place) {
      const std::string text = std::string(place, 'a') + byte + std::string(40 - place, 'b') + byte;
      ASSERT_EQ(Written(text), boost::json::serialize(boost::json::string(text)));
    }
  }
}

TEST(JsonConverter, TakesTheFormsThatOtherLanguagesWrite) {
  EXPECT_EQ(Read<int64_t>("-1472264933949945808"), -1472264933949945808);
  EXPECT_EQ(Read<int>("1e3"), 1000);
  EXPECT_EQ(Read<double>("3"), 3.0);
  for (const char* text : {R"("//8=")", R"("//8")", R"("__8=")", R"("__8")"}) {
    EXPECT_EQ(Read<Bytes>(text), (Bytes{255, 255}));
  }
  EXPECT_EQ(Written(Read<std::chrono::sys_seconds>(R"("2020-11-15T11:10:00+02:30")")),
            R"("2020-11-15T08:40:00Z")");
  EXPECT_EQ(Read<Drive>("\xEF\xBB\xBF{\r\n \"name\": \"d\", \"size\": null}\r\n").name, "d");
  EXPECT_EQ(Read<Drive>(" \n").name, "");
  ExpectRoundTrip<std::chrono::sys_seconds>(R"("0001-01-01T00:00:00Z")");
  ExpectRoundTrip<std::chrono::sys_time<std::chrono::milliseconds>>(
      R"("1969-12-31T23:59:59.999Z")");
}

TEST(JsonConverter, RandomFloatsKeepTheirBits) {
  std::mt19937_64 random(1);
  std::vector<double> doubles = {18.4,     0.91872198684135509, -0.0, 5e-324, 1e23, INFINITY,
                                 -INFINITY};
  std::vector<float> floats = {7.038531e-26f, 3.4028235e38f, 1e-45f, 16777216.0f};
  while (doubles.size() < 3000) {
    const uint64_t bits = random();
    if (!std::isnan(std::bit_cast<double>(bits))) doubles.push_back(std::bit_cast<double>(bits));
    const auto narrow = std::bit_cast<float>(static_cast<uint32_t>(bits));
    if (!std::isnan(narrow)) floats.push_back(narrow);
  }
  for (const double number : doubles) {
    ASSERT_EQ(std::bit_cast<uint64_t>(Read<double>(Written(number))),
              std::bit_cast<uint64_t>(number))
        << number;
    if (!std::isfinite(number) || number == 0) continue;
    ASSERT_EQ(Read<std::vector<double>>(absl::StrFormat("[%.30e, 1]", number)).front(), number);
  }
  for (const float number : floats) ASSERT_EQ(Read<float>(Written(number)), number);
  EXPECT_TRUE(std::isnan(Read<double>(Written(double{NAN}))));
  EXPECT_EQ(Read<double>("1e-999"), 0);
}

TEST(JsonConverter, ErrorsNameTheField) {
  EXPECT_EQ(ErrorOf<Drive>(R"({"mirrors": [{}, {"counts": {"a": -1}}]})"),
            R"(field "mirrors[1].counts.a" must be an integer from 0 to 4294967295, not -1)");
  EXPECT_THAT(
      ErrorOf<Drive>(R"({"nmae": "d"})"),
      ::testing::ContainsRegex("^field \"nmae\" is unknown: .*Drive has name, state, offset"));
  EXPECT_EQ(ErrorOf<Drive>(R"({"name": 5})"), R"(field "name" must be a string, not 5)");
  EXPECT_EQ(ErrorOf<Drive>(R"({"position": [1, 2, 3]})"),
            R"(field "position" has 3 elements, but holds at most 2)");
  EXPECT_EQ(ErrorOf<Drive>("[]"), "the value must be an object, not an array");
  EXPECT_THAT((ErrorOf<std::map<int, int>>(R"({"x": 1})")),
              HasSubstr("has a key that must be an integer"));
  for (const std::string field :
       {R"("offset": 9223372036854775808)", R"("offset": "-9223372036854775809")",
        R"("offset": 1.5)", R"("offset": "")", R"("offset": " 1")",
        R"("size": 18446744073709551616)", R"("size": 9007199254740993.0)", R"("state": 256)",
        R"("ratio": 1e39)", R"("healthy": 1)", R"("key": "A")", R"("checked": 5)",
        R"("checked": "2025-02-30T12:00:00Z")", R"("checked": "infinite-future")"}) {
    EXPECT_THAT(ErrorOf<Drive>("{" + field + "}"),
                HasSubstr("field " + field.substr(0, field.find(':'))));
  }
}

TEST(JsonConverter, MalformedJsonIsRefusedWithItsPlace) {
  EXPECT_THAT(ErrorOf<Drive>("{\n  \"name\": 'd'}"), HasSubstr("at line 2, column 11"));
  EXPECT_THAT(ErrorOf<Drive>(R"({"name": "a", "name": "b"})"),
              HasSubstr("repeats the key \"name\""));
  EXPECT_THAT(ErrorOf<Drive>("{} {}"), HasSubstr("followed by other text"));
  EXPECT_THAT(ErrorOf<Drive>("{\"name\":"), HasSubstr("incomplete"));
  EXPECT_THAT(ErrorOf<Drive>("\xFF\xFE{"), HasSubstr("UTF-16"));
  EXPECT_THAT(ErrorOf<double>("1e999"), HasSubstr("too large"));
  EXPECT_THAT(ErrorOf<Json>(std::string(100'000, '[')), HasSubstr("deeper than the limit of 32"));
  EXPECT_THAT(ErrorOf<std::string>(""), HasSubstr("a JSON value is required"));
  EXPECT_THAT(ErrorOf<NoPayload>(R"({"a": 1})"), HasSubstr("no value is expected"));
}

TEST(JsonConverter, AnAttachmentIsAFieldBesideTheValue) {
  const JsonConverter converter = ConverterOf<WithAttachment<Position>>();
  const Buffer payload = converter.FromJson(R"({"value": [1, 2], "attachment": "AP8="})").value();
  EXPECT_EQ(payload.attachment().text(), std::string("\0\xff", 2));
  EXPECT_EQ(converter.ToJson(payload).value(), R"({"value":[1,2],"attachment":"AP8="})");
  EXPECT_THAT(ErrorOf<WithAttachment<Position>>(R"({"x": 1})"),
              HasSubstr("field \"x\" is unknown"));
}

TEST(Schema, TypesThatCannotBeInspectedAreOpaqueOrAny) {
  EXPECT_TRUE(ConverterOf<HandWritten>().is_opaque());
  EXPECT_EQ(Written(JsonTestId()), R"("more than thirteen bytes")");
  EXPECT_TRUE((ConverterOf<std::map<JsonTestId, int>>()
                   .FromJson(R"({"more than thirteen bytes": 1})")
                   .ok()));
  EXPECT_EQ(SchemaOf<ConvertsItself>().types.front().kind, ValueType::Kind::kAny);
  EXPECT_EQ(SchemaOf<std::vector<ThrowsWhenMade>>().types.back().kind, ValueType::Kind::kAny);
}

TEST(Schema, AMalformedOneIsRefused_AndACycleEnds) {
  using enum ValueType::Kind;
  const auto make = [](ValueType type) {
    return JsonConverter::Make(
        {.format = Schema::Format::kMessagePack, .types = {std::move(type)}});
  };
  EXPECT_FALSE(make({.kind = kList, .parts = {1}}).ok());
  EXPECT_FALSE(make({.kind = kMap, .parts = {0}}).ok());
  EXPECT_FALSE(make({.kind = kInt, .size = 0}).ok());
  const JsonConverter cycle = make({.kind = kOptional, .parts = {0}}).value();
  EXPECT_FALSE(cycle.FromJson("1").ok());
  EXPECT_FALSE(cycle.ToJson(Buffer::CopyOf("\x01")).ok());
}

TEST(JsonSchemas, DefinesEachTypeOnce_AndTellsTypesOfOneNameApart) {
  JsonSchemas schemas("#/");
  // g++ omits the namespaces of the library from a type's name, and clang does not.
  const std::string key = ComponentKey(TypeName<Drive>());
  EXPECT_THAT(key, ::testing::EndsWith("json_test.Drive"));
  EXPECT_EQ(ConverterOf<Drive>().Describe(schemas).at("$ref"), ("#/" + key).c_str());
  EXPECT_EQ(ConverterOf<std::vector<Drive>>().Describe(schemas).at("items"),
            ConverterOf<Drive>().Describe(schemas));
  Schema other = SchemaOf<Drive>();
  other.types.front().fields.front() = "label";
  EXPECT_EQ(JsonConverter::Make(other)->Describe(schemas).at("$ref"), ("#/" + key + "-2").c_str());

  const boost::json::object definitions = schemas.TakeDefinitions();
  EXPECT_EQ(definitions.size(), 3u);
  const boost::json::value& fields = definitions.at(key).at("properties");
  EXPECT_EQ(boost::json::serialize(fields.at("size")),
            R"({"type":["string","integer"],"format":"uint64"})");
  EXPECT_EQ(fields.at("mirrors").at("items").at("$ref"), ("#/" + key).c_str());
  EXPECT_EQ(ComponentKey("ns::Page<int, 2>"), "ns.Page_int__2_");
}

struct Purge {
  int32_t limit = 100;
  bool dry_run = true;
  std::optional<int> days = 7;
  MSGPACK_DEFINE_MAP(limit, dry_run, days);
};
struct PurgeByPosition : Purge {
  MSGPACK_DEFINE(dry_run, days, limit);
};

TEST(JsonNull, LeavesAFieldThatIsNotOptionalAtItsDefault) {
  for (const Purge& read :
       {Read<Purge>(R"({"limit": null, "dry_run": null, "days": null})"),
        static_cast<const Purge&>(Read<PurgeByPosition>("[null, null, null]"))}) {
    EXPECT_EQ(read.limit, 100);
    EXPECT_TRUE(read.dry_run);
    EXPECT_EQ(read.days, std::nullopt);
  }
  EXPECT_THAT(ErrorOf<Purge>(R"({"limt": null})"), HasSubstr("unknown"));
}

struct PurgePlan {
  std::vector<std::string> spared = {"system"};
  Purge purge = {.limit = 7};
  uint16_t ports[2] = {80, 443};
  std::optional<int> retries = 3;
  int rounds = 1;
  MSGPACK_DEFINE_ARRAY(spared, purge, ports, retries, rounds);
};

TEST(JsonNull, KeepsContainersAndStructsBeforeAPositionThatIsGiven) {
  const auto plan = Read<PurgePlan>("[null, null, null, null, 2]");
  EXPECT_EQ(plan.spared, std::vector<std::string>{"system"});
  EXPECT_EQ(plan.purge.limit, 7);
  EXPECT_EQ(plan.ports[1], 443);
  EXPECT_EQ(plan.retries, std::nullopt);
  EXPECT_EQ(plan.rounds, 2);
}

}  // namespace grid::internal::json_test
