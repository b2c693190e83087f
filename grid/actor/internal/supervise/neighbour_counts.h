// NeighbourCounts: how many actors each member runs under a path, by the last lookup and one starter's
// starts since then. It also holds each `Start` that waits for a lookup. Not thread-safe.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_NEIGHBOUR_COUNTS_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_NEIGHBOUR_COUNTS_H_

#include <map>
#include <string>
#include <utility>

#include "grid/base/clock.h"
#include "grid/base/invariant.h"
#include "grid/directory/directory.h"

namespace grid::internal {

template <typename Start>
class NeighbourCounts {
 public:
  using Counts = std::map<std::string, size_t>;  // by member
  using Starts = std::map<uint64_t, Start>;      // by number

  // Both return null if the start must Await a lookup. `view`: the number of the present member view.
  const Counts* ForSpread(const std::string& path, uint64_t view, TimePoint now) {
    const Listing& known = listings_[path];
    const TimePoint until = known.view == view ? known.counts_until : known.until;
    return now < until && known.starts_left > 0 ? &known.members : nullptr;
  }
  const Counts* ForBeside(const std::string& path, TimePoint now) {
    const Listing& known = listings_[path];
    return now < known.until ? &known.members : nullptr;
  }
  Counts LastKnown(const std::string& path) const {
    const auto known = listings_.find(path);
    return known != listings_.end() ? known->second.members : Counts();
  }

  // Returns true if the caller must begin a lookup, because none is in flight for `path`.
  bool Await(const std::string& path, uint64_t number, const Start& start, TimePoint now) {
    Listing& known = listings_[path];
    GRID_INVARIANT(known.fetching || known.waiting.empty());
    known.waiting.emplace(number, start);
    if (std::exchange(known.fetching, true)) return false;
    std::erase_if(listings_, [now](const auto& other) {
      return !other.second.fetching && other.second.counts_until <= now;
    });
    return true;
  }
  void Withdraw(const std::string& path, uint64_t number) {
    if (const auto known = listings_.find(path); known != listings_.end())
      known->second.waiting.erase(number);
  }
  // Replaces the counts, and returns the starts that have waited.
  Starts OnLookup(const std::string& path, const absl::StatusOr<Resolution>& found, uint64_t view,
                  TimePoint now) {
    // A longer list is used for more starts and more time, so that its cost per start is constant.
    // The limit on starts keeps several starters from overfilling the same member.
    constexpr size_t kLongList = 100, kEntriesPerStart = 8;
    constexpr std::chrono::milliseconds kKept{1000};
    Listing& known = listings_[path];
    GRID_INVARIANT(known.fetching);
    Starts waiting = std::exchange(known, Listing()).waiting;
    if (!found.ok()) return waiting;
    for (const Entry& entry : found->entries) ++known.members[entry.member];
    if (const size_t size = found->entries.size(); found->complete && size >= kLongList) {
      known.until = now + kKept;
      known.counts_until = known.until + std::chrono::milliseconds(size);
      known.view = view;
      known.starts_left = size / kEntriesPerStart;
    }
    return waiting;
  }

  void OnAsked(const std::string& kind, const std::string& member) { ++asked_[kind][member]; }
  void OnAttemptEnded(const std::string& kind, const std::string& member) {
    if (member.empty()) return;  // no member was asked
    Counts& asked = asked_[kind];
    GRID_INVARIANT(asked.contains(member));
    if (--asked[member] == 0) asked.erase(member);
    if (asked.empty()) asked_.erase(kind);
  }
  void OnStarted(const std::string& kind, const std::string& member) {
    const auto known = listings_.find(kind);
    if (known == listings_.end()) return;
    ++known->second.members[member];
    if (known->second.starts_left > 0) --known->second.starts_left;
  }
  // Adds the attempts in flight to `running`, so that many starts at once spread out.
  void AddAsked(const std::string& kind, Counts& running) const {
    if (const auto asked = asked_.find(kind); asked != asked_.end()) {
      for (const auto& [member, count] : asked->second) running[member] += count;
    }
  }

 private:
  struct Listing {
    Counts members;
    TimePoint until = TimePoint::min();  // for Beside, and once the view has changed
    TimePoint counts_until = TimePoint::min();
    uint64_t view = 0;       // its number at the lookup
    size_t starts_left = 0;  // before the counts are fetched again
    bool fetching = false;
    Starts waiting;
  };

  std::map<std::string, Listing> listings_;  // by path
  std::map<std::string, Counts> asked_;      // by kind
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_NEIGHBOUR_COUNTS_H_
