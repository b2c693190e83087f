#include "grid/directory/internal/succession.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/testing/random.h"
#include "grid/testing/seeds.h"
#include "tests/sanitized.h"

namespace grid::internal {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Hosts in memory, without anything but their Succession. Each has a clock of its own rate, and a
// wall clock that is wrong by up to `wall_error`. Links keep the order of messages, as connections
// do; a fault loses all that is on its way.
class Hosts {
 public:
  Hosts(size_t count, uint64_t seed, Duration wall_error = seconds(1))
      : random_(seed), hosts_(count), cut_(count * count) {
    for (size_t host = 0; host < count; ++host) {
      hosts_[host].rate = 0.955 + 0.01 * static_cast<double>(random_.Below(10));
      hosts_[host].wall_error = random_.Between(-wall_error, wall_error);
      Start(host);
    }
  }

  size_t size() const { return hosts_.size(); }
  testing::Random& random() { return random_; }
  void Start(size_t host) {
    Host& one = hosts_[host];
    one.succession.emplace(SuccessionOptions{.hosts = size(), .self = host}, ClockOf(host));
    one.epoch = 0;
    Plan(host);
  }
  void Crash(size_t host) {
    hosts_[host].succession.reset();
    ++hosts_[host].process;
  }
  bool running(size_t host) const { return hosts_[host].succession.has_value(); }
  // Whatever it should do waits.
  void Pause(size_t host, bool paused) {
    hosts_[host].paused = paused;
    if (paused) return;
    for (auto& event : std::exchange(hosts_[host].held_back, {})) At(now_, host, std::move(event));
  }
  // One way.
  void Cut(size_t from, size_t to, bool cut) {
    cut_[from * size() + to] = cut;
    ++hosts_[to].connection[from];
  }
  void Heal() {
    for (size_t host = 0; host < size(); ++host) {
      if (hosts_[host].paused) Pause(host, false);
      if (!running(host)) Start(host);
      for (size_t to = 0; to < size(); ++to) Cut(host, to, false);
    }
  }

  void RunFor(Duration duration) {
    const TimePoint end = now_ + duration;
    while (!events_.empty() && events_.begin()->first <= end) {
      auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
      Check();
    }
    now_ = end;
    Check();
  }
  std::optional<size_t> Keeper() const {
    for (size_t host = 0; host < size(); ++host) {
      if (Keeps(host) && !hosts_[host].paused) return host;
    }
    return std::nullopt;
  }
  Succession& At(size_t host) { return *hosts_[host].succession; }
  TimePoint ClockOf(size_t host) const {
    return TimePoint() +
           std::chrono::duration_cast<Duration>((now_ - TimePoint()) * hosts_[host].rate);
  }
  uint64_t given_out() const { return given_out_; }
  void set_old_release(size_t host) { hosts_[host].old_release = true; }

 private:
  struct Host {
    double rate = 1;
    Duration wall_error = {};
    std::optional<Succession> succession = {};
    uint64_t process = 0;
    bool paused = false;
    bool old_release = false;
    uint64_t epoch = 0;  // given out last; 0: does not keep the directory
    std::vector<std::function<void()>> held_back = {};
    std::map<size_t, uint64_t> connection = {};     // by sender
    std::map<size_t, TimePoint> last_arrival = {};  // by sender
  };

  bool Keeps(size_t host) const {
    return running(host) && hosts_[host].succession->until() > ClockOf(host);
  }
  // Runs `event` on `host`, if its process still runs by then.
  void At(TimePoint at, size_t host, std::function<void()> event) {
    events_.emplace(at, [this, host, process = hosts_[host].process, event = std::move(event)] {
      if (!running(host) || hosts_[host].process != process) return;
      hosts_[host].paused ? hosts_[host].held_back.push_back(event) : event();
    });
  }
  void Plan(size_t host) {
    const double left = static_cast<double>((At(host).next() - ClockOf(host)).count());
    const Duration wait(static_cast<int64_t>(left / hosts_[host].rate) + 1);
    const uint64_t plan = ++plans_[host];
    At(now_ + std::max(wait, Duration(1)), host, [this, host, plan] {
      if (plans_[host] == plan) Round(host);
    });
  }
  void Round(size_t host) {
    const TimePoint asked = ClockOf(host);
    // What the keeper gives out from now on.
    const PromiseCall call = At(host).Ask(Keeps(host) ? hosts_[host].epoch + 100 : 0, asked);
    for (size_t to = 0; to < size(); ++to) {
      if (to == host) continue;
      Send(host, to, [this, host, to, call, asked] {
        if (hosts_[to].old_release) {
          return Send(to, host, [this, host, to, call, asked] {
            At(host).OnOldRelease(to, call, asked, ClockOf(host));
          });
        }
        const PromiseAnswer answer = At(to).OnAsked(host, call, ClockOf(to));
        Plan(to);
        Send(to, host, [this, host, to, call, answer, asked] {
          At(host).OnAnswer(to, call, answer, asked, ClockOf(host));
          Plan(host);
        });
      });
    }
    Plan(host);
  }
  void Send(size_t from, size_t to, std::function<void()> event) {
    if (cut_[from * size() + to]) return;
    const Duration latency = random_.OneIn(50) ? random_.Between(milliseconds(1), milliseconds(900))
                                               : random_.Between(milliseconds(0), milliseconds(5));
    TimePoint& last = hosts_[to].last_arrival[from];
    last = std::max(last, now_ + latency);
    At(last, to,
       [this, from, to, connection = hosts_[to].connection[from], event = std::move(event)] {
         if (hosts_[to].connection[from] == connection) event();
       });
  }
  // One host at most keeps the directory, and epochs only grow.
  void Check() {
    size_t keepers = 0;
    for (size_t host = 0; host < size(); ++host) {
      Host& one = hosts_[host];
      if (!Keeps(host)) {
        one.epoch = 0;
        continue;
      }
      ++keepers;
      if (one.epoch == 0) {
        const auto wall = std::chrono::duration_cast<std::chrono::microseconds>(
            now_.time_since_epoch() + one.wall_error);
        one.epoch = std::max(At(host).epochs(), static_cast<uint64_t>(wall.count()));
      }
      if (one.paused || one.epoch >= At(host).reserved() || !random_.OneIn(4)) continue;
      ASSERT_GT(++one.epoch, given_out_) << "by host " << host;
      given_out_ = one.epoch;
    }
    ASSERT_LE(keepers, 1u);
  }

