// Structs that are generated from a seed return equal through a call and through Saved, or are refused.
// clang-format Language: Cpp
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <any>
#include <complex>

#include "grid/actor/saved.h"
#include "grid/node.h"
#include "grid/remote_actor.h"
#include "grid/testing/random.h"
#include "grid/testing/seeds.h"
#include "tests/live/free_port.h"

namespace grid::generated_test {

using std::meta::info;

enum class Small : int8_t {};
enum class Huge : __uint128_t {};
using Picoseconds = std::chrono::duration<int64_t, std::pico>;

// clang-format off
template <typename T> using TwoOf = std::array<T, 2>;
template <typename T> using ByName = std::map<std::string, T>;
template <typename T> using Numbered = std::pair<int, T>;
template <typename T> using OrText = std::variant<std::monostate, std::string, std::tuple<T>>;

constexpr info kWhole[] = {
    ^^bool, ^^char, ^^int8_t, ^^uint16_t, ^^int32_t, ^^int64_t, ^^uint64_t, ^^float, ^^double, ^^Small, ^^std::byte,
    ^^std::string, ^^Bytes, ^^std::array<char, 4>, ^^std::array<uint8_t, 3>, ^^std::chrono::milliseconds,
    ^^std::chrono::system_clock::time_point, ^^std::chrono::sys_days, ^^std::set<int>, ^^std::optional<int>,
    ^^std::monostate};
constexpr info kLossy[] = {
    ^^char[8], ^^__int128_t, ^^Huge, ^^long double, ^^std::string_view, ^^int*, ^^std::any, ^^Attachment,
    ^^std::chrono::sys_time<Picoseconds>, ^^std::chrono::duration<__int128_t>, ^^std::chrono::steady_clock::time_point};
constexpr info kWrappers[] = {
    ^^std::vector, ^^std::list, ^^std::optional, ^^std::unique_ptr, ^^std::shared_ptr, ^^TwoOf, ^^ByName, ^^Numbered,
    ^^OrText};
// clang-format on

consteval size_t Below(uint64_t& state, size_t count) {
  state = state * 6364136223846793005 + 1442695040888963407;
  return (state >> 33) % count;
}

consteval info Wrapped(info type, uint64_t& state) {
  for (size_t left = is_array_type(type) ? 0 : Below(state, 3); left > 0; --left)
    type = dealias(substitute(kWrappers[Below(state, std::size(kWrappers))], {type}));
  return type;
}

consteval std::string FieldName(size_t number) {
  return {'f', static_cast<char>('a' + number / 26), static_cast<char>('a' + number % 26)};
}

// Has the next of kWhole, so that the structs together have each, and then a field of the type Last.
constexpr size_t kFields = 3;
template <size_t kNumber, typename Last>
struct Generated {
  struct Fields;
  consteval {
    uint64_t state = kNumber;
    std::vector<info> fields;
    for (size_t i = kNumber * (kFields + 1), next = kNumber * kFields; fields.size() <= kFields;
         ++i) {
      const info type = fields.size() < kFields ? kWhole[next++ % std::size(kWhole)] : ^^Last;
      fields.push_back(data_member_spec(Wrapped(dealias(type), state), {.name = FieldName(i)}));
    }
    define_aggregate(^^Fields, fields);
  }
};
template <size_t kNumber, typename Last = std::optional<std::string>>
using Struct = typename Generated<kNumber, Last>::Fields;
template <typename... Base>
struct Derived : Base... {};

using Any = std::variant<Struct<0>, Struct<1, Struct<2>>, Derived<Struct<3>, Derived<Struct<4>>>,
                         Struct<5, Derived<Struct<6>>>>;

template <typename T>
concept Nullable = requires(T value) { *value, value.reset(); };

template <typename T>
bool IsNil(const T& value) {
  if constexpr (Nullable<T>) return !value;
  return std::is_same_v<T, std::monostate>;
}

// Draws a value by the shape of its type, and writes it down without the codec.
struct Drawer {
  template <typename T>
  void Visit(T& value) {
    if constexpr (std::is_arithmetic_v<T> || std::is_enum_v<T>) {
      if (draws) value = static_cast<T>(std::is_same_v<T, bool> ? random.Below(2) : Bits());
      absl::StrAppend(
          &text,
          std::format("{},", +static_cast<std::conditional_t<std::is_enum_v<T>, int, T>>(value)));
    } else if constexpr (requires { value.count(); }) {
      auto count = value.count();
      Visit(count);
      value = T(count);
    } else if constexpr (requires { value.time_since_epoch(); }) {
      if (draws) value = T(typename T::duration(static_cast<int32_t>(Bits()) / 1024));
      absl::StrAppend(&text, value.time_since_epoch().count(), ",");
    } else if constexpr (Nullable<T>) {
      using Held = std::remove_reference_t<decltype(*value)>;
      if (draws && random.Below(4) != 0) {
        if constexpr (internal::SmartPointer<T>)
          value.reset(new Held());
        else
          value.emplace();
      }
      text += value ? "some " : "none,";
      if (value) Visit(*value);
      holds_nil |= value && IsNil(*value);
    } else if constexpr (internal::kIsVariant<T>) {
      template for (constexpr size_t i :
                    std::define_static_array(std::views::iota(0uz, std::variant_size_v<T>))) {
        if (draws && random.Below(i + 1) == 0) value.template emplace<i>();
      }
      absl::StrAppend(&text, value.index(), ":");
      std::visit([this](auto& held) { Visit(held); }, value);
    } else if constexpr (std::ranges::range<T>) {
      VisitRange(value);
    } else if constexpr (requires { std::tuple_size<T>::value; }) {
      std::apply([this](auto&... parts) { (Visit(parts), ...); }, value);
    } else {
      template for (constexpr info field : std::define_static_array(internal::FieldsOf(^^T))) {
        Visit(value.[:field:]);
      }
    }
  }

