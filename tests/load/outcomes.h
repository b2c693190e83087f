// Outcomes: what became of each call of a run, and the score that compares two runs.
#ifndef GRID_TESTS_LOAD_OUTCOMES_H_
#define GRID_TESTS_LOAD_OUTCOMES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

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

// A run's results, as multiples of those of a reference.
struct Score {
  double goodput = 1;
  double p99 = 1;
};

// 1 if there is nothing to compare with.
inline double Ratio(double ours, double reference) { return reference > 0 ? ours / reference : 1; }

// Compares the successes and the p99 of each caller with a run without the protection, for the
// calls from `from` on. Returns the worst of each.
inline Score HarmOf(const Outcomes& with, const Outcomes& without, TimePoint from, size_t callers) {
  Score worst;
  for (int caller = 0; caller < static_cast<int>(callers); ++caller) {
    Tally ours(with, from, TimePoint::max(), caller);
    Tally reference(without, from, TimePoint::max(), caller);
    worst.goodput = std::min(worst.goodput, Ratio(ours.successes(), reference.successes()));
    worst.p99 = std::max(worst.p99, Ratio(Seconds(ours.P99()), Seconds(reference.P99())));
  }
  return worst;
}

// The share of the calls from `from` on that succeed. It needs no reference run, and so also shows
// a fault that breaks the references too.
inline Score SuccessesFrom(const Outcomes& outcomes, TimePoint from) {
  const Tally tally(outcomes, from, TimePoint::max());
  return {.goodput = Ratio(tally.successes(), tally.calls())};
}

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_OUTCOMES_H_
