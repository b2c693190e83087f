// WaitingLine: those who wait for one thing, each until a deadline of its own. They leave all
// together in the order of their coming, or one by one.
//
// Thousands may wait, and an I/O thread looks after them: only TakeAll and TakeIf visit those who stay.
// Not thread-safe.
#ifndef GRID_GRID_LOOP_WAITING_LINE_H_
#define GRID_GRID_LOOP_WAITING_LINE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "grid/base/clock.h"

namespace grid::internal {

template <typename Waiter>
class WaitingLine {
 public:
  size_t size() const { return places_.size(); }
  // TimePoint::max() if nobody waits.
  TimePoint next_deadline() const {
    return deadlines_.empty() ? TimePoint::max() : deadlines_.begin()->first;
  }

  // Returns its number: never 0, and never given again.
  uint64_t Add(TimePoint deadline, Waiter waiter) {
    places_.emplace(++last_number_, Place{deadline, std::move(waiter)});
    deadlines_.emplace(deadline, last_number_);
    return last_number_;
  }

  // Nothing: it has left.
  std::optional<Waiter> Take(uint64_t number) {
    auto place = places_.extract(number);
    if (place.empty()) return std::nullopt;
    deadlines_.erase({place.mapped().deadline, number});
    return std::move(place.mapped().waiter);
  }

  // Those whose deadline is `now` or earlier, the earliest first.
  std::vector<Waiter> TakeDue(TimePoint now) {
    std::vector<Waiter> due;
    while (!deadlines_.empty() && deadlines_.begin()->first <= now) {
      due.push_back(*Take(deadlines_.begin()->second));
    }
    return due;
  }

  template <typename Predicate>
  std::vector<Waiter> TakeIf(Predicate leaves) {
    std::vector<Waiter> left;
    for (auto next = places_.begin(); next != places_.end();) {
      const auto place = next++;
      if (leaves(place->second.waiter)) left.push_back(*Take(place->first));
    }
    return left;
  }

  template <typename Predicate>
  bool AnyOf(Predicate holds) const {
    return std::any_of(places_.begin(), places_.end(),
                       [&](const auto& place) { return holds(place.second.waiter); });
  }

  template <typename Visit>
  void ForEach(Visit visit) const {
    for (const auto& [number, place] : places_) visit(place.waiter);
  }

  std::vector<Waiter> TakeAll() {
    std::vector<Waiter> all;
    all.reserve(places_.size());
    for (auto& [number, place] : places_) all.push_back(std::move(place.waiter));
    places_.clear();
    deadlines_.clear();
    return all;
  }

 private:
  struct Place {
    TimePoint deadline;
    Waiter waiter;
  };

  std::map<uint64_t, Place> places_;  // by number
  std::set<std::pair<TimePoint, uint64_t>> deadlines_;
  uint64_t last_number_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_WAITING_LINE_H_
