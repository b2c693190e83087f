#include "grid/membership/internal/fact_table.h"

#include <gtest/gtest.h>

#include <chrono>
#include <string>

namespace grid::internal {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr TimePoint kFirstFact{hours(100)};
constexpr size_t kFull = 4096;

Fact ValueFact(const std::string& member, uint64_t version, const std::string& value = "x") {
  return {.member = member,
          .kind = Fact::kValue,
          .key = "load",
          .incarnation = 7,
          .version = version,
          .value = value};
}

// What `from` tells `to` when that asks.
size_t Pull(FactTable& to, FactTable& from, uint64_t message, size_t full = kFull) {
  Parcel parcel{.number = message};
  from.AddMissing(to.NextDigest(), full, parcel);
  const size_t count = parcel.facts.size();
  for (Fact& fact : parcel.facts) to.Put(std::move(fact), message);
  return count;
}

TEST(FactTableTest, TheNewestVersionCounts_InWhateverOrderTheyCome) {
  FactTable table(0, kFirstFact);
  EXPECT_TRUE(table.Put(ValueFact("a", 2, "two"), 0));
  EXPECT_FALSE(table.Put(ValueFact("a", 2, "two"), 0));
  EXPECT_FALSE(table.Put(ValueFact("a", 1, "one"), 0));
  Fact later = ValueFact("a", 1, "of the next incarnation");
  later.incarnation = 8;
  EXPECT_TRUE(table.Put(later, 0));
  ASSERT_EQ(table.ValuesAt("load").size(), 1u);
  EXPECT_EQ(table.ValuesAt("load")[0].value, "of the next incarnation");
  EXPECT_TRUE(table.ValuesAt("other").empty());
}

TEST(FactTableTest, ADigestIsAnsweredWithWhatItsSenderLacks) {
  FactTable a(0, kFirstFact), b(0, kFirstFact);
  for (const char* member : {"x", "y", "z"}) a.Put(ValueFact(member, 1), 0);
  b.Put(ValueFact("x", 1), 0);
  b.Put(ValueFact("y", 2), 0);
  EXPECT_EQ(Pull(b, a, 1), 2u) << "z, and y, of which a can't know that it is old";
  EXPECT_EQ(Pull(a, b, 2), 1u);
  EXPECT_EQ(Pull(a, b, 3), 0u);
  EXPECT_EQ(Pull(b, a, 4), 0u);
}

TEST(FactTableTest, WhatAMessageHasToldIsNotInItsAnswer) {
  FactTable a(0, kFirstFact), b(0, kFirstFact);
  a.Put(ValueFact("x", 1), 5);
  Parcel answer{.number = 5};
  a.AddMissing(b.NextDigest(), kFull, answer);
  EXPECT_TRUE(answer.facts.empty());
}

// Also what is no longer new, whose loss nobody has noticed.
TEST(FactTableTest, EveryLostFactIsFound_InFewMessages) {
  FactTable a(1, kFirstFact), b(2, kFirstFact);
  for (int i = 0; i < 1000; ++i) {
    Fact fact = ValueFact("m" + std::to_string(i), 1);
    fact.age = 3'600'000;
    if (i % 100 != 0) b.Put(fact, 0);
    a.Put(std::move(fact), 0);
  }
  int messages = 0;
  while (b.size() < a.size()) {
    Pull(b, a, static_cast<uint64_t>(++messages));
    ASSERT_LT(messages, 200) << b.size();
  }
  // And one that has just come, and knows nothing.
  FactTable c(3, kFirstFact);
  for (messages = 0; c.size() < a.size();) {
    Pull(c, a, static_cast<uint64_t>(++messages) + 1000);
    ASSERT_LT(messages, 40) << c.size();
  }
}

TEST(FactTableTest, AMessageIsFull_WithTheFactThatReachesTheLimit) {
  FactTable a(0, kFirstFact), b(0, kFirstFact);
  for (int i = 0; i < 100; ++i)
    a.Put(ValueFact("m" + std::to_string(i), 1, std::string(100, 'v')), 0);
  Parcel parcel{.number = 1};
  EXPECT_FALSE(a.AddMissing(b.NextDigest(), 1000, parcel));
  EXPECT_GE(parcel.bytes, 1000u);
  EXPECT_LT(parcel.bytes, 1000u + SizeOf(parcel.facts.back()));
}

// So no receiver needs the clock of the member that has set it.
TEST(FactTableTest, AgesGoOnOnTheWay) {
  FactTable a(0, kFirstFact), b(0, TimePoint(hours(5)));
  a.Put(ValueFact("x", 1), 0);
  a.SetTime(kFirstFact + seconds(2));
  Pull(b, a, 1);
  b.SetTime(TimePoint(hours(5)) + seconds(3));
  EXPECT_EQ(b.ValuesAt("load")[0].age, 5000u);
}

TEST(FactTableTest, AMemberIsForgotten_ButNotThatItIsListed) {
  FactTable table(0, kFirstFact);
  table.Put(ValueFact("x", 1), 0);
  table.Put({.member = "x", .kind = Fact::kListed, .version = 1}, 0);
  table.Put(ValueFact("y", 1), 0);
  EXPECT_EQ(table.CountValues("x"), 1u);
  table.Forget("x");
  EXPECT_EQ(table.CountValues("x"), 0u);
  EXPECT_TRUE(table.Has(FactId("x", Fact::kListed)));
  EXPECT_EQ(table.ValuesOf("y").size(), 1u);
}

TEST(GossipProtocolTest, NoFactIsLargerThanItsSize) {
  const Fact fact{.member = std::string(255, 'm'),
                  .kind = Fact::kValue,
                  .key = std::string(255, 'k'),
                  .incarnation = UINT64_MAX,
                  .version = UINT64_MAX,
                  .age = UINT32_MAX,
                  .value = std::string(16 << 10, 'v')};
  Buffer bytes;
  ASSERT_TRUE(Encode(fact, bytes).ok());
  EXPECT_LE(bytes.size(), SizeOf(fact));
  Fact read;
  ASSERT_TRUE(Decode(bytes.view(), read).ok());
  EXPECT_EQ(read.value, fact.value);
  EXPECT_EQ(FactTable::MarkOf(read), FactTable::MarkOf(fact));
}

}  // namespace
}  // namespace grid::internal
