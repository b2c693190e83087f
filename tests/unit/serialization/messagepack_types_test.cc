// The bytes of numbers, enumerations and times, and what nil is for each type.
#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <forward_list>
#include <limits>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "serialization/json.h"
#include "serialization/messagepack.h"
#include "tests/unit/serialization/vector_file.h"

namespace grid::sent_types {
namespace {

using std::chrono::days;
using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::nanoseconds;
using std::chrono::seconds;
using std::chrono::sys_days;
using std::chrono::sys_seconds;
using std::chrono::sys_time;
using std::chrono::system_clock;

template <typename T>
std::string HexOf(const T& value) {
  Buffer out;
  const absl::Status status = Encode(value, out);
  return status.ok() ? test::ToHex(out.view()) : std::string(status.message());
}

// The value that is read from `hex`.
template <typename T>
T Read(const std::string& hex) {
  T value{};
  const absl::Status status = Decode(Buffer::CopyOf(test::FromHex(hex)).view(), value);
  EXPECT_TRUE(status.ok()) << status;
  return value;
}

template <typename T>
std::string ReadError(const std::string& hex) {
  T value{};
  return std::string(Decode(Buffer::CopyOf(test::FromHex(hex)).view(), value).message());
}

// Both ways.
template <typename T>
void Is(const T& value, const std::string& hex) {
  EXPECT_EQ(HexOf(value), hex);
  EXPECT_TRUE(Read<T>(hex) == value) << hex;
}

constexpr char kOne[] = "cb3ff0000000000000";

struct Reading {
  double value = 0;
  float error = 0;
  MSGPACK_DEFINE_MAP(value, error);
  bool operator==(const Reading&) const = default;
};

// By hand, as msgpack-c's documents show it.
struct Kelvin {
  double degrees = 0;
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    packer.pack_array(2).pack(degrees).pack_double(degrees);
  }
  void msgpack_unpack(const msgpack::object& object) {
    degrees = object.as<std::vector<double>>().at(0);
  }
  bool operator==(const Kelvin&) const = default;
};

TEST(Floats, WholeOnes_KeepTheirType) {
  Is(1.0, kOne);
  Is(0.0, "cb0000000000000000");
  Is(-2.0, "cbc000000000000000");
  Is(1.5, "cb3ff8000000000000");
  Is(1.0F, "ca3f800000");
  Is(Reading{1, 2}, std::string("82a576616c7565") + kOne + "a56572726f72ca40000000");
}

TEST(Floats, InsideWhateverHoldsThem_KeepTheirType) {
  const std::string one = kOne;
  Is(std::vector<double>{1}, "91" + one);
  Is(std::set<double>{1}, "91" + one);
  Is(std::array<double, 1>{1}, "91" + one);
  Is(std::pair<double, int>{1, 1}, "92" + one + "01");
  Is(std::tuple<double>{1}, "91" + one);
  Is(std::map<int, double>{{1, 1}}, "8101" + one);
  Is(std::unordered_map<std::string, double>{{"a", 1}}, "81a161" + one);
  Is(std::list<Reading>{{1, 0}}, "9182a576616c7565" + one + "a56572726f72ca00000000");
  Is(Kelvin{1}, "92" + one + one);
}

TEST(Floats, AreReadFromIntegers_AsOldPeersSendThem) {
  EXPECT_EQ(Read<double>("01"), 1.0);
  EXPECT_EQ(Read<float>("d080"), -128.0F);
  EXPECT_EQ(Read<Reading>("82a576616c756501a56572726f7202"), (Reading{1, 2}));
}

TEST(Integers, AreReadFromWholeFloats) {
  EXPECT_EQ(Read<int>("cbc000000000000000"), -2);
  EXPECT_EQ(Read<uint64_t>("cb43e0000000000000"), uint64_t{1} << 63);
  EXPECT_EQ(ReadError<int64_t>("cb43e0000000000000"), "the value is out of range");
  EXPECT_EQ(ReadError<uint8_t>("cbc000000000000000"), "the value is out of range");
  EXPECT_EQ(ReadError<int>("cb3ff8000000000000"),
            "the value has the wrong type; both ends need the same type, with the same "
            "MSGPACK_DEFINE macro");
  EXPECT_EQ(ReadError<int>("cb7ff8000000000000"),
            "the value has the wrong type; both ends need the same type, with the same "
            "MSGPACK_DEFINE macro")
      << "not a number";
  EXPECT_EQ(ReadError<int>("cb3f"), "the value is truncated");
}

enum class State { kOnline, kHealing = 300, kLost = -1 };
enum class Letter : char { kA = 'a' };
enum class Answer : bool { kNo, kYes };
enum Plain { kFirst, kSecond };

struct Drive {
  State state = State::kLost;
  Plain plain = kFirst;
  std::vector<State> before;
  std::map<Letter, State> by_letter;
  std::optional<Answer> answer;
  MSGPACK_DEFINE_MAP(state, plain, before, by_letter, answer);
  bool operator==(const Drive&) const = default;
};

TEST(Enumerations, AreTheirInteger) {
  Is(State::kHealing, "cd012c");
  Is(State::kLost, "ff");
  Is(Letter::kA, "61");
  Is(Answer::kYes, "c3");
  Is(kSecond, "01");
  Is(std::set<State>{State::kOnline}, "9100");
  Is(std::array<Plain, 2>{kSecond, kFirst}, "920100");
  Is(Drive{State::kOnline, kSecond, {State::kLost}, {{Letter::kA, State::kOnline}}, Answer::kNo},
     "85a5737461746500a5706c61696e01a66265666f726591ffa962795f6c65747465728161"
     "00a6616e73776572c2");
}

TEST(Enumerations, UnknownValues_StayAsTheyAre) {
  EXPECT_EQ(static_cast<int>(Read<State>("07")), 7);
  EXPECT_EQ(ReadError<Letter>("cd012c"), "the value is out of range");
  EXPECT_EQ(ReadError<Drive>("81a57374617465a178"), "field \"state\" has the wrong type");
}

struct Lease {
  milliseconds length{0};
  system_clock::time_point until;
  std::vector<sys_seconds> renewals;
  std::optional<std::chrono::duration<double>> load;
  MSGPACK_DEFINE_MAP(length, until, renewals, load);
  bool operator==(const Lease&) const = default;
};

TEST(Durations, AreACountOfTheirUnit) {
  Is(milliseconds(1500), "cd05dc");
  Is(hours(-1), "ff");
  Is(std::chrono::duration<double>(1), kOne);
  Is(nanoseconds::max(), "cf7fffffffffffffff");
}

TEST(Times, AreTheTimestampOfMessagePack) {
  Is(sys_seconds(seconds(1)), "d6ff00000001");
  Is(sys_days(days(1)), "d6ff00015180");
  Is(system_clock::time_point(seconds(1'700'000'000) + milliseconds(500)), "d7ff773594006553f100");
  Is(sys_seconds(seconds(int64_t{1} << 32)), "d7ff0000000100000000");
  Is(sys_seconds(seconds(int64_t{1} << 34)), "c70cff000000000000000400000000");
  Is(sys_time<milliseconds>(milliseconds(-500)), "c70cff1dcd6500ffffffffffffffff");
  Is(Lease{milliseconds(1), system_clock::time_point(seconds(2)), {sys_seconds(seconds(3))}, {}},
     "84a66c656e67746801a5756e74696cd6ff00000002a872656e6577616c7391d6ff00000003a46c6f6164c0");
}

TEST(Times, TheFirstAndTheLast_ComeBack) {
  for (const auto time : {sys_time<nanoseconds>::min(), sys_time<nanoseconds>::max()}) {
    EXPECT_TRUE(Read<sys_time<nanoseconds>>(HexOf(time)) == time);
  }
  EXPECT_TRUE(Read<sys_seconds>(HexOf(sys_seconds::max())) == sys_seconds::max());
  EXPECT_EQ(HexOf(sys_time<hours>(hours::max())),
            "can't be packed: a time that MessagePack can't represent");
}

TEST(Times, InAUnitThatIsTooShort_AreRefused) {
  EXPECT_EQ(ReadError<system_clock::time_point>(HexOf(sys_seconds(seconds(int64_t{1} << 34)))),
            "the value is out of range");
  EXPECT_EQ(ReadError<system_clock::time_point>("01"),
            "the value has the wrong type; both ends need the same type, with the same "
            "MSGPACK_DEFINE macro");
}

TEST(Times, OfGo_AreRead) {
  EXPECT_TRUE(Read<sys_seconds>("c70c05000000000000000500000007") == sys_seconds(seconds(5)));
  // 0001-01-01, which Go sends for a time that was never set.
  for (const char* zero : {"c70c05fffffff1886e090000000000", "c70cff00000000fffffff1886e0900"}) {
    EXPECT_TRUE(Read<system_clock::time_point>(zero) == system_clock::time_point()) << zero;
    EXPECT_TRUE(Read<sys_seconds>(zero) == sys_seconds()) << zero;
  }
}

struct Inner {
  int number = 7;
  MSGPACK_DEFINE_MAP(number);
  bool operator==(const Inner&) const = default;
};

struct Fields {
  std::string text = "set";
  std::vector<int> numbers = {1};
  std::map<std::string, int> map = {{"a", 1}};
  Bytes bytes = {1};
  Inner inner = {8};
  int number = 1;
  double ratio = 1;
  bool flag = true;
  State state = State::kHealing;
  milliseconds time{1};
  Json json = {1};
  std::optional<int> maybe = 1;
  MSGPACK_DEFINE_MAP(text, numbers, map, bytes, inner, number, ratio, flag, state, time, json,
                     maybe);
};

template <typename T>
void NilIsEmpty() {
  EXPECT_TRUE(Read<T>("c0") == T());
}

TEST(Nil, IsAnEmptyValueOfEveryType) {
  NilIsEmpty<std::string>();
  NilIsEmpty<Bytes>();
  NilIsEmpty<StringMap>();
  NilIsEmpty<UrlValues>();
  NilIsEmpty<Array<int>>();
  NilIsEmpty<std::forward_list<int>>();
  NilIsEmpty<std::array<int, 2>>();
  NilIsEmpty<std::array<char, 2>>();
  NilIsEmpty<std::pair<int, std::string>>();
  NilIsEmpty<Inner>();
  NilIsEmpty<int>();
  NilIsEmpty<uint8_t>();
  NilIsEmpty<double>();
  NilIsEmpty<bool>();
  NilIsEmpty<Plain>();
  NilIsEmpty<seconds>();
  NilIsEmpty<system_clock::time_point>();
  NilIsEmpty<std::optional<int>>();
  NilIsEmpty<Kelvin>();
  EXPECT_TRUE(Read<Json>("c0").value.is_null());
}

TEST(Nil, InAField_IsAnEmptyValueAndNotTheFieldsDefault) {
  // All twelve fields of Fields.
  const auto fields = Read<Fields>(
      "8ca474657874c0a76e756d62657273c0a36d6170c0a56279746573c0a5696e6e6572c0a66e756d626572c0"
      "a5726174696fc0a4666c6167c0a57374617465c0a474696d65c0a46a736f6ec0a56d61796265c0");
  EXPECT_EQ(fields.text, "");
  EXPECT_TRUE(fields.numbers.empty());
  EXPECT_TRUE(fields.map.empty());
  EXPECT_TRUE(fields.bytes.empty());
  EXPECT_EQ(fields.inner.number, 7) << "a class has its own defaults";
  EXPECT_EQ(fields.number, 0);
  EXPECT_EQ(fields.ratio, 0);
  EXPECT_FALSE(fields.flag);
  EXPECT_EQ(fields.state, State::kOnline);
  EXPECT_EQ(fields.time.count(), 0);
  EXPECT_TRUE(fields.json.value.is_null());
  EXPECT_FALSE(fields.maybe.has_value());
}

struct Corner {
  int at[2] = {7, 7};
  MSGPACK_DEFINE_MAP(at);
};

TEST(Nil, ForAnArrayOfFixedLength_EmptiesItsElements) {
  const auto corner = Read<Corner>("81a26174c0");
  EXPECT_EQ(corner.at[0], 0);
  EXPECT_EQ(corner.at[1], 0);
}

TEST(Nil, InsideContainers_IsAnEmptyElement) {
  EXPECT_EQ(Read<UrlValues>("81a16bc0"), (UrlValues{{"k", {}}}));
  EXPECT_EQ(Read<std::vector<std::string>>("92c0a161"), (std::vector<std::string>{"", "a"}));
  EXPECT_EQ(Read<std::vector<Inner>>("91c0"), std::vector<Inner>(1));
  EXPECT_EQ((Read<std::tuple<int, std::string>>("92c0c0")), (std::tuple<int, std::string>()));
}

TEST(Nil, AsAKey_IsRefused) {
  EXPECT_EQ(ReadError<StringMap>("81c0a161"), "field \"[0]\" has the wrong type");
  EXPECT_EQ(ReadError<Inner>("81c001"), "field \"?\" has the wrong type");
}

TEST(FixedArrays, TakeAtMostTheirLength) {
  using Three = std::array<int, 3>;
  EXPECT_EQ(Read<Three>("920102"), (Three{1, 2, 0}));
  EXPECT_EQ(ReadError<Three>("9401020304"), "the value has the wrong length");
  EXPECT_EQ(ReadError<Three>("9201a161"), "field \"[1]\" has the wrong type");
}

TEST(FixedArrays, OfBytes_NeedTheirLength_UnlessTheyHoldText) {
  using Digest = std::array<uint8_t, 3>;
  using Label = std::array<char, 3>;
  EXPECT_EQ(Read<Digest>("c403010203"), (Digest{1, 2, 3}));
  EXPECT_EQ(Read<Digest>("c0"), Digest());
  EXPECT_EQ(Read<Label>("a26162"), (Label{'a', 'b', 0}));
  for (const char* shorter : {"c4020102", "a26162", "c400"}) {
    EXPECT_EQ(ReadError<Digest>(shorter), "the value has the wrong length");
    EXPECT_EQ(ReadError<std::byte[3]>(shorter), "the value has the wrong length");
    EXPECT_EQ(ReadError<char[3]>(shorter), "");
  }
  EXPECT_EQ(ReadError<Label>("c4020102"), "the value has the wrong length");
  // A value that was saved with another length opens as a vector.
  EXPECT_EQ(Read<Bytes>(HexOf(Digest{1, 2, 3})), (Bytes{1, 2, 3}));
}

TEST(Floats, ThatWouldBecomeInfinite_AreOutOfRange) {
  using Floats = std::vector<float>;
  constexpr double kInfinity = std::numeric_limits<double>::infinity();
  EXPECT_EQ(ReadError<float>(HexOf(-1e300)), "the value is out of range");
  EXPECT_EQ(ReadError<Floats>(HexOf(std::vector{1.0, 1e39, 2.0})), "field \"[1]\" is out of range");
  EXPECT_EQ(
      Read<Floats>(HexOf(std::vector{3.4028235e38, -kInfinity, 1e-300})),
      (Floats{std::numeric_limits<float>::max(), -std::numeric_limits<float>::infinity(), 0}));
}

TEST(StandardContainers, KeepTheirOrderAndTheirDuplicates) {
  Is(std::forward_list<int>{3, 1, 2}, "93030102");
  Is(std::list<int>{3, 1, 2}, "93030102");
  Is(std::multimap<int, int>{{1, 2}, {1, 3}}, "8201020103");
  Is(std::multiset<int>{1, 1}, "920101");
}

}  // namespace
}  // namespace grid::sent_types
