// EveryType: a message with a field of each supported type. Values: draws it from a seed, with a liking for
// extremes, and without the help of the codec.
#ifndef GRID_TESTS_LIVE_HTTP_EVERY_TYPE_H_
#define GRID_TESTS_LIVE_HTTP_EVERY_TYPE_H_

#include <bit>
#include <cmath>
#include <cstring>

#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_set.h"
#include "grid/testing/random.h"
#include "serialization/common_types.h"
#include "serialization/json.h"

namespace grid::every_type {

// Lists the fields for the codec, and again for Values and Same.
#define EVERY_TYPE_FIELDS(...)                          \
  auto Fields() { return std::tie(__VA_ARGS__); }       \
  auto Fields() const { return std::tie(__VA_ARGS__); } \
  MSGPACK_DEFINE_MAP(__VA_ARGS__)

enum class Level : int8_t { kLow, kHigh };

struct Extent {
  uint64_t offset, length;
  MSGPACK_DEFINE(offset, length);
};
// These two have no padding, and any bytes are a value.
struct __attribute__((packed)) Header {
  uint8_t version;
  uint32_t size;
  int64_t offset;
  uint16_t parts[2];
  Extent extent;
  MSGPACK_DEFINE_MAP(version, size, offset, parts, extent);
};
struct Bits {
  uint64_t level : 3;
  int64_t shift : 5;
  uint64_t block : 56;
  MSGPACK_DEFINE(level, shift, block);
};
struct Empty {
  EVERY_TYPE_FIELDS();
};
struct Numbers {
  bool flag = true;
  char letter = 'x';
  int8_t i8 = 1;
  uint16_t u16 = 1;
  int32_t i32 = 1;
  int64_t i64 = 1;
  uint64_t u64 = 1;
  float f32 = 1;
  double f64 = 1;
  Level level = Level::kHigh;
  EVERY_TYPE_FIELDS(flag, letter, i8, u16, i32, i64, u64, f32, f64, level);
};
struct Derived : Numbers {
  std::string text = "default";
  auto Fields() { return std::tie(static_cast<Numbers&>(*this), text); }
  auto Fields() const { return std::tie(static_cast<const Numbers&>(*this), text); }
  MSGPACK_DEFINE_MAP(MSGPACK_BASE_MAP(Numbers), text);
};

struct EveryType {
  Derived derived;
  Header header;
  Bits bits;
  Bytes bytes;
  BorrowedBytes borrowed;
  char code[4];
  uint8_t digest[5];
  int16_t table[2][2];
  std::array<std::byte, 3> key;
  std::vector<bool> flags;
  std::deque<double> samples;
  std::list<std::optional<std::string>> notes;
  std::set<int64_t> ids;
  std::map<std::string, Bytes> by_text;
  std::map<Bytes, float> by_bytes;
  std::map<std::pair<bool, uint64_t>, Empty> by_pair;
  std::multimap<uint8_t, std::string> repeated;
  absl::flat_hash_map<int64_t, std::string> hashed;
  absl::node_hash_set<std::string> hashed_set;
  std::optional<int32_t> limit = 100;
  std::shared_ptr<Numbers> pointer;
  std::variant<std::monostate, Empty, uint64_t, Bytes> choice;
  std::tuple<int8_t, std::string> tuple;
  std::chrono::nanoseconds took;
  std::chrono::system_clock::time_point at;
  std::chrono::sys_seconds second;
  Json document;
  absl::Time time;
  absl::Duration duration;
  absl::Status status;
  absl::Cord cord;
  absl::InlinedVector<int32_t, 2> inlined;
  absl::InlinedVector<uint8_t, 2> inlined_bytes;
  absl::btree_map<std::string, uint64_t> tree;
  absl::btree_multiset<int8_t> tree_set;
  std::filesystem::path path;
  boost::uuids::uuid id;
  EVERY_TYPE_FIELDS(derived, header, bits, bytes, borrowed, code, digest, table, key, flags,
                    samples, notes, ids, by_text, by_bytes, by_pair, repeated, hashed, hashed_set,
                    limit, pointer, choice, tuple, took, at, second, document, time, duration,
                    status, cord, inlined, inlined_bytes, tree, tree_set, path, id);
};

template <typename T, typename... Of>
inline constexpr bool kIsOneOf = (std::is_same_v<T, Of> || ...);

template <typename T>
bool Same(const T& a, const T& b) {
  if constexpr (kIsOneOf<T, float, double>) {
    return std::isnan(a) ? std::isnan(b) : a == b && std::signbit(a) == std::signbit(b);
  } else if constexpr (kIsOneOf<T, Header, Bits>) {
    return std::memcmp(&a, &b, sizeof(T)) == 0;
  } else if constexpr (kIsOneOf<T, Json>) {
    return a.value == b.value;
  } else if constexpr (kIsOneOf<T, BorrowedBytes>) {
    return AsText(a.view()) == AsText(b.view());
  } else if constexpr (kIsOneOf<T, std::filesystem::path>) {
    return a.native() == b.native();
  } else if constexpr (requires { a.Fields(); }) {
    return Same(a.Fields(), b.Fields());
  } else if constexpr (requires { std::tuple_size<T>::value; }) {
    return std::apply(
        [&](const auto&... x) {
          return std::apply([&](const auto&... y) { return (Same(x, y) && ...); }, b);
        },
        a);
  } else if constexpr (internal::kMayBeAbsent<T>) {
    return a && b ? Same(*a, *b) : !a && !b;
  } else if constexpr (internal::kIsVariant<T>) {
    return a.index() == b.index() &&
           std::visit([&]<typename X>(const X& x) { return Same(x, std::get<X>(b)); }, a);
  } else if constexpr (
      requires { std::begin(a); } && !requires { typename T::hasher; }) {
    return std::equal(std::begin(a), std::end(a), std::begin(b), std::end(b),
                      [](const auto& x, const auto& y) { return Same(x, y); });
  } else {
    return a == b;
  }
}

class Values {
 public:
  explicit Values(uint64_t seed) : random_(seed) {}