  testing::Random random_;
  TimePoint now_ = TimePoint() + std::chrono::hours(10'000);
  std::vector<Host> hosts_;
  std::vector<bool> cut_;
  std::map<size_t, uint64_t> plans_;
  std::multimap<TimePoint, std::function<void()>> events_;
  uint64_t given_out_ = 0;
};

TEST(SuccessionTest, FirstStart_TheFirstHostKeepsTheDirectoryAtOnce) {
  Hosts hosts(3, 1);
  hosts.RunFor(milliseconds(50));
  EXPECT_EQ(hosts.Keeper(), 0u);
  hosts.RunFor(seconds(60));
  EXPECT_EQ(hosts.Keeper(), 0u);
}

TEST(SuccessionTest, FirstStart_HostsThatReachEachOtherLater_DoNotWaitForARound) {
  Hosts hosts(3, 1);
  for (const size_t other : {1, 2}) hosts.Cut(0, other, true);
  hosts.RunFor(milliseconds(1500));
  EXPECT_EQ(hosts.Keeper(), std::nullopt);
  hosts.Heal();
  hosts.RunFor(milliseconds(200));
  EXPECT_TRUE(hosts.Keeper().has_value());
}

TEST(SuccessionTest, FirstStart_WithoutTheFirstHost_TakesAPromise) {
  Hosts hosts(3, 1);
  hosts.Crash(0);
  hosts.RunFor(seconds(3));
  EXPECT_EQ(hosts.Keeper(), std::nullopt);
  hosts.RunFor(seconds(4));
  EXPECT_EQ(hosts.Keeper(), 1u);
}

TEST(SuccessionTest, KeeperDies_TheNextTakesOver_AndKeepsTheDirectoryWhenItIsBack) {
  Hosts hosts(5, 1);
  hosts.RunFor(seconds(10));
  hosts.Crash(0);
  hosts.RunFor(seconds(7));
  EXPECT_EQ(hosts.Keeper(), 1u);
  hosts.Start(0);
  hosts.RunFor(seconds(30));
  EXPECT_EQ(hosts.Keeper(), 1u);
}

TEST(SuccessionTest, AHostDiesRightAfterTheFirstStart_TheKeeperGoesOn) {
  Hosts hosts(3, 1);
  hosts.RunFor(seconds(1));
  EXPECT_EQ(hosts.Keeper(), 0u);
  hosts.Crash(1);
  for (int round = 0; round < 100; ++round) {
    hosts.RunFor(milliseconds(100));
    ASSERT_EQ(hosts.Keeper(), 0u) << round;
  }
}

TEST(SuccessionTest, Minority_KeepsNothing) {
  Hosts hosts(3, 1);
  hosts.RunFor(seconds(10));
  hosts.Crash(1);
  hosts.RunFor(seconds(10));
  EXPECT_EQ(hosts.Keeper(), 0u);
  hosts.Crash(2);
  hosts.RunFor(seconds(10));
  EXPECT_EQ(hosts.Keeper(), std::nullopt);
  hosts.Start(1);
  hosts.RunFor(seconds(10));
  EXPECT_EQ(hosts.Keeper(), 0u);
}

TEST(SuccessionTest, Leaving_HandsItOverWithinARound) {
  Hosts hosts(3, 1);
  hosts.RunFor(seconds(10));
  hosts.At(0).Leave();
  hosts.RunFor(seconds(3));
  EXPECT_EQ(hosts.Keeper(), 1u);
}

// On connections of their own, answers may overtake each other.
TEST(SuccessionTest, PromisesOfBeforeTheHandOver_CountNoMore) {
  const TimePoint start(seconds(100)), now = start + seconds(10);
  Succession first({.hosts = 3, .self = 0}, start);
  const PromiseAnswer free{};
  for (const size_t host : {1, 2}) first.OnAnswer(host, {}, free, now, now);
  const PromiseCall call = first.Ask(0, now);
  ASSERT_TRUE(call.wanted);
  const PromiseAnswer promise{.promised = true};
  first.OnAnswer(1, call, promise, now, now);
  EXPECT_GT(first.until(), now);
  first.Leave();
  EXPECT_FALSE(first.Ask(0, now + seconds(1)).wanted);
  for (const size_t host : {1, 2}) first.OnAnswer(host, call, promise, now, now);
  EXPECT_LT(first.until(), now);
}

TEST(SuccessionTest, APromiseTellsTheEpochs_AndAReservationNeedsAMajority) {
  const TimePoint start(seconds(100)), now = start + seconds(10);
  Succession first({.hosts = 3, .self = 0}, start), second({.hosts = 3, .self = 1}, start);
  second.OnAsked(2, {.epochs = 500}, now);  // by the keeper before, which the first never heard
  first.OnAnswer(1, {}, second.OnAsked(0, {}, now), now, now);
  EXPECT_EQ(first.epochs(), 500u);
  const PromiseCall call = first.Ask(600, now);
  EXPECT_EQ(first.reserved(), 0u);
  first.OnAnswer(1, call, second.OnAsked(0, call, now), now, now);
  EXPECT_EQ(first.reserved(), 600u);
}

TEST(SuccessionTest, AFirstHostOfTheLastReleaseIsTheKeeper) {
  const TimePoint start(seconds(100)), now = start + seconds(10);
  Succession second({.hosts = 3, .self = 1}, start);
  const PromiseCall call = second.Ask(0, now);
  EXPECT_EQ(second.keeper(now), std::nullopt);
  second.OnOldRelease(0, call, now, now);
  EXPECT_EQ(second.keeper(now), 0u);
  EXPECT_EQ(second.keeper(now + seconds(30)), std::nullopt);
}

TEST(SuccessionTest, WhileAnOldReleaseIsThere_OnlyTheFirstHostKeepsTheDirectory) {
  Hosts hosts(3, 1);
  hosts.set_old_release(2);
  hosts.RunFor(seconds(10));
  EXPECT_EQ(hosts.Keeper(), 0u);
  hosts.Crash(0);
  hosts.RunFor(seconds(20));
  EXPECT_EQ(hosts.Keeper(), std::nullopt);
  hosts.Start(0);
  hosts.RunFor(seconds(10));
  EXPECT_EQ(hosts.Keeper(), 0u);
}

// Crashes, restarts, pauses and cut links, one after another; then all is well again.
void Disturb(Hosts& hosts, bool restarts) {
  testing::Random& random = hosts.random();
  const size_t host = random.Below(hosts.size()), other = random.Below(hosts.size());
  switch (random.Below(8)) {
    case 0:
      if (restarts && hosts.running(host)) return hosts.Crash(host);
      [[fallthrough]];
    case 1:
    case 2:
      if (!hosts.running(host)) hosts.Start(host);
      return;
    case 3:
      return hosts.Pause(host, random.OneIn(2));
    case 4:
      return hosts.Cut(host, other, true);
    case 5:
      hosts.Cut(host, other, true);
      return hosts.Cut(other, host, true);
    case 6:
      for (size_t to = 0; to < hosts.size(); ++to) {
        if (to % 2 != host % 2) hosts.Cut(host, to, true);
      }
      return;
    default:
      hosts.Cut(host, other, false);
      return hosts.Cut(other, host, false);
  }
}

void TestFaults(uint64_t seed, Duration wall_error, bool restarts) {
  SCOPED_TRACE("seed " + std::to_string(seed));
  Hosts hosts(3 + 2 * (seed % 4), seed, wall_error);
  for (int fault = 0; fault < 60; ++fault) {
    hosts.RunFor(hosts.random().Between(milliseconds(10), seconds(4)));
    Disturb(hosts, restarts);
  }
  hosts.Heal();
  hosts.RunFor(seconds(10));
  ASSERT_TRUE(hosts.Keeper().has_value());
}

TEST(SuccessionTest, Faults_OneKeeperAtATime_AndOneAgainWithinTenSeconds) {
  for (const uint64_t seed : testing::Seeds(kSanitized ? 4 : 40)) {
    TestFaults(seed, seconds(1), true);
    ASSERT_FALSE(HasFailure());
  }
}

// Hosts that remember need no clocks.
TEST(SuccessionTest, FaultsWithoutRestarts_EpochsGrowWhateverTheWallClocksSay) {
  for (const uint64_t seed : testing::Seeds(kSanitized ? 4 : 40)) {
    TestFaults(seed, std::chrono::hours(5'000), false);
    ASSERT_FALSE(HasFailure());
  }
}

}  // namespace
}  // namespace grid::internal
