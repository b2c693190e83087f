#include "grid/actor/internal/supervise/patrol_plan.h"
#include "tests/directory/parsed_name.h"

#include <gtest/gtest.h>

namespace grid {
namespace {

const Path kPath = *Path::Parse("shop/worker");

// "+0 +1 -7".
std::string Plan(size_t desired, std::vector<std::string> held) {
  std::vector<Entry> entries;
  for (const std::string& name : held) entries.push_back({.name = N(name)});
  const PatrolPlan plan = PlanPatrol(kPath, desired, entries);
  std::string text;
  for (const Name& name : plan.start) text += "+" + name.text().substr(12) + " ";
  for (const Entry& entry : plan.stop) text += "-" + entry.name.text().substr(12) + " ";
  return text;
}

TEST(PatrolPlanTest, StartsWhatIsMissing_DrainsWhatIsTooMany) {
  EXPECT_EQ(Plan(3, {}), "+0 +1 +2 ");
  EXPECT_EQ(Plan(3, {"shop/worker/1"}), "+0 +2 ");
  EXPECT_EQ(Plan(2, {"shop/worker/0", "shop/worker/1"}), "");
  EXPECT_EQ(Plan(1, {"shop/worker/0", "shop/worker/10", "shop/worker/9"}), "-10 -9 ");
  EXPECT_EQ(Plan(0, {"shop/worker/0"}), "-0 ");
  EXPECT_EQ(Plan(2, {"shop/worker/5"}), "+0 +1 -5 ");
}

TEST(PatrolPlanTest, NamesOfOthersAreLeftAlone) {
  EXPECT_EQ(Plan(0, {"shop/worker/07", "shop/worker/x", "shop/worker/1/2", "shop/worker/-1",
                     "shop/workers/1", "shop/worker/99999999999999999999999"}),
            "");
}

TEST(PatrolPlanTest, SeveralOfOneName) {
  const Entry first{.name = N("shop/worker/4"), .holding = Holding::kShared, .epoch = 1};
  const Entry second{.name = N("shop/worker/4"), .holding = Holding::kShared, .epoch = 2};
  EXPECT_EQ(PlanPatrol(kPath, 4, {first, second}).stop.size(), 2u);
  EXPECT_TRUE(PlanPatrol(kPath, 5, {first, second}).stop.empty());
}

// "+0@a -7"; held: "shop/worker/7@a".
std::string EachMember(const std::vector<std::string>& members, std::vector<std::string> held) {
  std::vector<Entry> entries;
  for (const std::string& one : held) {
    const size_t at = one.find('@');
    entries.push_back({.name = N(one.substr(0, at)), .member = one.substr(at + 1)});
  }
  const PatrolPlan plan = PlanEachMember(kPath, members, entries);
  std::string text;
  for (size_t i = 0; i < plan.start.size(); ++i) {
    text += "+" + plan.start[i].text().substr(12) + "@" + plan.on[i] + " ";
  }
  for (const Entry& entry : plan.stop) text += "-" + entry.name.text().substr(12) + " ";
  return text;
}

TEST(PatrolPlanTest, EachMemberHasOne) {
  EXPECT_EQ(EachMember({"a", "b"}, {}), "+0@a +1@b ");
  EXPECT_EQ(EachMember({"a", "b", "c"}, {"shop/worker/0@b", "shop/worker/2@a"}), "+1@c ");
  EXPECT_EQ(EachMember({"a", "b"}, {"shop/worker/0@a", "shop/worker/1@a", "shop/worker/2@a"}),
            "+3@b -2 -1 ");
  // What is left on a member that goes ends with it.
  EXPECT_EQ(EachMember({"a"}, {"shop/worker/0@gone", "shop/worker/1@a"}), "");
  EXPECT_EQ(EachMember({"a"}, {"shop/worker/x@a"}), "+0@a ");
}

TEST(PatrolPlanTest, MembersForAKind) {
  const Attributes has = {{"kinds", "shop/cart,shop/worker"}, {"disk", "ssd"}};
  const MembershipView view{
      .members = {{.name = "a", .attributes = has},
                  {.name = "b", .attributes = {{"kinds", "shop/cart"}}},
                  {.name = "c", .state = MemberState::kLeaving, .attributes = has},
                  {.name = "d", .client = true, .attributes = has},
                  {.name = "e", .attributes = {{"kinds", "shop/worker"}}}}};
  EXPECT_EQ(MembersFor(kPath, {}, view), (std::vector<std::string>{"a", "e"}));
  EXPECT_EQ(MembersFor(kPath, {{"disk", "ssd"}}, view), (std::vector<std::string>{"a"}));
}

TEST(PatrolPlanTest, PatrolsHaveDifferentNames) {
  EXPECT_EQ(PatrolName(kPath)->text(), "sys/patrol/shop.worker");
  EXPECT_EQ(PatrolName(*Path::Parse("a.b/c"))->text(), "sys/patrol/a_2eb.c");
  EXPECT_EQ(PatrolName(*Path::Parse("a/b.c"))->text(), "sys/patrol/a.b_2ec");
  EXPECT_EQ(PatrolName(*Path::Parse("a_b/c"))->text(), "sys/patrol/a_5fb.c");
  EXPECT_FALSE(PatrolName(*Path::Parse(std::string(200, 'a') + "/" + std::string(200, 'b'))).ok());
}

}  // namespace
}  // namespace grid
