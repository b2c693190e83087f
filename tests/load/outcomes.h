// Outcomes: what became of each call of a run, and the rule that compares two runs.
#ifndef GRID_TESTS_LOAD_OUTCOMES_H_
#define GRID_TESTS_LOAD_OUTCOMES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/clock.h"
#include "tests/load/draw.h"

namespace grid::load_test {

inline constexpr Duration kFailed = Duration::max();

struct Outcome {
  TimePoint begun;
  Duration took = kFailed;
  double size = 1;  // its weight in the goodput
  uint8_t caller = 0;
  bool counts = true;  // false for a caller whose timeout no call can meet
};
using Outcomes = std::vector<Outcome>;

// The outcomes of the calls that began in a period.
class Tally {
 public:
  static constexpr int kAllCallers = -1;

  Tally(const Outcomes& outcomes, TimePoint from, TimePoint until, int caller = kAllCallers) {
    for (const Outcome& outcome : outcomes) {
      if (!outcome.counts || outcome.begun < from || outcome.begun >= until) continue;
      if (caller != kAllCallers && outcome.caller != caller) continue;
      ++calls_;
      offered_ += outcome.size;
      if (outcome.took == kFailed) continue;
      goodput_ += outcome.size;
      times_.push_back(outcome.took);
    }
  }

  double calls() const { return calls_; }
  double successes() const { return static_cast<double>(times_.size()); }
  // Calls count by their size here. Otherwise it would pay to starve the callers of large ones.
  double offered() const { return offered_; }
  double goodput() const { return goodput_; }
  bool healthy() const { return successes() >= 0.99 * calls_; }
  // Of the successful calls.
  Duration P99() {
    if (times_.empty()) return {};
    const auto at = times_.begin() + static_cast<std::ptrdiff_t>(times_.size() * 99 / 100);
    std::nth_element(times_.begin(), at, times_.end());
    return *at;
  }

 private:
  double calls_ = 0, offered_ = 0, goodput_ = 0;
  std::vector<Duration> times_;
};

// The rule "no harm", for the calls from `from` on: each caller has at most 1 % fewer successes
// than without the protection, and a p99 at most 1.5 times as high. Returns what is violated.
inline std::string HarmOf(const Outcomes& with, const Outcomes& without, TimePoint from,
                          size_t callers) {
  std::string harm;
  for (int caller = 0; caller < static_cast<int>(callers); ++caller) {
    Tally ours(with, from, TimePoint::max(), caller);
    Tally reference(without, from, TimePoint::max(), caller);
    if (ours.successes() < 0.99 * reference.successes()) {
      absl::StrAppend(&harm, "caller ", caller, " has ", ours.successes(), " successes instead of ",
                      reference.successes(), ". ");
    } else if (ours.P99() > Times(reference.P99(), 1.5)) {
      absl::StrAppend(&harm, "caller ", caller, " has a p99 of ", Seconds(ours.P99()),
                      " s instead of ", Seconds(reference.P99()), " s. ");
    }
  }
  return harm;
}

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_OUTCOMES_H_
