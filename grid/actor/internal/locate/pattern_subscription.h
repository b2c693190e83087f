// PatternSubscription: what all topics of one node know about one registration of a subscription to a pattern.
// BacklogShare: one topic's part of the bytes that are queued for it after its end.
// DepartedPatterns: lets the topics release the subscriptions that have been unlisted for long.
//
// Any thread, except for a BacklogShare, which belongs to its publisher.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_PATTERN_SUBSCRIPTION_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_PATTERN_SUBSCRIPTION_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"
#include "grid/loop/alarms.h"

namespace grid::internal {

struct PatternSubscription {
  // A later value overrides an earlier one. A member that has left looks crashed, for example.
  enum class Fate : uint8_t { kUnknown, kCrashed, kMoving, kUnsubscribed };
  // Topics expect the return of an unlisted subscription at least this long.
  static constexpr std::chrono::seconds kExpectedFor{60};

  PatternSubscription(std::string_view pattern, std::string at)
      : text(pattern), member(std::move(at)) {}
  void Learn(Fate news);

  const std::string text, member;
  std::atomic<Fate> fate{Fate::kUnknown};
  std::atomic<TimePoint> unlisted_at{TimePoint::max()};
  std::atomic<size_t> backlog_bytes{0};  // the sum of its BacklogShares
};

class BacklogShare {
 public:
  ~BacklogShare() { Release(); }

  // Counts the topic's `queued` bytes. Adds `more` and returns true if the sum stays within `limit`.
  bool Reserve(const std::shared_ptr<PatternSubscription>& of, size_t queued, size_t more,
               size_t limit);
  // Must be called when the topic's queue is empty.
  void Release() {
    if (of_ != nullptr) std::exchange(of_, nullptr)->backlog_bytes -= bytes_;
  }

 private:
  std::shared_ptr<PatternSubscription> of_;
  size_t bytes_ = 0;
};

class DepartedPatterns final : public std::enable_shared_from_this<DepartedPatterns> {
 public:
  explicit DepartedPatterns(std::shared_ptr<Alarms> alarms) : alarms_(std::move(alarms)) {}

  // `sweep` runs on the control thread, twice in kExpectedFor, while a topic still holds an unlisted
  // subscription that is not known to move.
  void SetSweep(std::function<void()> sweep);
  // A subscription expires only while `holds_lease` is true for its member, and never without it. That
  // function must not call a Location.
  void SetLeases(std::function<bool(const std::string& member)> holds_lease);
  // A Location may hold its lock.
  void Add(const std::shared_ptr<PatternSubscription>& unlisted, TimePoint now);

 private:
  void CheckLater(TimePoint now);
  void Check(TimePoint now);

  const std::shared_ptr<Alarms> alarms_;
  std::mutex mutex_;
  std::function<void()> sweep_ ABSL_GUARDED_BY(mutex_);
  std::function<bool(const std::string&)> holds_lease_ ABSL_GUARDED_BY(mutex_);
  // There is an alarm unless it is empty.
  std::vector<std::weak_ptr<PatternSubscription>> departed_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_PATTERN_SUBSCRIPTION_H_
