#include "grid/runtime/scheduler/batch_meter.h"

#include <algorithm>
#include <cmath>

namespace grid {
namespace {

// A batch is large enough for this relative error of its mean time, within these bounds.
constexpr double kWantedError = 0.07;
constexpr size_t kSmallestBatch = 16, kLargestBatch = 256;
// A batch takes new calls for at most this many timeouts, and waits as long for them to end.
constexpr int kBatchTimeouts = 3;
// It does not wait for its last few calls once they have taken this many times as long as the others.
constexpr double kFewCalls = 0.05, kStraggler = 6;
// A batch is outgrown if this many times as many calls run.
constexpr size_t kSurge = 3;
// A call is slow if it takes this part of its timeout. It has overrun if it ends this part of its
// timeout after the deadline.
constexpr double kSlowPart = 0.6, kOverrunPart = 0.25;
// Keeps ratios finite on a clock that stands still.
constexpr double kShortestTime = 1e-9;

}  // namespace

void CallSums::Add(const CallSample& sample, TimePoint now) {
  const double took = std::max(SecondsOf(now - sample.started), kShortestTime);
  const double timeout = SecondsOf(sample.timeout);
  ended_ += 1;
  running_ += static_cast<double>(sample.running);
  slowdown_ += took / std::max(SecondsOf(sample.usual), kShortestTime);
  inverse_timeouts_ += 1 / timeout;
  calls_ += 1;
  time_ += took;
  squares_ += took * took;
  if (took <= kSlowPart * timeout) return;
  slow_ += 1;
  late_ += now >= sample.deadline ? 1 : 0;
  overrun_ += SecondsOf(now - sample.deadline) > kOverrunPart * timeout ? 1 : 0;
}

void CallSums::AddUnfinished(double calls, double time, bool overdue) {
  calls_ += calls;
  time_ += time;
  squares_ += time * time / calls;
  if (!overdue) return;
  slow_ += calls;
  late_ += calls;
  overrun_ += calls;
}

Measurement CallSums::Means() const {
  const double time = time_ / calls_;
  return {.running = running_ / ended_,
          .time = time,
          .error = std::sqrt(std::max(squares_ / calls_ - time * time, 0.0) / calls_),
          .slowdown = slowdown_ / ended_,
          .timeout = ended_ / inverse_timeouts_,
          .slow = slow_ / calls_,
          .late = late_ / calls_,
          .overrun = overrun_ / calls_};
}

uint32_t BatchMeter::Add(size_t running, Duration timeout, TimePoint now) {
  if (batch_.full) return 0;
  if (batch_.started++ == 0) batch_.begun = now;
  batch_.last_start = now;
  batch_.running += running;
  batch_.open_starts += now - batch_.begun;
  batch_.longest_timeout = std::max(batch_.longest_timeout, timeout);
  // A handler with few calls gets a less exact result rather than a late one.
  const bool hurries = (now - batch_.begun) / kBatchTimeouts > batch_.longest_timeout;
  batch_.full = batch_.started >=
                std::clamp(size_, kSmallestBatch, hurries ? 2 * kSmallestBatch : kLargestBatch);
  return number_;
}

void BatchMeter::OnEnd(const CallSample& sample, TimePoint now) {
  if (sample.batch != number_) return;
  batch_.ended.Add(sample, now);
  batch_.open_starts -= sample.started - batch_.begun;
}

void BatchMeter::Restart() {
  batch_ = {};
  if (++number_ == 0) ++number_;
}

bool BatchMeter::IsOutgrownBy(size_t running) const {
  return running * batch_.started > kSurge * batch_.running;
}

std::optional<Measurement> BatchMeter::Evaluate(TimePoint now) {
  CallSums& sums = batch_.ended;
  const auto calls = static_cast<double>(batch_.started);
  if (const double open = calls - sums.calls(); open > 0) {
    const Duration waited = now - batch_.last_start;
    const bool many = open > kFewCalls * calls;
    if (many && waited / kBatchTimeouts < batch_.longest_timeout) return std::nullopt;
    if (SecondsOf(waited) * sums.calls() <= kStraggler * sums.time()) return std::nullopt;
    sums.AddUnfinished(open, open * SecondsOf(now - batch_.begun) - SecondsOf(batch_.open_starts),
                       many);
  }
  const Measurement measured = sums.Means();
  const double wanted = calls * std::pow(measured.error / measured.time / kWantedError, 2);
  size_ = std::min((static_cast<size_t>(wanted) + size_) / 2, kLargestBatch);
  Restart();
  return measured;
}

const std::optional<CallTimes::Estimate>& CallTimes::estimate() const {
  const uint64_t fresh = std::min<uint64_t>(count_ - first_fresh_, kKept);
  if (fresh < kFewest || (estimate_.has_value() && count_ < estimated_at_ + kFewest / 2)) {
    return estimate_;
  }
  Duration low = Duration::max(), slowest{0}, second_slowest{0}, sum{0};
  for (uint64_t i = count_ - fresh; i < count_; ++i) {
    const Duration took = times_[i % kKept];
    sum += took;
    low = std::min(low, took);
    second_slowest = std::max(second_slowest, std::min(slowest, took));
    slowest = std::max(slowest, took);
  }
  estimated_at_ = count_;
  const Duration mean = (sum - slowest) / static_cast<Duration::rep>(fresh - 1);
  return estimate_ = Estimate{.low = low, .mean = mean, .high = second_slowest};
}

}  // namespace grid
