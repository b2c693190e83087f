// ResidentIndex: the states of a name, lookups, batches and the counts by kind.
#include "grid/actor/internal/system/resident_index.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/unit/actor/system/resident_fixture.h"

namespace grid::internal {
namespace {

class ResidentIndexTest : public ResidentFixture {};

TEST_F(ResidentIndexTest, NameIsOccupiedFromItsClaimUntilItsRelease) {
  index_.BeginClaim();
  EXPECT_EQ(index_.occupied(), 1u);
  EXPECT_FALSE(index_.any_running());
  index_.EndClaim();
  const auto resident = AddResident("shop/cart/1");
  EXPECT_TRUE(index_.any_running());
  index_.NoteEnded();
  EXPECT_FALSE(index_.any_running());
  EXPECT_EQ(index_.occupied(), 1u);
  index_.Remove(*resident);
  EXPECT_EQ(index_.occupied(), 0u);
  EXPECT_TRUE(index_.Counts().residents_by_kind.empty());
}

TEST_F(ResidentIndexTest, HoldersOfOneNameAreFoundAndRemovedSeparately) {
  const auto first = AddResident("shop/cart/1");
  const auto second = AddResident("shop/cart/1");
  AddResident("shop/carts/1");
  EXPECT_EQ(index_.Find(At("shop/cart/1"), 0), first);
  EXPECT_EQ(index_.Find(At("shop/cart/1"), 2), second);
  index_.NoteEnded();
  index_.Remove(*second);
  EXPECT_EQ(index_.Find(At("shop/cart/1"), 2), nullptr);
  EXPECT_EQ(index_.Under(*Path::Parse("shop/cart")), ResidentList{first});
}

TEST_F(ResidentIndexTest, BatchKeepsTheHoldersOfANameTogether) {
  for (const char* name : {"shop/cart/1", "shop/cart/2", "shop/cart/2", "shop/cart/3"})
    AddResident(name);
  std::string cursor;
  EXPECT_EQ(index_.NextBatch(cursor, 2).size(), 3u);
  EXPECT_EQ(cursor, "shop/cart/2");
  EXPECT_EQ(index_.NextBatch(cursor, 2).size(), 1u);
  EXPECT_EQ(cursor, "");
}

TEST_F(ResidentIndexTest, CountsListOnlyTheLargestKinds) {
  for (size_t i = 0; i < kMostInStats; ++i) AddResident("shop/" + std::to_string(i) + "-kind/1");
  AddResident("shop/0/1");
  AddResident("shop/0/2");
  const ActorStats stats = index_.Counts();
  EXPECT_EQ(stats.residents, kMostInStats + 2);
  EXPECT_EQ(stats.residents_by_kind.size(), kMostInStats);
  EXPECT_EQ(stats.residents_by_kind.at("shop/0"), 2u);
}

}  // namespace
}  // namespace grid::internal
