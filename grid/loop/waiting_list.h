// WaitingList: completions that wait for one event, each until the event comes or its slot gets a
// terminal cancellation, as from the kill of an actor that waits.
//
//   list->Add(std::move(completion));
//   list->Tell(why);                       // completes all of them, and later ones
//
// Any thread. It is built on WaitingLine, a queue of waiters with deadlines for one thread.
#ifndef GRID_GRID_LOOP_WAITING_LIST_H_
#define GRID_GRID_LOOP_WAITING_LIST_H_

#include <algorithm>
#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/io_context.hpp>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/base/clock.h"
#include "handlers/completion.h"

namespace grid::internal {

// WaitingLine: those who wait for one thing, each until a deadline of its own. They leave all
// together in the order of their coming, or one by one.
//
// Thousands may wait, and an I/O thread looks after them: only TakeAll and TakeIf visit those who stay.
// Not thread-safe.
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

// Completes after this call has returned: on the completion's own executor, otherwise on `io`.
void CompleteOn(boost::asio::io_context& io, Completion<absl::Status> completion,
                absl::Status result);

class WaitingList final : public std::enable_shared_from_this<WaitingList> {
 public:
  // Completions without an executor of their own run on `io`, and none inside these functions.
  explicit WaitingList(boost::asio::io_context& io) : io_(io) {}

  void Add(Completion<absl::Status> completion);
  // Only the first call counts.
  void Tell(const absl::Status& what);

 private:
  void GiveUp(uint64_t number, asio::cancellation_type type);

  boost::asio::io_context& io_;
  std::mutex mutex_;
  std::optional<absl::Status> told_ ABSL_GUARDED_BY(mutex_);
  WaitingLine<Completion<absl::Status>> waiting_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_LOOP_WAITING_LIST_H_
