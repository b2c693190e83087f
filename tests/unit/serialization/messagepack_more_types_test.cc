// Variants, Abseil's hash containers, borrowed bytes and the time that was never set.
#include <gmock/gmock.h>

#include <chrono>
#include <string>
#include <variant>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/container/node_hash_map.h"
#include "absl/container/node_hash_set.h"
#include "handlers/typed.h"
#include "serialization/messagepack.h"

namespace grid {
namespace {

template <typename T>
std::string WireOf(const T& value) {
  Buffer bytes;
  EXPECT_TRUE(Encode(value, bytes).ok());
  return std::string(bytes.text());
}

template <typename T>
absl::StatusOr<T> FromWire(const std::string& bytes, const DecodeLimits& limits = {}) {
  T value{};
  if (absl::Status status = Decode(AsBytes(bytes), value, limits); !status.ok()) return status;
  return value;
}

struct Extent {
  int offset = 0;
  BorrowedBytes data = {};
  bool operator==(const Extent&) const = default;
  MSGPACK_DEFINE_MAP(offset, data);
};
using Change = std::variant<std::monostate, int, std::string, Extent, int>;

TEST(Variants, AreTheirIndexAndValue) {
  EXPECT_EQ(WireOf(Change(std::in_place_index<4>, 7)), "\x92\x04\x07");
  for (const Change& change :
       {Change(), Change(std::in_place_index<1>, 7), Change("text"),
        Change(Extent{3, AsBytes("abc")}), Change(std::in_place_index<4>, 7)}) {
    const absl::StatusOr<Change> read = FromWire<Change>(WireOf(change));
    EXPECT_TRUE(read.ok() && *read == change) << change.index() << read.status();
  }
  EXPECT_EQ(FromWire<Change>("\xc0").value().index(), 0u);
}

TEST(Variants, AnUnknownAlternativeOrAWrongValue_IsAnError) {
  for (const std::string bytes :
       {"\x92\x05\x07", "\x92\x01\xa1x", "\x91\x01", "\x93\x01\x01\x01", "\x07", "\x92\x01"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(FromWire<Change>(bytes).status()));
  }
}

TEST(HashContainers, AreWrittenLikeThoseOfTheStandardLibrary) {
  using Flat = absl::flat_hash_map<std::string, absl::flat_hash_set<int>>;
  using Nodes = absl::node_hash_map<std::string, absl::node_hash_set<int>>;
  using Standard = std::map<std::string, std::set<int>>;
  const Standard standard = {{"a", {1, 2}}, {"b", {}}};
  const Flat flat = {{"a", {1, 2}}, {"b", {}}};
  EXPECT_EQ(FromWire<Flat>(WireOf(standard)).value(), flat);
  EXPECT_EQ(FromWire<Standard>(WireOf(FromWire<Nodes>(WireOf(flat)).value())).value(), standard);
  EXPECT_TRUE(absl::IsInvalidArgument(FromWire<Flat>(WireOf(flat), {.max_elements = 1}).status()));
}

TEST(Times, GosZeroTime_SurvivesARoundTrip) {
  using Time = std::chrono::system_clock::time_point;
  const std::string zero("\xc7\x0c\xff\0\0\0\0\xff\xff\xff\xf1\x88\x6e\x09\0", 15);
  EXPECT_EQ(WireOf(Time()), zero);
  EXPECT_EQ(FromWire<Time>(zero).value(), Time());
  EXPECT_EQ(WireOf(Time(std::chrono::seconds(1))), std::string("\xd6\xff\0\0\0\1", 6));
}

TEST(Borrowed, BytesReferToThePayloadOnlyWhereItIsKeptAlive) {
  const std::string wire = WireOf(Extent{1, AsBytes("hello")});
  const auto inside = [](BytesView payload, const Extent& extent) {
    return extent.data.data() + 5 == payload.data() + payload.size();
  };
  Extent copied, lent, owning;
  ASSERT_TRUE(Decode(AsBytes(wire), copied).ok());
  EXPECT_FALSE(inside(AsBytes(wire), copied));

  ASSERT_TRUE(internal::DecodeInPlace(AsBytes(wire), lent, {}).ok());
  EXPECT_TRUE(inside(AsBytes(wire), lent));
  EXPECT_NE(lent.data.Owned().data(), lent.data.data());

  Buffer payload = Buffer::CopyOf(wire);
  const BytesView before = payload.view();
  ASSERT_TRUE(internal::DecodeOwned(std::move(payload), owning, {}).ok());
  EXPECT_TRUE(inside(before, owning));
  EXPECT_EQ(owning.data.Owned().data(), owning.data.data());
  for (const Extent& extent : {copied, lent, owning}) EXPECT_EQ(extent.data.text(), "hello");
  EXPECT_FALSE(FromWire<Extent>(wire, {.max_length = 4}).ok());
}

}  // namespace
}  // namespace grid
