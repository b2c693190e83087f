// Aggregates without a macro have the bytes and the schemas of MSGPACK_DEFINE_MAP.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <any>
#include <array>
#include <boost/uuid/uuid.hpp>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "grid/testing/random.h"
#include "grid/testing/seeds.h"
#include "handlers/reused.h"
#include "serialization/messagepack.h"

namespace grid::reflected_structs {

enum class State : uint8_t { kOnline, kHealing };

// Defines the struct twice: in `plain` without a macro, and in `listed` with one.
#define BOTH(head, fields, ...)             \
  namespace plain {                         \
  struct head {                             \
    fields                                  \
  };                                        \
  }                                         \
  namespace listed {                        \
  struct head {                             \
    fields MSGPACK_DEFINE_MAP(__VA_ARGS__); \
  };                                        \
  }

using Tags = std::map<std::string, int64_t>;
using Choice = std::variant<int32_t, std::string>;
using Digest = std::array<uint8_t, 4>;

// clang-format off
BOTH(Part, std::string name; uint64_t size = 7;, name, size)
BOTH(Bits, uint32_t low : 3; int32_t middle : 5; uint32_t : 2; bool set : 1; State state : 1;, low, middle, set, state)
BOTH([[gnu::packed]] Packed, uint8_t tag; uint64_t offset; double ratio; uint32_t words[2];, tag, offset, ratio, words)
BOTH(Tree, int16_t key; std::vector<Tree> children; std::unique_ptr<Tree> next;, key, children, next)
BOTH(Derived : Part, Bits bits; std::optional<Packed> packed;, name, size, bits, packed)
BOTH(Mixed, std::vector<Derived> parts; Tags tags; Choice choice; Digest digest; std::chrono::seconds age; float a_name_that_is_longer_than_31_bytes;,
     parts, tags, choice, digest, age, a_name_that_is_longer_than_31_bytes)
BOTH(Empty, )
// clang-format on

// Draws a value by the shape of its type, so that twins get the same one from the same seed.
template <typename T>
void Draw(T& value, testing::Random& random, int depth = 0) {
  const uint64_t count = depth < 3 ? random.Below(3) : 0;
  if constexpr (std::is_arithmetic_v<T> || std::is_enum_v<T>) {
    value = static_cast<T>(random.Below(uint64_t{1} << random.Below(std::is_enum_v<T> ? 2 : 63)));
  } else if constexpr (std::is_same_v<T, std::chrono::seconds>) {
    value = T(random.Below(1'000));
  } else if constexpr (std::is_same_v<T, std::string>) {
    value.assign(random.Below(40), static_cast<char>('a' + count));
  } else if constexpr (std::is_same_v<T, Tags>) {
    for (uint64_t i = 0; i < count; ++i) Draw(value[std::to_string(i)], random);
  } else if constexpr (std::is_same_v<T, Choice>) {
    count == 0 ? Draw(value.template emplace<0>(), random)
               : Draw(value.template emplace<1>(), random);
  } else if constexpr (std::ranges::range<T> && !requires { value.has_value(); }) {
    if constexpr (requires { value.resize(0); }) value.resize(count);
    for (auto& element : value) Draw(element, random, depth + 1);
  } else if constexpr (requires { value.emplace(); }) {
    if (count > 0) Draw(value.emplace(), random, depth + 1);
  } else if constexpr (requires { value.get(); }) {
    if (count > 0) Draw(*(value = std::make_unique<typename T::element_type>()), random, depth + 1);
  } else {
    template for (constexpr auto field : std::define_static_array(internal::FieldsOf(^^T))) {
      // Assign a copy, because no reference can refer to a bit field or a packed one.
      typename[:type_of(field):] drawn{};
      Draw(drawn, random, depth);
      if constexpr (is_array_type(type_of(field))) {
        for (size_t i = 0; i < std::size(drawn); ++i) value.[:field:][i] = drawn[i];
      } else {
        value.[:field:] = std::move(drawn);
      }
    }
  }
}

template <typename T>
std::string BytesOf(const T& value) {
  Buffer bytes;
  EXPECT_EQ(Encode(value, bytes), absl::OkStatus());
  return std::string(AsText(bytes.view()));
}

template <typename Plain, typename Listed>
void ExpectTwins() {
  for (const uint64_t seed : testing::Seeds(200)) {
    testing::Random first(seed), second(seed);
    Plain plain{}, copy{};
    Listed listed{};
    Draw(plain, first);
    Draw(listed, second);
    std::string bytes = BytesOf(listed);
    ASSERT_EQ(BytesOf(plain), bytes) << "seed " << seed;
    ASSERT_EQ(Decode(AsBytes(bytes), copy), absl::OkStatus()) << "seed " << seed;
    ASSERT_EQ(BytesOf(copy), bytes) << "seed " << seed;

    bytes[first.Below(bytes.size())] = static_cast<char>(first.Below(256));
    Plain damaged{};
    Listed also_damaged{};
    const absl::Status status = Decode(AsBytes(bytes), damaged);
    ASSERT_EQ(status, Decode(AsBytes(bytes), also_damaged)) << "seed " << seed;
    ASSERT_TRUE(!status.ok() || BytesOf(damaged) == BytesOf(also_damaged)) << "seed " << seed;
  }
  const auto &plain = internal::SchemaOf<Plain>().types,
             &listed = internal::SchemaOf<Listed>().types;
  ASSERT_EQ(plain.size(), listed.size());
  for (size_t i = 0; i < plain.size(); ++i) {
    EXPECT_EQ(std::tie(plain[i].kind, plain[i].size, plain[i].fields, plain[i].parts),
              std::tie(listed[i].kind, listed[i].size, listed[i].fields, listed[i].parts));
  }
}

TEST(ReflectedStruct, HasTheBytesErrorsAndSchemaOfTheMacro) {
  ExpectTwins<plain::Bits, listed::Bits>();
  ExpectTwins<plain::Packed, listed::Packed>();
  ExpectTwins<plain::Tree, listed::Tree>();
  ExpectTwins<plain::Mixed, listed::Mixed>();
  ExpectTwins<plain::Empty, listed::Empty>();
}

template <typename T>
struct Page {
  std::vector<T> items;
  static inline int not_a_field = 0;
};

TEST(ReflectedStruct, IsReusedAndStandsForAMissingPayload) {
  const std::string full = BytesOf(Page<plain::Part>{{{std::string(100, 'a'), 1}}});
  const char* memory = nullptr;
  for (int i = 0; i < 2; ++i) {
    Reused<Page<plain::Part>> page;
    ASSERT_EQ(Decode(AsBytes(full), page), absl::OkStatus());
    EXPECT_EQ(BytesOf(*page), full);
    const char* const before = std::exchange(memory, page->items[0].name.data());
    EXPECT_TRUE(i == 0 || before == memory);
  }
  plain::Part absent;
  EXPECT_EQ(Decode(BytesView(), absent), absl::OkStatus());
  EXPECT_EQ(absent.size, 7u);
}

struct Celsius {
  int degrees = 0;
};
struct Account {
  std::string user, password;
  MSGPACK_DEFINE_MAP(user);
};

}  // namespace grid::reflected_structs

template <>
struct grid::SentAs<grid::reflected_structs::Celsius> {
  using Type = int;
  static int To(const reflected_structs::Celsius& value) { return value.degrees; }
  static absl::Status From(int sent, reflected_structs::Celsius& value) {
    value.degrees = sent;
    return absl::OkStatus();
  }
};

namespace grid::reflected_structs {

TEST(ReflectedStruct, OtherConversionsTakePrecedence) {
  EXPECT_EQ(BytesOf(Celsius{5}), BytesOf(5));
  EXPECT_EQ(BytesOf(Account{"ann", "secret"}), BytesOf(StringMap{{"user", "ann"}}));
  EXPECT_EQ(BytesOf(NoPayload()), "");
  // These have their conversions in serialization/common_types.h, which a file may lack.
  static_assert(!internal::Reflected<WireTime> && !internal::Reflected<boost::uuids::uuid>);
}

// clang-format off
struct Pointer { const char* owner; };
struct Nested { std::vector<std::optional<std::any>> values; };
struct Constant { const int id = 0; };
struct View { std::string_view text; };
struct Shadows : plain::Part { int size; };
struct List : std::vector<int> {};
struct Overlaid { union { int a; float b; }; };
struct Hidden { int shown, secret; private: MSGPACK_DEFINE_MAP(shown); };
struct BehindHidden : Hidden { int more; };
struct BehindMacro : Account { std::string path; };
struct NamedBesideMacro { [[=Named{"size"}]] int bytes; MSGPACK_DEFINE_MAP(bytes); };
struct Shape { virtual ~Shape() = default; int id = 0; MSGPACK_DEFINE_MAP(id); };
struct Slices { std::unique_ptr<Shape> shape; };
struct Login { std::string user, password; };
struct Parsed { int number; };
template <typename Stream> Stream& operator>>(Stream& in, Parsed& parsed) { return in >> parsed.number; }
static_assert(internal::MistakeInStruct(^^Parsed).empty());
template <typename Id> struct PacksId { void msgpack_pack(auto& out) const { out.pack(static_cast<const Id&>(*this).number); } };
struct StrongId : PacksId<StrongId> { int number; };
static_assert(internal::MistakeBesideMacro(^^StrongId).empty());
// clang-format on

}  // namespace grid::reflected_structs

namespace msgpack {
template <typename Stream>
packer<Stream>& operator<<(packer<Stream>& out, const grid::reflected_structs::Login& login) {
  return out.pack(login.user);
}
}  // namespace msgpack

namespace grid::reflected_structs {

TEST(ReflectedStruct, ConversionThatOneFileMissesEndsTheProgram) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  // Each call stands for a file that sees the other conversion.
  EXPECT_DEATH(internal::CheckSameConversion<Celsius>(/*by_fields=*/true), "Celsius");
  EXPECT_DEATH(internal::CheckSameConversion<plain::Part>(/*by_fields=*/false), "Part");
}

TEST(ReflectedStruct, MistakesNameTheirField) {
  const auto expect = [](const char* mistake, const char* text) {
    EXPECT_THAT(mistake, ::testing::ContainsRegex(text));
  };
  expect(std::define_static_string(internal::MistakeInStruct(^^Pointer)), "'owner'.* pointer");
  expect(std::define_static_string(internal::MistakeInStruct(^^Nested)), "'values'.*any");
  expect(std::define_static_string(internal::MistakeInStruct(^^Constant)), "'id'.* const");
  expect(std::define_static_string(internal::MistakeInStruct(^^View)), "'text'.* own");
  expect(std::define_static_string(internal::MistakeInStruct(^^Shadows)), "'size'.* twice");
  expect(std::define_static_string(internal::MistakeInStruct(^^List)), "base 'std::vector");
  expect(std::define_static_string(internal::MistakeInStruct(^^Overlaid)), "Overlaid.* union");
  expect(std::define_static_string(internal::MistakeInStruct(^^Hidden)), "Hidden.* public");
  expect(std::define_static_string(internal::MistakeInStruct(^^NoPayload)), "has a Codec");
  expect(std::define_static_string(internal::MistakeInStruct(^^BehindHidden)), "Hidden.* public");
  expect(std::define_static_string(internal::MistakeInStruct(^^Slices)), "'shape'.* derived");
  expect(std::define_static_string(internal::MistakeInStruct(^^Login)), "Login.* operator<<");
  expect(std::define_static_string(internal::MistakeBesideMacro(^^BehindMacro)), "'path'.*Account");
  expect(std::define_static_string(internal::MistakeBesideMacro(^^NamedBesideMacro)),
         "'bytes'.*NVP");
}

}  // namespace grid::reflected_structs
