// FailingKinds: the kinds whose actors keep failing to start on this member. Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_FAILING_KINDS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_FAILING_KINDS_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "grid/actor/internal/host/letter_ledger.h"
#include "grid/base/clock.h"

namespace grid::internal {

class FailingKinds {
 public:
  // More than the three starts that a single message may cause.
  static constexpr uint64_t kFailuresInARow = 4;
  // Longer than a supervisor's longest pause.
  static constexpr std::chrono::minutes kRemembered{1};
  static constexpr size_t kMaxKinds = 100;

  struct Failures {
    uint64_t in_a_row = 0;
    std::string actor = {};  // this and the next two are of the last failure
    absl::Status error = {};
    TimePoint at = {};
  };
  using ByKind = std::map<std::string, Failures, std::less<>>;

  // The factory and OnStart of `actor` have ended with `result`.
  void OnStart(std::string_view actor, const absl::Status& result, TimePoint now) {
    const std::string_view kind = KindOfName(actor);
    std::lock_guard lock(mutex_);
    if (result.ok()) {
      if (const auto found = kinds_.find(kind); found != kinds_.end()) kinds_.erase(found);
      return;
    }
    ++total_;
    // A wrong name or parameter, such as an unknown user's, says nothing about the kind.
    if (absl::IsInvalidArgument(result) || absl::IsNotFound(result)) return;
    std::erase_if(kinds_, [now](const auto& one) { return one.second.at + kRemembered <= now; });
    if (kinds_.size() == kMaxKinds && !kinds_.contains(kind)) return;
    Failures& failures = kinds_[std::string(kind)];
    failures = {failures.in_a_row + 1, std::string(actor), result, now};
  }

  ByKind At(TimePoint now) const {
    std::lock_guard lock(mutex_);
    ByKind failing = kinds_;
    std::erase_if(failing, [now](const auto& one) {
      return one.second.in_a_row < kFailuresInARow || one.second.at + kRemembered <= now;
    });
    return failing;
  }
  // All failed starts and restarts so far.
  uint64_t total() const {
    std::lock_guard lock(mutex_);
    return total_;
  }

 private:
  mutable std::mutex mutex_;
  ByKind kinds_ ABSL_GUARDED_BY(mutex_);
  uint64_t total_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_FAILING_KINDS_H_
