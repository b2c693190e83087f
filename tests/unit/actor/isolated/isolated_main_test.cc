#include "grid/actor/internal/isolated/isolated_main.h"

#include <gtest/gtest.h>

#include <chrono>
#include <string>

#include "grid/actor/internal/isolated/isolated_pipe.h"

namespace grid::internal {
namespace {

TEST(IsolatedMainTest, ItsClientHasTheNameOfTheActor_AndTheEpochThatNoOtherHas) {
  EXPECT_EQ(IsolatedClientName(*Name::Parse("shop/cart/1"), 7), "shop/cart/1@7");
  const std::string key(200, 'k');
  const Name name = *Name::Parse("shop/cart/" + key);
  EXPECT_EQ(IsolatedClientName(name, UINT64_MAX), key + "@18446744073709551615")
      << "a client's name has 255 bytes at most";
}

TEST(IsolatedMainTest, LostLeaseStaysLost) {
  for (const Duration suspended : {Duration(-1), Duration(1)}) {
    EXPECT_EQ(LeaseEndFromWire(ToWire(TimePoint::min()), suspended), TimePoint::min());
    EXPECT_EQ(LeaseEndFromWire(ToWire(TimePoint()), suspended), TimePoint() + suspended);
  }
}

}  // namespace
}  // namespace grid::internal
