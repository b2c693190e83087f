#include "grid/actor/internal/supervise/neighbour_counts.h"

#include <gtest/gtest.h>

#include "tests/directory/parsed_name.h"

namespace grid::internal {
namespace {

class NeighbourCountsTest : public ::testing::Test {
 protected:
  static TimePoint At(int ms) { return TimePoint() + std::chrono::milliseconds(ms); }
  // A lookup at time 0 and in view 1 finds `actors` on the member "a".
  void LookUp(size_t actors, bool complete = true) {
    Resolution found{.complete = complete};
    for (size_t i = 0; i < actors; ++i)
      found.entries.push_back({.name = N("shop/cart/1"), .member = "a"});
    ASSERT_TRUE(counts_.Await(path_, 1, 'x', At(0)));
    counts_.OnLookup(path_, found, 1, At(0));
  }

  const std::string path_ = "shop/cart";
  NeighbourCounts<char> counts_;
};

TEST_F(NeighbourCountsTest, StartsShareOneLookup) {
  EXPECT_TRUE(counts_.Await(path_, 1, 'x', At(0)));
  EXPECT_FALSE(counts_.Await(path_, 2, 'y', At(0)));
  EXPECT_TRUE(counts_.Await("shop/db", 3, 'z', At(0)));
  counts_.Withdraw(path_, 1);
  const auto waiting = counts_.OnLookup(path_, absl::UnavailableError("down"), 1, At(0));
  ASSERT_EQ(waiting.size(), 1u);
  EXPECT_EQ(waiting.at(2), 'y');
  EXPECT_TRUE(counts_.Await(path_, 2, 'y', At(0)));
}

TEST_F(NeighbourCountsTest, ShortOrIncompleteListIsNotReused) {
  LookUp(99);
  EXPECT_EQ(counts_.LastKnown(path_).at("a"), 99u);
  EXPECT_EQ(counts_.ForSpread(path_, 1, At(0)), nullptr);
  LookUp(100, /*complete=*/false);
  EXPECT_EQ(counts_.ForBeside(path_, At(0)), nullptr);
}

TEST_F(NeighbourCountsTest, LongListLastsLongerInTheSameView) {
  LookUp(100);
  EXPECT_NE(counts_.ForBeside(path_, At(999)), nullptr);
  EXPECT_EQ(counts_.ForBeside(path_, At(1000)), nullptr);
  EXPECT_EQ(counts_.ForSpread(path_, 2, At(1000)), nullptr);
  EXPECT_NE(counts_.ForSpread(path_, 1, At(1099)), nullptr);
  EXPECT_EQ(counts_.ForSpread(path_, 1, At(1100)), nullptr);
  counts_.Await("shop/db", 2, 'y', At(1100));
  EXPECT_TRUE(counts_.LastKnown(path_).empty());
}

TEST_F(NeighbourCountsTest, StartsUseUpTheList) {
  LookUp(104);
  for (int i = 0; i < 13; ++i) {
    EXPECT_NE(counts_.ForSpread(path_, 1, At(0)), nullptr);
    counts_.OnStarted(path_, "b");
  }
  EXPECT_EQ(counts_.ForSpread(path_, 1, At(0)), nullptr);
  EXPECT_NE(counts_.ForBeside(path_, At(0)), nullptr);
  EXPECT_EQ(counts_.LastKnown(path_).at("b"), 13u);
}

TEST_F(NeighbourCountsTest, AttemptsCountWhileInFlight) {
  counts_.OnAsked(path_, "a");
  counts_.OnAsked(path_, "b");
  counts_.OnAttemptEnded(path_, "b");
  counts_.OnAttemptEnded(path_, "");
  NeighbourCounts<char>::Counts running = {{"a", 2}};
  counts_.AddAsked(path_, running);
  EXPECT_EQ(running.size(), 1u);
  EXPECT_EQ(running.at("a"), 3u);
}

}  // namespace
}  // namespace grid::internal