  template <typename T>
  T Next() {
    T value{};
    Draw(value);
    return value;
  }

 private:
  template <typename T>
  T OneOf(std::initializer_list<T> values) {
    return values.begin()[random_.Below(values.size())];
  }

  template <typename T>
  void Draw(T& value) {
    if constexpr (std::is_integral_v<T>) {
      using Limits = std::numeric_limits<T>;
      value = OneOf<T>({0, 1, Limits::min(), Limits::max(), static_cast<T>(random_.Next()),
                        static_cast<T>(random_.Below(70'000))});
    } else if constexpr (std::is_floating_point_v<T>) {
      using Limits = std::numeric_limits<T>;
      const T any = std::bit_cast<T>(
          static_cast<std::conditional_t<sizeof(T) == 4, uint32_t, uint64_t>>(random_.Next()));
      value = OneOf<T>({0, 3, any, any, Limits::max(), Limits::denorm_min(), Limits::infinity(),
                        Limits::quiet_NaN()});
      if (random_.OneIn(2)) value = -value;
    } else if constexpr (std::is_enum_v<T> || kIsOneOf<T, Header, Bits, boost::uuids::uuid>) {
      value = std::bit_cast<T>(Next<std::array<uint8_t, sizeof(T)>>());
    } else if constexpr (kIsOneOf<T, Bytes, std::filesystem::path>) {
      const auto text = Next<std::string>();
      value = T(text.begin(), text.end());
    } else if constexpr (internal::kIsDuration<T>) {
      value = T(Next<typename T::rep>());
    } else if constexpr (internal::kIsTime<T>) {
      value = T(Next<typename T::duration>());
    } else if constexpr (requires { value.Fields(); }) {
      auto fields = value.Fields();
      Draw(fields);
    } else if constexpr (internal::kIsFixedArray<T>) {
      for (auto& element : value) Draw(element);
    } else if constexpr (requires { std::tuple_size<T>::value; }) {
      std::apply([&](auto&... part) { (Draw(part), ...); }, value);
    } else if constexpr (internal::HasMappedType<T>) {
      for (auto left = random_.Below(4); left > 0; --left)
        value.insert(Next<std::pair<typename T::key_type, typename T::mapped_type>>());
    } else if constexpr (!kIsOneOf<T, std::monostate>) {
      for (auto left = random_.Below(4); left > 0; --left)
        value.insert(value.end(), Next<typename T::value_type>());
    }
  }
  // Many of these could be taken for something else.
  void Draw(std::string& text) {
    text = OneOf<std::string>({"",
                               "7",
                               "null",
                               "nan",
                               "aGVsbG8=",
                               "\\xff",
                               "\xff\xfe",
                               {"a\0b", 3},
                               "é日本\n\"\x1b",
                               "[1]",
                               "[1.0]",
                               "{\"a\": 1}\n",
                               R"({"base64":"AA=="})",
                               std::string(random_.Below(300), 'x')});
  }
  void Draw(char (&text)[4]) { OneOf<std::string>({"", "ab", "abcd", "\xff"}).copy(text, 4); }
  void Draw(BorrowedBytes& bytes) { bytes = BorrowedBytes(Buffer::CopyOf(Next<std::string>())); }
  void Draw(absl::Cord& cord) { cord = absl::Cord(Next<std::string>()); }
  template <typename T>
  void Draw(std::optional<T>& value) {
    value = random_.OneIn(2) ? std::nullopt : std::optional(Next<T>());
  }
  template <typename T>
  void Draw(std::shared_ptr<T>& value) {
    value = random_.OneIn(2) ? nullptr : std::make_shared<T>(Next<T>());
  }
  template <typename... T>
  void Draw(std::variant<T...>& value) {
    value = OneOf<std::variant<T...>>({Next<T>()...});
  }
  void Draw(Json& json) {
    boost::json::array numbers;
    for (int i = 0; i < 20; ++i) numbers.push_back(static_cast<double>(random_.Next()) / 1e17);
    json.value =
        OneOf<boost::json::value>({numbers, boost::json::object{{"a", nullptr}, {"b", numbers}},
                                   "text", UINT64_MAX, nullptr});
  }
  void Draw(absl::Duration& duration) {
    duration = OneOf({absl::InfiniteDuration(), -absl::InfiniteDuration(),
                      absl::Nanoseconds(Next<int64_t>() / 2)});
  }
  void Draw(absl::Time& time) {
    time = absl::FromUnixSeconds(Next<int64_t>() / 2);
    time += Next<absl::Duration>();
  }
  void Draw(absl::Status& status) {
    status = {static_cast<absl::StatusCode>(random_.Below(17)), Next<std::string>()};
    if (random_.OneIn(2)) status.SetPayload("example.com/why", Next<absl::Cord>());
  }

  testing::Random random_;
};

}  // namespace grid::every_type

#endif  // GRID_TESTS_LIVE_HTTP_EVERY_TYPE_H_
