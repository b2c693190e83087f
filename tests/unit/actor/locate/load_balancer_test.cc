// LoadBalancer: whose turn it is, by each Routing; who leaves, and who comes back.
#include "grid/actor/internal/locate/load_balancer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <ctime>
#include <map>
#include <random>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "grid/actor/actor_options.h"
#include "tests/directory/parsed_name.h"

namespace grid::internal {
namespace {

Entry E(std::string_view name, std::string_view member, uint64_t epoch,
        Attributes attributes = {}) {
  return {.name = N(name),
          .holding = Holding::kShared,
          .epoch = epoch,
          .member = std::string(member),
          .attributes = std::move(attributes)};
}

const Entry kA = E("r/k/a", "m1", 1), kB = E("r/k/b", "m2", 2), kC = E("r/k/c", "m3", 3);

// A LoadBalancer with the Routing and the cursor of one handle.
class Balancer : public LoadBalancer {
 public:
  Balancer(const Selector& selector, Routing routing, uint64_t seed)
      : LoadBalancer(selector, "m2", seed), routing_(std::move(routing)) {}

  void Reset(const std::vector<Entry>& entries, bool news) {
    RemoveIf([&](const Candidate& known) {
      return std::none_of(entries.begin(), entries.end(),
                          [&](const Entry& entry) { return entry.epoch == known.target.epoch; });
    });
    for (const Entry& entry : entries) Put(entry, news);
  }
  CandidatePtr Pick(std::span<const CandidatePtr> tried) {
    return LoadBalancer::Pick(routing_, cursor_, tried);
  }
  std::vector<CandidatePtr> Select() { return LoadBalancer::Select(routing_, cursor_); }
  CandidatePtr Another(std::span<const CandidatePtr> tried) {
    return LoadBalancer::Another(routing_, cursor_, tried);
  }

