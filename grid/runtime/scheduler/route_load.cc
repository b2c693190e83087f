#include "grid/runtime/scheduler/route_load.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>

namespace grid {
namespace {

// Two numbers differ clearly if their ratio exceeds this. Two times must also differ by this many
// standard errors.
constexpr double kClearRatio = 1.2, kClearErrors = 3;
// Parts of a batch's calls: enough to act on, and so many that an experiment has little to lose.
constexpr double kSomeCalls = 0.04, kManyCalls = 0.3;
// The steps of an experiment. A lower limit aims at calls that take this part of their timeout.
constexpr double kRaiseBy = 1.5, kLowerBy = 0.7, kAimedPart = 0.4;
// A limit stays this far above the number of calls that just saturates the bottleneck.
constexpr double kAboveKnee = 1.15;
constexpr uint32_t kLongestPause = 64;  // batches
// A limit ends once it has not been needed for this many timeouts. Bursts may be that far apart.
constexpr int kUnusedTimeouts = 20;
// A pile-up is this many consecutive calls that are this much slower than the last batch.
constexpr double kPileUpCalls = 8, kPileUpRatio = 1.5;
// If this many calls in a row seem hopeless, they are measured after all: their peers may never
// have seen a light load.
constexpr uint32_t kMostSkipped = 256;

// At most a day, so that sums of times can't overflow.
Duration FromSeconds(double seconds) {
  return std::chrono::duration_cast<Duration>(
      std::chrono::duration<double>(std::min(seconds, 86'400.0)));
}

bool IsSlower(const Measurement& a, const Measurement& b) {
  return a.time > std::sqrt(kClearRatio) * b.time + kClearErrors * std::hypot(a.error, b.error);
}

// The evidence for a bottleneck. The time alone could also have risen because other peers, with
// larger calls, had their turn; the slowdown rules that out.
bool SlowerBecauseOfMore(const Measurement& many, const Measurement& few) {
  return many.running > kClearRatio * few.running && IsSlower(many, few) &&
         many.slowdown > std::sqrt(kClearRatio) * few.slowdown;
}

// So many calls reach the throughput of `many` in the time of `few`.
double KneeOf(const Measurement& many, const Measurement& few) {
  return many.throughput() * few.time;
}

}  // namespace

bool RouteLoad::Period::lost_calls() const { return misses > kSomeCalls * ends; }

// --- Calls ---

uint32_t RouteLoad::OnStart(size_t running, size_t waiting, Duration timeout, bool hopeless,
                            TimePoint now) {
  last_running_ = running;
  if (const auto batch = meter_.Take(now)) OnBatch(*batch, running, now);
  if (limit_ != kNoLimit) [[unlikely]] {
    if (!IsComparable(running, waiting, timeout, now)) return 0;
  } else if (running > least_ && meter_.IsOutgrownBy(running)) {
    RestartBatch();
  }
  skipped_ = hopeless ? std::min(skipped_ + 1, kMostSkipped) : 0;
  return skipped_ == 0 || skipped_ == kMostSkipped ? meter_.Add(running, timeout, now) : 0;
}

// While calls wait for the limit, only those that start at it are measured. The others would say
// nothing about the effect of changing it.
bool RouteLoad::IsComparable(size_t running, size_t waiting, Duration timeout, TimePoint now) {
  if (running >= limit_ && waiting > 0) {
    if (!period_.held && experiment_ == Experiment::kNone) RestartBatch();
    period_.held = true;
    KeepLimitFor(timeout, now);
  } else if (now >= unused_at_) {
    limit_ = kNoLimit;
    experiment_ = Experiment::kNone;
    RestartBatch();
  }
  if (!period_.held && experiment_ == Experiment::kNone) return true;
  return running > limit_ ? now >= drained_at_ : running >= limit_ - limit_ / 10;
}

void RouteLoad::OnEnd(const CallSample& sample, size_t running, TimePoint now) {
  ++period_.ends;
  meter_.OnEnd(sample, now);
  if (light_.time == 0) [[unlikely]] {
    // A server that starts into overload has only its first call to compare with.
    CallSums first;
    first.Add(sample, now);
    light_ = first.Means();
    light_.error = light_.time;
    last_ = light_;
  }
  if (const auto batch = meter_.Take(now)) OnBatch(*batch, running, now);
  if (limit_ == kNoLimit) {
    if (running > least_) WatchForPileUp(sample, running, now);
  } else if (now >= sample.deadline && experiment_ == Experiment::kNone && sample.batch != 0) {
    KeepLimitFor(sample.timeout, now);
  }
}

// --- Experiments ---

void RouteLoad::OnBatch(const Measurement& batch, size_t running, TimePoint now) {
  const Period period = std::exchange(period_, {});
  const size_t before = limit_;
  const Experiment experiment = std::exchange(experiment_, Experiment::kNone);
  if (experiment == Experiment::kLower) {
    JudgeLowering(batch, period);
  } else if (experiment == Experiment::kRaise) {
    JudgeRaising(batch, period);
  } else if (period.held && batch.time > kRaiseBy * last_.time && IsSlower(batch, last_)) {
    pause_ = paused_ = 0;  // the handler has changed, so earlier experiments no longer count
  }
  if (experiment_ == Experiment::kNone) Plan(batch, period);
  if (limit_ != before) AwaitEffect(batch, running, now);

  const bool loaded =
      batch.running > std::max(kClearRatio * light_.running, static_cast<double>(least_)) &&
      batch.time > kClearRatio * light_.time;
  const bool replaces_first_call = light_.error >= light_.time && batch.late < kManyCalls;
  if (limit_ == kNoLimit && (!loaded || replaces_first_call)) light_ = batch;
  last_ = batch;
}

void RouteLoad::JudgeLowering(const Measurement& after, const Period& period) {
  if (SlowerBecauseOfMore(last_, after)) {
    const double knee = KneeOf(last_, after);
    if (knee < kClearRatio * after.running) {  // the throughput has held
      pause_ = 0;
      raise_next_ = false;
      return;
    }
    limit_ = std::max(limit_, static_cast<size_t>(std::min(kAboveKnee * knee, last_.running)));
    return Pause();
  }
  const bool can_go_on = period.held && after.running < last_.running && limit_ > least_;
  limit_ = previous_;
  // Calls that give up at their deadline hide how slow they would be.
  if (can_go_on && after.late > kManyCalls)
    return Try(Experiment::kLower, kAimedPart * after.running);
  // The handler only waits.
  if (limit_ == kNoLimit) light_ = last_;
  Pause();
}

// Taking a raise back costs little, so it needs less evidence than lowering the limit. Even a small
// rise of the time counts, because other handlers may share the bottleneck.
void RouteLoad::JudgeRaising(const Measurement& after, const Period& period) {
  const double knee = KneeOf(after, last_);
  const bool useless = knee < kClearRatio * last_.running;
  const bool harms = after.slow > kSomeCalls || (useless && period.lost_calls());
  const bool slower = after.time > last_.time + std::hypot(after.error, last_.error);
  raise_next_ = !harms || after.running < kClearRatio * last_.running || !slower;
  if (raise_next_) {
    if (!useless) pause_ = 0;
    return;
  }
  limit_ =
      useless ? previous_ : std::clamp(static_cast<size_t>(kAboveKnee * knee), previous_, limit_);
  Pause();
}

void RouteLoad::Plan(const Measurement& batch, const Period& period) {
  // If nearly all calls are far too late, an experiment has nothing to lose.
  const bool due = paused_ == 0 || batch.overrun > 1 - kSomeCalls;
  if (paused_ > 0) --paused_;
  const bool contended = SlowerBecauseOfMore(batch, light_);
  bool lowers = due && limit_ > least_ && batch.running > static_cast<double>(least_);
  if (period.held) {
    // After a failed experiment, the batch has run at another limit than the present one.
    const double ratio = batch.running / static_cast<double>(limit_);
    if (ratio > kClearRatio || ratio * kClearRatio < 1) return;
    lowers = lowers && (batch.slow > kSomeCalls || (contended && period.lost_calls())) &&
             (!raise_next_ || batch.late > kManyCalls);
  } else {
    // Late calls alone are not enough: long polls may end at their deadline, however few run.
    const bool out_of_threads = batch.running * kClearRatio > static_cast<double>(most_);
    lowers = lowers && batch.late > kSomeCalls &&
             (contended || out_of_threads || batch.overrun > kManyCalls);
  }
  if (lowers) {
    // The step must be large enough to stand out from the noise.
    const double step = kLowerBy / (1 + 2 * kClearErrors * batch.error / batch.time);
    const double aim =
        std::min(kAimedPart * batch.timeout, std::max(kRaiseBy * light_.time, batch.time / 4));
    Try(Experiment::kLower, std::min(step * batch.running, aim * batch.throughput()));
  } else if (period.held && (due || !period.lost_calls())) {
    Try(Experiment::kRaise, kRaiseBy * static_cast<double>(limit_));
  }
}

void RouteLoad::WatchForPileUp(const CallSample& sample, size_t running, TimePoint now) {
  // At a bottleneck every call is slow. Slow calls that a quick one has overtaken are no evidence.
  const double took = SecondsOf(now - sample.started);
  if (took < kPileUpRatio * last_.time ||
      took < kClearRatio * last_.slowdown * SecondsOf(sample.usual)) {
    last_quick_ = std::max(last_quick_, sample.started);
    slower_ = {};
  }
  if (sample.started <= last_quick_) return;
  slower_.Add(sample, now);
  if (slower_.calls() < kPileUpCalls) return;

  const Measurement calls = std::exchange(slower_, {}).Means();
  const auto count = static_cast<double>(running);
  // A handler that has merely become slower has less throughput, and its calls stop piling up.
  const bool proportional = calls.running > kPileUpRatio * last_.running &&
                            calls.throughput() * kPileUpRatio > last_.throughput();
  const bool grows = count > kClearRatio * calls.running &&
                     count * kClearRatio > static_cast<double>(last_running_);
  const bool next_is_late =
      count > calls.throughput() * calls.timeout && calls.timeout > light_.time;
  if (!proportional || !grows || !next_is_late) return;
  const double aim = std::max(kAimedPart * calls.timeout, kClearRatio * light_.time);
  limit_ = std::max(least_, static_cast<size_t>(aim * calls.throughput()));
  AwaitEffect(calls, running, now);
  RestartBatch();
}

void RouteLoad::Try(Experiment experiment, double limit) {
  experiment_ = experiment;
  raise_next_ = experiment == Experiment::kLower;
  previous_ = std::exchange(limit_, std::max(static_cast<size_t>(limit), least_));
}

void RouteLoad::Pause() { paused_ = pause_ = std::clamp(2 * pause_, 2u, kLongestPause); }

void RouteLoad::AwaitEffect(const Measurement& recent, size_t running, TimePoint now) {
  const double drains = std::max(recent.time, static_cast<double>(running) / recent.throughput());
  drained_at_ = now + FromSeconds(2 * drains);
  unused_at_ = drained_at_ + FromSeconds(kUnusedTimeouts * recent.timeout);
}

void RouteLoad::KeepLimitFor(Duration timeout, TimePoint now) {
  unused_at_ = std::max(unused_at_, now + FromSeconds(kUnusedTimeouts * SecondsOf(timeout)));
}

void RouteLoad::RestartBatch() {
  meter_.Restart();
  period_ = {};
}

}  // namespace grid
