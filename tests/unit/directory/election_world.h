// ElectionWorld: members in memory that have nothing but their Election. Each has a clock of its own
// rate. Links keep the order of messages, as connections do, and a cut loses what is on its way.
// After every event it checks that one member at most leads, and that epochs only grow.
#ifndef GRID_TESTS_UNIT_DIRECTORY_ELECTION_WORLD_H_
#define GRID_TESTS_UNIT_DIRECTORY_ELECTION_WORLD_H_

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/directory/internal/election/election.h"
#include "grid/testing/random.h"

namespace grid::internal {

class ElectionWorld {
 public:
  static constexpr size_t kMostMembers = 10;
  using Members = std::vector<size_t>;

  // Starts the members 0 to count - 1. Wall clocks are wrong by up to `wall_error`.
  ElectionWorld(size_t count, uint64_t seed, Duration wall_error = std::chrono::seconds(1))
      : random_(seed), hosts_(kMostMembers) {
    Members all;
    for (size_t host = 0; host < count; ++host) all.push_back(host);
    for (Host& host : hosts_) {
      // The promised drift: rates differ by less than a fifth.
      host.rate = 0.9 + 0.02 * static_cast<double>(random_.Below(11));
      host.wall_error = random_.Between(-wall_error, wall_error);
    }
    for (const size_t host : all) Start(host, all);
  }

  static std::string Name(size_t host) { return std::to_string(host); }
  static MemberLists Lists(const Members& members) {
    MemberLists lists;
    for (const size_t member : members) lists.members.push_back(Name(member));
    lists.voters = DefaultVoters(lists.members);
    return lists;
  }

