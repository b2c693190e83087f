// The part of the contract (contract.h) that is about away entries.
#ifndef GRID_TESTS_DIRECTORY_CONTRACT_AWAY_H_
#define GRID_TESTS_DIRECTORY_CONTRACT_AWAY_H_

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "grid/testing/random.h"
#include "tests/directory/world.h"

namespace grid {

// Applies the events of a watch or a feed to a view, for as long as it exists.
class WatchMirror {
 public:
  explicit WatchMirror(absl::StatusOr<Watcher> watcher) : state_(std::make_shared<State>()) {
    state_->watcher = std::move(watcher).value();
    Read(state_);
  }
  bool Has(const std::vector<Entry>& entries) const {
    const std::lock_guard lock(state_->mutex);
    return state_->view.filled() && state_->view.Entries() == entries;
  }

 private:
  struct State {
    std::mutex mutex;
    Watcher watcher;
    WatchView view{Selector::Under(Path::Root()).WithAway(), 1};
  };
  static void Read(const std::shared_ptr<State>& state) {
    state->watcher.Next([weak = std::weak_ptr(state)](const absl::StatusOr<WatchEvent>& event) {
      const auto alive = weak.lock();
      if (alive == nullptr || !event.ok()) return;
      const std::lock_guard lock(alive->mutex);
      alive->view.Apply(*event);
      Read(alive);
    });
  }

  const std::shared_ptr<State> state_;
};

TEST_P(DirectoryContract, ReleasesAndNewHoldersLeaveTheAwayEntriesOfTheRule) {
  using internal::Return;
  Make();
  const WatchMirror plain(At(2).Watch(Under("r"))), all(At(2).Watch(Under("r").WithAway()));
  std::map<uint64_t, Entry> listed;  // by epoch
  struct Holder {
    Registration registration;
    bool replaced_away;
  };
  std::vector<Holder> holders;
  testing::Random random(7);
  for (int step = 0; step < 80; ++step) {
    const uint64_t action = holders.empty() ? 0 : random.Below(5);
    if (action < 2) {
      const bool shared = random.OneIn(2);
      const Holding holding = shared ? Holding::kShared : Holding::kExclusive;
      // Keep the shared name durable, because etcd spends nothing on replacing for a live one.
      const bool durable = shared || random.OneIn(2);
      Held held = Register(static_cast<int>(random.Below(2)), shared ? "r/k/all" : "r/k/one",
                           holding, durable ? Attributes{{kDurable, "true"}} : Attributes());
      if (HolderOf(held.status()).has_value()) continue;
      const Entry entry = held.value().entry();
      std::string replaced;  // a member
      for (const auto& [epoch, one] : listed) {
        const bool away = one.name == entry.name && one.presence == Entry::Presence::kAway;
        if (away && (replaced.empty() || one.member == entry.member)) replaced = one.member;
      }
      std::erase_if(listed, [&](const auto& one) {
        return one.second.name == entry.name && one.second.presence == Entry::Presence::kAway &&
               one.second.member == replaced;
      });
      listed.emplace(entry.epoch, entry);
      holders.push_back({*std::move(held), !replaced.empty()});
    } else {
      const auto holder = holders.begin() + static_cast<ptrdiff_t>(random.Below(holders.size()));
      Entry& entry = listed.at(holder->registration.epoch());
      if (action == 2) {
        entry.attributes["step"] = std::to_string(step);
        ASSERT_TRUE(Update(holder->registration, entry.attributes).ok());
      } else {
        const auto returns = static_cast<Return>(random.Below(3));
        entry.presence = Entry::Presence::kAway;
        entry.attributes[kDurable] = "true";
        if (returns == Return::kNever || (returns == Return::kAsBefore && !holder->replaced_away))
          listed.erase(holder->registration.epoch());
        holder->registration.SetReturn(returns);
        ASSERT_TRUE(Release(holder->registration).ok());
        holders.erase(holder);
      }
    }
    std::vector<Entry> expected;
    for (const auto& [epoch, entry] : listed) expected.push_back(entry);
    std::ranges::stable_sort(expected, {}, &Entry::name);
    ASSERT_EQ(Resolve(2, Under("r").WithAway()).value().entries, expected) << step;
    const Selector by_names = Selector::Of({N("r/k/all"), N("r/k/one")}).WithAway();
    ASSERT_EQ(Resolve(2, by_names).value().entries, expected) << step;
    ASSERT_TRUE(world().RunUntil([&] { return all.Has(expected); }, seconds(20))) << step;
    std::erase_if(expected, std::mem_fn(&Entry::away));
    ASSERT_EQ(Resolve(2, Under("r")).value().entries, expected) << step;
    ASSERT_TRUE(world().RunUntil([&] { return plain.Has(expected); }, seconds(20))) << step;
  }
}

TEST_P(DirectoryContract, DurableNameOfAnEndedSessionIsAwayUntilItsNextHolder) {
  Make();
  const WatchMirror watch(At(2).Watch(Under("r").Where("tier", "gold").WithAway()));
  const Held first =
      Register(0, "r/k/a", Holding::kExclusive, {{"tier", "gold"}, {kDurable, "true"}});
  const Held live = Register(0, "r/k/live", Holding::kExclusive, {{"tier", "gold"}});
  Entry away = first.value().entry();
  away.presence = Entry::Presence::kAway;
  world().Cut(0);
  ASSERT_TRUE(world().RunUntil([&] { return watch.Has({away}); }, lease() * 3));
  EXPECT_EQ(Names(1, Under("r")), "");
  EXPECT_EQ(Resolve(1, Only("r/k/a").WithAway()).value().entries, std::vector{away});
  const Held second = Register(1, "r/k/a");
  EXPECT_EQ(Resolve(1, Under("r").WithAway()).value().entries, std::vector{second.value().entry()});
  EXPECT_TRUE(world().RunUntil([&] { return watch.Has({}); }, seconds(20)));
}

TEST_P(DirectoryContract, ReleaseForGoodThatOutlastsItsSessionLeavesNoAwayEntry) {
  Make();
  const WatchMirror watch(At(2).Watch(Under("r").WithAway()));
  Held held = Register(0, "r/k/a", Holding::kExclusive, {{kDurable, "true"}});
  Entry away = held.value().entry();
  away.presence = Entry::Presence::kAway;
  world().Cut(0);
  held->Release([](const absl::Status&) {});
  ASSERT_TRUE(world().RunUntil([&] { return watch.Has({away}); }, lease() * 3));
  world().Heal(0);
  EXPECT_TRUE(world().RunUntil([&] { return watch.Has({}); }, seconds(40)));
}

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_CONTRACT_AWAY_H_
