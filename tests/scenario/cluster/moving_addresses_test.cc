// Clusters whose addresses move: to other members, to other clusters, and to a replacement of a member
// that still runs. No call may run on the wrong node, no name may be held twice, and the healthy
// majority must keep its names. tools/soak runs it for as long as it is told.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/testing/simulation.h"
#include "handlers/single_handler.h"
#include "tests/sanitized.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/run_seeds.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// The request has the name that the caller has sent it to.
constexpr SingleHandler<std::string, NoPayload> kCheckName{HandlerId{100}};

class MovingAddressesRun {
 public:
  enum Fault { kSwap, kOtherCluster, kLoneNode, kReplacement, kWrongToken, kFaults };

  explicit MovingAddressesRun(uint64_t seed)
      : fault_(seed % kFaults),
        size_(seed / kFaults % 2 == 0 ? 5 : 3),
        lease_(seconds(3 + seed % 13)),
        simulation_(Options(seed)) {
    for (int name = 0; name < size_; ++name) machine_.push_back(name);
  }

  void Go() {
    simulation_.Start(kClient);
    Settle();
    if (::testing::Test::HasFailure()) return;
    // More often than not the leader is hit.
    const int victim = random().OneIn(2) ? Leader() : static_cast<int>(random().Below(Size()));
    if (fault_ == kSwap) SwapAddresses(victim);
    if (fault_ == kOtherCluster || fault_ == kLoneNode) ReuseAddress(victim, fault_ == kLoneNode);
    if (fault_ == kReplacement) Replace(victim);
    if (fault_ == kWrongToken) RestartWithWrongToken();
    Settle();
  }
  const std::string& story() const { return simulation_.story(); }

 private:
  static constexpr int kSpare = 5, kSecondSpare = 6, kClient = 7;

  testing::SimulationOptions Options(uint64_t seed) {
    testing::SimulationOptions options{.nodes = kClient + 1, .seed = seed, .drift = 0.2};
    options.node.lease = lease_;
    options.node.manager.token = "current";
    options.members = Names();
    options.clients = {kClient};
    options.setup = [this](int node, Manager& manager) {
      const auto check = [this, node, self = manager.local()](const std::string& name) {
        EXPECT_EQ(name, self) << "a call has run on another node";
        EXPECT_FALSE(foreign_.contains(node)) << "a call has run in another cluster";
        return NoPayload();
      };
      EXPECT_TRUE(kCheckName.Register(manager, check, {.run_on = RunOn::kIoThread}).ok());
    };
    return options;
  }
  std::vector<int> Names() const {
    std::vector<int> names(Size());
    std::iota(names.begin(), names.end(), 0);
    return names;
  }
  size_t Size() const { return static_cast<size_t>(size_); }
  testing::Random& random() { return simulation_.random(); }
  int& MachineOf(int name) { return machine_[static_cast<size_t>(name)]; }
  int Leader() { return simulation_.Leaders().at(0); }
  Duration Some(Duration most) { return random().Between(Duration(0), most); }

  // --- Faults ---

  void Crash(int name) {
    own_.erase(MachineOf(name));
    locks_.erase(MachineOf(name));
    simulation_.Crash(MachineOf(name));
  }
  void StartOn(int name, int machine) {
    MachineOf(name) = machine;
    simulation_.SetName(machine, name);
    simulation_.SetMembers(machine, Names());
    simulation_.Start(machine);
  }

  // Two members come back with each other's addresses, or one with a new address. DNS lags.
  void SwapAddresses(int first) {
    const int second = size_ == 5 ? (first + 1 + static_cast<int>(random().Below(4))) % 5 : kSpare;
    Crash(first);
    if (second != kSpare) Crash(second);
    Run(Some(seconds(2)));
    StartOn(first, second);
    if (second != kSpare) StartOn(second, first);
    Run(Some(lease_ + seconds(5)));
    simulation_.SetAddress(first, second);
    if (second != kSpare) simulation_.SetAddress(second, first);
  }

  // The address of a dead member goes to another cluster, which may also use the member's name.
  void ReuseAddress(int victim, bool lone) {
    Crash(victim);
    Run(Some(seconds(2)));
    const int name = lone && random().OneIn(2) ? kSpare : victim;
    const std::vector<int> members =
        lone ? std::vector{name} : std::vector{name, kSpare, kSecondSpare};
    foreign_ = lone ? std::set{victim} : std::set{victim, kSpare, kSecondSpare};
    simulation_.SetName(victim, name);
    for (const int machine : foreign_) {
      simulation_.SetMembers(machine, members);
      simulation_.Start(machine);
    }
    Run(lease_ + seconds(3));
    for (const int machine : foreign_) simulation_.Crash(machine);
    foreign_.clear();
    StartOn(victim, victim);
  }

