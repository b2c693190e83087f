#include "grid/transport/receive_buffer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <string>

namespace grid::internal {
namespace {

TEST(ReceiveBuffer, GrowsWithTheBytesThatArriveAndShrinksOnceFewAreLeft) {
  ReceiveBuffer buffer;
  EXPECT_EQ(buffer.capacity(), 0u);
  size_t total = 0;
  while (total < (size_t{8} << 20)) {
    const size_t size = std::min<size_t>(buffer.Room().size(), 5000);
    ASSERT_GT(size, 0u);
    buffer.Commit(size);
    total += size;
    ASSERT_LE(buffer.capacity(), std::max(3 * total, ReceiveBuffer::kSmallBytes));
  }
  buffer.Shrink();
  ASSERT_EQ(buffer.contents().size(), total);
  buffer.contents().back() = 'x';
  buffer.Consume(total - 1);
  buffer.Shrink();
  EXPECT_EQ(AsText(buffer.contents()), "x");
  buffer.Room();
  EXPECT_EQ(buffer.capacity(), ReceiveBuffer::kSmallBytes);
}

TEST(ReceiveBuffer, ReadsThatFillIt_MakeItBusy_AndNoMore) {
  ReceiveBuffer buffer;
  for (int i = 0; i < 20; ++i) {
    const size_t size = buffer.Room().size();
    buffer.Commit(size);
    buffer.Consume(size);
  }
  EXPECT_EQ(buffer.capacity(), ReceiveBuffer::kBusyBytes);
}

TEST(ReceiveBuffer, IsAlignedAtEverySize_AndKeepsItsContents) {
  std::array<ReceiveBuffer, 8> buffers;  // some get a block that is not aligned
  std::string expected;
  for (char next = 'a'; expected.size() < (size_t{1} << 20); ++next) {
    for (ReceiveBuffer& buffer : buffers) {
      const MutableBytes room = buffer.Room();
      ASSERT_EQ(reinterpret_cast<uintptr_t>(room.data()) % ReceiveBuffer::kAlignment, 0u);
      ASSERT_TRUE(AsText(buffer.contents()) == expected);
      std::ranges::fill(room, next);
      buffer.Commit(room.size());
    }
    expected.resize(buffers[0].contents().size(), next);
  }
}

TEST(ReceiveBuffer, WhatIsNotConsumed_StaysAndIsMovedTogether) {
  ReceiveBuffer buffer;
  uint8_t next_in = 0;
  uint8_t next_out = 0;
  for (int round = 0; round < 1000; ++round) {
    const MutableBytes room = buffer.Room();
    const size_t size = std::min<size_t>(room.size(), 997);
    for (size_t i = 0; i < size; ++i) room[i] = next_in++;
    buffer.Commit(size);
    const MutableBytes contents = buffer.contents();
    const size_t used = contents.size() * 3 / 4;
    for (size_t i = 0; i < used; ++i) ASSERT_EQ(contents[i], next_out++);
    buffer.Consume(used);
  }
  EXPECT_LE(buffer.capacity(), ReceiveBuffer::kBusyBytes);
}

TEST(ReceiveBuffer, EraseKeepsTheUnconsumedBytesOnBothSides) {
  ReceiveBuffer buffer;
  std::copy_n("usedab--cd--", 12, buffer.Room().data());
  buffer.Commit(12);
  buffer.Consume(4);
  buffer.Erase(2, 2);
  EXPECT_EQ(AsText(buffer.contents()), "abcd--");
  buffer.Erase(4, 2);
  buffer.Room()[0] = 'e';
  buffer.Commit(1);
  EXPECT_EQ(AsText(buffer.contents()), "abcde");
}

}  // namespace
}  // namespace grid::internal
