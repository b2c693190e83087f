// Fields that no reference can refer to, and the check that a macro lists all fields.
#include <gmock/gmock.h>

#include "serialization/common_types.h"

namespace grid::unusual_fields_test {

using ::testing::HasSubstr;

template <typename To, typename From>
absl::StatusOr<To> Sent(const From& value) {
  Buffer bytes;
  To received{};
  absl::Status status = Encode(value, bytes);
  if (status.ok()) status = Decode(bytes.view(), received);
  return status.ok() ? absl::StatusOr<To>(received) : status;
}

struct Extent {
  uint64_t offset, length;
  MSGPACK_DEFINE(offset, length);
};
struct __attribute__((packed)) Header {
  uint8_t version;
  uint32_t size;
  double ratio;
  uint16_t parts[2];
  Extent extent;
  MSGPACK_DEFINE_MAP(version, size, ratio, parts, extent);
};
struct Flags {
  unsigned level : 3;
  int shift : 4;
  bool sealed : 1;
  MSGPACK_DEFINE(level, shift, sealed);
};
struct Empty {
  MSGPACK_DEFINE_MAP();
};

TEST(UnusualFields, PackedFieldsArrive) {
  const Header sent{1, 4096, 0.5, {7, 8}, {81920, 3}}, received = Sent<Header>(sent).value();
  const auto bytes = [](const Header& header) {
    return std::bit_cast<std::array<char, sizeof(Header)>>(header);
  };
  EXPECT_EQ(bytes(received), bytes(sent));
}

TEST(UnusualFields, ABitFieldTakesOnlyValuesThatFit) {
  const Flags flags = Sent<Flags>(Flags{7, -8, true}).value();
  EXPECT_TRUE(flags.level == 7 && flags.shift == -8 && flags.sealed);
  EXPECT_EQ(Sent<Flags>(std::tuple(8, 0)).status().message(), "field \"[0]\" is out of range");
  EXPECT_EQ(Sent<Flags>(std::tuple(0, 8)).status().message(), "field \"[1]\" is out of range");
}

TEST(UnusualFields, AStructWithoutFieldsSkipsThoseOfALaterVersion) {
  EXPECT_EQ(Sent<StringMap>(Empty()).value(), StringMap());
  EXPECT_TRUE(Sent<Empty>(Header()).ok());
}

TEST(UnusualFields, AByteArrayTakesOnlyAStringOfItsLength) {
  using Digest = std::array<uint8_t, 4>;
  EXPECT_EQ(Sent<std::vector<Digest>>(std::vector<std::string>{"bcde"}).value(),
            (std::vector<Digest>{{'b', 'c', 'd', 'e'}}));
  EXPECT_FALSE(Sent<std::vector<Digest>>(std::vector<std::string>{"a", "bcde"}).ok());
  EXPECT_FALSE(Sent<Digest>(std::string("abcde")).ok());
}

TEST(CommonTypes, AValueThatCannotArriveUnchangedIsAnError) {
  EXPECT_THAT(std::string(Sent<int64_t>(absl::Hours(300 * 365 * 24)).status().message()),
              HasSubstr("292 years"));
  for (const std::string text :
       {"", "5f3c1f5e-8a8f-4e5d-9c41-7b2f8f0f3a1x", "5f3c1f5e-8a8f-4e5d-9c41-7b2f8f0f3a100"}) {
    EXPECT_THAT(std::string(Sent<boost::uuids::uuid>(text).status().message()),
                HasSubstr("a UUID has the form"));
  }
}

TEST(CommonTypes, HaveTheEncodingsOfTheirStandardCounterparts) {
  using std::chrono::seconds;
  EXPECT_EQ(Sent<std::chrono::nanoseconds>(absl::Seconds(-2)).value(), seconds(-2));
  EXPECT_EQ(Sent<std::chrono::sys_seconds>(absl::FromUnixSeconds(5)).value().time_since_epoch(),
            seconds(5));
  EXPECT_EQ(Sent<Bytes>(absl::Cord("ab")).value(), (Bytes{'a', 'b'}));
  EXPECT_EQ(Sent<Bytes>(absl::InlinedVector<uint8_t, 1>{1, 2}).value(), (Bytes{1, 2}));
  EXPECT_EQ(Sent<std::vector<int>>(absl::InlinedVector<int, 1>{1, 2}).value(), (std::vector{1, 2}));
  EXPECT_EQ(
      Sent<StringMap>(absl::btree_map<std::string, std::filesystem::path>{{"a", "/b"}}).value(),
      (StringMap{{"a", "/b"}}));
}

struct Mixed {
  std::optional<std::string> text;
  std::unique_ptr<int> pointer;
  std::variant<int, Empty> choice;
  char code[4];
  absl::Status status;
  std::filesystem::path path;
  MSGPACK_DEFINE_MAP(text, pointer, choice, MSGPACK_NVP("Code", code), status, path);
};
struct Forgetful {
  std::optional<int> first;
  std::string second;
  MSGPACK_DEFINE_MAP(second);
};
struct NestedBase : Extent {
  int more;
  MSGPACK_DEFINE_MAP(MSGPACK_BASE_MAP(Extent), more);
};
struct FlatBase : Empty, Extent {
  int more;
  MSGPACK_DEFINE_MAP(offset, length, more);
};
struct ForgottenBase : Extent {
  int more;
  MSGPACK_DEFINE_MAP(more);
};
struct InheritedMacro : Extent {
  int more;
};
static_assert(kListsAllFields<Header> && kListsAllFields<Flags> && kListsAllFields<Empty>);
static_assert(kListsAllFields<Mixed> && kListsAllFields<NestedBase> && kListsAllFields<FlatBase>);
static_assert(!kListsAllFields<Forgetful> && !kListsAllFields<ForgottenBase> &&
              !kListsAllFields<InheritedMacro>);

}  // namespace grid::unusual_fields_test
