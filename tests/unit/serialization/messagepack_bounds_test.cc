// Values at the bounds of the codec's fast paths, compared with msgpack-c, and the bound on pointers.
#include <gmock/gmock.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "serialization/messagepack.h"

namespace grid::messagepack_bounds_test {

// The fast paths need some bytes behind the value, so it is decoded with and without them.
template <typename To, typename From>
absl::StatusOr<To> Sent(const From& value) {
  msgpack::sbuffer reference;
  msgpack::pack(reference, value);
  Buffer bytes;
  EXPECT_TRUE(Encode(value, bytes).ok());
  EXPECT_EQ(bytes.text(), std::string_view(reference.data(), reference.size()));
  To last{};
  const absl::Status status = Decode(bytes.view(), last);
  Buffer pair;
  EXPECT_TRUE(Encode(std::pair(value, std::string(32, 'x')), pair).ok());
  std::pair<To, std::string> followed;
  EXPECT_EQ(Decode(pair.view(), followed).code(), status.code());
  if (!status.ok()) return status;
  EXPECT_EQ(followed.first, last);
  return last;
}

template <typename To, typename From>
void ExpectArrivesIfItFits(From number) {
  const absl::StatusOr<std::vector<To>> list = Sent<std::vector<To>>(std::vector<From>{1, number});
  if (std::in_range<To>(number)) {
    EXPECT_TRUE(std::cmp_equal(list.value().at(1), number)) << number;
  } else {
    EXPECT_EQ(list.status().message(), "field \"[1]\" is out of range") << number;
  }
}

TEST(MessagePackBounds, IntegersAroundEachPowerOfTwo) {
  const auto check = [](auto number) {
    ExpectArrivesIfItFits<int8_t>(static_cast<int64_t>(number));
    ExpectArrivesIfItFits<uint16_t>(number);
    ExpectArrivesIfItFits<int32_t>(number);
    ExpectArrivesIfItFits<int64_t>(number);
    ExpectArrivesIfItFits<uint64_t>(number);
  };
  for (uint64_t power = 1; power != 0; power *= 2) {
    for (const uint64_t number : {power - 1, power, power + 1}) {
      check(number);
      check(static_cast<int64_t>(0 - number));
    }
  }
}

TEST(MessagePackBounds, StringsOfEachLengthAcrossTheEndOfTheBuffer) {
  for (std::string text; text.size() < 300; text += static_cast<char>(text.size())) {
    const std::vector<std::string> texts(20, text);
    EXPECT_EQ(Sent<std::vector<std::string>>(texts).value(), texts);
  }
}

TEST(MessagePackBounds, AListOfDoublesMayHoldOtherForms) {
  EXPECT_EQ(
      Sent<std::vector<double>>(std::tuple(0.5, 1.5f, -3, msgpack::type::nil_t(), 2.5)).value(),
      (std::vector<double>{0.5, 1.5, -3, 0, 2.5}));
}

TEST(MessagePackBounds, AVectorNeverKeepsTheBlockOfAMuchLongerOne) {
  for (const size_t count : {2000, 2000, 1900, 200, 1000, 2000}) {
    const std::vector<std::string> texts(count, std::to_string(count));
    const std::vector<std::string> received = Sent<std::vector<std::string>>(texts).value();
    EXPECT_EQ(received, texts);
    EXPECT_LE(received.capacity(), count + count / 8);
  }
}

struct Linked {
  std::shared_ptr<Linked> next;
  MSGPACK_DEFINE_MAP(next);
};

TEST(MessagePackBounds, AtMostAThousandPointersAreNested) {
  Linked list;
  for (int i = 0; i < 1000; ++i) list = {std::make_shared<Linked>(list)};
  Buffer bytes;
  EXPECT_TRUE(Encode(std::vector<Linked>(3, list), bytes).ok());
  EXPECT_THAT(Encode(std::make_unique<Linked>(list), bytes).ToString(),
              ::testing::HasSubstr("more than 1000 nested pointers"));
}

TEST(MessagePackBounds, ACycleFailsToEncode) {
  const auto ring = std::make_shared<Linked>();
  ring->next = ring;
  Buffer bytes;
  EXPECT_EQ(Encode(*ring, bytes).code(), absl::StatusCode::kInvalidArgument);
  ring->next = nullptr;
}

struct FollowsItsPointer {
  const FollowsItsPointer* next = this;
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    packer.pack_array(1).pack(*next);
  }
  void msgpack_unpack(const msgpack::object&) {}
};

TEST(MessagePackBounds, ACycleInAnOwnConversionFailsToEncode) {
  const FollowsItsPointer ring;
  Buffer bytes;
  EXPECT_EQ(Encode(ring, bytes).code(), absl::StatusCode::kInvalidArgument);
}

}  // namespace grid::messagepack_bounds_test
