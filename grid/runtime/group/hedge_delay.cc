#include "grid/runtime/group/hedge_delay.h"

#include <algorithm>

namespace grid::internal {
namespace {

// The delay is first computed after this many samples, and again after as many more.
constexpr uint64_t kSamplesPerUpdate = 32;
// A gap is a latency that is more than this many times the next lower one.
constexpr int kGapRatio = 2;
// Early hedges go on while this part of them wins. Otherwise one call in kEarlyTrials tries again.
constexpr double kWorthwhileWins = 0.4, kHedgeWeight = 1.0 / 8;
constexpr uint64_t kEarlyTrials = 32;

}  // namespace

std::optional<HedgeDelay::Choice> HedgeDelay::Choose(double percentile) {
  if (count_ < kSamplesPerUpdate) return std::nullopt;
  if (percentile != percentile_ || count_ >= computed_at_ + kSamplesPerUpdate) Compute(percentile);
  const bool early = early_wins_ >= kWorthwhileWins || ++choices_ % kEarlyTrials == 0;
  if (at_gap_.has_value() && early) return Choice{*at_gap_, true};
  if (at_percentile_.has_value()) return Choice{*at_percentile_};
  return std::nullopt;
}

void HedgeDelay::OnEarlyHedge(bool won) {
  early_wins_ += ((won ? 1 : 0) - early_wins_) * kHedgeWeight;
}

void HedgeDelay::Compute(double percentile) {
  percentile_ = percentile;
  computed_at_ = count_;
  auto sorted = samples_;
  const auto size = static_cast<std::ptrdiff_t>(std::min<uint64_t>(count_, sorted.size()));
  std::sort(sorted.begin(), sorted.begin() + size);
  const auto known =
      std::lower_bound(sorted.begin(), sorted.begin() + size, kOvertaken) - sorted.begin();
  if (known == 0) return;
  const auto rank =
      std::min(static_cast<std::ptrdiff_t>(percentile / 100 * static_cast<double>(size)), size - 1);
  at_percentile_ = sorted.begin()[std::min(rank, known - 1)];
  const auto end = sorted.begin() + rank + 1;
  const auto gap =
      std::adjacent_find(sorted.begin() + std::min({rank, size / 2, known - 1}), end,
                         [](Duration low, Duration high) { return high / kGapRatio > low; });
  // A little above the usual calls, so that none of them uses up the budget.
  at_gap_ = gap != end ? std::optional(*gap + *gap / 4) : std::nullopt;
}

}  // namespace grid::internal
