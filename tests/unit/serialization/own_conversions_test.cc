// Classes whose msgpack_pack and msgpack_unpack are written by hand, and resemble those of the macros.
#include <gmock/gmock.h>

#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>

#include "handlers/internal/schema_of.h"
#include "serialization/messagepack.h"

namespace grid::own_conversions_test {

using msgpack::type::make_define_array;
using msgpack::type::make_define_map;
using ::testing::HasSubstr;

template <typename From, typename To>
absl::Status Send(const From& sent, To& received) {
  Buffer bytes;
  const absl::Status status = Encode(sent, bytes);
  return status.ok() ? Decode(bytes.view(), received) : status;
}

struct Range {
  int from = 0, to = 0;
  MSGPACK_DEFINE_MAP(from, to);
};
void UnpackRange(const msgpack::object& object, int& from, int& to) {
  make_define_map("from", from, "to", to).msgpack_unpack(object);
  if (from > to) throw std::invalid_argument("runs backwards");
}

struct PacksItsBase : Range {
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    Range::msgpack_pack(packer);
  }
  void msgpack_unpack(const msgpack::object& object) { UnpackRange(object, from, to); }
};
struct WrapsAllOfItsBase : Range {
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    Range::msgpack_pack(packer);
  }
  void msgpack_unpack(const msgpack::object& object) { UnpackRange(object, from, to); }
  template <typename Object>
  void msgpack_object(Object* object, msgpack::zone& zone) const {
    Range::msgpack_object(object, zone);
  }
};
struct OverloadsTheMacro {
  int from = 0, to = 0;
  MSGPACK_DEFINE_MAP(from, to);
  void msgpack_unpack(const msgpack::object& object) { UnpackRange(object, from, to); }
};
struct PacksCopies {
  int from = 0, to = 0;
  mutable std::mutex mutex;
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    const std::lock_guard lock(mutex);
    const int64_t first = from, last = to;
    make_define_map("from", first, "to", last).msgpack_pack(packer);
  }
  void msgpack_unpack(const msgpack::object& object) { UnpackRange(object, from, to); }
  template <typename Object>
  void msgpack_object(Object*, msgpack::zone&) const {}
};

template <typename T>
class OwnUnpack : public ::testing::Test {};
using CheckedRanges =
    ::testing::Types<PacksItsBase, WrapsAllOfItsBase, OverloadsTheMacro, PacksCopies>;
TYPED_TEST_SUITE(OwnUnpack, CheckedRanges, );

TYPED_TEST(OwnUnpack, RunsAndKeepsTheSchema) {
  TypeParam received;
  ASSERT_TRUE(Send(Range{1, 42}, received).ok());
  EXPECT_EQ(received.to, 42);
  Range back;
  ASSERT_TRUE(Send(received, back).ok());
  EXPECT_EQ(back.to, 42);
  EXPECT_THAT(Send(Range{9, 1}, received).ToString(), HasSubstr("runs backwards"));
  EXPECT_THAT(internal::SchemaOf<TypeParam>().types.at(0).fields,
              ::testing::ElementsAre("from", "to"));
}

// What msgpack-c's own MSGPACK_DEFINE(inside, *outside) expands to.
struct WithOriginalMacro {
  int inside = 1;
  std::unique_ptr<int> outside = std::make_unique<int>();
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    make_define_array(inside, *outside).msgpack_pack(packer);
  }
  void msgpack_unpack(const msgpack::object& object) {
    make_define_array(inside, *outside).msgpack_unpack(object);
  }
  template <typename Object>
  void msgpack_object(Object* object, msgpack::zone& zone) const {
    make_define_array(inside, *outside).msgpack_object(object, zone);
  }
};

TEST(OriginalMacro, IsReadFieldByField) {
  WithOriginalMacro received;
  ASSERT_TRUE(Send(std::tuple(std::monostate(), 42.0), received).ok());
  EXPECT_EQ(received.inside, 0);
  EXPECT_EQ(*received.outside, 42);
  EXPECT_EQ(Send(std::tuple(1, true), received).message(), "field \"[1]\" has the wrong type");
}

// A program's own functions, with names that the codec has too.
struct Audited {
  int value = 0;
  MSGPACK_DEFINE_MAP(value);
};
template <typename Packer>
void PackFields(const Audited&, Packer&) = delete;
template <typename Reader>
void ReadFields(Audited&, Reader&) = delete;

TEST(OwnFunctions, AreNotFoundByTheCodec) {
  Audited received;
  ASSERT_TRUE(Send(Audited{7}, received).ok());
  EXPECT_EQ(received.value, 7);
}

}  // namespace grid::own_conversions_test
