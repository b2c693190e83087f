#include "grid/loop/waiting_list.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <optional>

namespace grid::internal {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

TimePoint AtSecond(int second) { return TimePoint() + std::chrono::seconds(second); }

TEST(WaitingLine, ThoseWhoAreDue_LeaveTheEarliestFirst) {
  WaitingLine<char> line;
  line.Add(AtSecond(3), 'a');
  line.Add(AtSecond(2), 'b');
  line.Add(AtSecond(1), 'c');
  line.Add(AtSecond(2), 'd');
  EXPECT_THAT(line.TakeDue(AtSecond(0)), IsEmpty());
  EXPECT_EQ(line.next_deadline(), AtSecond(1));
  EXPECT_THAT(line.TakeDue(AtSecond(2)), ElementsAre('c', 'b', 'd'));
  EXPECT_EQ(line.next_deadline(), AtSecond(3));
  EXPECT_EQ(line.size(), 1u);
}

TEST(WaitingLine, AllLeave_InTheOrderOfTheirComing) {
  WaitingLine<char> line;
  line.Add(AtSecond(2), 'a');
  line.Add(AtSecond(1), 'b');
  EXPECT_THAT(line.TakeAll(), ElementsAre('a', 'b'));
  EXPECT_EQ(line.next_deadline(), TimePoint::max());
  EXPECT_THAT(line.TakeDue(TimePoint::max()), IsEmpty());
}

TEST(WaitingLine, OneThatIsTaken_TakesItsDeadlineAlong) {
  WaitingLine<char> line;
  const uint64_t first = line.Add(AtSecond(1), 'a');
  line.Add(AtSecond(2), 'b');
  EXPECT_EQ(line.Take(first), 'a');
  EXPECT_EQ(line.next_deadline(), AtSecond(2));
  EXPECT_EQ(line.Take(first), std::nullopt);
}

TEST(WaitingLine, ANumberOfOneWhoHasLeft_MeansNobodyElse) {
  WaitingLine<char> line;
  const uint64_t left = line.Add(AtSecond(1), 'a');
  line.TakeAll();
  line.Add(AtSecond(1), 'b');
  EXPECT_EQ(line.Take(left), std::nullopt);
  EXPECT_EQ(line.Take(0), std::nullopt);
  EXPECT_EQ(line.size(), 1u);
}

}  // namespace
}  // namespace grid::internal
