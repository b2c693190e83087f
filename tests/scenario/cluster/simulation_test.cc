// Whole clusters under random faults: what must hold whatever happens, and what must work again
// within seconds once it is over. tools/soak runs it for as long as it is told.
#include "grid/testing/simulation.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <numeric>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/kind_factory.h"
#include "grid/directory/state_store.h"
#include "grid/node/reports/member_report.h"
#include "tests/sanitized.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/run_seeds.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr MessageType<int64_t, int64_t> kAdd{"simulation.add"};

constexpr int kCounters = 8;
constexpr int kLocks = 4;
// The drift that the manual allows: the rates 0.9 and 1.1 differ by just under a fifth.
constexpr double kDrift = 0.2;
constexpr milliseconds kDeadline{5'000};  // of an increment

// What the test knows of a counter.
struct Account {
  int64_t asked = 0;  // what may have been added
  int64_t acknowledged = 0;
  std::set<uint64_t> epochs = {};  // of its activations
};

// A virtual actor whose state outlives it.
class SimulatedCounter final : public Actor {
 public:
  SimulatedCounter(std::shared_ptr<StateStore> store, Account& account)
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
      : dns_(seed % 4 == 0), sets_clocks_back_(seed % 3 == 0), simulation_(Options(seed)) {}

  // Faults, operations and calls for a minute and a half, and then what has to work again.
  void Go() {
    simulation_.RunFor(seconds(dns_ ? 20 : 2));
    for (int step = 0; step < 900 && !::testing::Test::HasFailure(); ++step) {
      if (simulation_.random().OneIn(25)) simulation_.ChangeFaults();
      if (simulation_.random().OneIn(60)) Operate();
      if (simulation_.random().OneIn(2)) Increment();
      if (simulation_.random().OneIn(2)) Contend();
      simulation_.RunFor(milliseconds(100));
      ASSERT_LE(simulation_.Leaders().size(), 1u);
    }
    simulation_.Heal();
    FinishChangeOfLists();
    EXPECT_TRUE(simulation_.RunUntil([this] { return AllAnswer(); }, seconds(15)))
        << "the directory does not answer\n"
        << LeadersByNode();
    // A new leader may wait for a whole lease before the members can register again.
    simulation_.RunFor(seconds(20));
    EXPECT_TRUE(AllUp());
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

  testing::SimulationOptions Options(uint64_t seed) {
    testing::SimulationOptions options{
        .nodes = 3 + static_cast<int>(seed % 5), .seed = seed, .drift = kDrift, .kinds = [this] {
          return Kinds();
        }};
    if (dns_) {
      options.node.members = {absl::StrCat("dns://", testing::Simulation::kDnsSeed)};
      options.node.voters = {"node0:9000", "node1:9000", "node2:9000"};
    }
    return options;
  }

  // What an operator does, whatever the faults are. Lists differ by the last node at most, which is
  // the limit for changes during partitions.
  void Operate() {
    testing::Random& random = simulation_.random();
    const int last = simulation_.size() - 1;
    const int node = AnyNode();
    if (node < 0) return;
    if (dns_ || last < 3 || random.OneIn(2)) {
      simulation_.Stop(node);
      if (sets_clocks_back_) simulation_.StepClock(node, -seconds(random.Between(1, 20)));
      return simulation_.Start(node);
    }
    // The last node stays in one list, so that a restart of all others does not forget it.
    std::vector<int> members(static_cast<size_t>(node == 0 ? last + 1 : last + random.OneIn(2)));
    std::iota(members.begin(), members.end(), 0);
    simulation_.SetMembers(node, members);
  }

  // A leader does not admit a node that its list lacks.
  void FinishChangeOfLists() {
    std::vector<int> members(static_cast<size_t>(simulation_.size()));
    std::iota(members.begin(), members.end(), 0);
    for (int node = 0; !dns_ && node < simulation_.size(); ++node) {
      simulation_.SetMembers(node, members);
    }
  }

  KindTable Kinds() {
    KindTable kinds;
    const auto make = [this](const StartArguments& start) {
      return std::make_unique<SimulatedCounter>(store_, accounts_[start.name.text()]);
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
          // Voters that restart with their clocks set back may issue smaller epochs. The counters
          // must get past the fences of their state all the same.
          EXPECT_TRUE(sets_clocks_back_ || registered->epoch() > newest) << lock.text();
          newest = std::max(newest, registered->epoch());
          held_.push_back({node, process, *std::move(registered)});
        });
  }

  std::string LeadersByNode() {
    std::string text;
    for (int node = 0; node < simulation_.size(); ++node) {
      const internal::DirectoryReport report = simulation_.parts(node).ReportDirectory();
      absl::StrAppend(&text, node, answered_.contains(node) ? "" : " (no answer)", " follows ",
                      report.leader, " ", report.problem, "\n");
    }
    return text;
  }

  bool AllUp() {
    const auto view = simulation_.members(0).View();
    return std::count_if(view->members.begin(), view->members.end(), [](const Member& member) {
             return member.state == MemberState::kUp;
           }) == simulation_.size();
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

  const bool dns_, sets_clocks_back_;
  const std::shared_ptr<StateStore> store_ = MakeMemoryStateStore();
  std::map<std::string, Account> accounts_;
  std::map<Name, uint64_t> newest_;  // epoch
  std::set<int> asked_, answered_;
  CheckedSimulation simulation_;
  std::vector<Held> held_;
};

TEST(SimulationTest, WhateverHappens_NothingIsHeldTwice_AndNothingIsLost) {
  RunSeeds<RandomRun>(kSanitized ? 4 : 20);
}

// One disturbance after the other, each of which leaves a healthy majority. Every member holds a name,
// and must keep it unless it is disturbed itself.
class HealthyRun {
 public:
  explicit HealthyRun(uint64_t seed)
      : members_(FirstMembers(seed)),
        simulation_({.nodes = kNodes, .seed = seed, .drift = kDrift, .members = members_}) {}

  void Go() {
    Settle();
    for (int step = 0; step < 3 && !::testing::Test::HasFailure(); ++step) {
      simulation_.RunFor(random().Between(Duration(0), Duration(seconds(3))));
      switch (random().Below(5)) {
        case 0:
          Grow();
          break;
        case 1:
          Shrink();
          break;
        case 2:
          for (const int node : members_) Restart(node);
          break;
        default:
          FailMinority();
      }
      Settle();
    }
  }
  const std::string& story() const { return simulation_.story(); }

 private:
  static constexpr int kNodes = 6;

  // One to five, so that a new member may sort first or last.
  static std::vector<int> FirstMembers(uint64_t seed) {
    std::vector<int> members(1 + seed % 5);
    std::iota(members.begin(), members.end(), static_cast<int>(seed / 5 % 2));
    return members;
  }
  testing::Random& random() { return simulation_.random(); }
  void Pause() { simulation_.RunFor(random().Between(Duration(0), Duration(seconds(1)))); }

  // Waits until every member has its name, and then checks the names that had to survive.
  void Settle() {
    for (const int node : members_) {
      if (names_.contains(node)) continue;
      const auto held = std::make_shared<std::optional<absl::StatusOr<Registration>>>();
      simulation_.directory(node).Register(
          *Name::Parse(absl::StrCat("sim/own/", node, "-", ++registered_)), Holding::kExclusive, {},
          seconds(40), [held](absl::StatusOr<Registration> result) { *held = std::move(result); });
      ASSERT_TRUE(simulation_.RunUntil([&] { return held->has_value(); }, seconds(60)));
      ASSERT_TRUE((*held)->ok()) << node << ": " << (*held)->status();
      names_[node] = std::move(***held);
    }
    simulation_.RunFor(seconds(12));
    EXPECT_EQ(simulation_.Leaders().size(), 1u);
    for (const auto& [node, name] : names_) {
      EXPECT_TRUE(name.token().valid()) << node << ": " << name.token().why();
    }
  }

  void Restart(int node) {
    names_.erase(node);
    simulation_.Stop(node);
    if (random().OneIn(3)) simulation_.StepClock(node, -seconds(30));
    Pause();
    simulation_.Start(node);
    const auto is_up = [&] {
      return std::all_of(members_.begin(), members_.end(), [&](int observer) {
        const auto view = simulation_.members(observer).View();
        const Member* const member = view->Find(simulation_.cluster().name(node));
        return member != nullptr && member->state == MemberState::kUp;
      });
    };
    // The next one restarts as soon as this one is up.
    for (int i = 0; i < 300 && !is_up(); ++i) simulation_.RunFor(milliseconds(100));
    EXPECT_TRUE(is_up()) << node;
  }

  // Each as the manual says.
  void Grow() {
    std::vector<int> unused;
    for (int node = 0; node < kNodes; ++node) {
      if (std::count(members_.begin(), members_.end(), node) == 0) unused.push_back(node);
    }
    if (unused.empty()) return;
    const int added = unused[random().Below(unused.size())];
    members_.push_back(added);
    simulation_.SetMembers(added, members_);
    simulation_.Start(added);
    Reload();
  }
  void Shrink() {
    if (members_.size() == 1) return;
    const int removed = members_[random().Below(members_.size())];
    std::erase(members_, removed);
    names_.erase(removed);
    Reload();
    simulation_.Stop(removed);
  }
  void Reload() {
    for (const int node : members_) {
      Pause();
      simulation_.SetMembers(node, members_);
    }
    Pause();
  }

  // The leader and as many others as may fail crash, hang or are cut off at one moment.
  void FailMinority() {
    if (members_.size() < 3) return;
    std::set<int> few = {simulation_.Leaders().at(0)};
    while (few.size() < (members_.size() - 1) / 2)
      few.insert(members_[random().Below(members_.size())]);
    const uint64_t how = random().Below(3);
    for (const int node : few) {
      names_.erase(node);
      if (how == 0) simulation_.Crash(node);
      if (how == 1) simulation_.SetSuspended(node, true);
      for (const int other : members_) {
        if (how == 2 && !few.contains(other)) simulation_.SetCut(node, other, true);
      }
    }
    simulation_.RunFor(random().Between(Duration(seconds(1)), Duration(seconds(30))));
    simulation_.Heal();
    // Those that were declared down learn of it, and lose what they would register before that.
    simulation_.RunFor(seconds(15));
  }

  std::vector<int> members_;
  CheckedSimulation simulation_;
  std::map<int, Registration> names_;
  int registered_ = 0;
};

TEST(SimulationTest, HealthyHoldersKeepTheirNames) { RunSeeds<HealthyRun>(kSanitized ? 4 : 20); }

}  // namespace
}  // namespace grid
