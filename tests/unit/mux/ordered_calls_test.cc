#include "grid/mux/ordered_calls.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <set>

namespace grid {
namespace {

void EndOrdered(OrderedCalls& calls, uint64_t line, uint64_t id, Delivery delivery) {
  calls.OnBegin();
  calls.OnEnd(line, id, delivery);
}

TEST(OrderedCalls, OnlyALaterExecutedCallInItsLineEndsAnAbandonedCall) {
  OrderedCalls calls;
  EndOrdered(calls, 1, 30, Delivery::kMaybeExecuted);
  EndOrdered(calls, 1, 10, Delivery::kMaybeExecuted);
  EndOrdered(calls, 1, 20, Delivery::kExecuted);
  EndOrdered(calls, 1, 40, Delivery::kRejected);
  EndOrdered(calls, 1, 45, Delivery::kNotSent);
  EndOrdered(calls, 3, 50, Delivery::kExecuted);
  EXPECT_EQ(calls.count(), 1u);
  EndOrdered(calls, 1, 60, Delivery::kExecuted);
  EXPECT_EQ(calls.count(), 0u);
}

TEST(OrderedCalls, HandlerSubrouteAndPriorityEachMakeALine) {
  SubrouteId subroute;
  subroute.bytes[31] = 1;
  const std::set<uint64_t> lines = {OrderedCalls::LineOf(1, nullptr, Priority::kDefault),
                                    OrderedCalls::LineOf(2, nullptr, Priority::kDefault),
                                    OrderedCalls::LineOf(1, &subroute, Priority::kDefault),
                                    OrderedCalls::LineOf(1, nullptr, Priority::kControl)};
  EXPECT_EQ(lines.size(), 4u);
}

TEST(OrderedCalls, LinesBeyondTheLimitTakeNoMemory_AndStayInDoubt) {
  constexpr uint64_t kLines = OrderedCalls::kMaxLines + 100;
  OrderedCalls calls;
  for (uint64_t line = 1; line <= kLines; ++line) calls.AddAbandoned(line);
  EXPECT_EQ(calls.count(), OrderedCalls::kMaxLines + 1);
  for (uint64_t line = 1; line <= kLines; ++line) EndOrdered(calls, line, 1, Delivery::kExecuted);
  EXPECT_EQ(calls.count(), 1u);
}

}  // namespace
}  // namespace grid