  testing::Random& random() { return random_; }
  void Start(size_t host, const Members& members) {
    hosts_[host].lists = Lists(members);
    Start(host);
  }
  void Start(size_t host) {
    Host& one = hosts_[host];
    one.election.emplace(
        ElectionOptions{.self = Name(host), .incarnation = ++one.process, .lists = one.lists},
        ClockOf(host));
    one.epoch = 0;
    Plan(host);
  }
  // Applies now, if the member runs, and to its later starts.
  void SetMembers(size_t host, const Members& members) {
    hosts_[host].lists = Lists(members);
    if (!running(host)) return;
    At(host).SetLists(hosts_[host].lists, ClockOf(host));
    Plan(host);
  }
  void Leave(size_t host, std::vector<std::string> holders) {
    At(host).Leave(std::move(holders), ClockOf(host));
    Plan(host);
  }
  void Crash(size_t host) {
    hosts_[host].election.reset();
    ++hosts_[host].process;
  }
  bool running(size_t host) const { return hosts_[host].election.has_value(); }
  void Pause(size_t host, bool paused) {
    hosts_[host].paused = paused;
    if (paused) return;
    for (auto& event : std::exchange(hosts_[host].held_back, {})) Schedule(now_, host, event);
  }
  // One way.
  void Cut(size_t from, size_t to, bool cut) {
    if (std::exchange(hosts_[to].deaf_to[from], cut) != cut) ++hosts_[to].connection[from];
  }
  void Isolate(size_t host) {
    for (size_t other = 0; other < kMostMembers; ++other) {
      Cut(host, other, true);
      Cut(other, host, true);
    }
  }
  void Heal() {
    for (size_t host = 0; host < kMostMembers; ++host) {
      Pause(host, false);
      for (size_t to = 0; to < kMostMembers; ++to) Cut(host, to, false);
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
  std::optional<size_t> Leader() const {
    for (size_t host = 0; host < kMostMembers; ++host) {
      if (Leads(host) && !hosts_[host].paused) return host;
    }
    return std::nullopt;
  }
  Election& At(size_t host) { return *hosts_[host].election; }
  TimePoint ClockOf(size_t host) const {
    return TimePoint() +
           std::chrono::duration_cast<Duration>((now_ - TimePoint()) * hosts_[host].rate);
  }
  // Lets one message in 50 take up to 900 ms.
  void AddDelays() { delays_ = true; }

 private:
  struct Host {
    double rate = 1;
    Duration wall_error = {};
    MemberLists lists = {};
    std::optional<Election> election = {};
    uint64_t process = 0, plan = 0;
    bool paused = false;
    uint64_t term = 0, epoch = 0;  // the last one issued; 0: it does not lead
    std::vector<std::function<void()>> held_back = {};
    // By sender.
    std::map<size_t, bool> deaf_to = {};
    std::map<size_t, uint64_t> connection = {};
    std::map<size_t, TimePoint> last_arrival = {};
  };

  bool Leads(size_t host) const {
    return running(host) && hosts_[host].election->Leads(ClockOf(host));
  }
  // Runs `event` on `host`, if its process still runs by then.
  void Schedule(TimePoint at, size_t host, std::function<void()> event) {
    events_.emplace(at, [this, host, process = hosts_[host].process, event = std::move(event)] {
      if (!running(host) || hosts_[host].process != process) return;
      hosts_[host].paused ? hosts_[host].held_back.push_back(event) : event();
    });
  }
  void Plan(size_t host) {
    const double left = static_cast<double>((At(host).next() - ClockOf(host)).count());
    const Duration wait(static_cast<int64_t>(left / hosts_[host].rate) + 1);
    Schedule(now_ + std::max<Duration>(wait, std::chrono::microseconds(1)), host,
             [this, host, plan = ++hosts_[host].plan] {
               if (hosts_[host].plan == plan) Round(host);
             });
  }
  void Round(size_t host) {
    const TimePoint asked = ClockOf(host);
    for (const auto& entry : At(host).Ask({}, hosts_[host].epoch + 100, asked)) {
      const size_t to = std::stoul(entry.first);
      Send(host, to,
           [this, host, to, request = entry.second, asked, process = hosts_[host].process] {
             const VoteResponse response = At(to).OnRequest(Name(host), request, ClockOf(to));
             Plan(to);
             if (hosts_[host].process != process) return;
             Send(to, host, [this, host, to, request, response, asked] {
               At(host).OnResponse(Name(to), request, response, asked, ClockOf(host));
               Plan(host);
             });
           });
    }
    Plan(host);
  }
  void Send(size_t from, size_t to, std::function<void()> event) {
    using std::chrono::milliseconds;
    if (hosts_[to].deaf_to[from]) return;
    const Duration most = delays_ && random_.OneIn(50) ? milliseconds(900) : milliseconds(5);
    TimePoint& last = hosts_[to].last_arrival[from];
    last = std::max(last, now_ + random_.Between(Duration(1'000), most));
    Schedule(last, to,
             [this, from, to, connection = hosts_[to].connection[from], event = std::move(event)] {
               if (hosts_[to].connection[from] == connection) event();
             });
  }
  void Check() {
    size_t leaders = 0;
    for (size_t host = 0; host < kMostMembers; ++host) {
      Host& one = hosts_[host];
      if (!Leads(host) || At(host).term().number != one.term) one.epoch = 0;
      if (!Leads(host)) continue;
      ++leaders;
      one.term = At(host).term().number;
      if (one.epoch == 0) {
        const auto wall = std::chrono::duration_cast<std::chrono::microseconds>(
            now_.time_since_epoch() + one.wall_error);
        one.epoch = std::max(At(host).epochs(), static_cast<uint64_t>(wall.count()));
      }
      if (one.paused || one.epoch >= At(host).term().reserved || !random_.OneIn(4)) continue;
      ASSERT_GT(++one.epoch, issued_) << "by member " << host;
      issued_ = one.epoch;
    }
    ASSERT_LE(leaders, 1u);
  }

  testing::Random random_;
  TimePoint now_ = TimePoint() + std::chrono::hours(10'000);
  std::vector<Host> hosts_;
  std::multimap<TimePoint, std::function<void()>> events_;
  bool delays_ = false;
  uint64_t issued_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_TESTS_UNIT_DIRECTORY_ELECTION_WORLD_H_
