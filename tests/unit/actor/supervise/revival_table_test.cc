#include <gtest/gtest.h>

#include <chrono>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/supervise/reviver.h"
#include "tests/directory/parsed_name.h"

namespace grid::revival_table {
namespace {

using Table = ::grid::internal::RevivalTable;
using Change = WatchEvent::Kind;
using std::chrono::seconds;

// The table belongs to the member "a". Twin 0 runs on "b".
class RevivalTableTest : public ::testing::Test {
 protected:
  RevivalTableTest() { Apply(Change::kSnapshot, {twin_}); }

  Entry Running(int number, const char* member) {
    return {.name = N(absl::StrCat("fleet/twin/", number)),
            .epoch = ++epoch_,
            .member = member,
            .incarnation = 1};
  }
  Entry Starting(int number, const char* member) {
    Entry entry = Running(number, member);
    entry.attributes[::grid::internal::kReviveMark] = ::grid::internal::kMarkStarting;
    return entry;
  }
  void Apply(Change change, std::vector<Entry> entries) {
    table_.OnNames({.kind = change, .entries = std::move(entries)}, now_);
  }
  void AddAndRemove(const Entry& entry) {
    Apply(Change::kAdded, {entry});
    Apply(Change::kRemoved, {entry});
  }
  void LookUp() { table_.OnSessions(sessions_, now_ += Table::kLookupDelay); }
  void CrashWith(int twins) {
    Apply(Change::kRemoved, {twin_});
    for (int i = 1; i < twins; ++i) AddAndRemove(Running(i, "b"));
    sessions_.erase("b");
    LookUp();
  }
  size_t TakeRequests(int older_hosts = 0) {
    size_t count = 0;
    while (table_.TakeRequest(older_hosts, now_).has_value()) ++count;
    return count;
  }

  uint64_t epoch_ = 10;
  const Entry twin_ = Running(0, "b");
  TimePoint now_ = TimePoint(seconds(1000));
  Table table_{"a", /*max_absent=*/100};
  Table::Sessions sessions_ = {{"a", {.incarnation = 1, .epoch = 1, .revives = true}},
                               {"b", {.incarnation = 1, .epoch = 2, .revives = true}},
                               {"c", {.incarnation = 1, .epoch = 3, .revives = true}}};
};

TEST_F(RevivalTableTest, ActorThatEndsOnALiveMemberIsForgotten) {
  Apply(Change::kRemoved, {twin_});
  EXPECT_FALSE(table_.MembersToLookUp(now_).has_value());
  EXPECT_EQ(table_.MembersToLookUp(now_ + Table::kLookupDelay).value(), std::set<std::string>{"b"});
  LookUp();
  EXPECT_TRUE(table_.idle());
}

TEST_F(RevivalTableTest, LookupFromBeforeTheRemovalDecidesNothing) {
  Apply(Change::kRemoved, {twin_});
  table_.OnSessions(sessions_, now_ - seconds(1));
  sessions_["b"].incarnation = 2;
  LookUp();
  EXPECT_EQ(TakeRequests(), 1u);
}

TEST_F(RevivalTableTest, NameThatWasNotReregisteredInAFailoverIsRevived) {
  Apply(Change::kResynchronised, {});
  sessions_["b"].epoch = ++epoch_;
  LookUp();
  EXPECT_EQ(TakeRequests(), 1u);
}

TEST_F(RevivalTableTest, FailedMoveIsRevivedOnceTheMemberHasLeft) {
  sessions_["b"].stopping = true;
  Apply(Change::kRemoved, {twin_});
  AddAndRemove(Starting(0, "c"));
  LookUp();
  EXPECT_EQ(TakeRequests(), 0u);
  sessions_.erase("b");
  LookUp();
  EXPECT_EQ(TakeRequests(), 1u);
}

TEST_F(RevivalTableTest, FailedFirstStartIsForgotten) {
  AddAndRemove(Starting(1, "c"));
  LookUp();
  EXPECT_TRUE(table_.idle());
}

TEST_F(RevivalTableTest, FailedStartsBackOff) {
  CrashWith(1);
  for (const int pause : {1, 2, 4, 8, 16, 16}) {
    ASSERT_EQ(TakeRequests(), 1u);
    if (pause != 2) AddAndRemove(Starting(0, "c"));  // a refused start registers no name
    LookUp();
    table_.OnResponse(twin_.name, absl::UnavailableError("no database"), now_);
    now_ += seconds(pause - 1);
    EXPECT_EQ(TakeRequests(), 0u);
    EXPECT_EQ(table_.waiting(), 1u);
    now_ += seconds(1);
  }
}

TEST_F(RevivalTableTest, ActorThatEndsBeforeItsMarkChangesStaysDown) {
  CrashWith(1);
  EXPECT_EQ(TakeRequests(), 1u);
  AddAndRemove(Starting(0, "c"));
  table_.OnResponse(twin_.name, StartResult{.member = "c", .epoch = epoch_}, now_);
  LookUp();
  EXPECT_TRUE(table_.idle());
}

TEST_F(RevivalTableTest, RequestsYieldToOtherStarts) {
  CrashWith(50);
  for (int i = 100; i < 140; ++i) Apply(Change::kAdded, {Starting(i, "c")});
  EXPECT_EQ(TakeRequests(), Table::kFewestRequests);
  for (int i = 100; i < 140; ++i) Apply(Change::kChanged, {Running(i, "c")});
  EXPECT_EQ(TakeRequests(), Table::kMostRequests - Table::kFewestRequests);
  EXPECT_EQ(table_.waiting(), 50u);
}

TEST_F(RevivalTableTest, YoungerHostTakesOverWhenProgressEnds) {
  CrashWith(5);
  for (int i = 0; i < 4; ++i) {
    now_ += Table::kTakeover - seconds(1);
    EXPECT_EQ(TakeRequests(/*older_hosts=*/1), 0u);
    Apply(Change::kAdded, {Running(i, "c")});
  }
  now_ += Table::kTakeover;
  EXPECT_EQ(TakeRequests(/*older_hosts=*/2), 0u);
  EXPECT_EQ(TakeRequests(/*older_hosts=*/1), 1u);
}

TEST_F(RevivalTableTest, ReturningHostDefersToAHostThatKeptItsSession) {
  Apply(Change::kResynchronised, {});
  sessions_.erase("b");
  sessions_["a"].epoch = ++epoch_;
  LookUp();
  EXPECT_EQ(TakeRequests(), 0u);
  sessions_.erase("c");
  LookUp();
  EXPECT_EQ(TakeRequests(), 1u);
}

TEST_F(RevivalTableTest, AbsentNamesAreBounded) {
  CrashWith(150);
  EXPECT_EQ(table_.waiting(), 100u);
}

TEST(RevivedKindTest, NeedsOnCallAndExclusiveNames) {
  Kind kind{.path = *Path::Parse("fleet/twin"), .revive = true};
  kind.factory = [](const StartArguments&) { return absl::UnimplementedError("none"); };
  EXPECT_TRUE(absl::IsInvalidArgument(kind.Check()));
  kind.activation = Activation::OnCall();
  EXPECT_TRUE(kind.Check().ok());
  kind.options.holding = Holding::kShared;
  EXPECT_TRUE(absl::IsInvalidArgument(kind.Check()));
}

}  // namespace
}  // namespace grid::revival_table