  // A member loses its network and goes on running, and another machine starts one under its name.
  void Replace(int victim) {
    if (!random().OneIn(4)) HoldLock(victim);
    own_.erase(victim);
    for (int other = 0; other < simulation_.size(); ++other) {
      if (other != victim) simulation_.SetCut(victim, other, true);
    }
    Run(Some(lease_ / 5));
    simulation_.SetAddress(victim, kSpare);
    StartOn(victim, kSpare);
    // The next leader must know of the earlier process too.
    const std::vector<int> leaders = simulation_.Leaders();
    if (size_ == 5 && !leaders.empty() && leaders[0] != victim && random().OneIn(2)) {
      Run(Some(seconds(1)));
      own_.erase(leaders[0]);
      locks_.erase(leaders[0]);
      simulation_.Stop(leaders[0]);
      simulation_.Start(leaders[0]);
    }
    Run(lease_ + seconds(2));
    locks_.erase(victim);
    simulation_.Crash(victim);
  }

  // One member stays outside, and then the leader fails if that leaves a majority.
  void RestartWithWrongToken() {
    const int leader = Leader();
    const int odd = (leader + 1 + static_cast<int>(random().Below(Size() - 1))) % size_;
    Crash(odd);
    simulation_.SetToken(odd, "outdated");
    StartOn(odd, odd);
    Run(Some(seconds(4)));
    if (size_ == 5) Crash(leader);
    Run(lease_ + seconds(2));
    Crash(odd);
    simulation_.SetToken(odd, "current");
    StartOn(odd, odd);
    if (size_ == 5) StartOn(leader, leader);
  }

  // --- Load and checks ---

  void Run(Duration time) {
    const TimePoint end = simulation_.cluster().Now() + time;
    while (simulation_.cluster().Now() < end) {
      const int machine = MachineOf(static_cast<int>(random().Below(Size())));
      const bool member = simulation_.runs(machine) && !foreign_.contains(machine);
      const int from = member && !random().OneIn(3) ? machine : kClient;
      const std::string& to = simulation_.cluster().name(static_cast<int>(random().Below(Size())));
      kCheckName.Call(simulation_.cluster().manager(from).Connection(to), to, {},
                      [](const absl::StatusOr<NoPayload>&) {});
      if (member) Contend(machine);
      simulation_.RunFor(milliseconds(100));
    }
  }

  void Contend(int machine) {
    simulation_.directory(machine).Register(
        *Name::Parse("sim/lock/0"), Holding::kExclusive, {}, seconds(1),
        [this, machine](absl::StatusOr<Registration> registered) {
          if (!registered.ok()) return;
          for (const auto& [holder, lock] : locks_) {
            EXPECT_FALSE(lock.token().valid()) << "held by " << holder << " and " << machine;
          }
          locks_[machine] = *std::move(registered);
        });
  }
  void HoldLock(int machine) {
    simulation_.RunFor(milliseconds(100));
    locks_.clear();
    simulation_.RunFor(milliseconds(100));
    Contend(machine);
    simulation_.RunFor(milliseconds(100));
    EXPECT_TRUE(locks_.contains(machine));
  }

  // Checks the names of the members that were not disturbed, and waits until all nodes are ready.
  void Settle() {
    std::string waiting;
    const auto all_ready = [&] {
      waiting.clear();
      for (size_t i = 0; i <= Size(); ++i) {
        const int machine = i < Size() ? machine_[i] : kClient;
        const absl::Status ready = simulation_.parts(machine).Ready();
        if (!ready.ok()) absl::StrAppend(&waiting, machine, ": ", ready.message(), "\n");
      }
      return waiting.empty();
    };
    for (int i = 0; i < 200 && !all_ready(); ++i) Run(milliseconds(200));
    ASSERT_EQ(waiting, "");
    for (const int machine : machine_) {
      if (own_.contains(machine)) {
        EXPECT_TRUE(own_[machine].token().valid())
            << machine << ": " << own_[machine].token().why();
        continue;
      }
      simulation_.directory(machine).Register(
          *Name::Parse(absl::StrCat("sim/own/", ++registered_)), Holding::kExclusive, {},
          seconds(40), [this, machine](absl::StatusOr<Registration> registered) {
            if (registered.ok()) own_[machine] = *std::move(registered);
          });
      ASSERT_TRUE(simulation_.RunUntil([&] { return own_.contains(machine); }, seconds(40)));
    }
    Run(Some(seconds(2)));
  }

  const uint64_t fault_;
  const int size_;
  const milliseconds lease_;
  std::vector<int> machine_;  // by name
  std::set<int> foreign_;     // machines whose processes belong to another cluster
  CheckedSimulation simulation_;
  std::map<int, Registration> own_, locks_;  // by machine
  int registered_ = 0;
};

TEST(SimulationTest, MovingAddressesDoNoHarm) {
  RunSeeds<MovingAddressesRun>(kSanitized ? 10 : 40);
}

}  // namespace
}  // namespace grid