  template <typename T>
  void VisitRange(T& range) {
    for (uint64_t left = draws ? random.Below(3) : 0; left > 0; --left) {
      if constexpr (requires { range.resize(0); }) range.resize(range.size() + 1);
      if constexpr (requires { range["key"]; }) range[std::to_string(Bits())];
      if constexpr (std::is_same_v<T, std::set<int>>) range.insert(static_cast<int>(Bits()));
    }
    text += "[";
    for (auto&& element : range) {
      if constexpr (std::is_same_v<T, std::set<int>>) {
        absl::StrAppend(&text, element, ",");
      } else if constexpr (std::is_same_v<T, std::vector<bool>>) {
        element = draws ? random.Below(2) != 0 : static_cast<bool>(element);
        text += element ? "1" : "0";
      } else if constexpr (requires { range["key"]; }) {
        text += element.first;
        Visit(element.second);
      } else {
        Visit(element);
      }
    }
    text += "]";
  }

  // Numbers of every length, and zeros.
  int64_t Bits() {
    const auto bits = static_cast<int64_t>(random.Below(uint64_t{1} << random.Below(64)));
    return random.Below(2) == 0 ? bits : -bits;
  }

  bool draws = false;
  testing::Random random{0};
  std::string text = {};
  bool holds_nil = false;
};

std::string TextOf(const Any& value) {
  Drawer reader;
  reader.Visit(const_cast<Any&>(value));
  return reader.text;
}

struct Mirror {
  virtual ~Mirror() = default;
  virtual Any Echo(Any value) = 0;
};
struct Storage {
  virtual ~Storage() = default;
  virtual asio::awaitable<absl::StatusOr<std::string>> SaveAndLoad(uint64_t seed,
                                                                   ActorContext&) = 0;
};

struct MirrorAndStorage : Mirror, ActorOf<Storage> {
  Any Echo(Any value) override { return value; }
  asio::awaitable<absl::StatusOr<std::string>> SaveAndLoad(uint64_t seed,
                                                           ActorContext& context) override {
    Any value;
    Drawer{.draws = true, .random = testing::Random(seed)}.Visit(value);
    absl::Status status = co_await saved.Load(context);
    if (status.ok()) status = co_await saved.Save(std::move(value));
    if (status.ok()) status = co_await saved.Load(context);
    if (!status.ok()) co_return status;
    co_return TextOf(*saved);
  }

  Saved<Any> saved{MakeMemoryStateStore()};
};

TEST(GeneratedStruct, ReturnsEqualUnlessAnOptionalHoldsNil) {
  Node node({.local = "127.0.0.1:" + std::to_string(live::FreePort()),
             .directory = "local",
             .manager = {.log = NullLog()}});
  node.Host("test/storage", [] { return std::make_unique<MirrorAndStorage>(); });
  ASSERT_EQ(Serve<Mirror>(node.manager(), std::make_shared<MirrorAndStorage>()), absl::OkStatus());
  ASSERT_EQ(node.Start(), absl::OkStatus());
  const auto mirror = As<Mirror>(node.manager().Connection(node.manager().local()));
  const auto storage = As<Storage>(node.To("test/storage/0"));
  size_t equal = 0, refused = 0;
  for (const uint64_t seed : testing::Seeds(500)) {
    Any value;
    Drawer drawn{.draws = true, .random = testing::Random(seed)};
    drawn.Visit(value);
    const absl::StatusOr<Any> echoed = mirror.Echo.Blocking(value);
    const absl::StatusOr<std::string> loaded = storage.SaveAndLoad.Blocking(seed);
    if (drawn.holds_nil) {
      ASSERT_THAT(echoed.status().ToString(), ::testing::HasSubstr("std::variant"))
          << "seed " << seed;
      ASSERT_THAT(loaded.status().ToString(), ::testing::HasSubstr("std::variant"))
          << "seed " << seed;
    } else {
      ASSERT_EQ(echoed.ok() ? TextOf(*echoed) : echoed.status().ToString(), drawn.text)
          << "seed " << seed;
      ASSERT_EQ(loaded.value_or(loaded.status().ToString()), drawn.text) << "seed " << seed;
    }
    ++(drawn.holds_nil ? refused : equal);
  }
  EXPECT_TRUE(equal + refused < 100 || (equal > refused && refused > 0)) << equal << " " << refused;
}

TEST(GeneratedStruct, FieldThatWouldLoseDataIsRefusedByItsName) {
  template for (constexpr size_t i :
                std::define_static_array(std::views::iota(0uz, 2 * std::size(kLossy)))) {
    using Lossy = Derived<Struct<i, typename[:kLossy[i / 2]:]>>;
    EXPECT_THAT(std::define_static_string(internal::MistakeInStruct(^^Lossy)),
                ::testing::HasSubstr(
                    std::define_static_string("'" + FieldName(i * (kFields + 1) + kFields) + "'")));
  }
}

}  // namespace grid::generated_test
