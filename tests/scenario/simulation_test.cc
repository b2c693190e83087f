// Whole clusters under random faults: what must hold whatever happens, and what must work again
// within seconds once it is over. tools/soak runs it for as long as it is told.
#include "grid/testing/simulation.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/kind_factory.h"
#include "grid/directory/state_store.h"
#include "grid/testing/seeds.h"
#include "tests/sanitized.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr MessageType<int64_t, int64_t> kAdd{"simulation.add"};

constexpr int kCounters = 8;
constexpr int kLocks = 4;
constexpr milliseconds kLease{5'000};
constexpr milliseconds kDeadline{5'000};  // of an increment

// What the test knows of a counter.
struct Account {
  int64_t asked = 0;  // what may have been added
  int64_t acknowledged = 0;
  std::set<uint64_t> epochs = {};  // of its activations
};

// A virtual actor whose state outlives it.
class Counter final : public Actor {
 public:
  Counter(std::shared_ptr<StateStore> store, Account& account)
      : store_(std::move(store)), account_(account) {
    On(kAdd, [this](int64_t by, ActorContext& context) -> asio::awaitable<absl::StatusOr<int64_t>> {
      absl::Status saved =
          co_await store_->Save(context.name(), context.epoch(), absl::StrCat(total_ + by));
      if (!saved.ok()) co_return saved;
      co_return total_ += by;
    });
  }
  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    EXPECT_TRUE(account_.epochs.insert(context.epoch()).second) << "two with one epoch";
    const StateStore::Loaded state = co_await store_->Load(context.name(), context.epoch());
    if (!state.ok()) co_return state.status();
    total_ = state->has_value() ? std::stoll(**state) : 0;
    co_return absl::OkStatus();
  }

 private:
  const std::shared_ptr<StateStore> store_;
  Account& account_;
  int64_t total_ = 0;
};

class RandomRun {
 public:
  explicit RandomRun(uint64_t seed)
      : simulation_({.nodes = 3 + static_cast<int>(seed % 7),
                     .seed = seed,
                     .node = {.lease = kLease},
                     .kinds = [this] { return Kinds(); }}) {}

  // Faults and calls for half a minute, and then what has to work again.
  void Go() {
    simulation_.RunFor(seconds(12));
    for (int step = 0; step < 1'500 && !::testing::Test::HasFailure(); ++step) {
      if (simulation_.random().OneIn(40)) simulation_.ChangeFaults();
      for (int i = 0; i < 2; ++i) Increment();
      if (simulation_.random().OneIn(4)) Contend();
      simulation_.RunFor(milliseconds(20));
    }
    simulation_.Heal();
    EXPECT_TRUE(simulation_.RunUntil([this] { return AllAnswer(); }, seconds(10)))
        << "the directory does not answer";
    held_.clear();
    simulation_.RunFor(kDeadline);  // no increment is under way any more
    for (int counter = 0; counter < kCounters; ++counter) CheckTotal(counter);
  }
  const std::string& story() const { return simulation_.story(); }

 private:
  struct Held {
    int node;
    uint64_t process;
    Registration registration;
  };

  KindTable Kinds() {
    KindTable kinds;
    const auto make = [this](const StartArguments& start) {
      return std::make_unique<Counter>(store_, accounts_[start.name.text()]);
    };
    EXPECT_TRUE(kinds
                    .Add({.path = *Path::Parse("sim/counter"),
                          .factory = KindFactory(make),
                          .activation = Activation::OnCall(seconds(5))})
                    .ok());
    return kinds;
  }
  static std::string CounterName(int number) { return absl::StrCat("sim/counter/", number); }
  int AnyNode() {
    for (;;) {
      const int node =
          static_cast<int>(simulation_.random().Below(static_cast<uint64_t>(simulation_.size())));
      if (simulation_.runs(node)) return node;
      if (simulation_.random().OneIn(50)) return -1;  // perhaps none does
    }
  }

  void Increment() {
    const int node = AnyNode();
    if (node < 0) return;
    const std::string name = CounterName(static_cast<int>(simulation_.random().Below(kCounters)));
    Account& account = accounts_[name];
    ++account.asked;
    CallPolicy policy;
    policy.deadline = kDeadline;
    simulation_.actors(node)
        .To(name, policy)
        .Call(kAdd, 1, [&account](const absl::StatusOr<Answer<int64_t>>& total) {
          if (total.ok()) {
            ++account.acknowledged;
          } else if (IsSafeToRetry(total.status())) {
            --account.asked;
          }
        });
  }

  // Somebody tries to get a lock, or gives his back.
  void Contend() {
    const auto lock = *Name::Parse(absl::StrCat("sim/lock/", simulation_.random().Below(kLocks)));
    const int node = AnyNode();
    if (node < 0) return;
    for (auto held = held_.begin(); held != held_.end(); ++held) {
      if (held->node == node && held->registration.entry().name == lock) {
        held_.erase(held);
        return;
      }
    }
    simulation_.directory(node).Register(
        lock, Holding::kExclusive, {}, seconds(3),
        [this, lock, node,
         process = simulation_.process(node)](absl::StatusOr<Registration> registered) {
          if (!registered.ok()) return;
          for (const Held& other : held_) {
            if (other.registration.entry().name != lock) continue;
            const bool lives = simulation_.process(other.node) == other.process;
            EXPECT_FALSE(lives && other.registration.token().valid())
                << lock.text() << " is held by " << other.node << " and " << node;
          }
          uint64_t& newest = newest_[lock];
          EXPECT_GT(registered->epoch(), newest) << lock.text();
          newest = std::max(newest, registered->epoch());
          held_.push_back({node, process, *std::move(registered)});
        });
  }

  bool AllAnswer() {
    // Asked anew until each has answered once.
    for (int node = 0; node < simulation_.size(); ++node) {
      if (answered_.contains(node) || !asked_.insert(node).second) continue;
      simulation_.directory(node).Resolve(Selector::Under(*Path::Parse("sys")), milliseconds(500),
                                          [this, node](const absl::StatusOr<Resolution>& found) {
                                            asked_.erase(node);
                                            if (found.ok() && !found->stale) answered_.insert(node);
                                          });
    }
    return answered_.size() == static_cast<size_t>(simulation_.size());
  }

  void CheckTotal(int counter) {
    const std::string name = CounterName(counter);
    CallPolicy patient;
    patient.deadline = seconds(60);
    patient.attempts = 100;
    patient.wait_for_holder = true;
    std::optional<absl::StatusOr<Answer<int64_t>>> total;
    simulation_.actors(0)
        .To(name, patient)
        .Call(kAdd, 0,
              [&total](absl::StatusOr<Answer<int64_t>> answer) { total = std::move(answer); });
    ASSERT_TRUE(simulation_.RunUntil([&total] { return total.has_value(); }, seconds(70)));
    ASSERT_TRUE(total->ok()) << name << ": " << total->status();
    const Account& account = accounts_[name];
    EXPECT_GE((*total)->value, account.acknowledged) << name << " has lost increments";
    EXPECT_LE((*total)->value, account.asked) << name << " has counted some twice";
  }

  const std::shared_ptr<StateStore> store_ = MakeMemoryStateStore();
  std::map<std::string, Account> accounts_;
  std::map<Name, uint64_t> newest_;  // epoch
  std::set<int> asked_, answered_;
  testing::Simulation simulation_;
  std::vector<Held> held_;
};

TEST(SimulationTest, WhateverHappens_NothingIsHeldTwice_AndNothingIsLost) {
  for (const uint64_t seed : testing::Seeds(kSanitized ? 4 : 20)) {
    RandomRun run(seed);
    EXPECT_NO_THROW(run.Go());
    ASSERT_FALSE(::testing::Test::HasFailure())
        << "again: GRID_SEEDS=" << seed << "-" << seed << "\n"
        << run.story();
  }
}

}  // namespace
}  // namespace grid