 private:
  const Routing routing_;
  Cursor cursor_;
};

Balancer Make(Routing routing, const std::vector<Entry>& entries = {kA, kB, kC},
              const Selector& selector = Selector::Under(*Path::Parse("r/k")), uint64_t seed = 1) {
  Balancer balancer(selector, std::move(routing), seed);
  balancer.Reset(entries, true);
  return balancer;
}

std::string Picks(Balancer& balancer, int count) {
  std::string keys;
  for (int i = 0; i < count; ++i) {
    const CandidatePtr picked = balancer.Pick({});
    keys += picked == nullptr ? "-" : std::string(picked->target.name.key());
  }
  return keys;
}

std::string Selected(Balancer& balancer) {
  std::string keys;
  for (const CandidatePtr& one : balancer.Select()) keys += one->target.name.text() + " ";
  return keys;
}

TEST(LoadBalancerTest, RoundRobin_InTurn) {
  Balancer balancer = Make(Routing::RoundRobin());
  EXPECT_EQ(Picks(balancer, 7), "abcabca");
}

TEST(LoadBalancerTest, HandlesThatAreUsedOnce_TakeTurnsToo) {
  Balancer balancer = Make(Routing::RoundRobin());
  std::string keys;
  for (int i = 0; i < 4; ++i) {
    LoadBalancer::Cursor cursor;
    keys += balancer.LoadBalancer::Pick(Routing::RoundRobin(), cursor, {})->target.name.key();
  }
  EXPECT_EQ(keys, "abca");
}

TEST(LoadBalancerTest, LocalFirst_OursInTurn_OtherwiseTheOthers) {
  Balancer balancer = Make(Routing::LocalFirst(), {kA, kB, kC, E("r/k/d", "m2", 4)});
  EXPECT_EQ(Picks(balancer, 4), "bdbd");
  balancer.Remove(N("r/k/b"), 2);
  balancer.Remove(N("r/k/d"), 4);
  EXPECT_EQ(Picks(balancer, 4), "acac");
}

TEST(LoadBalancerTest, KnowsWhoIsHere) {
  Balancer balancer = Make(Routing::RoundRobin());
  EXPECT_FALSE(balancer.Find(N("r/k/a"), 1)->here);
  EXPECT_TRUE(balancer.Find(N("r/k/b"), 2)->here);
  balancer.Put(E("r/k/d", "m2", 4));
  EXPECT_TRUE(balancer.Find(N("r/k/d"), 4)->here);
}

TEST(LoadBalancerTest, Random_ByItsSeed_AllOfThem) {
  Balancer balancer = Make(Routing::Random());
  Balancer same = Make(Routing::Random());
  Balancer other = Make(Routing::Random(), {kA, kB, kC}, Selector::Under(*Path::Parse("r/k")), 2);
  const std::string picks = Picks(balancer, 300);
  EXPECT_EQ(picks, Picks(same, 300));
  EXPECT_NE(picks, Picks(other, 300));
  for (const char key : {'a', 'b', 'c'}) {
    const auto count = std::count(picks.begin(), picks.end(), key);
    EXPECT_GT(count, 70) << key;
    EXPECT_LT(count, 130) << key;
  }
}

TEST(LoadBalancerTest, LeastOutstanding_EqualOnesInTurn) {
  Balancer balancer = Make(Routing::LeastOutstanding());
  std::vector<CandidatePtr> busy;
  for (int i = 0; i < 6; ++i) {
    busy.push_back(balancer.Pick({}));
    ++busy.back()->outstanding;
  }
  std::set<std::string> keys;
  for (int i = 0; i < 3; ++i) keys.insert(busy[i]->target.name.text());
  EXPECT_EQ(keys.size(), 3u);
  for (const CandidatePtr& one : busy) EXPECT_EQ(one->outstanding, 2u);
  --balancer.Find(N("r/k/b"), 2)->outstanding;
  EXPECT_EQ(Picks(balancer, 3), "bbb");
}

TEST(LoadBalancerTest, Hash_TheSameForEverybody_AndForAKeyAlwaysTheSame) {
  std::map<std::string, int> owned;
  for (int key = 0; key < 300; ++key) {
    const Routing routing = Routing::Hash("user-" + std::to_string(key));
    Balancer one = Make(routing), two = Make(routing, {kC, kA, kB});
    const std::string owner = Picks(one, 2);
    EXPECT_EQ(owner[0], owner[1]);
    EXPECT_EQ(owner, Picks(two, 2));
    ++owned[owner.substr(0, 1)];
    // Its name in other hands, and a name more: it stays, or moves to the new one.
    Balancer moved = Make(routing, {E("r/k/a", "m9", 11), E("r/k/b", "m8", 12), kC});
    EXPECT_EQ(Picks(moved, 2), owner);
    Balancer more = Make(routing, {kA, kB, kC, E("r/k/d", "m4", 4)});
    const std::string now = Picks(more, 1);
    EXPECT_TRUE(now == "d" || now == owner.substr(0, 1));
  }
  for (const auto& [name, count] : owned) EXPECT_GT(count, 60) << name;
  EXPECT_EQ(owned.size(), 3u);
}

// A key belongs to a holder of a shared path: one more of them takes its share, and no more.
TEST(LoadBalancerTest, Hash_AJoiningHolderMovesAboutOneNth) {
  constexpr int kKeys = 1000;
  int moved = 0;
  for (int key = 0; key < kKeys; ++key) {
    const Routing routing = Routing::Hash("user-" + std::to_string(key));
    Balancer three = Make(routing);
    const std::string before = Picks(three, 1);
    three.Put(E("r/k/d", "m4", 4));
    const std::string now = Picks(three, 1);
    if (now == before) continue;
    ++moved;
    EXPECT_EQ(now, "d");
  }
  EXPECT_NEAR(moved, kKeys / 4.0, kKeys / 20.0);
}

TEST(LoadBalancerTest, WhoIsShutIsLeftOut_WhateverTheDirectorySaysOfIt) {
  Balancer balancer = Make(Routing::RoundRobin());
  balancer.Shut(*balancer.Find(N("r/k/b"), 2));
  EXPECT_EQ(Picks(balancer, 4), "acac");
  balancer.Put(E("r/k/b", "m2", 2, {{"load", "1"}}));
  balancer.Reset({kA, kB, kC}, /*news=*/true);
  balancer.Join(*balancer.Find(N("r/k/b"), 2));
  EXPECT_EQ(Picks(balancer, 4), "acac");
  EXPECT_TRUE(balancer.any_usable());
  balancer.Shut(*balancer.Find(N("r/k/a"), 1));
  balancer.Shut(*balancer.Find(N("r/k/c"), 3));
  EXPECT_FALSE(balancer.any_usable());
  EXPECT_EQ(balancer.Pick({}), nullptr);
  balancer.Put(E("r/k/b", "m2", 9));
  EXPECT_TRUE(balancer.any_usable());
  EXPECT_EQ(Picks(balancer, 2), "bb") << "the next holder is another one";
}

TEST(LoadBalancerTest, AnybodyIsWhoeverPickFinds) {
  const Attributes draining = {{kDraining, "true"}};
  const std::vector<Entry> drains = {E("r/k/a", "m1", 1, draining)};
  EXPECT_FALSE(Make(Routing::Random(), {}).any_usable());
  EXPECT_FALSE(Make(Routing::Random(), drains).any_usable());
  EXPECT_TRUE(Make(Routing::Random(), drains, Selector::Of({N("r/k/a")})).any_usable());
}

TEST(LoadBalancerTest, Hash_GoldenValues) {
  // Mixed versions must agree: these never change.
  const auto owner = [](const char* key) {
    Balancer balancer = Make(Routing::Hash(key));
    return Picks(balancer, 1);
  };
  EXPECT_EQ(owner("user-1") + owner("user-2") + owner("user-3") + owner("user-4"), "acba");
}

TEST(LoadBalancerTest, Hash_AmongTheHoldersOfOneNameByMember) {
  std::set<std::string> members;
  for (int key = 0; key < 50; ++key) {
    Balancer balancer = Make(Routing::Hash(std::to_string(key)),
                             {E("r/k/a", "m1", 1), E("r/k/a", "m2", 2), E("r/k/a", "m3", 3)});
    const std::string member = balancer.Pick({})->target.member;
    members.insert(member);
    EXPECT_EQ(balancer.Pick({})->target.member, member);
    // The key stays with its member when the holders register again.
    Balancer again = Make(Routing::Hash(std::to_string(key)),
                          {E("r/k/a", "m3", 7), E("r/k/a", "m2", 8), E("r/k/a", "m1", 9)});
    EXPECT_EQ(again.Pick({})->target.member, member);
  }
  EXPECT_EQ(members.size(), 3u);
}

TEST(LoadBalancerTest, WhoFailedLeaves_UntilTheDirectorySaysSomethingNew) {
  Balancer balancer = Make(Routing::RoundRobin());
  balancer.Leave(*balancer.Find(N("r/k/b"), 2));
  EXPECT_EQ(Picks(balancer, 4), "acac");
  balancer.Reset({kA, kB, kC}, /*news=*/false);
  EXPECT_EQ(Picks(balancer, 4), "acac");
  balancer.Put(E("r/k/b", "m2", 2, {{"load", "1"}}));
  EXPECT_NE(Picks(balancer, 3).find('b'), std::string::npos);
  balancer.Leave(*balancer.Find(N("r/k/b"), 2));
  balancer.Reset({kA, kB, kC}, /*news=*/true);
  EXPECT_NE(Picks(balancer, 3).find('b'), std::string::npos);
}

TEST(LoadBalancerTest, WhoHasAnsweredIsBack) {
  Balancer balancer = Make(Routing::RoundRobin());
  const CandidatePtr b = balancer.Find(N("r/k/b"), 2);
  balancer.Leave(*b);
  EXPECT_EQ(Picks(balancer, 4), "acac");
  balancer.Join(*b);
  EXPECT_NE(Picks(balancer, 3).find('b'), std::string::npos);
}

TEST(LoadBalancerTest, TheOnlyOneIsAlwaysTried) {
  Balancer balancer = Make(Routing::RoundRobin(), {kA});
  balancer.Leave(*balancer.Find(N("r/k/a"), 1));
  EXPECT_EQ(Picks(balancer, 2), "aa");
  // When all have left, all are.
  Balancer all = Make(Routing::RoundRobin());
  for (const CandidatePtr& one : all.Select()) all.Leave(*one);
  EXPECT_EQ(Picks(all, 3), "abc");
}

TEST(LoadBalancerTest, WhoWasTriedComesLast_ButAKeyStays) {
  for (const Routing& routing : {Routing::LocalFirst(), Routing::Random(), Routing::RoundRobin(),
                                 Routing::LeastOutstanding()}) {
    Balancer balancer = Make(routing);
    std::vector<CandidatePtr> tried;
    std::set<std::string> keys;
    for (int i = 0; i < 3; ++i) {
      tried.push_back(balancer.Pick(tried));
      keys.insert(tried.back()->target.name.text());
    }
    EXPECT_EQ(keys.size(), 3u) << routing.ToString();
    EXPECT_NE(balancer.Pick(tried), nullptr);
  }
  Balancer balancer = Make(Routing::Hash("user-7"));
  const std::vector<CandidatePtr> owner = {balancer.Pick({})};
  EXPECT_EQ(balancer.Pick(owner), owner[0]);
  balancer.Leave(*owner[0]);
  EXPECT_NE(balancer.Pick(owner), owner[0]);
}

TEST(LoadBalancerTest, DrainingOnesAreSkipped) {
  const Attributes draining = {{kDraining, "true"}};
  Balancer balancer = Make(Routing::RoundRobin(), {kA, E("r/k/b", "m2", 2, draining), kC});
  EXPECT_EQ(Picks(balancer, 4), "acac");
  balancer.Put(kB);
  EXPECT_NE(Picks(balancer, 3).find('b'), std::string::npos);
  balancer.Reset({E("r/k/a", "m1", 1, draining)}, true);
  EXPECT_EQ(Picks(balancer, 1), "-");
  // A selector of names uses a draining target as a last resort; one that asks for it, always.
  const Selector names = Selector::Of({N("r/k/a"), N("r/k/b")});
  Balancer named = Make(Routing::RoundRobin(), {E("r/k/a", "m1", 1, draining)}, names);
  EXPECT_EQ(Picks(named, 1), "a");
  named.Put(kB);
  EXPECT_EQ(Picks(named, 2), "bb");
  const Selector where = Selector::Under(*Path::Parse("r/k")).Where(kDraining, "true");
  Balancer asked = Make(Routing::RoundRobin(), {E("r/k/a", "m1", 1, draining)}, where);
  EXPECT_EQ(Picks(asked, 1), "a");
}

TEST(LoadBalancerTest, AllAndFirst_AreEverybody_AlsoWhoHasLeft) {
  for (const Routing& routing : {Routing::All(), Routing::First(1)}) {
    Balancer balancer = Make(routing);
    balancer.Leave(*balancer.Find(N("r/k/b"), 2));
    EXPECT_EQ(Selected(balancer), "r/k/a r/k/b r/k/c ");
  }
}

TEST(LoadBalancerTest, OnePerNextSegment_OneOfEachGroupInTurn) {
  const std::vector<Entry> entries = {E("r/k/1.0/x", "m1", 1), E("r/k/1.0/y", "m2", 2),
                                      E("r/k/1.1/x", "m1", 3), E("r/k/1.1/x", "m2", 4),
                                      E("r/k/2.0", "m3", 5)};
  Balancer balancer = Make(Routing::OnePerNextSegment(), entries);
  EXPECT_EQ(
      (std::set{Selected(balancer), Selected(balancer)}),
      (std::set<std::string>{"r/k/1.0/x r/k/1.1/x r/k/2.0 ", "r/k/1.0/y r/k/1.1/x r/k/2.0 "}));
  balancer.Leave(*balancer.Find(N("r/k/1.0/x"), 1));
  balancer.Leave(*balancer.Find(N("r/k/2.0"), 5));
  for (int i = 0; i < 3; ++i) EXPECT_EQ(Selected(balancer), "r/k/1.0/y r/k/1.1/x r/k/2.0 ");
  const CandidatePtr y = balancer.Find(N("r/k/1.0/y"), 2), z = balancer.Find(N("r/k/1.1/x"), 3);
  EXPECT_EQ(balancer.Another(std::vector{y}), nullptr) << "the other one has left";
  EXPECT_EQ(balancer.Another(std::vector{z}), balancer.Find(N("r/k/1.1/x"), 4));
  balancer.Join(*balancer.Find(N("r/k/1.0/x"), 1));
  EXPECT_EQ(balancer.Another(std::vector{y}), balancer.Find(N("r/k/1.0/x"), 1));
  EXPECT_EQ(balancer.Another(std::vector{y, balancer.Find(N("r/k/1.0/x"), 1)}), nullptr);
  // Of names, one holder of each.
  Balancer names =
      Make(Routing::OnePerNextSegment(), entries, Selector::Of({N("r/k/1.0/x"), N("r/k/1.1/x")}));
  EXPECT_EQ(names.Select().size(), 4u);
}

// One group, with four workers on each of the members m0 to m2. Neighbours by name share a member.
Balancer MakeTwelveWorkers(uint64_t seed) {
  std::vector<Entry> entries;
  for (uint64_t i = 0; i < 12; ++i) {
    const std::string member = "m" + std::to_string(i / 4);
    entries.push_back(E("r/k/g/" + member + "-" + std::to_string(i), member, i + 1));
  }
  return Make(Routing::OnePerNextSegment(), entries, Selector::Under(*Path::Parse("r/k")), seed);
}

TEST(LoadBalancerTest, OnePerNextSegment_SpreadsTheShareOfALostMember) {
  Balancer balancer = MakeTwelveWorkers(1);
  balancer.Lost("m1");
  std::map<std::string, int> jobs;
  for (int i = 0; i < 2400; ++i) ++jobs[Selected(balancer)];
  EXPECT_EQ(jobs.size(), 8u);
  for (const auto& [worker, count] : jobs) EXPECT_NEAR(count, 300, 40) << worker;
}

TEST(LoadBalancerTest, OnePerNextSegment_TheSeedChoosesTheFirstWorker) {
  std::set<std::string> first;
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    Balancer balancer = MakeTwelveWorkers(seed), twin = MakeTwelveWorkers(seed);
    EXPECT_EQ(*first.insert(Selected(balancer)).first, Selected(twin));
  }
  EXPECT_EQ(first.size(), 12u);
}

// The reference gets the same changes, but builds its lists only after the last one.
TEST(LoadBalancerTest, SingleChangesGiveTheListsOfAFreshStart) {
  for (uint32_t seed = 1; seed <= 60; ++seed) {
    SCOPED_TRACE(seed);
    const uint32_t names = seed % 20 == 0 ? 1500 : 1 + seed % 7;
    const Selector selector =
        seed % 3 == 0 ? Selector::Of({N("r/k/0/0")}) : Selector::Under(*Path::Parse("r/k"));
    const std::vector routings = {Routing::Hash("key"), Routing::LocalFirst(),
                                  Routing::RoundRobin(), Routing::OnePerNextSegment()};
    const auto run = [&](bool in_use) {
      std::mt19937 random(seed);
      LoadBalancer balancer(selector, "m1", seed);
      LoadBalancer::Cursor cursor{.turn = 0};
      for (uint32_t step = 0; step < 40 + 3 * names; ++step) {
        const uint32_t number = random() % names, epoch = 1 + random() % 3, action = random() % 9;
        Entry entry = E("r/k/" + std::to_string(number % 3) + "/" + std::to_string(number),
                        "m" + std::to_string(epoch % 2), epoch);
        if (number % 2 == 0) entry.attributes.emplace(kFollowsActor, "1");
        if (action == 0) entry.attributes.emplace(kDraining, "true");
        const CandidatePtr known = balancer.Find(entry.name, epoch);
        if (action < 4 || known == nullptr) {
          balancer.Put(entry);
        } else if (action < 6) {
          balancer.Remove(entry.name, epoch);
        } else if (action < 8) {
          balancer.Leave(*known);
        } else {
          balancer.Shut(*known);
        }
        if (!in_use) continue;
        balancer.Pick(routings[0], cursor, {});
        balancer.Select(routings[3], cursor);
      }
      std::vector<CandidatePtr> chosen = balancer.Select(Routing::All(), cursor);
      for (cursor.turn = 0; *cursor.turn < 50 && !chosen.empty(); ++*cursor.turn) {
        for (size_t i = 0; i < 3; ++i) chosen.push_back(balancer.Pick(routings[i], cursor, {}));
        for (const CandidatePtr& one : balancer.Select(routings[3], cursor)) chosen.push_back(one);
      }
      std::string text;
      for (const CandidatePtr& one : chosen) text += one->target.ToString() + " ";
      return text;
    };
    EXPECT_EQ(run(/*in_use=*/true), run(/*in_use=*/false));
  }
}

TEST(LoadBalancerTest, SelectsThousandsOfTargetsInOrder) {
  Balancer balancer = Make(Routing::All(), {});
  std::mt19937 random(1);
  std::set<std::string> expected;
  for (int step = 0; step < 6000; ++step) {
    if (step == 10) balancer.Select();
    const std::string name = "r/k/" + std::to_string(random() % 3000);
    if (expected.insert(name).second) {
      balancer.Put(E(name, "m1", 1));
    } else {
      expected.erase(name);
      balancer.Remove(N(name), 1);
    }
  }
  std::string text;
  for (const std::string& name : expected) text += name + " ";
  EXPECT_EQ(Selected(balancer), text);
}

TEST(LoadBalancerTest, AChangeCostsAsMuchAmongManyTargetsAsAmongFew) {
  for (const Routing& routing :
       {Routing::RoundRobin(), Routing::Hash("key"), Routing::OnePerNextSegment()}) {
    Balancer balancer = Make(routing, {});
    const auto use = [&] {
      const bool grouped = routing.mode() == Routing::Mode::kOnePerNextSegment;
      ASSERT_TRUE(grouped ? !balancer.Select().empty() : balancer.Pick({}) != nullptr);
    };
    const auto cpu_among = [&](size_t targets) {
      while (balancer.size() < targets)
        balancer.Put(E("r/k/g/" + std::to_string(balancer.size()), "m1", 1));
      use();
      const std::clock_t before = std::clock();
      for (int i = 0; i < 500; ++i) {
        const Entry entry = E("r/k/g/" + std::to_string(i) + "x", "m1", 1);
        balancer.Put(entry);
        use();
        balancer.Remove(entry.name, 1);
        use();
      }
      return std::clock() - before;
    };
    const std::clock_t few = cpu_among(300);
    EXPECT_LT(cpu_among(30'000), 10 * few) << routing.ToString();
  }
}

}  // namespace
}  // namespace grid::internal
