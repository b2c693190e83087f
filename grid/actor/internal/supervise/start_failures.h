// StartFailures: limits and paces the starts that messages cause, by actor. The records outlast a start,
// because a start may end by finding another sender's attempt, which then fails too. Not thread-safe.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_START_FAILURES_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_START_FAILURES_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "grid/base/clock.h"
#include "grid/base/invariant.h"
#include "grid/directory/name.h"
#include "handlers/retry.h"

namespace grid::internal {

class StartFailures {
 public:
  explicit StartFailures(size_t max_starts) : max_starts_(max_starts) {}

  // The actor's factory or OnStart has failed on `member`.
  void OnFailed(const Name& name, const std::string& member, TimePoint now) {
    // Evicting one entry could hit the same name each time, whose tries would then never end.
    if (failed_.size() / 2 > max_starts_) failed_.clear();
    Failures& failed = failed_[name];
    failed.until = now + kRemembered;
    failed.members.push_back(member);
    GRID_INVARIANT(failed.members.size() <= kMaxFailures);
    if (failed.members.size() == kMaxFailures) failed_.erase(name);
  }
  // A host has rejected the start, as when OnStart needs an actor that fits no member. `random`: 0 to 1.
  void OnRejected(const Name& name, TimePoint now, double random) {
    if (rejected_.size() / 2 > max_starts_) rejected_.clear();
    Rejections& rejected = rejected_[name];
    rejected.next = now + kPauses.Pause(++rejected.count + 1, random);
    GRID_INVARIANT(rejected.next <= now + kPauses.most);
  }
  void OnStarted(const Name& name) {
    failed_.erase(name);
    rejected_.erase(name);
  }

  // After OnFailed: whether the actor gets another attempt. Otherwise its messages fail.
  bool AllowsRetry(const Name& name) const { return failed_.contains(name); }
  // The members on which the actor has failed. Forgets the failures if the last one is old.
  std::set<std::string, std::less<>> MembersToAvoid(const Name& name, TimePoint now) {
    const auto failed = failed_.find(name);
    if (failed == failed_.end()) return {};
    if (failed->second.until <= now) failed->second.members.clear();
    return {failed->second.members.begin(), failed->second.members.end()};
  }
  // The earliest time for an attempt. Resets the back-off if that time is more than the longest pause ago.
  TimePoint NextAttempt(const Name& name, TimePoint now) {
    const auto rejected = rejected_.find(name);
    if (rejected == rejected_.end()) return now;
    const TimePoint next = rejected->second.next;
    if (next + kPauses.most < now) rejected_.erase(rejected);
    return next;
  }

 private:
  static constexpr size_t kMaxFailures = 3;
  static constexpr std::chrono::minutes kRemembered{1};
  static constexpr BackOff kPauses{};

  struct Failures {
    std::vector<std::string> members;
    TimePoint until;
  };
  struct Rejections {
    uint32_t count = 0;
    TimePoint next = {};
  };

  const size_t max_starts_;  // in flight; each table holds about twice as many names
  std::map<Name, Failures> failed_;
  std::map<Name, Rejections> rejected_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_START_FAILURES_H_
