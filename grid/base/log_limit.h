// LogLimit: limits log lines about an event that repeats: the first is logged at once, then one per
// interval.
//
//   if (limit.Due(reason, clock.Now())) log.Log(LogLevel::kWarning, ...);
//
// Not thread-safe.
#ifndef GRID_GRID_BASE_LOG_LIMIT_H_
#define GRID_GRID_BASE_LOG_LIMIT_H_

#include <cstddef>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"

namespace grid {

class LogLimit {
 public:
  // `most`: events kept apart, so that a peer that makes up new ones can't grow the memory.
  // `burst`: the lines of one event in each interval.
  LogLimit(Duration every, size_t most, size_t burst = 1)
      : every_(every), most_(most), burst_(burst) {}

  bool Due(std::string_view what, TimePoint now) {
    const auto found = intervals_.find(what);
    if (found != intervals_.end() && now - found->second.start < every_)
      return ++found->second.events <= burst_;
    if (intervals_.size() >= most_) intervals_.clear();
    intervals_.insert_or_assign(std::string(what), Interval{now, 1});
    return true;
  }
  void Reset() { intervals_.clear(); }

 private:
  struct Interval {
    TimePoint start;
    size_t events;
  };

  const Duration every_;
  const size_t most_, burst_;
  std::map<std::string, Interval, std::less<>> intervals_;
};

namespace internal {

// The limit for failures that can happen to each message or start: in 10 s, 10 lines for each kind of
// actor and event, and 100 in all. Any thread.
class FailureLogLimit {
 public:
  bool Due(std::string_view kind, std::string_view event, TimePoint now) {
    const std::lock_guard lock(mutex_);
    return each_.Due(std::string(kind).append(event), now) && all_.Due("", now);
  }

 private:
  std::mutex mutex_;
  LogLimit each_ ABSL_GUARDED_BY(mutex_){std::chrono::seconds(10), 1000, 10};
  LogLimit all_ ABSL_GUARDED_BY(mutex_){std::chrono::seconds(10), 1, 100};
};

// Lets each of the first 100 subjects be logged once. Any thread.
class LogOnce {
 public:
  bool IsNew(std::string_view subject) {
    const std::lock_guard lock(mutex_);
    return seen_.size() < 100 && !seen_.contains(subject) && seen_.emplace(subject).second;
  }

 private:
  std::mutex mutex_;
  std::set<std::string, std::less<>> seen_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace internal

}  // namespace grid

#endif  // GRID_GRID_BASE_LOG_LIMIT_H_
